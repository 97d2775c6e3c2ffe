//! The faults, and their seeded schedule.

use std::time::Duration;

use rand::rngs::Xoshiro256PlusPlus;
use rand::seq::SliceRandom;
use rand::{RngExt, SeedableRng};
use rustix::process::Signal;

use super::cluster::Cluster;
use super::history::Id;
use super::workload::Workload;
use super::{HOST_COUNT, REPLICAS};
use crate::harness::pause;

const ALL_PACKETS: &str = "";
/// Probes and short texts fit in a packet of this size, but the fragments of a long text do not.
const SMALL_PACKET_BYTES: usize = 900;
/// Long enough for the news of a message to spread, but too short to detect a failure.
const ANNOUNCEMENT_TIME: Duration = Duration::from_millis(700);

#[derive(Debug)]
pub(super) enum Fault {
    /// Kills all holders of a message but the last, at its confirmation. The first is its sender.
    KillAtConfirmation { holders: Vec<u8> },
    /// Cuts off too few nodes to confirm a message, and then kills them all.
    KillMinority { minority: Vec<u8>, after: Duration },
    /// Suspends nodes with SIGSTOP.
    Pause { hosts: Vec<u8>, duration: Duration },
    /// Cuts off a minority while a confirmed message is on its way there.
    Partition { minority: Vec<u8>, direction: Direction, duration: Duration },
    /// Makes every follower resume from its cursor.
    RestartFollowers,
}

/// The packets that a partition drops, as seen from the minority.
#[derive(Clone, Copy, Debug)]
pub(super) enum Direction {
    Inbound,
    Outbound,
    Both,
}

/// Draws the hosts, durations and order of the faults. Every schedule has each kind of outage
/// twice: a long one of two hosts, and a short one of one or two.
pub(super) fn schedule(seed: u64, outage_max: Duration) -> Vec<Fault> {
    let rng = &mut Xoshiro256PlusPlus::seed_from_u64(seed);
    let mut faults = Vec::new();

    for (counts, fractions) in [(2..=2, 0.85..1.0), (1..=2, 0.1..0.5)] {
        let count = rng.random_range(counts);
        let duration = outage_max.mul_f64(rng.random_range(fractions));
        for direction in [Direction::Inbound, Direction::Outbound, Direction::Both] {
            faults.push(Fault::Partition { minority: draw_hosts(rng, count), direction, duration });
        }
        faults.push(Fault::Pause { hosts: draw_hosts(rng, count), duration });
    }

    for _ in 0..3 {
        faults.push(Fault::KillAtConfirmation { holders: draw_hosts(rng, REPLICAS + 1) });
        faults.push(Fault::RestartFollowers);
    }
    let after = Duration::from_millis(rng.random_range(1_000..3_000));
    faults.push(Fault::KillMinority { minority: draw_hosts(rng, REPLICAS), after });

    faults.shuffle(rng);
    faults
}

impl Fault {
    /// Returns once the fault is over: the network is whole, and every host runs a node.
    pub(super) fn inject(self, cluster: &mut Cluster<'_>, workload: &Workload) {
        match self {
            Self::KillAtConfirmation { holders } => {
                kill_at_confirmation(cluster, workload, &holders, &holders[..REPLICAS]);
            }
            Self::KillMinority { minority, after } => {
                cut_off(cluster, &minority, Direction::Both);
                pause(after);
                cluster.replace_nodes(&minority);
            }
            Self::Pause { hosts, duration } => {
                cluster.signal_nodes(&hosts, Signal::STOP);
                pause(duration);
                cluster.signal_nodes(&hosts, Signal::CONT);
            }
            Self::Partition { minority, direction, duration } => {
                withhold_confirmed_message(cluster, workload, &minority);
                cut_off(cluster, &minority, direction);
                pause(duration);
                cluster.net.heal_routed();
            }
            Self::RestartFollowers => {
                for follower in cluster.followers.values_mut() {
                    follower.restart();
                }
            }
        }
    }
}

/// Cuts off `holders`, so that no other node gets their new messages. As soon as the first of them
/// confirms such a message, replaces the nodes of `victims`. Returns the message's id.
pub(super) fn kill_at_confirmation(
    cluster: &mut Cluster<'_>,
    workload: &Workload,
    holders: &[u8],
    victims: &[u8],
) -> Id {
    // Without loss, even a message that was confirmed too early would arrive before the kill.
    cluster.drop_packets(holders, holders, "numgen random mod 100 < 10");
    cut_off(cluster, holders, Direction::Both);

    let id = workload.next_confirmation(|sent| sent.client.host == holders[0]);
    cluster.replace_nodes(victims);
    id
}

/// All hosts but these.
pub(super) fn others(hosts: &[u8]) -> Vec<u8> {
    (1..=HOST_COUNT).filter(|host| !hosts.contains(host)).collect()
}

/// Lets only small packets reach `minority`, so that it learns of a confirmed message which it
/// cannot get. After a clean cut, it would rarely know of a message that it could give up.
fn withhold_confirmed_message(cluster: &Cluster<'_>, workload: &Workload, minority: &[u8]) {
    let majority = others(minority);
    cluster.drop_packets(&majority, minority, &format!("ip length > {SMALL_PACKET_BYTES}"));

    workload.next_confirmation(|sent| {
        majority.contains(&sent.client.host) && sent.text.len() > 2 * SMALL_PACKET_BYTES
    });
    pause(ANNOUNCEMENT_TIME);
}

pub(super) fn cut_off(cluster: &Cluster<'_>, side: &[u8], direction: Direction) {
    let rest = others(side);
    if matches!(direction, Direction::Inbound | Direction::Both) {
        cluster.drop_packets(&rest, side, ALL_PACKETS);
    }
    if matches!(direction, Direction::Outbound | Direction::Both) {
        cluster.drop_packets(side, &rest, ALL_PACKETS);
    }
}

pub(super) fn draw_hosts(rng: &mut Xoshiro256PlusPlus, count: usize) -> Vec<u8> {
    let mut hosts: Vec<u8> = (1..=HOST_COUNT).collect();
    hosts.shuffle(rng);
    hosts.truncate(count);
    hosts
}
