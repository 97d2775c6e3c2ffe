//! Broadcast: relays messages over links, stores them, and recovers the ones that are lost.
//!
//! This layer identifies nodes and links by id and never sees an address. Each module uses only
//! those below it:
//!
//! | Module | Responsibility |
//! |---|---|
//! | [`coordinator`] | Owns all the others as [`Broadcast`], and routes each input to them |
//! | [`catch_up`] | Decides whether the node has caught up |
//! | [`holders`] | Knows which peers hold a message, for replicas and the handover |
//! | [`anti_entropy`] | Compares ids and retained values with peers to find what is missing |
//! | [`recovery`] | Acknowledges copies, probes for lost ones, and repairs them |
//! | [`flow_control`] | Limits new messages with a send window and back-pressure |
//! | [`downloads`] | Fetches the chunks of large messages |
//! | [`receive_window`] | Bounds what [`recovery`] and [`downloads`] request together |
//! | [`transport`] | Paces copies, repairs and chunks with one congestion controller per peer |
//! | [`links`] | Tracks each neighbour's health and the messages in flight to it |
//! | [`strategy`] | Chooses the links that get a copy of a message |
//! | [`misses`] | Counts the gaps on which operators alert |
//! | [`store`] | Keeps messages and retained values |
//! | [`ledger`] | Knows each sender: which ids are held, gone, awaited or given up |
//! | [`history`] | Knows what the driver has on disk, and replays it |
//! | [`copies`] | Counts one message's copies on each link |
//! | [`stamp_clock`] | Stamps new messages |

mod anti_entropy;
pub(crate) mod catch_up;
mod coordinator;
pub(crate) mod copies;
pub(crate) mod downloads;
mod flow_control;
pub(crate) mod history;
mod holders;
pub(crate) mod ledger;
pub(crate) mod links;
pub(crate) mod misses;
mod receive_window;
mod recovery;
pub(crate) mod stamp_clock;
pub(crate) mod store;
pub mod strategy;
mod transport;

pub(crate) use coordinator::{
    Broadcast, Draft, Members, Presence, RUN_MAX, Reachability, Run, describe_discovery,
};
pub use coordinator::{Fetched, PageJob};
pub(crate) use flow_control::send_window::window_max;
pub(crate) use holders::{Absent, OnlyCopies};
