//! Tests of a journal whose disk hangs, and of its commit interval. Time is simulated.

use std::{assert_matches, thread};

use crossbeam_channel::{Receiver, bounded};
use gossip_protocol::testing::start;
use gossip_protocol::{Config, Key, MessageId, NodeId, NodeOptions, Now, Topic};

use super::*;
use crate::runtime::admission::{ADMISSION_TIMEOUT, Submission, WaitPolicy};
use crate::runtime::send_queue::SendQueue;
use crate::storage::testing::{Disk, TempDir};

const INTERVAL: Duration = Duration::from_secs(5);

struct Fixture {
    journal: Journal,
    node: Node,
    admission: Admission,
    now: Now,
    disk: Disk,
    _directory: TempDir,
}

impl Fixture {
    /// Returns a fixture whose next disk sync hangs until the returned `Sender` is dropped.
    fn hanging() -> (Self, Sender<()>) {
        let (directory, disk) = (TempDir::new(), Disk::default());
        let (data, _) = disk.open(&directory.0).unwrap();
        let identity = Identity {
            members: Vec::new(),
            history_bytes_max: None,
            node: NodeId(1),
            incarnation: 1,
            peers: Vec::new(),
            clock: Vec::new(),
            tags: Default::default(),
            fingerprints: Vec::new(),
        };
        let now = Now { monotonic: Monotonic(0), ..clock::now() };
        let node = Node::new(&Config::new(NodeId(1), start(1), Key([1; 32]), 1), now);
        let journal = Journal::open(data, identity, 0..0, &node, Weak::new()).unwrap();
        let mut admission = Admission::new(&gossip_protocol::Limits::default());
        admission.waits_for_disk = true;
        let hang = disk.hang();
        (Self { journal, node, admission, now, disk, _directory: directory }, hang)
    }

    /// Like [`Fixture::hanging`], with a commit interval and a retention of `messages_max`.
    fn with_interval(messages_max: usize) -> (Self, Sender<()>) {
        let (mut fixture, hang) = Self::hanging();
        let mut config = Config::new(NodeId(1), start(1), Key([1; 32]), 1);
        config.limits_mut().messages_max = messages_max;
        let mut options = NodeOptions::default();
        options.commit_interval = INTERVAL;

        fixture.node = Node::new(&config, fixture.now);
        fixture.node.set_options(options);
        fixture.journal.backlog = Backlog::new(&fixture.node);
        fixture.admission.waits_for_disk = false;
        (fixture, hang)
    }

    /// Runs one iteration of the loop.
    fn serve(&mut self) {
        self.journal.check_lag(self.now.monotonic, &mut self.node);
        self.admission.admit_waiting(self.now, &mut self.node);
        self.journal.serve(self.now, &mut self.node, &mut self.admission);
        for (reply, admitted) in self.admission.done.drain(..) {
            reply.try_send(admitted).unwrap();
        }
    }

    fn serve_at_deadline(&mut self) {
        self.now.monotonic = self.journal.deadline(&self.node).unwrap();
        self.serve();
    }

    /// Blocks until the worker has finished a transaction, without taking its result.
    fn await_result(&self) {
        let mut select = crossbeam_channel::Select::new();
        select.recv(&self.journal.worker.results);
        select.ready_timeout(Duration::from_secs(60)).unwrap();
    }

    fn serve_after_write(&mut self) {
        self.await_result();
        self.serve();
    }

    /// Sends one message, whose commit takes `time`, and a second that has to wait for that commit.
    ///
    /// Returns the fixture, the channel of the second message's reply, and a guard. The second
    /// message's own commit has begun, and hangs until the guard is dropped.
    fn behind_a_commit(time: Duration) -> (Self, Receiver<Admitted>, Sender<()>) {
        let (mut fixture, hang) = Self::hanging();
        let (first, second) = (fixture.send(&["apple"]), fixture.send(&["pear"]));
        fixture.serve_after(time);
        drop(hang);
        fixture.await_result();
        let hang = fixture.disk.hang();
        fixture.serve();
        assert!(first.try_recv().unwrap().refusal.is_none());
        (fixture, second, hang)
    }

    fn serve_after(&mut self, time: Duration) {
        self.now.monotonic = self.now.monotonic + time;
        self.serve();
    }

    fn send(&mut self, texts: &[&str]) -> Receiver<Admitted> {
        let (reply, answer) = bounded(1);
        let texts = Submission::of(texts, WaitPolicy::RefuseIfHeld);
        self.admission.put(self.now.monotonic, texts, reply);
        self.serve();
        answer
    }

    fn is_failing(&self) -> bool {
        self.node.statistics().get("storage_failing") == Some(1)
    }
}

/// Returns the messages that were relayed before a storage failure.
#[track_caller]
fn unsaved(admitted: Admitted) -> Vec<MessageId> {
    assert_matches!(admitted.refusal, Some(Refusal::Storage(_)), "{admitted:?}");
    admitted.ids
}

#[test]
fn stall_reports_relayed_ids_and_refuses_new_messages() {
    let (mut fixture, hang) = Fixture::hanging();
    let waiting = fixture.send(&["apple", "pear"]);
    assert!(waiting.is_empty() && !fixture.is_failing());
    fixture.serve_at_deadline();
    assert_eq!(fixture.now.monotonic, Monotonic(0) + WRITE_TIMEOUT);
    assert_eq!(unsaved(waiting.try_recv().unwrap()), [1, 2].map(|it| MessageId::new(1, 1, it)));
    assert!(fixture.is_failing());
    assert_eq!(fixture.journal.deadline(&fixture.node), None, "the loop must not spin");

    // During the stall, new messages are refused.
    assert_eq!(unsaved(fixture.send(&["plum"]).try_recv().unwrap()), []);
    assert_eq!(fixture.node.status().counters.accepted, 2);

    // Once the write returns, the node accepts messages again.
    drop(hang);
    fixture.serve_after_write();
    assert!(!fixture.is_failing());
    let saved = fixture.send(&["fig"]);
    fixture.serve_after_write();
    assert!(saved.try_recv().unwrap().refusal.is_none());
    assert_eq!(fixture.journal.saved, 0..3);
}

#[test]
fn full_disk_fails_a_flush_and_keeps_the_queue() {
    let (mut fixture, _) = Fixture::hanging();
    let mut queue = SendQueue::new(&gossip_protocol::Limits::default());
    let mut flush = |fixture: &mut Fixture, text: &str| {
        let (reply, answer) = bounded(1);
        queue.push(&Topic::default(), text.as_bytes()).unwrap();
        queue.add_waiter(fixture.now.monotonic, queue.flush(), reply);
        queue.serve(fixture.now, &mut fixture.node, &mut fixture.admission);
        fixture.serve();
        if answer.is_empty() {
            fixture.serve_after_write();
        }
        answer.try_recv().unwrap()
    };
    fixture.disk.fail_after(0, rustix::io::Errno::NOSPC);
    for text in ["relayed", "queued"] {
        assert_eq!(unsaved(flush(&mut fixture, text)), [MessageId::new(1, 1, 1)]);
    }
    fixture.disk.heal();
    fixture.serve_at_deadline();
    fixture.serve_after_write();
    assert_eq!(
        flush(&mut fixture, "last"),
        Admitted { ids: vec![MessageId::new(1, 1, 3)], refusal: None }
    );
    assert_eq!(fixture.journal.saved, 0..3);
}

#[test]
fn slow_commits_within_timeouts_succeed() {
    // Each commit is within `WRITE_TIMEOUT`, and both together are just within `SAVE_TIMEOUT`.
    let commit = Duration::from_millis(4_900);
    let (mut fixture, waiting, hang) = Fixture::behind_a_commit(commit);
    fixture.serve_after(commit);
    assert!(waiting.is_empty() && !fixture.is_failing());
    drop(hang);
    fixture.serve_after_write();
    assert!(waiting.try_recv().unwrap().refusal.is_none());
}

/// The waiting message spends 7 s behind another commit, so it reaches `SAVE_TIMEOUT` before its
/// own commit counts as stalled. A message sent later still succeeds.
#[test]
fn timeout_fails_only_its_sender() {
    let (mut fixture, waiting, hang) = Fixture::behind_a_commit(Duration::from_secs(7));
    let later = fixture.send(&["plum"]);
    fixture.serve_at_deadline();
    assert_eq!(fixture.now.monotonic, Monotonic(0) + SAVE_TIMEOUT);
    assert_eq!(unsaved(waiting.try_recv().unwrap()), [MessageId::new(1, 1, 2)]);
    assert!(later.is_empty() && !fixture.is_failing());
    drop(hang);
    while later.is_empty() {
        fixture.serve_after_write();
    }
    assert!(later.try_recv().unwrap().refusal.is_none());
}

#[test]
fn stall_is_reported_without_a_sender() {
    let (mut fixture, _hang) = Fixture::hanging();
    fixture.node.send(fixture.now, b"apple", 1).unwrap();
    fixture.serve();
    // The write begins at the first deadline, and counts as stalled at the second.
    fixture.serve_at_deadline();
    assert!(!fixture.is_failing());
    fixture.serve_at_deadline();
    assert!(fixture.is_failing());
    assert!(fixture.now.monotonic <= Monotonic(0) + Duration::from_secs(10));
}

/// `close` reads the real clock, by which the write that began at simulated time 0 has long
/// stalled. Both the close and the waiting sender must fail.
#[test]
fn close_times_out_on_stalled_write() {
    let (mut fixture, _hang) = Fixture::hanging();
    let waiting = fixture.send(&["apple"]);
    assert!(fixture.journal.close(&mut fixture.node, Clock::default()).is_err());
    assert_eq!(unsaved(waiting.try_recv().unwrap()), [MessageId::new(1, 1, 1)]);
}

#[test]
fn close_continues_after_sender_times_out() {
    let (mut fixture, hang) = Fixture::hanging();
    let waiting = fixture.send(&["apple"]);
    // `close_by` reads the real clock. Make the sender's deadline lie in the past, and the write's
    // deadline in the future.
    let timeout = Duration::from_secs(60);
    let until = clock::monotonic() + timeout;
    fixture.journal.replies[0].until = Monotonic(0);
    fixture.journal.write_started_at = until;
    thread::scope(|scope| {
        scope.spawn(move || {
            assert!(!unsaved(waiting.recv_timeout(timeout).unwrap()).is_empty());
            drop(hang);
        });
        assert_eq!(fixture.journal.close_by(&mut fixture.node, Clock::default(), until), Ok(()));
    });
}

/// Only the sync that closes the database hangs, and the deadline has passed. The close still
/// succeeds, because the message is already saved.
#[test]
fn close_times_out_if_database_hangs() {
    let (mut fixture, hang) = Fixture::hanging();
    drop(hang);
    fixture.send(&["apple"]);
    fixture.serve_after_write();
    let _hang = fixture.disk.hang();
    assert_eq!(fixture.journal.close_by(&mut fixture.node, Clock::default(), Monotonic(0)), Ok(()));
}

/// The retained value "red" is evicted and replaced by "blue". The transaction that prunes the log
/// is full before it reaches "blue", and the node crashes after it. "blue" must still be restored.
#[test]
#[ignore = "slow"]
fn crash_with_a_backlog_keeps_a_value() {
    let (mut fixture, hang) = Fixture::hanging();
    drop(hang);
    let (now, topic) = (fixture.now, "colour".parse().unwrap());
    let mut config = Config::new(NodeId(1), start(1), Key([1; 32]), 1);
    config.limits_mut().messages_max = 16;
    fixture.node = Node::new(&config, now);
    let Fixture { journal, node, .. } = &mut fixture;
    node.send_retained(now, &topic, b"red", 1).unwrap();
    // These fill the store, which evicts "red", and are twice as much as one transaction takes.
    for _ in 0..16 {
        node.send_anyway(now, &vec![0; BATCH_BYTES / 8], 1).unwrap();
    }
    node.send_retained(now, &topic, b"blue", 1).unwrap();
    journal.start_write(now, node);
    fixture.await_result();
    // Simulate the crash: stop the worker without `close`, which would save the rest.
    let Fixture { journal: Journal { worker, .. }, node, _directory, .. } = fixture;
    drop(worker.batches);
    worker.thread.join().unwrap();

    let (_, saved) = DataDir::open(&_directory.0).unwrap();
    // The log on disk has been pruned, and ends before "blue".
    assert!(saved.first > 0 && saved.first + (saved.messages.len() as u64) < node.stored().end);
    config.start = start(2);
    let mut node = Node::new(&config, now);
    node.restore(now, saved.evicted.as_deref(), saved.first, saved.messages).unwrap();
    node.restore_retained(saved.retained).unwrap();
    assert_eq!(node.retained("", None).map(|it| it.payload).collect::<Vec<_>>(), [b"blue"]);
}

#[test]
fn interval_answers_at_once_and_commits_together() {
    let (mut fixture, _) = Fixture::with_interval(1_000);
    for text in ["apple", "pear", "plum"] {
        assert!(fixture.send(&[text]).try_recv().unwrap().refusal.is_none());
        fixture.serve_after(Duration::from_secs(1));
        assert!(fixture.journal.writing.is_none());
    }

    fixture.serve_at_deadline();
    assert_eq!(fixture.now.monotonic, Monotonic(0) + INTERVAL);
    fixture.serve_after_write();
    assert_eq!(fixture.journal.saved, 0..3);
}

#[test]
fn interval_runs_during_a_slow_commit() {
    let (mut fixture, hang) = Fixture::with_interval(1_000);
    fixture.send(&["apple"]);
    fixture.serve_at_deadline();
    assert!(fixture.send(&["pear"]).try_recv().unwrap().refusal.is_none());

    fixture.serve_after(Duration::from_secs(3));
    drop(hang);
    fixture.serve_after_write();
    assert_eq!(fixture.journal.deadline(&fixture.node), Some(Monotonic(0) + INTERVAL * 2));
}

#[test]
fn full_batch_does_not_wait_for_the_interval() {
    let long = "x".repeat(BATCH_BYTES / 4);
    for (messages_max, text, count) in [(160, "short", 10), (100_000, &*long, 4)] {
        let (mut fixture, _) = Fixture::with_interval(messages_max);
        for batch in 1..=2 {
            for _ in 0..count {
                assert!(fixture.journal.writing.is_none());
                fixture.send(&[text]);
            }
            fixture.serve_after_write();
            assert_eq!(fixture.journal.saved, 0..batch * count);
        }
    }
}

#[test]
fn interval_refuses_sends_once_the_disk_hangs_or_fails() {
    for is_hung in [true, false] {
        let (mut fixture, hang) = Fixture::with_interval(1_000);
        let _hang = is_hung.then_some(hang);
        if !is_hung {
            fixture.disk.fail_after(0, rustix::io::Errno::NOSPC);
        }
        assert!(fixture.send(&["apple"]).try_recv().unwrap().refusal.is_none());

        fixture.serve_at_deadline();
        if is_hung {
            fixture.serve_at_deadline()
        } else {
            fixture.serve_after_write()
        }
        assert!(fixture.is_failing());
        assert_eq!(unsaved(fixture.send(&["pear"]).try_recv().unwrap()), []);
    }
}

#[test]
fn shutdown_does_not_wait_for_the_interval() {
    let (mut fixture, _) = Fixture::with_interval(1_000);
    fixture.send(&["apple"]);
    fixture.journal.on_shutdown(&fixture.node);
    fixture.serve();
    fixture.serve_after_write();
    assert_eq!((fixture.journal.saved.clone(), fixture.now.monotonic), (0..1, Monotonic(0)));
}

#[test]
fn overdue_message_holds_senders_until_it_is_saved() {
    let (mut fixture, hang) = Fixture::with_interval(1_000);
    let gauges = |fixture: &Fixture| {
        let statistics = fixture.node.statistics();
        ["unsaved_age_us", "senders_held"].map(|name| statistics.get(name).unwrap())
    };
    fixture.send(&["apple"]);
    fixture.serve_at_deadline();
    fixture.serve_after(OVERDUE_MAX);
    assert!(fixture.send(&["pear"]).try_recv().unwrap().refusal.is_none());
    assert_eq!(gauges(&fixture), [10_000_000, 0]);

    fixture.serve_after(Duration::from_millis(1));
    let refused = fixture.send(&["plum"]);
    fixture.serve_after(ADMISSION_TIMEOUT);
    assert_eq!(
        refused.try_recv().unwrap(),
        Admitted { ids: Vec::new(), refusal: Some(Refusal::WindowClosed) }
    );
    assert_eq!(gauges(&fixture), [12_001_000, 1]);

    let waiting = fixture.send(&["plum"]);
    drop(hang);
    fixture.serve_after_write();
    assert_eq!(fixture.journal.deadline(&fixture.node), Some(AT_ONCE));
    fixture.serve();
    assert_eq!(waiting.try_recv().unwrap().ids.len(), 1);
    assert_eq!(gauges(&fixture), [2_001_000, 0]);
}

/// The first commit has taken 2 s so far, so the third full batch would be saved after 6 s.
#[test]
fn backlog_holds_senders_before_it_is_overdue() {
    let (mut fixture, _hang) = Fixture::with_interval(100_000);
    let store_batch = |fixture: &mut Fixture| {
        fixture.node.send_anyway(fixture.now, &vec![7; BATCH_BYTES], 1).unwrap();
        fixture.serve();
        fixture.node.holds_for_disk()
    };
    assert!(!store_batch(&mut fixture));

    fixture.serve_after(Duration::from_secs(2));
    assert_eq!([store_batch(&mut fixture), store_batch(&mut fixture)], [false, true]);
}

#[test]
fn idle_node_follows_the_free_space_without_writing() {
    let (mut fixture, _) = Fixture::with_interval(1_000);
    let mut options = fixture.node.options().clone();
    options.commit_interval = NodeOptions::COMMIT_INTERVAL_MAX;
    fixture.node.set_options(options);
    fixture.node.keep_history();
    fixture.journal.history.on_changes(fixture.now, &mut fixture.node, Default::default());

    // Any write would fail, including that of a message whose commit is not due.
    fixture.disk.fail_after(0, rustix::io::Errno::IO);
    fixture.send(&["apple"]);
    for (free, limit) in [(10 << 20, 5 << 20), (20 << 20, 10 << 20), (2 << 20, 1 << 20)] {
        fixture.disk.set_space(1 << 30, free);
        let due = fixture.now.monotonic + history::MEASURE_INTERVAL;
        fixture.serve_at_deadline();
        fixture.serve_after_write();
        fixture.serve();

        assert_eq!(fixture.now.monotonic, due);
        assert_eq!(fixture.node.statistics().get("history_limit_bytes"), Some(limit));
        assert!(!fixture.is_failing());
    }
}
