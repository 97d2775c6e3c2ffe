//! The member table: how soon changes reach all subscribers beside Serf, and its cost at scale.

use std::collections::BTreeSet;
use std::process::{self, Child};
use std::sync::mpsc::{Receiver, Sender, channel};
use std::thread;
use std::time::Duration;

use gossip_node::runtime::clock;
use gossip_protocol::members::{EventKind, Follower, Tags};
use gossip_protocol::{Monotonic, NodeOptions};
use gossip_sim::simulator::{Action, Checks, Options, Simulation};
use gossip_sim::topology::{self, Kind};
use rustix::process::{Pid, Signal, kill_process};

use super::serf::add_times;
use crate::environment::Site;
use crate::gossip_cluster::Cluster;
use crate::load::SEED;
use crate::report::{Outcome, Report, Rounds};
use crate::serf_cluster::{self, SerfCluster};
use crate::system::{self, Children};

const NODES: u16 = 32;
/// The pause before each change, in which both systems finish with the last one.
const SETTLE: Duration = Duration::from_secs(3);
/// Serf's push-pull repairs a lost event every 30 s.
const EVENT_TIMEOUT: Duration = Duration::from_secs(90);
const CHANGES: [(&str, EventKind); 4] = [
    ("join", EventKind::Joined),
    ("tag", EventKind::Updated),
    ("leave", EventKind::Left),
    ("crash", EventKind::Failed),
];

/// A subscriber's node, the event, its member's name, and when the subscriber had it.
type Seen = (u16, EventKind, String, Monotonic);
/// Connects to a node, and returns a call that sets a tag there.
type Connect<'a> = &'a dyn Fn(u16) -> Outcome<Box<dyn FnOnce() -> Outcome<()>>>;

/// One of the two systems.
struct Side<'a> {
    start: &'a dyn Fn(u16) -> Outcome<Child>,
    connect: Connect<'a>,
    seen: Receiver<Seen>,
}

pub(crate) fn beside_serf(site: &Site, report: &mut Report) -> Outcome<()> {
    if !site.options.wants_slow("members/serf") {
        return Ok(());
    }
    if serf_cluster::version().is_none() {
        eprintln!(
            "members/serf: skipped\n  why:  there is no `serf`\n  next: install Debian's serf"
        );
        return Ok(());
    }
    eprintln!("members/serf");
    let (ours, serf) = (Cluster::form(site, NODES.into())?, SerfCluster::form(site, NODES)?);
    let our_side = Side {
        start: &|node| ours.start(node.into()),
        connect: &|node| {
            let (mut client, tags) =
                (ours.connect(node.into())?, Tags::from([("a".into(), "b".into())]));
            Ok(Box::new(move || Ok(client.update_tags(&tags, &[]).map(drop)?)))
        },
        seen: follow_ours(&ours)?,
    };
    let serf_side = Side {
        start: &|node| serf.start(node),
        connect: &|node| {
            let mut client = serf.connect(node)?;
            Ok(Box::new(move || client.set_tag("a", "b")))
        },
        seen: follow_serf(&serf)?,
    };
    let mut times: [[Vec<f64>; 2]; 4] = Default::default();
    for round in 0..u16::try_from(site.options.rounds_or(5, 1))? {
        for (index, side) in [&our_side, &serf_side].into_iter().enumerate() {
            let measured = side.measure(site, NODES + 1 + 2 * round)?;
            times.iter_mut().zip(measured).for_each(|(all, time)| all[index].push(time));
        }
    }
    for ((name, _), times) in CHANGES.into_iter().zip(times) {
        add_times(report, format!("members/serf/{name}"), times);
    }
    Ok(())
}

impl Side<'_> {
    /// Node `first` joins, changes a tag and leaves, and the next one joins and crashes. Returns the
    /// milliseconds for each of [`CHANGES`].
    fn measure(&self, site: &Site, first: u16) -> Outcome<[f64; 4]> {
        let mut children = Children::default();
        let time = |node, kind, change: &mut dyn FnMut() -> Outcome<()>| {
            let began = clock::monotonic();
            change()?;
            let time = 1e3 * self.last_seen(node, kind)?.since(began).as_secs_f64();
            site.sleep(SETTLE).map(|()| time)
        };
        let mut join = |node| {
            let mut start = || (self.start)(node).map(|child| children.0.push(child));
            let took = time(node, EventKind::Joined, &mut start)?;
            Outcome::Ok((took, Pid::from_child(&children.0[children.0.len() - 1])))
        };
        site.sleep(SETTLE)?;
        let (joined, pid) = join(first)?;
        let mut set_tag = Some((self.connect)(first)?);
        let tagged =
            time(first, EventKind::Updated, &mut || set_tag.take().map_or(Ok(()), |it| it()))?;
        let left = time(first, EventKind::Left, &mut || Ok(kill_process(pid, Signal::INT)?))?;
        let (_, pid) = join(first + 1)?;
        let failed =
            time(first + 1, EventKind::Failed, &mut || Ok(kill_process(pid, Signal::KILL)?))?;
        Ok([joined, tagged, left, failed])
    }

    /// Returns when the last subscriber had an event.
    fn last_seen(&self, member: u16, wanted: EventKind) -> Outcome<Monotonic> {
        let (mut subscribers, mut last) = (BTreeSet::new(), Monotonic(0));
        let (name, deadline) = (format!("node-{member}"), clock::monotonic() + EVENT_TIMEOUT);
        while subscribers.len() < NODES.into() {
            let seen = self.seen.recv_timeout(deadline.since(clock::monotonic()));
            let (node, kind, about, at) =
                seen.map_err(|_| format!("{name} was not {wanted:?} everywhere"))?;
            if kind == wanted && about == name && subscribers.insert(node) {
                last = last.max(at);
            }
        }
        Ok(last)
    }
}

fn follow_ours(cluster: &Cluster<'_>) -> Outcome<Receiver<Seen>> {
    let (sender, seen) = channel();
    for node in 1..=NODES {
        let (mut client, mut follower) = (cluster.connect(node.into())?, Follower::default());
        subscribe(node, sender.clone(), move || {
            let page = client.member_changes(follower.cursor())??;
            let events = follower.apply(page).into_iter();
            Ok(events.map(|it| (it.kind, it.member.name.unwrap_or_default())).collect())
        })?;
    }
    Ok(seen)
}

fn follow_serf(cluster: &SerfCluster<'_>) -> Outcome<Receiver<Seen>> {
    let (sender, seen) = channel();
    for node in 1..=NODES {
        let mut client = cluster.connect(node)?;
        client.subscribe("member-join,member-update,member-leave,member-failed")?;
        subscribe(node, sender.clone(), move || {
            let (event, names) = client.next_member_event()?;
            let kind = match event.as_str() {
                "member-join" => EventKind::Joined,
                "member-update" => EventKind::Updated,
                "member-leave" => EventKind::Left,
                _ => EventKind::Failed,
            };
            Ok(names.into_iter().map(|name| (kind, name)).collect())
        })?;
    }
    Ok(seen)
}

/// Timestamps the events from `read` on a thread of its own, which ends when the node does.
fn subscribe(
    node: u16,
    seen: Sender<Seen>,
    mut read: impl FnMut() -> Outcome<Vec<(EventKind, String)>> + Send + 'static,
) -> Outcome<()> {
    thread::Builder::new().name("subscriber".into()).spawn(move || {
        while let Ok(events) = read() {
            let at = clock::monotonic();
            // The measurement may be over.
            events.into_iter().for_each(|(kind, name)| drop(seen.send((node, kind, name, at))));
        }
    })?;
    Ok(())
}

/// Has nodes join through one seed in the simulator, 500 per second, until all tables are complete.
/// The figures are the whole traffic and the growth of this process, per member and node.
pub(crate) fn simulated(site: &Site, report: &mut Report) -> Outcome<()> {
    for (nodes, name) in site.options.sizes("members/simulated", &[2_000], &[]) {
        let memory = || system::memory(process::id()).map_or(f64::NAN, |megabytes| 1e6 * megabytes);
        let before = memory();
        let mut options = Options::new(&topology::build(Kind::Line, nodes, SEED)?.0, SEED);
        options.neighbours.iter_mut().for_each(Vec::clear);
        options.checks = Checks::Deliveries;
        let (mut simulation, mut options) = (Simulation::waiting(options), NodeOptions::default());
        options.member_table = Some(true);
        simulation.set_node_options(options);
        simulation.set_seeds(&[1]);
        let interval = Duration::from_millis(2);
        (1..=nodes).for_each(|node| simulation.schedule(interval * node, Action::Start(node)));
        simulation.run_for(interval * nodes)?;
        let is_complete = |node: &gossip_protocol::Node| {
            node.member_table().is_ok_and(|it| it.is_complete && it.members.len() == nodes as usize)
        };
        let has_converged =
            |it: &Simulation| (1..=nodes).all(|node| it.node(node).is_some_and(is_complete));
        let took = simulation.run_until(
            Duration::from_secs(60),
            Duration::from_millis(100),
            has_converged,
        )?;
        let took = took.ok_or("the member tables did not converge")?;
        let pairs = f64::from(nodes).powi(2);
        let (sent, grown) = (simulation.traffic().bytes as f64, memory() - before);
        if let Some(problem) = simulation.inaccurate_table() {
            return Err(problem.into());
        }
        report.add(format!("{name}/memory"), "bytes", vec![vec![grown / pairs]], Rounds::new());
        report.add(format!("{name}/traffic"), "bytes", vec![vec![sent / pairs]], Rounds::new());
        report.note("seconds after the last start", took.as_secs_f64());
    }
    Ok(())
}
