//! A network of processes as the page's source.
//!
//! One thread [polls](Poller) the nodes and appends to the [`Feed`], from which each page reads at
//! its own pace. An action runs the command that the page shows for it.

use std::io::{self, Write};
use std::net::TcpStream;
use std::num::NonZeroUsize;
use std::path::PathBuf;
use std::process::{Command, Stdio};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use gossip_protocol::{Effect, FaultRule};
use gossip_sim::playground::event::{Change, Layout};
use gossip_sim::playground::strategy_names;
use gossip_sim::simulator::experiment::script::{Operation, ScriptError, command_line};
use serde::Deserialize;
use serde_json::{Value, json};

use super::Source;
use crate::network::{self, Fault, Record, StateDir};

mod feed;
mod poller;

use feed::Feed;
pub(crate) use poller::Poller;

/// The longest delay of slow motion, in milliseconds.
const SLOW_MOTION_MS_MAX: u32 = 1_000;

/// A network that pages watch and change.
#[derive(Debug)]
pub(crate) struct Live {
    state: StateDir,
    name: String,
    /// What selects the network in the commands that the page shows; empty if nothing must.
    selector: Vec<String>,
    /// The program that runs commands.
    program: PathBuf,
    feed: Feed,
    /// The delay that this process has added, in milliseconds. It is 0 without slow motion.
    slow_motion_ms: Mutex<u32>,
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
    #[error("the command that serves this page is ending")]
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
        (name, is_named): (&str, bool),
        program: PathBuf,
        layout: Layout,
    ) -> Self {
        Self {
            state,
            name: name.into(),
            selector: if is_named { vec!["--network".into(), name.into()] } else { Vec::new() },
            program,
            feed: Feed::new(layout),
            slow_motion_ms: Mutex::new(0),
            is_closed: Mutex::new(false),
        }
    }

    /// Refuses further actions, ends the pages' streams and removes slow motion.
    pub(crate) fn close(&self) -> Result<(), network::Error> {
        let mut is_closed = lock(&self.is_closed);
        *is_closed = true;
        self.feed.close();
        match self.set_slow_motion(0) {
            Err(network::Error::NotRunning(..)) => Ok(()),
            result => result,
        }
    }

    fn try_answer(&self, request: &[u8]) -> Result<Value, Error> {
        let request = serde_json::from_slice(request)?;
        if let Request::Hello {} = request {
            let strategies = strategy_names();
            return Ok(
                json!({ "canRewind": false, "network": self.name, "strategies": strategies }),
            );
        }
        let is_closed = lock(&self.is_closed);
        match request {
            _ if *is_closed => return Err(Error::Closed),
            Request::Act { action } => self.act(&action)?,
            Request::SlowMotion { milliseconds: milliseconds @ ..=SLOW_MOTION_MS_MAX } => {
                self.set_slow_motion(milliseconds)?;
            }
            Request::SlowMotion { .. } | Request::Hello {} => return Err(Error::SlowMotion),
        }
        Ok(json!({}))
    }

    fn act(&self, operation: &Operation) -> Result<(), Error> {
        let record = self.state.load(&self.name)?;
        let nodes: Vec<u32> = record.nodes.iter().map(|node| node.node.0).collect();
        operation.check(&nodes)?;
        let arguments = operation.arguments(&nodes).ok_or(Error::Drop)?;
        let (Operation::Heal {}, Some(kept)) = (operation, self.slow_motion_index(&record)) else {
            return self.run(&arguments);
        };
        // Keep slow motion. Removing a fault renumbers the later ones, so start with the last.
        let others = (0..record.faults.len()).rev().filter(|index| *index != kept);
        others
            .into_iter()
            .try_for_each(|index| self.run(&["heal-network".into(), (index + 1).to_string()]))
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
    fn set_slow_motion(&self, milliseconds: u32) -> Result<(), network::Error> {
        let at = self.feed.elapsed();
        // Look it up, because a command may have removed it or the faults before it.
        if let Some(index) = self.slow_motion_index(&self.state.load(&self.name)?) {
            let number = NonZeroUsize::MIN.saturating_add(index);
            self.state.heal(&self.name, Some(number))?;
            self.report_command(at, &["heal-network".into(), number.to_string()]);
        }
        *lock(&self.slow_motion_ms) = milliseconds;
        if milliseconds > 0 {
            self.state.inject_fault(&self.name, slow_motion(milliseconds))?;
            let delay = format!("{milliseconds}ms");
            self.report_command(at, &["inject-faults".into(), "--delay".into(), delay]);
        }
        Ok(())
    }

    /// The position of slow motion among the network's faults.
    fn slow_motion_index(&self, record: &Record) -> Option<usize> {
        let own = slow_motion(*lock(&self.slow_motion_ms));
        record.faults.iter().position(|fault| *fault == own)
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

fn slow_motion(milliseconds: u32) -> Fault {
    let effect = Effect { delay: Duration::from_millis(milliseconds.into()), ..Effect::default() };
    Fault::Effect(FaultRule { from: Vec::new(), to: Vec::new(), effect })
}

/// Locks a mutex. A panic aborts the program, so poisoning means nothing.
fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
