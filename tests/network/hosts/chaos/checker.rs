//! Judges a history. The checker knows nothing of the faults, so none of them excuses an anomaly.
//!
//! An unconfirmed message may be missing, or in a gap. If it is read, the other rules apply to it.

use std::collections::{BTreeMap, BTreeSet};

use super::history::{History, Id, Read};

/// A broken promise, as the follower of one host has seen it.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Anomaly {
    pub(super) host: u8,
    pub(super) problem: Problem,
    pub(super) id: Id,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Problem {
    /// A confirmed message was neither read nor reported as missing.
    Unread,
    /// A gap covers a confirmed message.
    InGap,
    /// The id of a confirmed message came with another text.
    Altered,
    /// No client sent this text.
    Unsent,
    /// The text was read before, under any id.
    Duplicate,
    /// A message or gap does not begin with its sender's next id.
    OutOfSequence,
    /// A confirmed message came after one that its client sent later through the same sender.
    Overtaken,
}

/// Panics if the history has an anomaly, with one line for each follower and problem.
#[track_caller]
pub(super) fn assert_valid(history: &History) {
    let mut groups: BTreeMap<_, Vec<String>> = BTreeMap::new();
    for Anomaly { host, problem, id } in check(history) {
        groups.entry((host, problem)).or_default().push(id.to_string());
    }

    let mut lines = Vec::new();
    for ((host, problem), ids) in groups {
        let examples = ids[..ids.len().min(5)].join(", ");
        lines.push(format!("host {host}: {} {problem:?}, such as {examples}", ids.len()));
    }
    assert!(lines.is_empty(), "the history has anomalies:\n{}", lines.join("\n"));
}

pub(super) fn check(history: &History) -> Vec<Anomaly> {
    let mut anomalies = Vec::new();
    for (&host, reads) in &history.reads {
        let mut checker = Checker { history, host, reads, anomalies: &mut anomalies };
        checker.check_confirmed();
        checker.check_texts();
        checker.check_sequences();
    }
    anomalies
}

/// Checks the reads of one follower.
struct Checker<'a> {
    history: &'a History,
    host: u8,
    reads: &'a [Read],
    anomalies: &'a mut Vec<Anomaly>,
}

impl Checker<'_> {
    /// Each confirmed message is read, under the id that its client was given.
    fn check_confirmed(&mut self) {
        let mut texts = BTreeMap::new();
        let mut gaps = Vec::new();
        for read in self.reads {
            match read {
                Read::Message { id, text } => _ = texts.insert(id, text),
                Read::Gap { first, last } => gaps.push(first..=last),
            }
        }

        for (&serial, id) in &self.history.confirmed {
            if gaps.iter().any(|gap| gap.contains(&id)) {
                self.report(Problem::InGap, id);
            } else if !texts.contains_key(id) {
                self.report(Problem::Unread, id);
            } else if *texts[id] != self.history.sent[serial].text {
                self.report(Problem::Altered, id);
            }
        }
    }

    /// Each text was sent, and is read once and in its client's order.
    fn check_texts(&mut self) {
        let mut seen = BTreeSet::new();
        let mut newest_serials = BTreeMap::new();
        for read in self.reads {
            let Read::Message { id, text } = read else { continue };
            let Some(serial) = self.serial_of(text) else {
                self.report(Problem::Unsent, id);
                continue;
            };

            let client = self.history.sent[serial].client;
            let newest = newest_serials.entry((client, &id.sender)).or_insert(serial);
            if !seen.insert(serial) {
                self.report(Problem::Duplicate, id);
            } else if serial < *newest && self.history.confirmed.contains_key(&serial) {
                // An unconfirmed send may take effect after its client has given up and moved on.
                self.report(Problem::Overtaken, id);
            }
            *newest = serial.max(*newest);
        }
    }

    /// The messages and gaps of each sender count up from 1, and omit no id.
    fn check_sequences(&mut self) {
        let mut positions = BTreeMap::new();
        for read in self.reads {
            let first = read.first();
            let previous = positions.insert(&first.sender, read.last().sequence).unwrap_or(0);
            if first.sequence != previous + 1 {
                self.report(Problem::OutOfSequence, first);
            }
        }
    }

    /// The serial number of the message that was sent with exactly this text.
    fn serial_of(&self, text: &str) -> Option<usize> {
        let serial: usize = text.split_once(' ')?.0.parse().ok()?;
        (self.history.sent.get(serial)?.text == text).then_some(serial)
    }

    fn report(&mut self, problem: Problem, id: &Id) {
        self.anomalies.push(Anomaly { host: self.host, problem, id: id.clone() });
    }
}

mod tests {
    use super::super::history::{Client, Interface, Sent};
    use super::*;

    #[test]
    fn accepts_unconfirmed_message_read_missing_or_in_gap() {
        assert_eq!(problems_after(|_| ()), []);
        assert_eq!(problems_after(|reads| reads.truncate(2)), []);
        assert_eq!(problems_after(|reads| reads[2] = gap("8.3", "8.3")), []);
    }

    #[test]
    fn accepts_gap_of_another_start() {
        assert_eq!(problems_after(|reads| reads.push(gap("8.1@2", "8.3@2"))), []);
    }

    #[test]
    fn finds_unread_message() {
        assert_eq!(problems_after(|reads| reads.truncate(1)), [Problem::Unread]);
    }

    #[test]
    fn finds_confirmed_messages_in_gap() {
        assert_eq!(problems_after(|reads| *reads = vec![gap("8.1", "8.2")]), [Problem::InGap; 2]);
    }

    #[test]
    fn finds_altered_text() {
        let problems = problems_after(|reads| reads[1] = message("8.2", "1 x"));
        assert_eq!(problems, [Problem::Altered, Problem::Unsent]);
    }

    #[test]
    fn finds_unsent_message() {
        assert_eq!(problems_after(|reads| reads.push(message("8.4", "3 d"))), [Problem::Unsent]);
    }

    #[test]
    fn finds_duplicate_under_any_id() {
        let problems = problems_after(|reads| reads.push(message("8.1", "0 a")));
        assert_eq!(problems, [Problem::Duplicate, Problem::OutOfSequence]);
        assert_eq!(problems_after(|reads| reads.push(message("9.1", "0 a"))), [Problem::Duplicate]);
    }

    #[test]
    fn finds_reordering() {
        let problems = problems_after(|reads| reads.swap(1, 2));
        assert_eq!(problems, [Problem::Overtaken, Problem::OutOfSequence, Problem::OutOfSequence]);
    }

    /// Edits the second follower's reads in a valid history of three messages, of which the last is
    /// unconfirmed, and checks the result.
    fn problems_after(edit: impl FnOnce(&mut Vec<Read>)) -> Vec<Problem> {
        let valid = vec![message("8.1", "0 a"), message("8.2", "1 b"), message("8.3", "2 c")];
        let mut edited = valid.clone();
        edit(&mut edited);

        let client = Client { host: 1, interface: Interface::Pipe };
        let history = History {
            sent: ["0 a", "1 b", "2 c"].map(|text| Sent { client, text: text.into() }).into(),
            confirmed: [(0, Id::parse("8.1")), (1, Id::parse("8.2"))].into(),
            reads: [(1, valid), (2, edited)].into(),
        };
        check(&history).iter().map(|anomaly| anomaly.problem).collect()
    }

    fn message(id: &str, text: &str) -> Read {
        Read::Message { id: Id::parse(id), text: text.into() }
    }

    fn gap(first: &str, last: &str) -> Read {
        Read::Gap { first: Id::parse(first), last: Id::parse(last) }
    }
}
