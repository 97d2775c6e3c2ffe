//! Formats the members of a cluster, and what a view of it lacks.

use gossip_protocol::{MemberState, NodeId, PeerInfo, PeerState};

use super::{escape, listing, time};
use crate::api;
use crate::network::cluster::{Cluster, Member, Names};
use crate::network::trace::Clocks;

/// The maximum number of members named in one sentence.
const NAMED_MAX: usize = 8;

/// The view for JSON; `None` if the network is not a cluster.
pub(crate) fn json(cluster: &Cluster) -> Option<api::ClusterView> {
    cluster.is_cluster().then(|| view_json(cluster))
}

pub(crate) fn view_json(cluster: &Cluster) -> api::ClusterView {
    api::ClusterView {
        complete: cluster.is_complete(),
        members: cluster.members().map(member_json).collect(),
        unanswered: cluster.unanswered().map(|member| member.node).collect(),
        cut_off: cluster.cut_off().map(|member| member.node).collect(),
        truncated: cluster.truncated,
    }
}

fn member_json(member: &Member) -> api::Member {
    let info = member.info.as_ref();
    let remote = member.remote.as_ref();
    let in_use = |peer: &&PeerInfo| matches!(peer.state, PeerState::Alive | PeerState::Suspected);
    api::Member {
        node: member.node,
        name: member.name().map(Into::into),
        addr: member.addr,
        state: state(member),
        version: info.map(|info| info.version.clone()),
        local: member.is_local,
        ready: info.map(|info| info.ready),
        peer_count: member.peers.as_ref().map(|peers| peers.iter().filter(in_use).count()),
        rtt_us: remote.map(|answer| time::micros(answer.rtt)),
        clock_offset_us: remote.map(|answer| answer.clock_offset_ns / 1000),
        security: None,
        tags: None,
    }
}

fn state(member: &Member) -> api::MemberState {
    match member.state {
        MemberState::Alive => api::MemberState::Alive,
        MemberState::Unsupported => api::MemberState::Unsupported,
        MemberState::Dead => api::MemberState::Dead,
        _ => api::MemberState::NoAnswer,
    }
}

/// `7 (alpha)`, or `7 (192.0.2.7:7000)` if the name is unknown.
pub(crate) fn member_text(member: &Member) -> String {
    let known_as = member.name().map(escape::text).or(member.addr.map(|addr| addr.to_string()));
    known_as.map_or(member.node.to_string(), |known_as| format!("{} ({known_as})", member.node))
}

/// A node's escaped name; empty if it is unknown.
pub(crate) fn name_text(names: &Names, node: NodeId) -> String {
    names.get(&node).map(|name| escape::text(name)).unwrap_or_default()
}

/// `node 7 (alpha)`, `nodes 7 (alpha), 9 (beta) and 12 more`; `None` if there are none.
pub(crate) fn members_text<'a>(members: impl Iterator<Item = &'a Member>) -> Option<String> {
    let members: Vec<&Member> = members.collect();
    let mut named: Vec<String> = members.iter().copied().take(NAMED_MAX).map(member_text).collect();
    if members.len() > NAMED_MAX {
        named.push(format!("{} more", members.len() - NAMED_MAX));
    }
    let noun = if members.len() == 1 { "node" } else { "nodes" };
    (!members.is_empty()).then(|| format!("{noun} {}", listing(&named)))
}

/// Why the view is partial; `None` if it is complete.
pub(crate) fn gaps_text(cluster: &Cluster) -> Option<String> {
    if cluster.is_complete() {
        return None;
    }

    let with = |wanted| members_text(cluster.unanswered().filter(|it| state(it) == wanted));
    let reasons = [
        ("no answer from", with(api::MemberState::NoAnswer), ""),
        ("neighbours declared", with(api::MemberState::Dead), " dead"),
        ("too large an answer from", with(api::MemberState::Unsupported), ""),
        ("no live neighbour at", members_text(cluster.cut_off()), ""),
    ];

    let reasons = reasons
        .into_iter()
        .filter_map(|(before, it, after)| Some(format!("{before} {}{after}", it?)));
    let truncated = cluster.truncated.then(|| "the survey failed or reached a limit".to_owned());
    Some(reasons.chain(truncated).collect::<Vec<_>>().join("; "))
}

/// `partial view: …`; `None` if the view is complete.
pub(crate) fn partial_text(cluster: &Cluster) -> Option<String> {
    gaps_text(cluster).map(|gaps| format!("partial view: {gaps}"))
}

/// How a trace's times were corrected; `None` if they are all from one clock.
pub(crate) fn clocks_text(clocks: Clocks) -> Option<String> {
    match clocks {
        Clocks::Same => None,
        Clocks::Corrected(uncertainty) => Some(format!(
            "times are corrected for clock offsets between hosts, to within {}",
            time::span(uncertainty)
        )),
        Clocks::Uncorrected => {
            Some("times are uncorrected: the offset of the origin's clock is unknown".into())
        }
    }
}

pub(crate) fn clocks_json(clocks: Clocks) -> Option<api::TraceClocks> {
    let uncertainty_us = match clocks {
        Clocks::Same => return None,
        Clocks::Corrected(uncertainty) => Some(time::micros(uncertainty)),
        Clocks::Uncorrected => None,
    };
    Some(api::TraceClocks { corrected: uncertainty_us.is_some(), uncertainty_us })
}
