//! Lists the followers of each node, and how far they are behind.

use std::cmp::Reverse;
use std::time::Duration;

use gossip_node::control::FollowerStatus;
use gossip_protocol::Statistics;

use super::{listed, node_text};
use crate::api;
use crate::cli::render::{count, time};
use crate::network::Record;
use crate::network::cluster::{Cluster, Observed};

/// Returns the nodes that have followers, first the one with the largest lag.
pub(super) fn survey(
    record: &Record,
    cluster: &Cluster,
    statistics: &[Observed<Statistics>],
) -> Box<[api::FollowedNode]> {
    let names = cluster.names();
    let followed = |&Observed { node, ref answer, .. }: &Observed<Statistics>| {
        let gauge = |name| answer.as_ref()?.get(name);
        let follower_count = gauge("followers").filter(|count| *count > 0)?;
        let followers = record.client(node).ok().and_then(|mut it| it.followers().ok());
        Some(api::FollowedNode {
            node,
            name: names.get(&node).cloned(),
            follower_count,
            lag_messages: gauge("follower_lag_messages")?,
            lag_us: gauge("follower_lag_us")?,
            lags: followers.map(json),
        })
    };

    let mut nodes = Vec::from_iter(statistics.iter().filter_map(followed));
    nodes.sort_by_key(|node| Reverse(node.lag_us));
    nodes.into()
}

fn json(mut followers: Vec<FollowerStatus>) -> Vec<api::Follower> {
    followers.sort_by_key(|follower| Reverse(follower.lag));
    let follower = |it: FollowerStatus| api::Follower {
        topic: it.topic.map(|topic| topic.as_str().into()),
        is_prefix: it.is_prefix,
        lag_messages: it.lag_messages,
        lag_us: time::micros(it.lag),
    };
    followers.into_iter().map(follower).collect()
}

pub(super) fn text(nodes: &[api::FollowedNode]) -> String {
    let mut lines = Vec::new();
    for it in nodes {
        let node = node_text(it.node, it.name.as_deref());
        let Some(followers) = &it.lags else {
            let (followers, lag) =
                (count(it.follower_count, "follower"), lag(it.lag_messages, it.lag_us));
            lines.push(format!("{node} has {followers}, and the slowest is {lag}"));
            continue;
        };

        lines.extend(followers.iter().map(|follower| {
            let topics = match &follower.topic {
                Some(prefix) if follower.is_prefix => format!("prefix '{prefix}'"),
                Some(topic) => format!("topic '{topic}'"),
                None => "all topics".into(),
            };
            format!("of {topics} at {node} is {}", lag(follower.lag_messages, follower.lag_us))
        }));
    }
    listed("follower", lines)
}

fn lag(messages: u64, micros: u64) -> String {
    match (messages, time::span(Duration::from_micros(micros))) {
        (0, _) => "up to date".into(),
        (_, time) => format!("{} and {time} behind", count(messages, "message")),
    }
}
