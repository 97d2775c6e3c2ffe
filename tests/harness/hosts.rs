//! Hosts for tests: network namespaces on a bridge, with their own host names and state.
//!
//! Everything lives in the test's own namespaces (see [`namespace`]), which have no route to the
//! outside and a private `/etc/hosts` instead of DNS. Host N has the addresses `192.0.2.N` and
//! `2001:db8::N` on `eth0`, and the name `hostN`. Tests of lossy or narrow paths use IPv4 hosts
//! behind a router instead of the bridge.

use std::fs::{self, File};
use std::os::fd::AsFd;
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};
use std::thread;

use gossip_node::control::Client;
use gossip_node::control::Token;
use gossip_protocol::Key;
use rustix::process::Signal;
use rustix::thread::{LinkNameSpaceType, move_into_link_name_space};
use serde_json::Value;

use super::{Lab, Lines, Run, TEST_TIMEOUT, finish, namespace, signal, wait_until};

/// Runs `body`, which must be the whole calling test, with a private network.
#[track_caller]
pub(crate) fn with_hosts(body: impl FnOnce(&Hosts)) {
    namespace::inside(|| body(&Hosts::new()));
}

/// The virtual network that connects the hosts.
pub(crate) struct Hosts {
    lab: Lab,
}

/// One host. Its commands run in the lab's directory, where `my.key` is the key.
pub(crate) struct Host<'a> {
    hosts: &'a Hosts,
    pub(crate) number: u8,
    /// An idle process that keeps the host's namespaces alive.
    keeper: Child,
}

/// A `run-node` process, which is killed on drop.
pub(crate) struct HostNode<'a> {
    pub(crate) host: &'a Host<'a>,
    /// The node's number at startup. The node draws another if this one turns out to be in use.
    pub(crate) number: u32,
    /// The node's stdout: one JSON event per line.
    pub(crate) events: Lines,
    /// The node's stderr.
    pub(crate) log: Lines,
    child: Child,
}

impl Hosts {
    fn new() -> Self {
        let hosts = Self { lab: Lab::new() };
        hosts.lab.ok("new-key my.key");
        for (name, text) in [("hosts", ""), ("nsswitch.conf", "hosts: files\n")] {
            fs::write(hosts.lab.directory().join(name), text).unwrap();
            hosts.shell(&format!("mount --bind {name} /etc/{name}"));
        }
        hosts.shell(
            "mount -t tmpfs tmpfs /dev/shm
             ip link add bridge0 type bridge mcast_snooping 0
             ip link set bridge0 up",
        );
        hosts
    }

    pub(crate) fn lab(&self) -> &Lab {
        &self.lab
    }

    /// Adds host `number`, from 1 to 254.
    pub(crate) fn add(&self, number: u8) -> Host<'_> {
        let host = self.add_unconnected(number);
        self.shell(&format!(
            "ip link add port{number} master bridge0 up type veth peer name eth0 netns {}",
            host.keeper.id()
        ));
        host.shell(&format!(
            "ip link set lo up
             ip address add {}/24 dev eth0
             ip address add {}/64 dev eth0 nodad
             ip link set eth0 up",
            host.ipv4(),
            host.ipv6()
        ));
        host
    }

    /// Adds hosts 1 to `count`.
    pub(crate) fn add_many(&self, count: u8) -> Vec<Host<'_>> {
        (1..=count).map(|number| self.add(number)).collect()
    }

    /// Adds hosts 1 to `count` behind a router, whose interface towards host N is `portN`.
    ///
    /// A packet that is queued at the router does not count against its sender's socket buffer, as
    /// it would on the bridge. Segmentation offload is off, so that packets are dropped one by one.
    pub(crate) fn add_routed(&self, count: u8, mtu: u32) -> Vec<Host<'_>> {
        self.shell("echo 1 > /proc/sys/net/ipv4/ip_forward");
        let add = |number| {
            let host = self.add_unconnected(number);
            let (port, ip, pid) = (format!("port{number}"), host.ipv4(), host.keeper.id());
            self.shell(&format!(
                "ip link add {port} mtu {mtu} up type veth peer name eth0 mtu {mtu} netns {pid}
                 ip address add 192.0.2.254/32 dev {port}
                 ip route add {ip} dev {port}"
            ));
            host.shell(&format!(
                "ip link set lo up
                 ip link set eth0 gso_max_segs 1 up
                 ip address add {ip}/32 dev eth0
                 ip route add 192.0.2.0/24 via 192.0.2.254 dev eth0 onlink"
            ));
            host
        };
        (1..=count).map(add).collect()
    }

    /// Makes the router drop the IP packets that match an nftables expression.
    pub(crate) fn drop_routed(&self, matches: &str) {
        self.shell(&format!(
            "nft 'add table ip path'
             nft 'add chain ip path forward {{ type filter hook forward priority 0; }}'
             nft 'add rule ip path forward {matches} drop'"
        ));
    }

    /// Removes all rules of [`Hosts::drop_routed`], if there are any.
    pub(crate) fn heal_routed(&self) {
        self.shell("nft 'add table ip path; flush table ip path'");
    }

    /// Makes `name` resolve to `addrs`. No other host name resolves afterwards.
    pub(crate) fn resolve(&self, name: &str, addrs: impl IntoIterator<Item = String>) {
        let lines: String = addrs.into_iter().map(|addr| format!("{addr} {name}\n")).collect();
        // Overwrite the file in place, because a bind mount would not follow a rename.
        fs::write(self.lab.directory().join("hosts"), lines).unwrap();
    }

    /// Runs a script that must succeed, outside any host.
    #[track_caller]
    pub(crate) fn shell(&self, script: &str) {
        finish(self.tool("sh").args(["-ec", script]).spawn().unwrap()).ok(script);
    }

    /// Creates the namespaces of a host, without a network interface.
    fn add_unconnected(&self, number: u8) -> Host<'_> {
        let mut unshare = self.tool("unshare");
        let script = format!("hostname host{number} && echo ready && exec cat");
        unshare.args(["--net", "--uts", "sh", "-c", &script]).stdin(Stdio::piped());
        let mut keeper = unshare.stderr(Stdio::inherit()).spawn().unwrap();
        Lines::of(keeper.stdout.take().unwrap()).next("the host's namespaces");
        Host { hosts: self, number, keeper }
    }

    /// The key in `my.key`.
    fn key(&self) -> Key {
        let hex = fs::read_to_string(self.lab.directory().join("my.key")).unwrap();
        Key(std::array::from_fn(|index| u8::from_str_radix(&hex[2 * index..][..2], 16).unwrap()))
    }

    fn tool(&self, program: &str) -> Command {
        let mut command = self.lab.tool(program);
        let path = std::env::var("PATH").unwrap_or_default();
        // Without RESOLV_MULTI, glibc may return only the first address of a name.
        command.env("PATH", format!("{path}:/usr/sbin:/sbin")).env("RESOLV_MULTI", "on");
        command
    }
}

impl Host<'_> {
    pub(crate) fn ipv4(&self) -> String {
        format!("192.0.2.{}", self.number)
    }

    pub(crate) fn ipv6(&self) -> String {
        format!("2001:db8::{}", self.number)
    }

    /// The `XDG_STATE_HOME` of commands on this host.
    pub(crate) fn state_home(&self) -> PathBuf {
        self.hosts.lab.directory().join(format!("host{}", self.number))
    }

    /// The bytes that `eth0` has received, including all headers.
    pub(crate) fn bytes_received(&self) -> u64 {
        self.traffic_column(0)
    }

    /// The bytes that `eth0` has sent, including all headers.
    pub(crate) fn bytes_sent(&self) -> u64 {
        self.traffic_column(8)
    }

    /// The packets that `eth0` has sent. An offloaded burst counts as one.
    pub(crate) fn packets_sent(&self) -> u64 {
        self.traffic_column(9)
    }

    /// A column of `eth0` in `/proc/net/dev`. The receive and transmit sections have eight columns
    /// each, and start with the bytes.
    fn traffic_column(&self, column: usize) -> u64 {
        let table = fs::read_to_string(format!("/proc/{}/net/dev", self.keeper.id())).unwrap();
        let counts: Vec<&str> = table.split_once("eth0:").unwrap().1.split_whitespace().collect();
        counts[column].parse().unwrap()
    }

    /// Connects to the control port of this host's node on port 7000. Unlike a command, a request
    /// over this connection starts no process.
    pub(crate) fn control(&self) -> Client {
        let namespace = File::open(format!("/proc/{}/ns/net", self.keeper.id())).unwrap();
        let token = Token::of(&self.hosts.key());
        let connect = move || {
            move_into_link_name_space(namespace.as_fd(), Some(LinkNameSpaceType::Network)).unwrap();
            Client::connect(([127, 0, 0, 1], 7000).into(), &token, TEST_TIMEOUT).unwrap()
        };
        // Entering a namespace affects the calling thread, so use a temporary one. The socket stays
        // in the namespace in which it was created.
        thread::Builder::new().name("connect".into()).spawn(connect).unwrap().join().unwrap()
    }

    /// Builds a command that runs any program on this host.
    pub(crate) fn tool(&self, program: &str) -> Command {
        let mut command = self.hosts.tool("nsenter");
        command.args(["--net", "--uts", "--target", &self.keeper.id().to_string(), program]);
        command.env("XDG_STATE_HOME", self.state_home());
        command
    }

    /// Runs a script that must succeed.
    #[track_caller]
    pub(crate) fn shell(&self, script: &str) {
        finish(self.tool("sh").args(["-ec", script]).spawn().unwrap()).ok(script);
    }

    /// Builds a `gossip` command from arguments separated by whitespace.
    pub(crate) fn command(&self, args: &str) -> Command {
        let mut command = self.tool(env!("CARGO_BIN_EXE_gossip"));
        command.args(args.split_whitespace());
        command
    }

    pub(crate) fn run(&self, args: &str) -> Run {
        finish(self.command(args).spawn().unwrap())
    }

    /// Runs a command with `--json` that must succeed, and parses its output.
    #[track_caller]
    pub(crate) fn json(&self, args: &str) -> Value {
        serde_json::from_str(&self.run(&format!("{args} --json")).ok(args)).unwrap()
    }

    /// Polls a command until it succeeds and its JSON output satisfies `condition`.
    #[track_caller]
    pub(crate) fn until(&self, args: &str, condition: impl Fn(&Value) -> bool) -> Value {
        let mut reply = Value::Null;
        wait_until(&format!("`{args}` on host {}", self.number), TEST_TIMEOUT, || {
            let run = self.run(&format!("{args} --json"));
            reply = serde_json::from_str(&run.stdout).unwrap_or_default();
            if run.code == Some(0) && condition(&reply) { Ok(()) } else { Err(format!("{run:?}")) }
        });
        reply
    }

    /// Starts `run-node` with these arguments and the key, and waits until it listens.
    #[track_caller]
    pub(crate) fn start(&self, arguments: &str) -> HostNode<'_> {
        self.spawn(&mut self.command(&format!("run-node {arguments} --key-file my.key --json")))
    }

    /// Spawns a complete `run-node` command, and waits until the node listens.
    #[track_caller]
    pub(crate) fn spawn(&self, command: &mut Command) -> HostNode<'_> {
        let mut child = command.spawn().unwrap();
        let events = Lines::of(child.stdout.take().unwrap());
        let mut log = Lines::of(child.stderr.take().unwrap());
        let first = log.until("the node to listen", |line| line.starts_with("node "));
        // The line begins with "node" and the node's number.
        let number = first.split(' ').nth(1).unwrap().parse().unwrap();
        HostNode { host: self, number, events, log, child }
    }
}

impl Drop for Host<'_> {
    fn drop(&mut self) {
        let _ = self.keeper.kill();
        let _ = self.keeper.wait();
    }
}

impl HostNode<'_> {
    pub(crate) fn pid(&self) -> u32 {
        self.child.id()
    }

    /// Stops the node cleanly.
    #[track_caller]
    pub(crate) fn stop(mut self) {
        signal(self.child.id().try_into().unwrap(), Signal::TERM);
        let log = self.log.rest();
        assert_eq!(self.child.wait().unwrap().code(), Some(0), "{log:?}");
    }

    /// Waits until `check-node` succeeds.
    #[track_caller]
    pub(crate) fn until_ready(&self) {
        self.host.until(&format!("check-node {}", self.number), |_| true);
    }

    /// Waits for a line of the log that has all these parts, and returns it.
    #[track_caller]
    pub(crate) fn until_logged(&mut self, parts: &[&str]) -> String {
        let what = format!("{parts:?} in the log of host {}", self.host.number);
        self.log.until(&what, |line| parts.iter().all(|part| line.contains(part)))
    }

    /// Broadcasts a text without spaces.
    #[track_caller]
    pub(crate) fn send(&self, text: &str) {
        self.host.json(&format!("send-message {} {text}", self.number));
    }

    /// Waits until the node has accepted or delivered this text, and returns the event.
    #[track_caller]
    pub(crate) fn until_message(&mut self, text: &str) -> Value {
        let read = |line: &str| serde_json::from_str::<Value>(line).unwrap();
        let what = format!("{text} on host {}", self.host.number);
        read(&self.events.until(&what, |line| read(line)["text"] == text))
    }

    /// The number and address of each neighbour that is alive.
    #[track_caller]
    pub(crate) fn neighbours(&self) -> Vec<(u32, String)> {
        let reply = self.host.json(&format!("list-peers {}", self.number));
        let alive = reply["peers"].as_array().unwrap().iter().filter(|it| it["state"] == "alive");
        let pair = |peer: &Value| {
            let number = peer["node"].as_u64().unwrap().try_into().unwrap();
            (number, peer["addr"].as_str().unwrap().to_owned())
        };
        alive.map(pair).collect()
    }
}

impl Drop for HostNode<'_> {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

/// Sends `text` from the first of `nodes`, and waits until all of them have it.
#[track_caller]
pub(crate) fn broadcast(nodes: &mut [HostNode<'_>], text: &str) {
    nodes[0].send(text);
    for node in nodes {
        node.until_message(text);
    }
}
