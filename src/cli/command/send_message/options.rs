//! The options that apply to a text, to lines and to a file alike.

use std::time::Duration;

use gossip_node::send::{Retain, UNORDERED_WRITE};
use gossip_protocol::{NodeId, Topic};

use crate::cli::args::{self, timeout};
use crate::cli::{Error, output};
use crate::network::{Client, Record};

#[derive(Debug, clap::Args)]
pub(super) struct Options {
    /// Maximum copies that a node sends on each link, 1 to 16
    #[arg(short, long, value_name = "R", default_value_t = 1, value_parser = args::relays())]
    pub(super) relays: u8,
    /// Topic by which followers filter, up to 255 bytes [default: none]
    #[arg(long, value_name = "T")]
    topic: Option<Topic>,
    /// Make the message its topic's retained value, which every node keeps
    #[arg(long)]
    pub(super) retain: bool,
    /// Send only while K other nodes are alive, and print the id once they hold the message
    #[arg(long, value_name = "K", value_parser = args::integer::<u64>(1..))]
    pub(super) replicas: Option<u64>,
    /// Fail unless the message is accepted and confirmed in this time [default: no limit to accept,
    /// 10s for enough members, 10s to confirm]
    ///
    /// With --retain and --replicas, the node has 40s by default to catch up first
    #[arg(long, value_name = "TIME", value_parser = timeout::parse)]
    pub(super) timeout: Option<Duration>,
}

impl Options {
    pub(super) fn check(&self) -> Result<(), Error> {
        if self.retain && self.topic.as_ref().is_none_or(Topic::is_empty) {
            let what = "cannot retain a message without a topic";
            let why = "the topic names the value";
            return Err(Error::usage(what, why, "add one, such as --topic config/colour"));
        }
        Ok(())
    }

    /// Prints and returns a warning if the client has set a value without the cluster's stamp.
    pub(super) fn warn_if_unordered(&self, client: &mut Client) -> Option<&'static str> {
        let is_unordered = self.retain && matches!(client.was_unordered(), Ok(true));
        is_unordered.then_some(UNORDERED_WRITE).inspect(|warning| output::warn(warning))
    }

    /// Connects to a node, for sends with these options.
    pub(super) fn connect(&self, record: &Record, node: NodeId) -> Result<Client, Error> {
        let mut client = record.client(node)?;
        client.set_topic(self.topic.clone().unwrap_or_default());
        if self.retain {
            let retain = if self.replicas.is_some() { Retain::MustWin } else { Retain::MayLose };
            client.set_retain(retain, self.timeout);
        }
        if let Some(replicas) = self.wanted_members() {
            client.set_replicas(replicas, self.timeout);
        }
        Ok(client)
    }

    /// How many other nodes must be alive.
    pub(super) fn wanted_members(&self) -> Option<usize> {
        self.replicas.map(|replicas| replicas.try_into().unwrap_or(usize::MAX))
    }

    /// Like [`Options::connect`], for many sends.
    pub(super) fn connect_for_stream(
        &self,
        record: &Record,
        node: NodeId,
    ) -> Result<Client, Error> {
        let mut client = self.connect(record, node)?;
        client.prefer_unix_socket().map_err(|error| Error::no_answer(node, &error))?;
        Ok(client)
    }
}
