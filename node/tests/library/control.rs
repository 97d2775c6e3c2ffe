//! Queries about the cluster, over the control port of an embedded node.

use std::assert_matches;
use std::net::UdpSocket;
use std::thread;
use std::time::Duration;

use gossip_node::control::{Client, Request, Response, Token};
use gossip_node::protocol::{MemberState, NodeOptions, PeerAddr, Query, QueryResult, Statistics};
use gossip_node::{Builder, Handle, NodeId};

use crate::harness::{KEY, TIMEOUT, builder, wait_until};

const SURVEY_TIMEOUT: Duration = Duration::from_secs(5);

fn numbered(number: u32) -> Builder {
    builder().number(NodeId(number)).name(format!("name{number}")).links(4).control_port()
}

fn connect(node: &Handle) -> Client {
    Client::connect(node.local_addr(), &Token::of(&KEY), TIMEOUT).unwrap()
}

#[test]
fn survey_lists_members_that_joined_through_a_seed() {
    let seed = numbered(1).spawn().unwrap();
    let others = [2, 3].map(|number| numbered(number).join([seed.local_addr()]).spawn().unwrap());
    let mut client = connect(&others[1]);
    assert_eq!(client.member().unwrap().name.as_deref(), Some("name3"));

    wait_until("the survey has all three", || {
        let survey = client.survey(Query::Status, SURVEY_TIMEOUT).unwrap();
        survey.is_complete() && survey.members.iter().map(|member| member.node.0).eq(1..=3)
    });
}

/// The client has to switch between the two versions of the protocol.
#[test]
fn one_client_makes_requests_of_every_kind() {
    let seed = numbered(1).spawn().unwrap();
    let joiner = numbered(2).join([seed.local_addr()]).spawn().unwrap();
    let mut client = connect(&joiner);

    let mut remote = None;
    wait_until("the seed answers", || {
        let survey = client.survey(Query::Statistics, SURVEY_TIMEOUT).unwrap();
        let seed = survey.members.into_iter().find(|member| member.node == NodeId(1));
        remote = seed.and_then(|member| member.answer).map(|answer| answer.result);
        remote.is_some()
    });
    let Some(QueryResult::Statistics(remote)) = remote else { panic!("{remote:?}") };

    for statistics in [remote, client.statistics().unwrap()] {
        assert!(statistics.iter().map(|(statistic, _)| statistic).eq(Statistics::declared()));
    }
    assert_eq!(client.options().unwrap(), NodeOptions::default());
    assert_eq!(client.member().unwrap().node, NodeId(2));
    assert_matches!(client.ask(&Request::Peers).unwrap(), Response::Peers(_));
}

#[test]
fn surveys_beyond_concurrency_limit_finish() {
    let silent = UdpSocket::bind("127.0.0.1:0").unwrap();
    let peer = PeerAddr { node: NodeId(2), addr: silent.local_addr().unwrap() };
    let node = builder().number(NodeId(1)).peers([peer]).control_port().spawn().unwrap();

    thread::scope(|scope| {
        // A node runs at most eight surveys at once, and each waits for the silent peer.
        for _ in 0..12 {
            scope.spawn(|| {
                let survey = connect(&node).survey(Query::Members, Duration::from_millis(500));
                let survey = survey.unwrap();
                assert_eq!(survey.members[0].state, MemberState::Alive);
                assert!(!survey.is_complete());
            });
        }
    });
}
