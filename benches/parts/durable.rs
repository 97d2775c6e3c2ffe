//! What a data directory costs in time. The reference is the same nodes without one.

use std::time::Duration;

use gossip_node::runtime::clock;
use gossip_node::{Item, Message, Subscription};

use super::costs::timed;
use crate::embedded::{Line, PAYLOAD, TOPIC};
use crate::environment::Site;
use crate::report::{MESSAGES_PER_SECOND, Outcome, Report, Rounds};

/// Three times the retention, so that the stream includes deletions.
const STREAM_MESSAGES: usize = 300_000;
const SINGLE_MESSAGES: usize = 500;
const RELAY_NODES: u32 = 8;
const RELAY_WARM_UP: u64 = 8;
const RELAY_MESSAGES: u64 = 50;
const REOPEN_MESSAGES: usize = 100_000;
const TIMEOUT: Duration = Duration::from_secs(60);

pub(crate) fn measure(site: &Site, report: &mut Report) -> Outcome<()> {
    let burst = |line: &Line| line.send(STREAM_MESSAGES);
    rate(site, report, "durable/stream", STREAM_MESSAGES, burst)?;
    let singly = |line: &Line| (0..SINGLE_MESSAGES).try_for_each(|_| line.send(1));
    rate(site, report, "durable/one-by-one", SINGLE_MESSAGES, singly)?;
    relay(site, report, "durable/relay", 2)?;
    relay(site, report, "durable/send-and-relay", 1)?;
    reopen(site, report)
}

/// From the first send until all ids are returned and the node two hops away has all messages.
fn rate(
    site: &Site,
    report: &mut Report,
    name: &str,
    count: usize,
    send: impl Fn(&Line) -> Outcome<()>,
) -> Outcome<()> {
    if !site.options.wants(name) {
        return Ok(());
    }
    eprintln!("{name}");
    let [mut durable, mut memory] = [const { Rounds::new() }; 2];
    for _ in 0..site.options.rounds_or(5, 1) {
        for (first_durable, rounds) in [(Some(1), &mut durable), (None, &mut memory)] {
            let line = Line::start(site, 3, first_durable)?;
            let (seconds, ()) = timed(|| {
                send(&line)?;
                let deadline = clock::monotonic() + TIMEOUT;
                while line.last().status()?.counters.delivered < count as u64 {
                    if clock::monotonic() > deadline {
                        return Err("the last node did not get all messages".into());
                    }
                    site.sleep(Duration::from_millis(1))?;
                }
                Ok(())
            })?;
            rounds.push(vec![count as f64 / seconds]);
        }
    }
    report.add(name.into(), MESSAGES_PER_SECOND, durable, memory);
    Ok(())
}

/// From the origin's timestamp to that of the last node of a line. The two lines take turns.
///
/// A durable origin syncs while the message spreads, and here it shares processors with the relays.
fn relay(site: &Site, report: &mut Report, name: &str, first_durable: u32) -> Outcome<()> {
    if !site.options.wants(name) {
        return Ok(());
    }
    eprintln!("{name}");
    let mut times = [const { Rounds::new() }; 2];
    for _ in 0..site.options.rounds_or(5, 1) {
        let lines = [
            Line::start(site, RELAY_NODES, Some(first_durable))?,
            Line::start(site, RELAY_NODES, None)?,
        ];
        for send in 0..RELAY_WARM_UP + RELAY_MESSAGES {
            for line in &lines {
                line.nodes[0].send(TOPIC, PAYLOAD)?;
                // Widely spread, so that messages are not in step with the lazy writes.
                site.sleep(Duration::from_millis(5 + send * 17 % 41))?;
            }
        }
        for (line, times) in lines.iter().zip(&mut times) {
            let subscription = line.last().subscribe(TOPIC)?;
            let messages = (0..RELAY_WARM_UP + RELAY_MESSAGES).map(|_| next(&subscription));
            let ms = |it: Message| 1e3 * it.received_at.since(it.sent_at).as_secs_f64();
            let mut round = messages.map(|it| it.map(ms)).collect::<Result<Vec<_>, _>>()?;
            times.push(round.split_off(RELAY_WARM_UP as usize));
        }
    }
    let [durable, memory] = times;
    report.add(name.into(), "ms", durable, memory);
    Ok(())
}

/// From `spawn` until the node answers with all messages. The files are in the page cache.
fn reopen(site: &Site, report: &mut Report) -> Outcome<()> {
    let name = "durable/reopen";
    if !site.options.wants(name) {
        return Ok(());
    }
    eprintln!("{name}");
    let (mut line, mut times) = (Line::start(site, 1, Some(1))?, Rounds::new());
    line.send(REOPEN_MESSAGES)?;
    for _ in 0..site.options.rounds_or(5, 1) {
        line.nodes.clear();
        let (seconds, messages) = timed(|| {
            line.nodes.push(line.builder(1).spawn()?);
            Ok(line.last().status()?.messages)
        })?;
        if messages != REOPEN_MESSAGES as u64 {
            return Err(format!("{messages} of {REOPEN_MESSAGES} messages were restored").into());
        }
        times.push(vec![seconds]);
    }
    report.add(name.into(), "s", times, Rounds::new());
    Ok(())
}

fn next(subscription: &Subscription) -> Outcome<Message> {
    match subscription.recv_timeout(TIMEOUT)? {
        Item::Message(message) => Ok(message),
        Item::Gap(gap) => Err(format!("the subscriber missed {gap}").into()),
    }
}
