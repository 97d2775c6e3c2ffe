//! `--consumer`: the worker's place among those of a named consumer.
//!
//! The worker checks in with its node on a connection of its own: to acknowledge what it has handled, and before
//! each run of its handler. A thread does so too while a handler is slow. If the connection is lost, so is the place,
//! and the next connection acknowledges all that the worker has handled.

use std::convert::Infallible;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::thread;
use std::time::Duration;

use crossbeam_channel::{Receiver, RecvTimeoutError, Sender, bounded};
use gossip_node::WorkerState;
use gossip_node::consumers::{Ack, CHECK_IN_WAIT_MAX, CheckIn, Duty, Shift, Standing};
use gossip_node::control::client::{self, ConsumerResult};
use gossip_node::runtime::clock;
use gossip_protocol::{Cursor, Item, Monotonic, NodeId};

use super::Args;
use super::synced_output::SyncedOutput;
use crate::cli::consumers::{answered, refused};
use crate::cli::follow::{self, RECONNECT_MAX, Stop};
use crate::cli::{Error, Global, output};
use crate::network::{Client, StateDir};

/// How long the worker stays active without a check-in, and how soon the thread makes one.
const LEASE: Duration = Duration::from_secs(10);
const RENEW_INTERVAL: Duration = Duration::from_secs(4);
/// A handler runs only if the node has confirmed the shift this recently.
const DUTY_AGE_MAX: Duration = Duration::from_millis(100);
/// The most positions in one check-in, which fit a frame.
const POSITIONS_MAX: usize = 16_384;
const REMEDIES: &str = "run `gossip forget-member` for hosts that are gone, or allow overlaps with --ignore-partitions";

pub(super) struct Lease<'a> {
    global: &'a Global,
    args: &'a Args,
    link: Arc<Mutex<Link>>,
    /// The thread ends when this is dropped.
    _alive: Sender<Infallible>,
}

struct Link {
    node: NodeId,
    /// `None` while the node is lost.
    client: Option<Client>,
    request: CheckIn,
    /// `None` once the shift that the command works in has ended.
    shift: Option<Shift>,
    checked_at: Monotonic,
    progress: Progress,
    output: SyncedOutput,
}

/// What the worker has passed in its last shift, and what its node knows of that.
#[derive(Default)]
struct Progress {
    generation: u64,
    cursor: Cursor,
    acknowledged: Cursor,
    /// The number of items that `cursor` has passed, and whether the node has yet to hear of some.
    items: u64,
    has_new_items: bool,
}

impl Progress {
    fn next_ack(&mut self) -> Option<Ack> {
        let mut positions = self.cursor.changes_since(&self.acknowledged);
        positions.truncate(POSITIONS_MAX);
        self.acknowledged.merge(positions.iter().copied());

        let has_handled = self.has_new_items;
        self.has_new_items &= positions.len() == POSITIONS_MAX;
        (!positions.is_empty()).then_some(Ack {
            generation: self.generation,
            positions,
            has_handled,
        })
    }
}

impl<'a> Lease<'a> {
    /// Fails at once if the node is not there, because its name may be mistyped.
    pub(super) fn new(global: &'a Global, args: &'a Args, name: &str) -> Result<Self, Error> {
        let node = args.node.local(global)?;
        let client = StateDir::from_env()?.load(&global.network)?.client(node)?;
        let request = CheckIn::new(name, (&args.topics).into(), args.beginning().start_at(), LEASE)
            .map_err(|error| refused(&cannot_work(name), &error))?;

        if args.from.is_some() && args.until.is_none() {
            output::note(&format!(
                "--from applies only if consumer '{name}' is new; `gossip reset-consumer` moves one that exists"
            ));
        }

        let link = Arc::new(Mutex::new(Link {
            node,
            client: Some(client),
            request: CheckIn { ignores_partitions: args.ignore_partitions, ..request },
            shift: None,
            checked_at: clock::monotonic(),
            progress: Progress::default(),
            output: SyncedOutput::default(),
        }));

        let (_alive, alive) = bounded(0);
        let shared = Arc::clone(&link);
        let spawned =
            thread::Builder::new().name("lease".into()).spawn(move || renew(&shared, &alive));
        spawned.map_err(|error| Error::no_thread(&cannot_work(name), &error))?;
        Ok(Self { global, args, link, _alive })
    }

    /// Stands by until the worker is active, and returns where to read from. Returns `None` if the command should stop.
    pub(super) fn await_shift(&self, stop: &Stop) -> Result<Option<Cursor>, Error> {
        let mut link = lock(&self.link);
        link.request.knows = None;

        while !stop.is_requested() {
            if link.client.is_none() && !self.reconnect(&mut link) {
                stop.sleep(RECONNECT_MAX / 2);
                continue;
            }

            let knew = link.request.knows;
            let duty = match link.exchange(CHECK_IN_WAIT_MAX, Some(stop)) {
                None => continue,
                Some(answer @ (Ok(_) | Err(client::Error::Outdated(_)))) => {
                    answered(&cannot_work(&link.request.name), link.node, answer)?
                }
                Some(Err(error)) => {
                    link.on_lost(&error);
                    continue;
                }
            };

            link.request.knows = Some(duty.standing());
            match duty {
                Duty::Work(shift) => return Ok(Some(link.begin(shift))),
                Duty::Wait(state) if knew != Some(Standing::Waiting(state)) => link.report(state),
                Duty::Wait(_) => {}
            }
        }
        Ok(None)
    }

    fn reconnect(&self, link: &mut Link) -> bool {
        let found = follow::find_again(self.global, &self.args.node).ok().flatten();
        let Some((record, node)) = found else { return false };
        link.node = node;
        link.client = record.client(node).ok();
        link.client.is_some()
    }

    /// Returns whether the shift goes on. It asks the node, unless that has just said so.
    pub(super) fn holds(&self) -> bool {
        let mut link = lock(&self.link);
        if link.shift.is_some() && clock::monotonic().since(link.checked_at) >= DUTY_AGE_MAX {
            link.check_in();
        }
        link.shift.is_some()
    }

    /// Like [`Lease::holds`], but always asks.
    pub(super) fn confirm(&self) -> bool {
        lock(&self.link).check_in();
        !self.has_ended()
    }

    /// Returns whether the shift has ended, without asking the node.
    pub(super) fn has_ended(&self) -> bool {
        lock(&self.link).shift.is_none()
    }

    /// Returns the index of the first of `items` that an operator has told the consumer to skip.
    pub(super) fn first_skipped<'b>(
        &self,
        mut items: impl Iterator<Item = &'b Item>,
    ) -> Option<usize> {
        let link = lock(&self.link);
        let shift = link.shift.as_ref().filter(|shift| !shift.skips.is_empty())?;
        items.position(|item| shift.skips(item))
    }

    /// Acknowledges a cursor, which has passed this many `items` in this shift.
    pub(super) fn save(&self, cursor: &Cursor, items: u64) -> Result<(), Error> {
        let mut link = lock(&self.link);
        if link.progress.cursor == *cursor {
            return Ok(());
        }

        if items != link.progress.items {
            link.output.sync()?;
            link.progress.items = items;
            link.progress.has_new_items = true;
        }
        link.progress.cursor.clone_from(cursor);
        link.check_in();
        Ok(())
    }
}

/// Lets another worker take over at once.
impl Drop for Lease<'_> {
    fn drop(&mut self) {
        let mut link = lock(&self.link);
        link.request.lease = Duration::ZERO;
        link.check_in();

        if link.client.is_none() && link.progress.has_new_items {
            output::warn("the node may lack the last position, so some messages may come again");
        }
    }
}

impl Link {
    fn begin(&mut self, mut shift: Shift) -> Cursor {
        let cursor = shift.cursor.take().unwrap_or_default();
        let (generation, acknowledged) = (shift.generation, cursor.clone());
        self.progress =
            Progress { generation, cursor: cursor.clone(), acknowledged, ..Progress::default() };
        self.shift = Some(shift);

        output::note(&format!("this worker of consumer '{}' is active", self.request.name));
        cursor
    }

    fn report(&self, state: WorkerState) {
        let waits = format!("this worker of consumer '{}' waits", self.request.name);
        match state {
            WorkerState::Standby => output::note(&format!("{waits} while another is active")),
            WorkerState::CutOff => output::note(&format!(
                "{waits} until node {} has caught up; if it stays cut off, {REMEDIES}",
                self.node
            )),
            WorkerState::Minority => output::warn(&format!(
                "{waits}, because node {} does not see more live members than missing ones; {REMEDIES}",
                self.node
            )),
            _ => {}
        }
    }

    /// Checks in without waiting. Any answer but the present shift ends that.
    fn check_in(&mut self) {
        match self.exchange(Duration::ZERO, None) {
            Some(Ok(Ok(Duty::Work(shift))))
                if self.shift.as_ref().is_some_and(|it| it.term == shift.term) =>
            {
                self.shift = Some(shift);
            }
            Some(Err(error)) => self.on_lost(&error),
            _ => self.shift = None,
        }
    }

    /// Returns `None` without a connection, or if the command should stop before the answer.
    fn exchange(&mut self, wait: Duration, stop: Option<&Stop>) -> Option<ConsumerResult<Duty>> {
        let client = self.client.as_mut()?;
        // The lease counts from before the request.
        self.checked_at = clock::monotonic();

        let request = CheckIn { ack: self.progress.next_ack(), wait, ..self.request.clone() };
        let socket = match client.begin_check_in(&request) {
            Ok(socket) => socket,
            Err(error) => return Some(Err(error)),
        };
        if stop.is_some_and(|stop| !stop.await_readable(socket, 2 * wait) && stop.is_requested()) {
            self.client = None;
            return None;
        }
        Some(client.end_check_in())
    }

    fn on_lost(&mut self, error: &client::Error) {
        // The subscription of an active worker reports the loss itself.
        if self.shift.take().is_none() && !self.request.lease.is_zero() {
            output::note(&format!("lost node {}: {error}; waiting for it to return", self.node));
        }
        self.client = None;
        self.request.knows = None;

        // The node may have crashed before its next checkpoint.
        self.progress.acknowledged = Cursor::default();
        self.progress.has_new_items = self.progress.items > 0;
    }
}

fn renew(link: &Mutex<Link>, alive: &Receiver<Infallible>) {
    let mut wait = RENEW_INTERVAL;
    while alive.recv_timeout(wait) == Err(RecvTimeoutError::Timeout) {
        let mut link = lock(link);
        if link.checked_at + RENEW_INTERVAL <= clock::monotonic() {
            link.check_in();
        }
        wait = (link.checked_at + RENEW_INTERVAL).since(clock::monotonic()).max(RECONNECT_MAX);
    }
}

fn lock(link: &Mutex<Link>) -> MutexGuard<'_, Link> {
    link.lock().unwrap_or_else(PoisonError::into_inner)
}

fn cannot_work(name: &str) -> String {
    format!("cannot work for consumer '{name}'")
}
