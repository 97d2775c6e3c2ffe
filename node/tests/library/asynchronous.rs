//! The async handle, on an executor with one thread.

use std::assert_matches;
use std::collections::BTreeSet;
use std::time::Duration;

use futures_util::future::join_all;
use futures_util::{FutureExt, StreamExt};
use gossip_node::protocol::{Effect, FaultRule};
use gossip_node::{AsyncHandle, Connectivity, Error, Refused, StartAt, Update};
use rand::rngs::Xoshiro256PlusPlus;
use rand::{RngExt, SeedableRng};
use tokio::task::yield_now;
use tokio::time::timeout;

use crate::harness::{SHORT_WAIT, TIMEOUT, builder, mute, numbered};

async fn pair() -> [AsyncHandle; 2] {
    let first = builder().handover_timeout(TIMEOUT).spawn_async().unwrap();
    let second = builder().join([first.blocking().local_addr()]).spawn_async().unwrap();
    first.send_confirmed("other", "linked", 1, TIMEOUT).await.unwrap();
    [first, second]
}

fn payload(update: Update) -> Option<String> {
    match update {
        Update::Message(message) => String::from_utf8(message.payload).ok(),
        Update::Gap(gap) => panic!("missed {gap}"),
        Update::Connectivity(_) => None,
    }
}

#[tokio::test]
#[ignore = "slow"]
async fn cancelled_receives_lose_nothing() {
    let ([first, second], mut rng) = (pair().await, Xoshiro256PlusPlus::seed_from_u64(1));
    let (mut updates, mut cancelled) = (second.subscribe("t").await.unwrap(), 0);
    for number in 0..10_000 {
        let sender = first.clone();
        tokio::spawn(async move { sender.send("t", number.to_string()).await.unwrap() });
        // The first attempt ends before the send has begun, and later ones at any stage.
        let mut turns = 0;
        let received = loop {
            let cancel = async move {
                for _ in 0..turns {
                    yield_now().await;
                }
            };
            tokio::select! {
                biased;
                update = updates.next() => if let Some(it) = payload(update.unwrap()) { break it },
                () = cancel => (cancelled, turns) = (cancelled + 1, rng.random_range(1..20)),
            }
            std::thread::yield_now();
        };
        assert_eq!(received, number.to_string());
    }
    assert!(cancelled >= 10_000);
}

#[tokio::test]
async fn concurrent_sends_are_read_after_the_shutdown() {
    let node = builder().spawn_async().unwrap();
    let (updates, members) =
        (node.subscribe("").await.unwrap(), node.follow_members().await.unwrap());
    let idle = tokio::spawn(node.batches(Some("idle"), StartAt::Now).await.unwrap().count());
    let sent = join_all((0..2_000).map(|number| node.send("", number.to_string()))).await;
    assert!(sent.iter().all(Result::is_ok));
    node.shutdown().await.unwrap();
    let all: Vec<_> = timeout(TIMEOUT, updates.collect()).await.unwrap();
    assert_eq!(BTreeSet::from_iter(all.into_iter().filter_map(payload)).len(), 2_000);
    assert_eq!(timeout(TIMEOUT, members.count()).await, Ok(1));
    timeout(TIMEOUT, idle).await.unwrap().unwrap();
    assert_matches!(node.send("", "late").await, Err(Error::Stopped));
}

#[tokio::test]
async fn neither_a_wait_nor_the_last_drop_blocks() {
    let [first, second] = pair().await;
    mute(first.blocking());
    let unconfirmed = first.send_confirmed("", "only here", 1, SHORT_WAIT).await;
    assert_matches!(unconfirmed, Err(Error::Unconfirmed { replicas: 0, .. }));
    assert!(first.send_confirmed("", "cancelled", 1, Duration::MAX).now_or_never().is_none());
    let stopping = first.blocking().clone();
    drop(first);
    // The handover is still in progress, and succeeds once the node is heard again.
    assert_matches!(stopping.send("", "late"), Err(Error::Refused(Refused::Leaving)));
    stopping.set_faults(Vec::new()).unwrap();
    assert_eq!(stopping.wait(), Ok(()));
    second.shutdown().await.unwrap();
}

#[tokio::test]
async fn burst_is_sent_and_confirmed_without_blocking() {
    let [first, second] = pair().await;
    let sender = first.clone();
    // Spawning shows that the futures are `Send`.
    let burst = tokio::spawn(async move {
        let mut ids = vec![sender.send_retained_timeout("t", "value", TIMEOUT).await?];
        ids.push(sender.clear_retained_timeout("t", TIMEOUT).await?);
        sender.send_all("t", &numbered(5_000), &mut ids).await?;
        sender.confirm_all(&ids, 1, TIMEOUT).await?;
        Ok::<_, Error>((ids, sender.members().await?))
    });
    let (ids, survey) = burst.await.unwrap().unwrap();
    assert_eq!((ids.len(), survey.members.len()), (5_002, 2));
    assert_eq!(second.blocking().status().unwrap().messages, 5_003);

    // A wait that cannot end leaves the only thread to other futures.
    tokio::select! {
        biased;
        confirmed = first.confirm(ids[0], 2, Duration::MAX) => panic!("{confirmed:?}"),
        sent = first.try_send("t", "meanwhile") => assert!(sent.is_ok()),
    }
}

/// The partition of "Testing your application" in the crate docs.
#[tokio::test]
async fn subscription_reports_a_partition() -> Result<(), Error> {
    let [a, b] = pair().await;
    let mut updates = b.subscribe_prefix("config/", StartAt::Retained).await?;
    let [caught_up, cut_off] =
        [Connectivity::CaughtUp, Connectivity::CutOff].map(Update::Connectivity);
    while updates.next().await.unwrap() != caught_up {}
    a.wait_caught_up(TIMEOUT).await?;
    let effect = Effect { loss: 1.0, ..Effect::default() };
    let cut = FaultRule { from: vec![], to: vec![], effect };
    [&a, &b].iter().try_for_each(|node| node.blocking().set_faults(vec![cut.clone()]))?;
    a.send_retained("config/colour", "blue").await?;
    assert_eq!(updates.next().await, Some(cut_off));
    [&a, &b].iter().try_for_each(|node| node.blocking().set_faults(vec![]))?;
    assert_eq!(updates.next().await.and_then(payload).as_deref(), Some("blue"));
    assert_eq!(updates.next().await, Some(caught_up));
    Ok(())
}

#[tokio::test]
async fn a_stream_replays_the_history() {
    let directory = tempfile::tempdir().unwrap();
    let limits = gossip_node::Limits { messages_max: 32, ..Default::default() };
    let node = builder().limits(limits).data_dir(directory.path()).spawn_async().unwrap();
    let sent = Vec::from_iter((0..2_000).map(|number| number.to_string()));
    node.blocking().send_all("t", &sent, &mut Vec::new()).unwrap();

    let updates =
        node.subscribe_from(None, StartAt::Time(gossip_node::protocol::Wall(0))).await.unwrap();
    let payloads = updates.filter_map(async |update| payload(update)).take(sent.len());
    assert_eq!(timeout(TIMEOUT, payloads.collect::<Vec<_>>()).await.unwrap(), sent);
}
