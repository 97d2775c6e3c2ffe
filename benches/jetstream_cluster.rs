//! A JetStream cluster with one stream, of which each of the first three hosts has a replica.

use std::io::{BufRead, BufReader, Write};
use std::net::TcpStream;
use std::path::Path;
use std::time::Duration;

use gossip_protocol::Limits;
use serde_json::{Value, json};

use crate::counting_client::{Client, Protocol};
use crate::environment::Site;
use crate::nats_cluster::exchange;
use crate::nats_servers;
use crate::report::Outcome;
use crate::system::Children;
use crate::testbed::{Testbed, zone_of};

const REPLICAS: u8 = 3;
/// A cluster without a leader does not answer, so requests are repeated.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(1);
const RETRY_DELAY: Duration = Duration::from_millis(200);
const ATTEMPTS_MAX: u32 = 100;

#[derive(Clone, Copy)]
pub(crate) enum Storage {
    Memory,
    File,
}

pub(crate) struct JetStream<'a> {
    site: &'a Site,
    testbed: &'a Testbed,
    pub(crate) servers: Children,
    connections: u32,
}

impl<'a> JetStream<'a> {
    /// The stream retains as much as a node does by default.
    pub(crate) fn form(site: &'a Site, testbed: &'a Testbed, storage: Storage) -> Outcome<Self> {
        let directory = site.state_home.join("jetstream");
        if directory.exists() {
            std::fs::remove_dir_all(&directory)?;
        }
        Self::form_in(site, testbed, storage, &directory)
    }

    /// Like [`JetStream::form`]. Host N keeps its files in the directory `N` of `directory`.
    pub(crate) fn form_in(
        site: &'a Site,
        testbed: &'a Testbed,
        storage: Storage,
        directory: &Path,
    ) -> Outcome<Self> {
        let store = |host: u8| (host <= REPLICAS).then(|| directory.join(host.to_string()));
        let servers = nats_servers::start(site, testbed, store)?;
        let mut cluster = Self { site, testbed, servers, connections: 0 };

        let limits = Limits::default();
        let stream = json!({
            "name": "bench",
            "subjects": ["t"],
            "storage": match storage {
                Storage::Memory => "memory",
                Storage::File => "file",
            },
            "num_replicas": REPLICAS,
            "max_msgs": limits.messages_max,
            "max_bytes": limits.retained_bytes_max,
        });
        cluster.request("STREAM.CREATE.bench", &stream.to_string())?;
        Ok(cluster)
    }

    /// Returns the host of the stream's leader.
    pub(crate) fn leader(&mut self) -> Outcome<u8> {
        leader_in(&self.request("STREAM.INFO.bench", "")?)
    }

    pub(crate) fn publisher(&mut self, host: u8) -> Outcome<Client> {
        let (socket, inbox) = self.connect(host)?;
        Client::of_socket(socket, Protocol::Nats { inbox })
    }

    /// Creates an ordered consumer that reads the host's own replica, or that of its zone. The cluster places a consumer
    /// at random, so this takes several attempts.
    pub(crate) fn consumer(&mut self, host: u8) -> Outcome<Client> {
        for _ in 0..ATTEMPTS_MAX {
            let (socket, inbox) = self.connect(host)?;
            let consumer = json!({
                "stream_name": "bench",
                "config": {
                    "name": inbox,
                    "deliver_subject": inbox,
                    "ack_policy": "none",
                    "flow_control": true,
                    "idle_heartbeat": Duration::from_secs(5).as_nanos(),
                    "mem_storage": true,
                    "num_replicas": 1,
                },
            });

            let created =
                self.request(&format!("CONSUMER.CREATE.bench.{inbox}"), &consumer.to_string())?;
            if zone_of(leader_in(&created)?) == zone_of(host) {
                return Client::of_socket(socket, Protocol::Nats { inbox });
            }
            self.request(&format!("CONSUMER.DELETE.bench.{inbox}"), "")?;
        }
        Err(format!("JetStream placed no consumer on host {host}").into())
    }

    /// Returns a connection, and the new subject to which it has subscribed.
    fn connect(&mut self, host: u8) -> Outcome<(TcpStream, String)> {
        self.connections += 1;
        let inbox = format!("in{}", self.connections);

        let mut socket = nats_servers::connect(self.testbed, host)?;
        socket.set_read_timeout(Some(ANSWER_TIMEOUT))?;
        let options = json!({ "verbose": false, "headers": true });
        exchange(&mut socket, &format!("CONNECT {options}\r\nSUB {inbox} 1\r\n"))?;
        Ok((socket, inbox))
    }

    fn request(&mut self, subject: &str, body: &str) -> Outcome<Value> {
        let mut answer = Value::Null;
        for _ in 0..ATTEMPTS_MAX {
            let (mut socket, inbox) = self.connect(1)?;
            write!(socket, "PUB $JS.API.{subject} {inbox} {}\r\n{body}\r\n", body.len())?;

            let mut lines = BufReader::new(socket).lines().map_while(Result::ok);
            answer = lines.find_map(|line| serde_json::from_str(&line).ok()).unwrap_or_default();
            if answer.is_object() && answer["error"].is_null() {
                return Ok(answer);
            }
            self.site.sleep(RETRY_DELAY)?;
        }
        Err(format!("JetStream answered {subject} with {answer}").into())
    }
}

fn leader_in(info: &Value) -> Outcome<u8> {
    Ok(info["cluster"]["leader"].as_str().ok_or("JetStream named no leader")?.parse()?)
}
