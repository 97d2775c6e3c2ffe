//! The interactive page, and the server behind `open-playground` and `open-network`.
//!
//! The page's files are in `page/web`. It talks to a [`Source`], which is the simulator or a
//! [live](live::Live) network. `scripts/playground` builds the same page into one file.

use std::io;
use std::net::TcpStream;
use std::sync::{Mutex, PoisonError};

use gossip_sim::playground::Playground;

pub(crate) mod live;
mod server;

pub(crate) use server::Server;

/// Where the page's events come from.
pub(crate) trait Source: Send + Sync + 'static {
    /// Answers a JSON request with a JSON object, whose only key is `error` if it failed.
    fn answer(&self, request: &[u8]) -> String;

    /// Writes server-sent events until the page hangs up. `cursor` comes from the last event that
    /// the page has. A source that only answers requests writes none.
    fn stream(&self, _cursor: &str, _page: &mut TcpStream) -> io::Result<()> {
        Ok(())
    }
}

impl Source for Mutex<Playground> {
    fn answer(&self, request: &[u8]) -> String {
        self.lock().unwrap_or_else(PoisonError::into_inner).answer(request)
    }
}
