//! Rates between hosts on one bridge: short messages beside NATS, and large ones beside TCP.

use super::costs::timed;
use super::stream::{self, Load};
use crate::environment::Site;
use crate::gossip_hosts::Nodes;
use crate::report::{MEGABITS_PER_SECOND, Outcome, Report};
use crate::testbed::{self, Testbed};
use crate::{namespace, nats_cluster, system, tcp_flow};

const LARGE_COUNT: usize = 25;
const LARGE_BYTES: usize = 4 << 20;
/// A common default of `net.core.rmem_max` and `wmem_max`.
const SMALL_BUFFER_BYTES: usize = 212_992;

#[derive(Clone, Copy)]
enum Variant {
    /// With these options of `run-node`.
    Options(&'static str),
    AddedRtt,
    SmallBuffers,
}

const VARIANTS: [(&str, Variant); 6] = [
    ("default", Variant::Options("")),
    ("encrypt", Variant::Options("--encrypt")),
    ("events", Variant::Options("--events on")),
    ("no-offload", Variant::Options("--offload off")),
    ("rtt", Variant::AddedRtt),
    ("small-buffers", Variant::SmallBuffers),
];

pub(crate) fn measure(site: &Site, report: &mut Report) -> Outcome<()> {
    for (work, hosts) in [("stream/3", 3), ("stream/8", 8), ("large", 2)] {
        let named = VARIANTS.map(|(name, variant)| (format!("hosts/{work}/{name}"), variant));
        let wanted =
            Vec::from_iter(named.into_iter().filter(|(name, _)| site.options.wants_slow(name)));
        if wanted.is_empty() || (work != "large" && !nats_cluster::is_installed("hosts/stream")) {
            continue;
        }
        if site.options.inside.is_none() {
            return namespace::run_inside("hosts", testbed::PROBE, report);
        }
        eprintln!("hosts/{work}");
        let measure = if work == "large" { large } else { short };
        measure(site, &Testbed::bridged(hosts)?, &wanted, report)?;
    }
    Ok(())
}

fn short(
    site: &Site,
    testbed: &Testbed,
    wanted: &[(String, Variant)],
    report: &mut Report,
) -> Outcome<()> {
    let load = Load::new(site, testbed.host_count().into());
    let (mut nats, mut ours) = (Vec::new(), vec![Vec::new(); wanted.len()]);
    for _ in 0..site.options.rounds_or(3, 1) {
        nats.push(load.nats(Some(testbed))?);
        for ((_, variant), samples) in wanted.iter().zip(&mut ours) {
            let nodes = variant.start(site, testbed)?;
            samples.push(load.through(&nodes.pids(), "", |host, verb, rest| {
                nodes.command(host as u8, &format!("{verb} local {rest}"))
            })?);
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
            let mut follower =
                stream::follow([nodes.command(2, "follow-messages local")], LARGE_COUNT)?;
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
        let nodes = Nodes::join(site, testbed, if let Self::Options(it) = self { it } else { "" })?;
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
