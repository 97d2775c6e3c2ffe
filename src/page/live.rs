//! A network of processes as the page's source.
//!
//! One thread [polls](Poller) the nodes and appends to the [`Feed`], from which each page reads at
//! its own pace. An action runs the command that the page shows for it.

use std::io::{self, Write};
use std::net::TcpStream;
use std::path::PathBuf;
use std::process::{Command, Stdio};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use gossip_sim::playground::event::{Change, Layout};
use gossip_sim::playground::strategy_names;
use gossip_sim::simulator::experiment::script::{Operation, ScriptError, command_line};
use serde::Deserialize;
use serde_json::{Value, json};

use super::Source;
use crate::network::{self, Record, StateDir};

mod feed;
mod poller;
mod slow_motion;

use feed::Feed;
pub(crate) use poller::Poller;
use slow_motion::SlowMotion;

/// The longest delay of slow motion, in milliseconds.
const SLOW_MOTION_MS_MAX: u32 = 1_000;

/// A network that pages watch and change.
#[derive(Debug)]
pub(crate) struct Live {
    state: StateDir,
    name: String,
    /// Distinguishes the network from a later one with the same name.
    started_at: u64,
    /// What selects the network in the commands that the page shows; empty if nothing must.
    selector: Vec<String>,
    /// The program that runs commands.
    program: PathBuf,
    feed: Feed,
    slow_motion: Mutex<SlowMotion>,
    /// Whether the command has ended. Each action holds the lock, so they run one at a time.
    is_closed: Mutex<bool>,
}

#[derive(Deserialize)]
#[serde(tag = "ask", rename_all = "kebab-case", deny_unknown_fields)]
enum Request {
    Hello {},
    Act { action: Operation },
    SlowMotion { milliseconds: u32 },
}

/// Why the page's request failed.
#[derive(Debug, thiserror::Error)]
enum Error {
    #[error("invalid value: {0}")]
    Json(#[from] serde_json::Error),
    #[error(transparent)]
    Operation(#[from] ScriptError),
    #[error(transparent)]
    Network(#[from] network::Error),
    #[error("only the simulator can drop a single datagram")]
    Drop,
    #[error("slow motion is limited to {SLOW_MOTION_MS_MAX} ms")]
    SlowMotion,
    #[error("the network has stopped, or the command that shows it is ending")]
    Closed,
    #[error("cannot run the command: {0}")]
    Spawn(#[from] io::Error),
    /// A command failed, and printed this.
    #[error("{0}")]
    Command(String),
}

impl Live {
    /// `is_named` says whether the commands that the page shows need `--network`.
    pub(crate) fn new(
        state: StateDir,
        (record, is_named): (&Record, bool),
        program: PathBuf,
        layout: Layout,
    ) -> Self {
        let name = &record.name;
        Self {
            state,
            name: name.into(),
            started_at: record.started_at,
            selector: if is_named { vec!["--network".into(), name.into()] } else { Vec::new() },
            program,
            feed: Feed::new(layout),
            slow_motion: Mutex::default(),
            is_closed: Mutex::new(false),
        }
    }

    /// Refuses further actions, ends the pages' streams and removes slow motion.
    pub(crate) fn close(&self) -> Result<(), network::Error> {
        let mut is_closed = lock(&self.is_closed);
        *is_closed = true;
        self.feed.close();
        let Some(record) = self.record()? else { return Ok(()) };
        lock(&self.slow_motion).remove(&self.state, &record)
    }

    /// The network's record, or `None` once it has stopped.
    fn record(&self) -> Result<Option<Record>, network::Error> {
        Ok(self.state.peek(&self.name)?.filter(|record| record.started_at == self.started_at))
    }

    fn try_answer(&self, request: &[u8]) -> Result<Value, Error> {
        match serde_json::from_slice(request)? {
            Request::Hello {} => Ok(
                json!({ "canRewind": false, "network": self.name, "strategies": strategy_names() }),
            ),
            Request::Act { action } => self.change(|record| self.act(record, &action)),
            Request::SlowMotion { milliseconds } => {
                self.change(|record| self.set_slow_motion(record, milliseconds))
            }
        }
    }

    /// Makes a change once the previous one is done, unless the command is ending.
    fn change(&self, change: impl FnOnce(&Record) -> Result<(), Error>) -> Result<Value, Error> {
        let is_closed = lock(&self.is_closed);
        change(&self.record()?.filter(|_| !*is_closed).ok_or(Error::Closed)?)?;
        Ok(json!({}))
    }

    fn act(&self, record: &Record, operation: &Operation) -> Result<(), Error> {
        let nodes: Vec<u32> = record.nodes.iter().map(|node| node.node.0).collect();
        operation.check(&nodes)?;
        let arguments = operation.arguments(&nodes).ok_or(Error::Drop)?;
        let slow_motion = lock(&self.slow_motion).find(record);
        let (Operation::Heal {}, Some((kept, _))) = (operation, slow_motion) else {
            return self.run(&arguments);
        };
        // Keep slow motion. Removing a fault renumbers the later ones, so start with the last.
        let mut others = (0..record.faults.len()).rev().filter(|index| *index != kept);
        others.try_for_each(|index| self.run(&heal_arguments(index)))
    }

    /// Runs a command, which has its own timeouts, and reports it to the pages.
    fn run(&self, arguments: &[String]) -> Result<(), Error> {
        let began = self.feed.elapsed();
        let mut command = Command::new(&self.program);
        command.args(["--network", &self.name, "--color", "never", "-q"]).args(arguments);
        let output = command.stdin(Stdio::null()).stdout(Stdio::null()).output()?;
        if !output.status.success() {
            return Err(Error::Command(String::from_utf8_lossy(&output.stderr).trim().into()));
        }
        self.report_command(began, arguments);
        Ok(())
    }

    fn report_command(&self, at: Duration, arguments: &[String]) {
        let command = command_line(&[&self.selector, arguments].concat());
        self.feed.push(at, Change::Command { command });
    }

    /// Replaces this process's delay on all links.
    fn set_slow_motion(&self, record: &Record, milliseconds: u32) -> Result<(), Error> {
        if milliseconds > SLOW_MOTION_MS_MAX {
            return Err(Error::SlowMotion);
        }
        let (at, mut slow_motion) = (self.feed.elapsed(), lock(&self.slow_motion));
        if let Some((index, _)) = slow_motion.find(record) {
            slow_motion.remove(&self.state, record)?;
            self.report_command(at, &heal_arguments(index));
        }
        if milliseconds > 0 {
            slow_motion.add(&self.state, &self.name, milliseconds)?;
            let delay = format!("{milliseconds}ms");
            self.report_command(at, &["inject-faults".into(), "--delay".into(), delay]);
        }
        Ok(())
    }
}

impl Source for Live {
    fn answer(&self, request: &[u8]) -> String {
        let answer = self.try_answer(request);
        answer.unwrap_or_else(|error| json!({ "error": error.to_string() })).to_string()
    }

    fn stream(&self, cursor: &str, page: &mut TcpStream) -> io::Result<()> {
        let mut reader = self.feed.reader(cursor);
        while let Some(batch) = reader.next_batch() {
            page.write_all(format!("data: {batch}\n\n").as_bytes())?;
        }
        page.write_all(b"data: null\n\n")
    }
}

/// The command that removes the fault at this index.
fn heal_arguments(index: usize) -> [String; 2] {
    ["heal-network".into(), (index + 1).to_string()]
}

/// Locks a mutex. A panic aborts the program, so poisoning means nothing.
fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
