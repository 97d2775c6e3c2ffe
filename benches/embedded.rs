//! Nodes inside the bench's own process, started through the library.

use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::PathBuf;

use gossip_node::{Builder, Handle, Key, NodeId};
use gossip_protocol::{PeerAddr, PeerState};

use crate::environment::Site;
use crate::report::Outcome;

pub(crate) const TOPIC: &str = "bench";
pub(crate) const PAYLOAD: [u8; 100] = [b'x'; 100];

/// Nodes with a fixed link from each to the next. Dropping it stops them and deletes their data.
pub(crate) struct Line {
    pub(crate) nodes: Vec<Handle>,
    /// The parent of the data directories, if the nodes have any.
    data: Option<PathBuf>,
    first_durable: Option<u32>,
}

impl Line {
    /// The nodes from `first_durable` on have a data directory. Only one line at a time can have any.
    pub(crate) fn start(site: &Site, count: u32, first_durable: Option<u32>) -> Outcome<Self> {
        let data = first_durable.map(|_| site.state_home.join("data"));
        if let Some(data) = &data {
            // A bench that was killed leaves it behind.
            let _ = fs::remove_dir_all(data);
            fs::create_dir(data)?;
        }
        let mut line = Self { nodes: Vec::new(), data, first_durable };
        for number in 1..=count {
            let before = line.nodes.last().map(Handle::local_addr);
            let before = before.map(|addr| PeerAddr { node: NodeId(number - 1), addr });
            line.nodes.push(line.builder(number).peers(before).spawn()?);
        }
        site.wait_until("the line is linked", || {
            let mut ends = 0;
            for node in &line.nodes {
                ends += node.info()?.peers.iter().filter(|it| it.state == PeerState::Alive).count();
            }
            Ok(ends == 2 * (line.nodes.len() - 1))
        })?;
        Ok(line)
    }

    pub(crate) fn builder(&self, number: u32) -> Builder {
        let builder =
            Builder::new(Key([1; 32])).listen(([127, 0, 0, 1], 0).into()).number(NodeId(number));
        match &self.data {
            Some(data) if self.first_durable <= Some(number) => {
                builder.data_dir(data.join(number.to_string()))
            }
            _ => builder,
        }
    }

    pub(crate) fn last(&self) -> &Handle {
        &self.nodes[self.nodes.len() - 1]
    }

    /// Sends a burst at the first node.
    pub(crate) fn send(&self, count: usize) -> Outcome<()> {
        Ok(self.nodes[0].send_all(TOPIC, &vec![&PAYLOAD; count], &mut Vec::new())?)
    }

    /// Returns the disk space that the first node's files take, in MB.
    pub(crate) fn disk(&self) -> Outcome<f64> {
        let Some(data) = &self.data else { return Ok(0.0) };
        let sizes = fs::read_dir(data.join("1"))?.map(|file| Ok(512 * file?.metadata()?.blocks()));
        Ok(sizes.sum::<Outcome<u64>>()? as f64 / 1e6)
    }
}

impl Drop for Line {
    fn drop(&mut self) {
        self.nodes.clear();
        if let Some(data) = &self.data {
            let _ = fs::remove_dir_all(data);
        }
    }
}
