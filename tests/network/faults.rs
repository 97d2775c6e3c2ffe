//! Real nodes under real faults: lost datagrams, cuts, kills, pauses, restarts, garbage; and
//! what a network costs when nothing is wrong.

mod broken_link;
mod cost;
mod crash;
mod garbage;
mod lab;
mod loss;
mod partition;
mod replay;
