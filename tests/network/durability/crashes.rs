//! SIGKILL at random moments loses no message whose id was returned.
//!
//! Three nodes with data directories are killed and restarted repeatedly, while one thread per node
//! sends messages and a consumer reads from node 1. In the end, the consumer and every node must
//! have each message for which a sender got an id.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;
use std::time::Duration;

use gossip_node::control::Client;
use gossip_protocol::{Cursor, Item, MessageId, StartAt};
use rand::rngs::Xoshiro256PlusPlus;
use rand::{RngExt, SeedableRng};
use rustix::process::Signal;

use super::{NodeProcess, addr, connector, lab, start};
use crate::harness::{TEST_TIMEOUT, pause, signal, wait_until};

/// How many times nodes are killed and restarted.
const ROUNDS: u32 = 200;
/// Each is both a node's number and the offset of its port.
const HOSTS: [u16; 3] = [1, 2, 3];
/// Keeps the total number of messages within the retention limit.
const MESSAGES_PER_HOST_MAX: usize = 25_000;
/// How many copies of a message a node may send on each link.
const RELAYS: u8 = 1;
/// The pause between a thread's attempts to send or to reconnect.
const RETRY_AFTER: Duration = Duration::from_millis(2);

/// Payloads by message id.
type Texts = BTreeMap<MessageId, Vec<u8>>;

/// Sends messages until `should_stop` is set, and returns those for which the node returned an id.
fn send(connect: impl Fn() -> Option<Client>, host: u16, should_stop: &AtomicBool) -> Texts {
    let (mut sent, mut client) = (Texts::new(), None);
    for attempt in (0..).take_while(|_| !should_stop.load(Ordering::Relaxed)) {
        client = client.or_else(&connect);
        let texts: Vec<String> = (0..3).map(|n| format!("{host} {attempt} {n}")).collect();
        let offer = Vec::from_iter(texts.iter().map(String::as_str));
        match client.as_mut().map(|client| client.send_texts(&offer, RELAYS)) {
            Some(Ok((ids, _))) => {
                sent.extend(ids.into_iter().zip(texts.into_iter().map(Vec::from)))
            }
            _ => client = None,
        }
        if sent.len() >= MESSAGES_PER_HOST_MAX {
            break;
        }
        pause(RETRY_AFTER);
    }
    sent
}

/// Reads messages across several connections. Its cursor records where to resume.
#[derive(Default)]
struct Consumer {
    cursor: Cursor,
    received: Texts,
}

impl Consumer {
    /// Reads from the cursor onwards, until the connection breaks or `is_done` returns true. Does
    /// nothing if `client` is `None` or cannot subscribe.
    fn resume(&mut self, client: Option<Client>, is_done: impl Fn(&Self) -> bool) {
        let start = StartAt::Cursor(self.cursor.clone());
        let Some(Ok(mut follower)) = client.map(|it| it.follow(None, &start, Default::default()))
        else {
            return;
        };
        while !is_done(self)
            && let Ok(batch) = follower.read()
        {
            for item in batch.items {
                self.cursor.advance(&item);
                if let Item::Message(message) = item {
                    let before = self.received.insert(message.id, message.payload);
                    assert!(before.is_none(), "{} came twice", message.id);
                }
            }
        }
    }

    /// Keeps resuming until the consumer has received every message in `sent`.
    fn await_all(&mut self, connect: impl Fn() -> Option<Client>, sent: &Texts) {
        let first_missing = |consumer: &Self| {
            sent.iter().find(|(id, text)| consumer.received.get(id) != Some(text)).map(|it| *it.0)
        };
        wait_until("every message whose id was returned", TEST_TIMEOUT, || {
            // Stop reading after 5 s, so that `wait_until` can check its deadline.
            let timeout = crossbeam_channel::after(Duration::from_secs(5));
            self.resume(connect(), |it| first_missing(it).is_none() || timeout.try_recv().is_ok());
            first_missing(self).map_or(Ok(()), |id| Err(format!("{id} is missing")))
        });
    }
}

#[test]
#[ignore = "slow"]
fn random_kills_lose_no_message() {
    let (lab, mut rng) = (lab(), Xoshiro256PlusPlus::seed_from_u64(1));
    let seeds: String = HOSTS.map(|host| format!(" --join {}", addr(&lab, host))).concat();
    // After `--gap-timeout`, a node stops waiting for a missing message. No node is down for an
    // hour, even on an overloaded machine.
    let options = |host| format!("{host} --data-dir data-{host} --gap-timeout 1h {seeds}");
    let mut nodes = BTreeMap::from(HOSTS.map(|host| (host, start(&lab, host, &options(host)))));
    let (connect, should_stop) = (connector(&lab), &AtomicBool::new(false));

    let (sent, mut consumer) = thread::scope(|scope| {
        let senders =
            HOSTS.map(|host| scope.spawn(move || send(|| connect(host), host, should_stop)));
        let consumer = scope.spawn(move || {
            let mut consumer = Consumer::default();
            while !should_stop.load(Ordering::Relaxed) {
                consumer.resume(connect(1), |_| should_stop.load(Ordering::Relaxed));
                pause(RETRY_AFTER);
            }
            consumer
        });
        // Each round kills one node or all of them, and restarts them.
        let rounds = scope.spawn(|| {
            for round in 1..=ROUNDS {
                pause(Duration::from_micros(rng.random_range(0..120_000)));
                let kills_all = round == ROUNDS || rng.random_bool(0.3);
                let victims = if kills_all { &HOSTS[..] } else { &[HOSTS[rng.random_range(0..3)]] };
                victims.iter().for_each(|host| signal(nodes[host].pid(), Signal::KILL));
                let killed: Vec<NodeProcess> =
                    victims.iter().filter_map(|it| nodes.remove(it)).collect();
                drop(killed);
                nodes.extend(victims.iter().map(|&host| (host, start(&lab, host, &options(host)))));
            }
        });
        // Even if a round failed, the other threads must end.
        let result = rounds.join();
        should_stop.store(true, Ordering::Relaxed);
        result.unwrap();
        let sent: Texts = senders.into_iter().flat_map(|sender| sender.join().unwrap()).collect();
        (sent, consumer.join().unwrap())
    });

    // An id's `origin` identifies one start of a node. Many distinct origins therefore show that
    // messages were being sent between the kills.
    let mut origins: Vec<_> = sent.keys().map(|id| id.origin).collect();
    origins.dedup();
    println!("{} messages from {} starts", sent.len(), origins.len());
    assert!(origins.len() > 10, "too few nodes were sending when they were killed");
    consumer.await_all(|| connect(1), &sent);
    for host in HOSTS {
        Consumer::default().await_all(|| connect(host), &sent);
    }
}
