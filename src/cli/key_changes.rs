//! Keeps the state directory's key current while a node's keys rotate.

use std::io;
use std::thread;
use std::time::Duration;

use crossbeam_channel::{Receiver, RecvTimeoutError};
use gossip_protocol::Key;

use crate::cli::Error;
use crate::network::StateDir;

/// The interval between attempts while the state cannot be written.
const RETRY_INTERVAL: Duration = Duration::from_secs(5);

/// Records each new key on a separate thread, because that takes a lock. It ends with the node.
pub(crate) fn record(state: StateDir, network: String, keys: Receiver<Key>) -> io::Result<()> {
    let run = move || {
        let mut unrecorded = None;
        loop {
            let key = match (keys.recv_timeout(RETRY_INTERVAL), unrecorded) {
                (Ok(key), _) | (Err(RecvTimeoutError::Timeout), Some(key)) => key,
                (Err(RecvTimeoutError::Timeout), None) => continue,
                (Err(RecvTimeoutError::Disconnected), _) => return,
            };
            unrecorded = state.record_key(&network, &key).err().map(|error| {
                let error = Error::from(error).on_one_line();
                tracing::error!(error, "cannot record the new key, which local commands need");
                key
            });
        }
    };

    thread::Builder::new().name("record-key".into()).spawn(run).map(drop)
}
