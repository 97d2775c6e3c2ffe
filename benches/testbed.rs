//! Hosts and routers, each a network namespace, joined by veth pairs.
//!
//! Host N has the address `192.0.2.N`. To be dropped or queued, a packet crosses a router. A bridge
//! would not do: a packet queued there still counts against its sender's socket buffer.

use std::ffi::OsStr;
use std::fs::{self, File};
use std::io::Read;
use std::net::Ipv4Addr;
use std::process::{Child, Command, Stdio};
use std::thread;

use crate::gossip_cluster::succeed;
use crate::report::Outcome;
use crate::system;

/// A script that succeeds if the tools and kernel features of a testbed are present.
pub(crate) const PROBE: &str = "nsenter --version
    ip link add one type veth peer name other
    tc qdisc add dev one root tbf rate 1mbit burst 3000 limit 3000
    nft list ruleset";
const ZONES: u8 = 3;
/// The address of every router, on each of its ports.
const GATEWAY: &str = "192.0.2.254";

/// The properties of all paths. Queues are `tc` arguments, such as `tbf rate 1mbit ...`.
#[derive(Clone, Copy)]
pub(crate) struct Path {
    pub(crate) mtu: u32,
    /// Lost in each direction, per IP packet.
    pub(crate) loss_percent: u8,
    pub(crate) drops_fragments: bool,
    /// The queue on each port of a router.
    pub(crate) queue: Option<&'static str>,
}

impl Path {
    pub(crate) const CLEAN: Self =
        Self { mtu: 1500, loss_percent: 0, drops_fragments: false, queue: None };

    pub(crate) const fn shaped(queue: &'static str) -> Self {
        Self { queue: Some(queue), ..Self::CLEAN }
    }
}

/// Bytes and packets on a host's interfaces. Bytes include Ethernet, IP and UDP headers.
#[derive(Clone, Copy, Default)]
pub(crate) struct Traffic {
    pub(crate) received: u64,
    pub(crate) sent: u64,
    pub(crate) packets_sent: u64,
}

pub(crate) struct Testbed {
    hosts: Vec<Namespace>,
    routers: Vec<Namespace>,
}

impl Testbed {
    /// Hosts 1 to `count` on one router.
    pub(crate) fn star(count: u8, path: Path) -> Outcome<Self> {
        let mut testbed = Self::unconnected(count)?;
        testbed.add_router(&(1..=count).collect::<Vec<_>>(), path)?;
        Ok(testbed)
    }

    /// Hosts 1 to `count` on one bridge, with MTU 1,500 and all offloads, as containers have.
    pub(crate) fn bridged(count: u8) -> Outcome<Self> {
        let (mut testbed, bridge) = (Self::unconnected(count)?, Namespace::new()?);
        bridge.shell("ip link add bridge0 up type bridge")?;
        for (number, host) in (1..).zip(&testbed.hosts) {
            let peer = format!("peer name eth0 netns {}", host.pid());
            bridge
                .shell(&format!("ip link add port{number} master bridge0 up type veth {peer}"))?;
            host.shell(&format!(
                "ip address add {}/24 dev eth0; ip link set eth0 up",
                address(number)
            ))?;
        }
        testbed.routers.push(bridge);
        Ok(testbed)
    }

    /// Hosts in a line, with one router per link, so that no two links share a queue.
    pub(crate) fn line(links: u8, path: Path) -> Outcome<Self> {
        let mut testbed = Self::unconnected(links + 1)?;
        (1..=links).try_for_each(|host| testbed.add_router(&[host, host + 1], path))?;
        Ok(testbed)
    }

    pub(crate) fn host_count(&self) -> u8 {
        self.hosts.len() as u8
    }

    pub(crate) fn host(&self, number: u8) -> &Namespace {
        &self.hosts[usize::from(number) - 1]
    }

    /// Puts a queue on a host's own interface in a star.
    pub(crate) fn shape_uplink(&self, host: u8, queue: &str) -> Outcome<()> {
        self.host(host).shell(&format!("tc qdisc replace dev eth0 root {queue}"))
    }

    /// Puts a queue on the router's port towards a host in a star.
    pub(crate) fn shape_downlink(&self, host: u8, queue: &str) -> Outcome<()> {
        self.routers[0].shell(&format!("tc qdisc replace dev port{host} root {queue}"))
    }

    /// Stops forwarding between hosts 1 to `last` of a star and the others. Returns the router.
    pub(crate) fn partition(&self, last: u8) -> Outcome<&Namespace> {
        let last = address(last);
        self.routers[0].shell(&format!(
            "nft 'add rule ip path forward ip saddr <= {last} ip daddr > {last} drop'
             nft 'add rule ip path forward ip saddr > {last} ip daddr <= {last} drop'"
        ))?;
        Ok(&self.routers[0])
    }

    /// Makes the router of a star count the packets between [zones](zone_of).
    pub(crate) fn count_zones(&self) -> Outcome<()> {
        let mut script = vec!["nft add counter ip path zones".to_owned()];
        for zone in 0..ZONES {
            let hosts = (1..=self.host_count()).filter(|host| zone_of(*host) == zone);
            let hosts = Vec::from_iter(hosts.map(|host| address(host).to_string())).join(", ");
            let leaves_zone = format!("ip saddr {{ {hosts} }} ip daddr != {{ {hosts} }}");
            script.push(format!("nft 'add rule ip path forward {leaves_zone} counter name zones'"));
        }
        self.routers[0].shell(&script.join("\n"))
    }

    /// Returns the bytes of those IP packets so far.
    pub(crate) fn zone_bytes(&self) -> Outcome<f64> {
        let mut list = self.routers[0].command("nft");
        let listed = succeed(list.args(["--json", "list", "counter", "ip", "path", "zones"]))?;
        let listed: serde_json::Value = serde_json::from_slice(&listed)?;
        Ok(listed["nftables"][1]["counter"]["bytes"].as_f64().ok_or("nft listed no counter")?)
    }

    /// Drops all packets from and to a bridged host `during` a call. Its interface stays up.
    pub(crate) fn cut_off(&self, host: u8, during: impl FnOnce() -> Outcome<()>) -> Outcome<()> {
        self.routers[0].shell(&format!("ip link set port{host} nomaster"))?;
        during()?;
        self.routers[0].shell(&format!("ip link set port{host} master bridge0"))
    }

    /// Selects the congestion control of new TCP connections between hosts.
    pub(crate) fn set_tcp_congestion(&self, algorithm: &str) -> Outcome<()> {
        let script = format!("ip route | sed 's/.*/route change & congctl {algorithm}/' | ip -b -");
        self.hosts.iter().try_for_each(|host| host.shell(&script))
    }

    /// Returns a host's traffic so far, without loopback.
    pub(crate) fn traffic(&self, host: u8) -> Outcome<Traffic> {
        let table = fs::read_to_string(format!("/proc/{}/net/dev", self.host(host).pid()))?;
        let mut traffic = Traffic::default();
        for (name, counts) in table.lines().filter_map(|line| line.split_once(':')) {
            if name.trim().starts_with("eth") {
                let counts: Vec<&str> = counts.split_whitespace().collect();
                traffic.received += counts[0].parse::<u64>()?;
                traffic.sent += counts[8].parse::<u64>()?;
                traffic.packets_sent += counts[9].parse::<u64>()?;
            }
        }
        Ok(traffic)
    }

    fn unconnected(count: u8) -> Outcome<Self> {
        let hosts = (0..count).map(|_| Namespace::new()).collect::<Outcome<_>>()?;
        Ok(Self { hosts, routers: Vec::new() })
    }

    fn add_router(&mut self, members: &[u8], path: Path) -> Outcome<()> {
        let (router, device) = (Namespace::new()?, format!("eth{}", self.routers.len()));
        let mut script = vec![
            "echo 1 > /proc/sys/net/ipv4/ip_forward".to_owned(),
            "nft 'add table ip path'".to_owned(),
            "nft 'add chain ip path forward { type filter hook forward priority 0; }'".to_owned(),
        ];
        let mut drop =
            |what: &str| script.push(format!("nft 'add rule ip path forward {what} drop'"));
        if path.drops_fragments {
            drop("ip frag-off & 0x3fff != 0");
        }
        if path.loss_percent > 0 {
            drop(&format!("numgen random mod 100 < {}", path.loss_percent));
        }
        for &host in members {
            let (mtu, pid, port) = (path.mtu, self.host(host).pid(), format!("port{host}"));
            script.push(format!(
                "ip link add {port} mtu {mtu} up type veth peer name {device} mtu {mtu} netns {pid}
                 ip address add {GATEWAY}/32 dev {port}
                 ip route add {} dev {port}",
                address(host)
            ));
            script.extend(path.queue.map(|queue| format!("tc qdisc add dev {port} root {queue}")));
        }
        router.shell(&script.join("\n"))?;
        for &host in members {
            // With segmentation offload, the router would drop and queue many packets as one.
            let mut script = vec![
                format!("link set {device} gso_max_segs 1 up"),
                format!("address add {}/32 dev {device}", address(host)),
            ];
            let others = members.iter().filter(|other| **other != host).map(|it| address(*it));
            script.extend(
                others.map(|to| format!("route add {to} via {GATEWAY} dev {device} onlink")),
            );
            // One process for all, because a star of 144 hosts has 20,000 routes.
            self.host(host).shell(&format!("echo '{}' | ip -batch -", script.join("\n")))?;
        }
        self.routers.push(router);
        Ok(())
    }
}

/// The hosts are dealt to three availability zones in turn.
pub(crate) fn zone_of(host: u8) -> u8 {
    host % ZONES
}

pub(crate) fn address(host: u8) -> Ipv4Addr {
    Ipv4Addr::new(192, 0, 2, host)
}

/// A network namespace, kept alive by a process that waits for its stdin to close.
pub(crate) struct Namespace {
    holder: Child,
}

impl Namespace {
    fn new() -> Outcome<Self> {
        let mut unshare = Command::new("unshare");
        unshare.args(["--net", "sh", "-c", "ip link set lo up && echo && exec cat"]);
        let mut holder = unshare.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn()?;
        let stdout = holder.stdout.take();
        let namespace = Self { holder };
        stdout.ok_or("unshare has no stdout")?.read_exact(&mut [0])?;
        Ok(namespace)
    }

    /// A command that runs `program` in the namespace.
    pub(crate) fn command(&self, program: impl AsRef<OsStr>) -> Command {
        let mut command = Command::new("nsenter");
        command.args(["--net", "--target", &self.pid().to_string()]).arg(program);
        command.stdin(Stdio::null());
        command
    }

    /// Calls `open` on a thread in the namespace. The sockets that it creates stay there.
    pub(crate) fn enter<T: Send, E: ToString>(
        &self,
        open: impl FnOnce() -> Result<T, E> + Send,
    ) -> Outcome<T> {
        let file = File::open(format!("/proc/{}/ns/net", self.pid()))?;
        let run = || {
            system::enter_network_namespace(&file)
                .map_err(|error| format!("cannot enter a namespace: {error}"))?;
            open().map_err(|error| error.to_string())
        };
        thread::scope(|scope| {
            let thread = thread::Builder::new().name("enter".into()).spawn_scoped(scope, run)?;
            Ok(thread.join().map_err(|_| "a thread panicked")??)
        })
    }

    fn shell(&self, script: &str) -> Outcome<()> {
        succeed(self.command("sh").args(["-ec", script])).map(drop)
    }

    fn pid(&self) -> u32 {
        self.holder.id()
    }
}

impl Drop for Namespace {
    fn drop(&mut self) {
        let _ = self.holder.kill();
        let _ = self.holder.wait();
    }
}
