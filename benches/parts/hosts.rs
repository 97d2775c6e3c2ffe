//! Rates between hosts on one bridge: streams beside NATS, and large messages beside TCP.

use std::process::Stdio;

use super::costs::timed;
use super::stream::{self, Load};
use crate::environment::Site;
use crate::gossip_hosts::Nodes;
use crate::report::{MEGABITS_PER_SECOND, Outcome, Report};
use crate::testbed::{self, Testbed};
use crate::{namespace, nats_servers, system, tcp_flow};

const LARGE_COUNT: usize = 25;
const LARGE_BYTES: usize = 4 << 20;
const SIZES: [usize; 4] = [100, 1_000, 2_000, 16_000];
/// The most payload in a round of those. NATS disconnects a subscriber that lags by 64 MB.
const SIZED_BYTES: usize = 40_000_000;
const NARROW_UPLINK: &str = "tbf rate 20mbit burst 128k latency 20ms";
/// A common default of `net.core.rmem_max` and `wmem_max`.
const SMALL_BUFFER_BYTES: usize = 212_992;

#[derive(Clone, Copy)]
enum Variant {
    /// With these options of `run-node`.
    Options(&'static str),
    AddedRtt,
    SmallBuffers,
}

const VARIANTS: [(&str, Variant); 4] = [
    ("default", Variant::Options("")),
    ("no-offload", Variant::Options("--offload off")),
    ("rtt", Variant::AddedRtt),
    ("small-buffers", Variant::SmallBuffers),
];

const STRATEGIES: [(&str, Variant); 2] =
    [("flood", Variant::Options("")), ("tree", Variant::Options("--strategy tree:roots=separate"))];

#[derive(Clone, Copy, PartialEq)]
enum Work {
    Short,
    Large,
    Sized { senders: u8, bytes: usize, is_narrow: bool },
}

/// Returns the name, the number of hosts and the kind of each work.
fn works() -> Vec<(String, u8, Work)> {
    let mut works = Vec::from([3, 8].map(|hosts| (format!("stream/{hosts}"), hosts, Work::Short)));
    works.push(("large".into(), 2, Work::Large));
    for (hosts, senders, is_narrow) in
        [(2, 1, false), (5, 1, false), (5, 5, false), (8, 1, true), (8, 8, true)]
    {
        let (name, sizes) =
            if is_narrow { ("narrow", &SIZES[1..3]) } else { ("sizes", &SIZES[..]) };
        works.extend(sizes.iter().map(|&bytes| {
            (
                format!("{name}/{hosts}/{senders}/{bytes}"),
                hosts,
                Work::Sized { senders, bytes, is_narrow },
            )
        }));
    }
    works
}

pub(crate) fn measure(site: &Site, report: &mut Report) -> Outcome<()> {
    for (work_name, hosts, work) in works() {
        let variants = if matches!(work, Work::Sized { .. }) { &STRATEGIES[..] } else { &VARIANTS };
        let named =
            variants.iter().map(|(name, variant)| (format!("hosts/{work_name}/{name}"), *variant));
        let wanted = Vec::from_iter(named.filter(|(name, _)| site.options.wants_slow(name)));
        if wanted.is_empty() || (work != Work::Large && !nats_servers::is_installed("hosts/stream"))
        {
            continue;
        }
        if site.options.inside.is_none() {
            return namespace::run_inside("hosts", testbed::PROBE, report);
        }
        eprintln!("hosts/{work_name}");
        let testbed = &Testbed::bridged(hosts)?;
        let load = Load::new(site, testbed);
        match work {
            Work::Short => beside_nats(load, &wanted, report)?,
            Work::Large => large(site, testbed, &wanted, report)?,
            Work::Sized { senders, bytes, is_narrow } => {
                if is_narrow {
                    (1..=hosts).try_for_each(|host| testbed.shape_uplink(host, NARROW_UPLINK))?;
                }
                let total = if is_narrow { SIZED_BYTES / 20 } else { SIZED_BYTES };
                let messages = load.messages.min(total / bytes).next_multiple_of(senders.into());
                beside_nats(Load { senders, bytes, messages, ..load }, &wanted, report)?;
            }
        }
    }
    Ok(())
}

fn beside_nats(load: Load<'_>, wanted: &[(String, Variant)], report: &mut Report) -> Outcome<()> {
    let site = load.site;
    let (mut nats, mut ours) = (Vec::new(), vec![Vec::new(); wanted.len()]);
    for _ in 0..site.options.rounds_or(3, 1) {
        nats.push(load.nats()?);
        for ((_, variant), samples) in wanted.iter().zip(&mut ours) {
            samples.push(load.gossip(&variant.start(site, load.testbed)?)?);
        }
    }
    wanted.iter().zip(&ours).for_each(|((name, _), ours)| stream::add(report, name, ours, &nats));
    Ok(())
}

fn large(
    site: &Site,
    testbed: &Testbed,
    wanted: &[(String, Variant)],
    report: &mut Report,
) -> Outcome<()> {
    let rate = |seconds: f64| (LARGE_COUNT * LARGE_BYTES * 8) as f64 / 1e6 / seconds;
    let (mut tcp, mut ours) = (Vec::new(), vec![Vec::new(); wanted.len()]);
    for _ in 0..site.options.rounds_or(3, 1) {
        let time = tcp_flow::transfer(testbed, "cubic", LARGE_COUNT, LARGE_BYTES)?;
        tcp.push(vec![rate(time.as_secs_f64())]);
        for ((_, variant), rounds) in wanted.iter().zip(&mut ours) {
            let nodes = variant.start(site, testbed)?;
            nodes.write_payload(LARGE_BYTES)?;
            let mut follower = stream::follow(
                [nodes.command(2, "follow-messages local")],
                LARGE_COUNT,
                Stdio::null,
            )?;
            let (seconds, is_finished) = timed(|| {
                (0..LARGE_COUNT)
                    .try_for_each(|_| nodes.run(1, "send-message local --file payload"))?;
                Ok(follower.0[0].wait()?.success())
            })?;
            rounds.push(Vec::from_iter(is_finished.then(|| rate(seconds))));
        }
    }
    for ((name, _), ours) in wanted.iter().zip(ours) {
        report.add(name.clone(), MEGABITS_PER_SECOND, ours, tcp.clone());
    }
    Ok(())
}

impl Variant {
    fn start<'a>(self, site: &'a Site, testbed: &'a Testbed) -> Outcome<Nodes<'a>> {
        let options = if let Self::Options(options) = self { options } else { "" };
        let nodes = Nodes::join(site, testbed, options)?;

        for (host, pid) in nodes.hosts().zip(nodes.pids()) {
            match self {
                Self::Options(_) => {}
                Self::AddedRtt => nodes.run(host, "inject-faults --delay 500us")?,
                Self::SmallBuffers => system::set_udp_buffers(pid, SMALL_BUFFER_BYTES)?,
            }
        }
        Ok(nodes)
    }
}
