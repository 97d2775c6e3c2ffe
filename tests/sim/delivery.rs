//! Delivery to applications: order, gaps, stamps, durability, replicas and hand-over.
//!
//! The simulator checks each subscriber's order and completeness after every step. These tests
//! check what the simulator cannot know: which gaps are correct, and each scenario's final state.
//!
//! A gap is a range of messages that a node can no longer get, and reports in their place. A stamp
//! is the timestamp by which all nodes order messages.

use gossip_protocol::{Gap, Item, Message};
use gossip_sim::simulator::{Application, Simulation};

mod alerts;
mod clocks;
mod confirmations;
mod gaps;
mod healing;
mod holders;
mod holes;
mod only_copies;
mod partitions;
mod restarts;
mod stamps;

/// Gives a node a simulated application, which subscribes to the node and records the messages and
/// gaps that it reads. `change` adjusts its other settings.
fn set_application(simulation: &mut Simulation, node: u32, change: impl FnOnce(&mut Application)) {
    let mut application = Application::default();
    application.keeps_items = true;
    change(&mut application);
    simulation.set_application(node, application);
}

/// Returns what a node has read since the last call.
fn take_delivered(simulation: &mut Simulation, node: u32) -> (Vec<Message>, Vec<Gap>) {
    let (mut messages, mut gaps) = (Vec::new(), Vec::new());
    for item in simulation.take_items(node) {
        match item {
            Item::Message(message) => messages.push(message),
            Item::Gap(gap) => gaps.push(gap),
        }
    }
    (messages, gaps)
}

fn texts(messages: &[Message]) -> Vec<&str> {
    messages.iter().map(|message| str::from_utf8(&message.payload).unwrap()).collect()
}
