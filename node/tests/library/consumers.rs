//! Named consumers through the blocking and the async handle.

use std::assert_matches;
use std::time::Duration;

use gossip_node::{
    Consumer, ConsumerError, ConsumerInfo, Error, Handle, Item, Refused, StartAt, Worker,
    WorkerState,
};

use crate::harness::{
    SHORT_WAIT, TIMEOUT, TempDir, builder, next_message, numbered, pair, retaining, wait_until,
};

fn billing() -> Consumer {
    Consumer::named("billing").topic("orders")
}

fn text(item: Item) -> String {
    let Item::Message(message) = item else { panic!("{item:?} is no message") };
    String::from_utf8(message.payload).unwrap()
}

fn next(worker: &mut Worker) -> String {
    text(worker.next(TIMEOUT).unwrap().unwrap())
}

fn send(node: &Handle, topic: &str, count: usize) {
    node.send_all(topic, &numbered(count), &mut Vec::new()).unwrap();
}

fn listed(node: &Handle) -> Option<ConsumerInfo> {
    node.consumers().unwrap().pop()
}

#[test]
fn another_node_goes_on_after_the_last_commit() {
    let [first, second] = pair(builder());
    send(&first, "orders", 4);
    let mut active = first.consume(billing()).unwrap();
    assert_eq!([next(&mut active), next(&mut active)], ["0", "1"]);
    active.commit().unwrap();
    assert_eq!(next(&mut active), "2");

    wait_until("the other node knows the worker", || {
        listed(&second).is_some_and(|it| it.workers.len() == 1)
    });
    let mut standby = second.consume(billing()).unwrap();
    assert_matches!(standby.next(SHORT_WAIT), Ok(None));
    let states = || Vec::from_iter(listed(&first).unwrap().workers.iter().map(|it| it.state));
    wait_until("both are listed", || states() == [WorkerState::Active, WorkerState::Standby]);

    // The node's stop writes the position, although the worker has not been dropped.
    first.shutdown().unwrap();
    assert_eq!([next(&mut standby), next(&mut standby)], ["2", "3"]);
}

#[test]
fn lag_counts_only_the_consumers_topics_and_needs_no_worker() {
    let directory = TempDir::new();
    let start = || builder().data_dir(directory.path()).limits(retaining(50)).spawn().unwrap();
    let node = start();
    send(&node, "orders", 1);
    let mut worker = node.consume(billing()).unwrap();
    next(&mut worker);
    worker.commit().unwrap();
    drop(worker);

    send(&node, "logs", 700);
    let lag = listed(&node).unwrap().lag.unwrap();
    assert_eq!((lag.messages, lag.oldest, lag.time), (0, None, Duration::ZERO));

    let oldest = node.send("orders", "late").unwrap();
    send(&node, "orders", 700);
    node.shutdown().unwrap();

    let node = start();
    wait_until("the lag is counted", || {
        listed(&node).unwrap().lag.is_some_and(|it| !it.is_lower_bound)
    });
    let ConsumerInfo { workers, lag, .. } = listed(&node).unwrap();
    assert_eq!((workers, lag.unwrap().messages, lag.unwrap().oldest), (vec![], 701, Some(oldest)));
}

#[test]
fn a_running_worker_obeys_a_skip_and_a_reset() {
    let node = builder().spawn().unwrap();
    let poison = node.send("orders", "poison").unwrap();
    send(&node, "orders", 2);
    let mut worker = node.consume(billing()).unwrap();
    assert_eq!(next(&mut worker), "poison");

    node.skip_message("billing", poison).unwrap();
    worker.rewind();
    assert_eq!([next(&mut worker), next(&mut worker)], ["0", "1"]);
    worker.commit().unwrap();
    assert_matches!(
        node.skip_message("billing", poison),
        Err(Error::Consumer(ConsumerError::AlreadyPassed(_)))
    );

    let reset = node.reset_consumer("billing", StartAt::Beginning).unwrap();
    assert_eq!([reset.before, reset.after].map(|lag| lag.unwrap().messages), [0, 3]);
    assert_eq!(next(&mut worker), "poison");

    // A commit from before a reset does not count after it.
    node.reset_consumer("billing", StartAt::Now).unwrap();
    node.send("orders", "new").unwrap();
    worker.commit().unwrap();
    assert_eq!(next(&mut worker), "new");
}

#[test]
fn refusals_change_nothing_and_a_removed_consumer_begins_anew() {
    let node = builder().spawn().unwrap();
    let refusal = |result: Result<(), Error>| match result {
        Err(Error::Consumer(error)) => error,
        other => panic!("{other:?}"),
    };
    assert_eq!(refusal(node.remove_consumer("billing")), ConsumerError::NotFound);
    for name in ["", "a\nb", &"a".repeat(254)] {
        assert_eq!(
            refusal(node.consume(Consumer::named(name)).map(drop)),
            ConsumerError::InvalidName
        );
    }

    send(&node, "orders", 1);
    let mut worker = node.consume(billing()).unwrap();
    next(&mut worker);
    worker.commit().unwrap();
    assert_matches!(
        refusal(node.consume(billing().topic("logs")).map(drop)),
        ConsumerError::OtherTopics(_)
    );
    assert_eq!(refusal(node.remove_consumer("billing")), ConsumerError::HasWorkers(1));

    drop(worker);
    wait_until("it is removed", || node.remove_consumer("billing").is_ok());
    assert_eq!(listed(&node), None);
    assert_eq!(next(&mut node.consume(billing()).unwrap()), "0");
}

#[test]
fn the_values_of_consumers_are_hidden_and_reserved() {
    let node = builder().spawn().unwrap();
    let _worker = node.consume(billing()).unwrap();
    wait_until("it exists", || listed(&node).is_some());
    node.send_retained("$config", "x").unwrap();

    assert_eq!(node.retained("").unwrap().len(), 1);
    for start in [StartAt::Beginning, StartAt::Retained] {
        assert_eq!(next_message(&node.subscribe_from(None, start.clone()).unwrap()).payload, b"x");
        assert_eq!(next_message(&node.subscribe_prefix("$con", start).unwrap()).payload, b"x");
    }

    let topic = node.retained("$consumer/").unwrap().remove(0).topic;
    let topic = topic.as_str();
    for sent in [
        node.send(topic, "x").map(drop),
        node.clear_retained(topic).map(drop),
        node.enqueue(topic, "x"),
    ] {
        assert_matches!(sent, Err(Error::Refused(Refused::ReservedTopic)));
    }
}

#[test]
fn an_async_worker_takes_over_and_obeys_a_reset() {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_time().build().unwrap();
    let node = builder().spawn_async().unwrap();
    send(node.blocking(), "orders", 2);

    let work = async {
        let mut first = node.consume(billing()).await.unwrap();
        assert_eq!(text(first.next().await.unwrap()), "0");
        first.commit().await.unwrap();

        let mut second = node.consume(billing()).await.unwrap();
        tokio::time::timeout(SHORT_WAIT, second.next()).await.unwrap_err();
        drop(first);
        assert_eq!(text(second.next().await.unwrap()), "1");

        tokio::time::timeout(SHORT_WAIT, second.next()).await.unwrap_err();
        node.blocking().reset_consumer("billing", StartAt::Beginning).unwrap();
        assert_eq!(text(second.next().await.unwrap()), "0");
    };
    runtime.block_on(async { tokio::time::timeout(TIMEOUT, work).await }).unwrap();
}
