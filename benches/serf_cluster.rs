//! A cluster of Serf agents on loopback, and a client for their MessagePack RPC.

use std::io::{BufReader, Write};
use std::net::{SocketAddr, TcpStream};
use std::process::{Child, Command, Stdio};
use std::time::Duration;

use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

use crate::environment::Site;
use crate::report::Outcome;
use crate::system;

/// Agent N gossips on the site's port `GOSSIP_PORTS + N`, and has its RPC on `RPC_PORTS + N`.
pub(crate) const GOSSIP_PORTS: u16 = 1_000;
const RPC_PORTS: u16 = 1_500;
/// 32 bytes in Base64, which select AES-256-GCM.
const KEY: &str = "AQEBAQEBAQEBAQEBAQEBAQEBAQEBAQEBAQEBAQEBAQE=";

/// Returns the name and version of Serf, if it is installed.
pub(crate) fn version() -> Option<String> {
    let line = system::first_line(Command::new("serf").arg("version"))?;
    Some(format!("Serf {}", line.trim_start_matches("Serf ")))
}

pub(crate) struct SerfCluster<'a> {
    site: &'a Site,
    children: Vec<Child>,
}

impl<'a> SerfCluster<'a> {
    /// Starts agents with a key and otherwise the default options, and waits until each sees all as alive.
    pub(crate) fn form(site: &'a Site, nodes: u16) -> Outcome<Self> {
        let mut cluster = Self { site, children: Vec::new() };
        for node in 1..=nodes {
            cluster.children.push(cluster.start(node)?);
            site.wait_until("a Serf agent answers", || Ok(cluster.connect(node).is_ok()))?;
        }
        for node in 1..=nodes {
            let mut client = cluster.connect(node)?;
            site.wait_until("Serf has formed a cluster", || {
                Ok(client.alive()? == usize::from(nodes))
            })?;
        }
        Ok(cluster)
    }

    /// Starts an agent named `node-NODE`. The caller ends the process.
    pub(crate) fn start(&self, node: u16) -> Outcome<Child> {
        let mut agent = Command::new("serf");
        agent.args(["agent", "-profile=lan", &format!("-node=node-{node}")]);
        agent.arg(format!("-encrypt={KEY}"));
        agent.arg(format!("-bind={}", self.addr(GOSSIP_PORTS + node)));
        agent.arg(format!("-rpc-addr={}", self.addr(RPC_PORTS + node)));
        if node > 1 {
            agent.arg(format!("-join={}", self.addr(GOSSIP_PORTS + 1)));
        }
        Ok(agent.stdin(Stdio::null()).stdout(Stdio::null()).spawn()?)
    }

    pub(crate) fn connect(&self, node: u16) -> Outcome<SerfClient> {
        let stream = TcpStream::connect(self.addr(RPC_PORTS + node))?;
        stream.set_nodelay(true)?;
        stream.set_read_timeout(Some(Duration::from_secs(10)))?;
        let mut client = SerfClient { stream: BufReader::new(stream), sequence: 0 };
        client.call("handshake", Some(json!({ "Version": 1 })))?;
        Ok(client)
    }

    fn addr(&self, offset: u16) -> SocketAddr {
        ([127, 0, 0, 1], self.site.ports_origin + offset).into()
    }
}

impl Drop for SerfCluster<'_> {
    fn drop(&mut self) {
        for child in &mut self.children {
            let _ = child.kill();
            let _ = child.wait();
        }
    }
}

/// Each request and response is a header, followed by a body if the command has one.
pub(crate) struct SerfClient {
    stream: BufReader<TcpStream>,
    sequence: u64,
}

impl SerfClient {
    /// Broadcasts a user event. Coalescing is off, because it would delay and drop events.
    pub(crate) fn send(&mut self, text: &str) -> Outcome<()> {
        self.call("event", Some(json!({ "Name": "bench", "Payload": text, "Coalesce": false })))
    }

    pub(crate) fn set_tag(&mut self, key: &str, value: &str) -> Outcome<()> {
        self.call("tags", Some(json!({ "Tags": { key: value } })))
    }

    /// Turns the connection into a stream of the events of these comma-separated types.
    pub(crate) fn subscribe(&mut self, types: &str) -> Outcome<()> {
        self.call("stream", Some(json!({ "Type": types })))?;
        Ok(self.stream.get_ref().set_read_timeout(None)?)
    }

    /// Returns the payload of the stream's next event.
    pub(crate) fn next_event(&mut self) -> Outcome<String> {
        self.read_header()?;
        Ok(self.read::<Event>()?.payload)
    }

    /// Returns the type of the stream's next member event, and the names of its members.
    pub(crate) fn next_member_event(&mut self) -> Outcome<(String, Vec<String>)> {
        self.read_header()?;
        let Members { event, members } = self.read()?;
        Ok((event, members.into_iter().map(|member| member.name).collect()))
    }

    fn alive(&mut self) -> Outcome<usize> {
        self.call("members", None)?;
        let body: Members = self.read()?;
        Ok(body.members.iter().filter(|member| member.status == "alive").count())
    }

    fn call(&mut self, command: &str, body: Option<Value>) -> Outcome<()> {
        self.sequence += 1;
        let mut bytes = rmp_serde::to_vec(&json!({ "Command": command, "Seq": self.sequence }))?;
        if let Some(body) = body {
            bytes.extend(rmp_serde::to_vec(&body)?);
        }
        self.stream.get_mut().write_all(&bytes)?;
        self.read_header()
    }

    fn read_header(&mut self) -> Outcome<()> {
        match self.read::<Header>()?.error.as_str() {
            "" => Ok(()),
            error => Err(format!("Serf answered: {error}").into()),
        }
    }

    fn read<T: DeserializeOwned>(&mut self) -> Outcome<T> {
        Ok(rmp_serde::from_read(&mut self.stream)?)
    }
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Header {
    error: String,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Event {
    payload: String,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Members {
    #[serde(default)]
    event: String,
    members: Vec<Member>,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Member {
    name: String,
    status: String,
}
