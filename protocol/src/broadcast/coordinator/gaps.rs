//! Decides when a missing message becomes a gap. These are all the rules, with their files below
//! `broadcast`. `search.rs` and `partition_wait.rs` are in this module.
//!
//! **When the wait begins, and how long it is**
//!
//! | Rule | File |
//! |---|---|
//! | A later id, a successor that names it, or a peer's word that it has evicted it, makes a message awaited | `ledger.rs`, `ledger/successors.rs`, `anti_entropy/dates.rs` |
//! | The gap timeout is at least eight RTTs, plus the strategy's pauses | `coordinator/delivery.rs` |
//! | A message that nobody supplies for one timeout is given up | `ledger/gaps.rs` |
//!
//! **What makes it longer**
//!
//! | Rule | File |
//! |---|---|
//! | A live peer's offer, or an answer to a search, supplies the message. Offers lapse | `search.rs` |
//! | Behind a long queue, a relay also promises what its source is still receiving | `search.rs` |
//! | A strategy that expects the message from another peer supplies it too | `anti_entropy.rs` |
//! | Being supplied stops counting once the transfer has stalled | `ledger/gaps.rs` |
//! | Silence does not count while an answer may be in a queue | `search.rs` |
//! | Nor does it while the node is suspended, or is cut off | `search.rs` |
//! | The gap waits while a member that may hold the message is unreachable, and then for one more search | `partition_wait.rs` |
//! | On a node with a history, it then waits until no other history has the message | `ledger/history.rs`, `coordinator/history/fetch.rs` |
//!
//! **What makes it shorter**
//!
//! | Rule | File |
//! |---|---|
//! | No partition postpones the messages up to one that is known to be evicted | `ledger/gaps.rs`, `anti_entropy/dates.rs` |
//! | A hole is given up when the messages behind it fill half the waiting room, or expire | `store/waiting_room.rs` |
//! | A message that is too large, too old or behind the horizon is a gap at once | `coordinator/relay/unknown.rs` |
//! | So are the predecessors of a message behind the horizon, unless they are on their way | `search.rs` |
//! | A full ledger gives up its oldest holes and senders | `ledger/room.rs` |
//!
//! A follower also gets a gap for what was evicted before it read it; see [`crate::subscription`].

mod partition_wait;
mod search;

pub(crate) use partition_wait::{Presence, Reachability};
pub(super) use partition_wait::{TIMEOUTS_DEFAULT, UNREPORTED_TIMEOUTS};
pub(super) use search::Search;
