//! A network of processes as the page's source.
//!
//! One thread polls the nodes, appends to the [`Feed`] from which each page reads at its own pace,
//! and carries out actions. An action runs the command that the page shows for it.
//!
//! The page draws only what the nodes report, so it differs from a simulation:
//!
//! - It shows the messages sent since the command started, by their senders' clocks. A node that
//!   does not answer is marked as not reporting. Nodes report suspicion, but neither their timers
//!   nor their lazy links.
//! - Senders report their datagrams, including those that an injected fault drops. One that the
//!   kernel drops is drawn as if it arrived, but only the receiver's report fills that node. A
//!   process that crashes takes its last reports with it.
//! - A delayed datagram waits in its sender. It is lost if the sender crashes, and no longer drawn
//!   if the sender is paused. In the simulator it is already on the wire.
//! - Nodes never wait for the page. Each describes at most about 5,000 frames a second, and
//!   reports its last 32 messages at each poll.

use std::io;
use std::path::PathBuf;
use std::process::{Command, Stdio};
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use crossbeam_channel::{Receiver, Sender, after, select};
use gossip_sim::playground::event::{Change, Layout};
use gossip_sim::playground::{strategy_forms, strategy_names};
use gossip_sim::simulator::experiment::script::{Operation, ScriptError, command_line};
use serde::Deserialize;
use serde_json::{Value, json};

use super::{Batch, Call, Server};
use crate::network::{self, Record, StateDir};

mod feed;
mod poller;
mod slow_motion;

use feed::Feed;
use poller::Poller;
use slow_motion::SlowMotion;

/// The longest delay of slow motion, in milliseconds.
const SLOW_MOTION_MS_MAX: u32 = 1_000;

/// How long the pages get to take their last batch, and how often that is checked.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(2);
const CLOSE_INTERVAL: Duration = Duration::from_millis(10);

/// How often to check whether a network that is being stopped has gone.
const STOPPING_INTERVAL: Duration = Duration::from_millis(100);

/// The open files to allow for the pages' connections and the commands that they run.
const SERVER_FILES: usize = 128;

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
    poller: Poller,
    /// The number of nodes for which the limit on open files was last raised.
    nodes_allowed: usize,
    slow_motion: SlowMotion,
    /// The pages that wait for the next poll, each with its cursor.
    waiting: Vec<(String, Sender<Batch>)>,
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
    #[error("the network has stopped")]
    Stopped,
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
        record: &Record,
        is_named: bool,
        program: PathBuf,
        layout: Layout,
    ) -> Self {
        let mut feed = Feed::new(layout);
        let mut poller = Poller::default();
        poller.open(&mut feed, record);

        let name = &record.name;
        Self {
            state,
            name: name.into(),
            started_at: record.started_at,
            selector: if is_named { vec!["--network".into(), name.into()] } else { Vec::new() },
            program,
            feed,
            poller,
            nodes_allowed: 0,
            slow_motion: SlowMotion::default(),
            waiting: Vec::new(),
        }
    }

    /// Polls the nodes, and sends the waiting pages the result. Returns the time until the next
    /// poll, or `None` if the network has stopped. The pages then keep its last picture.
    pub(crate) fn poll(
        &mut self,
        interrupted: &AtomicBool,
    ) -> Result<Option<Duration>, network::Error> {
        let began = self.feed.elapsed();
        let Some(record) = self.record()? else { return Ok(None) };
        if record.is_stopping() {
            return Ok(Some(STOPPING_INTERVAL));
        }

        if record.nodes.len() > self.nodes_allowed {
            self.nodes_allowed = record.nodes.len();
            // This is generous, so the current limit may do if it cannot be raised.
            let _ = network::allow_files((self.nodes_allowed + SERVER_FILES) as u64);
        }

        let slow_motion = self.slow_motion.find(&record);
        let shown_until = self.feed.until;
        let pause = self.poller.poll(&mut self.feed, began, &record, slow_motion, interrupted);
        // Nodes that were stopped during this round must not appear to have crashed.
        if self.record()?.is_none_or(|record| record.is_stopping()) {
            self.feed.until = shown_until;
        }

        for (cursor, reply) in self.waiting.drain(..) {
            // The page may have hung up.
            let _ = reply.send(self.feed.read(&cursor));
        }
        Ok(Some(pause))
    }

    /// Serves the pages until a signal arrives or the network stops, and returns whether it has
    /// stopped. Then it removes slow motion, also after an error.
    pub(crate) fn serve(
        mut self,
        server: &Server,
        signals: &Receiver<()>,
        interrupted: &AtomicBool,
    ) -> Result<bool, network::Error> {
        let has_stopped = loop {
            let next_poll = match self.poll(interrupted) {
                Ok(Some(_)) if interrupted.load(Ordering::Relaxed) => break Ok(false),
                Ok(Some(pause)) => after(pause),
                ended => break ended.map(|_| true),
            };
            // After an action, poll at once to show its effect.
            while select! {
                recv(server.calls) -> call => call.is_ok_and(|call| !self.on_call(call)),
                recv(next_poll) -> _ => false,
                recv(signals) -> _ => false,
            } {}
        };

        let removed = self.record().and_then(|record| {
            record.map_or(Ok(()), |record| self.slow_motion.remove(&self.state, &record))
        });
        self.end_streams(server);
        removed.and(has_stopped)
    }

    /// Handles a call, and returns whether it may have changed the network.
    fn on_call(&mut self, call: Call) -> bool {
        match call {
            Call::Read { cursor, is_first: true, reply } => {
                drop(reply.send(self.feed.read(&cursor)))
            }
            Call::Read { cursor, reply, .. } => self.waiting.push((cursor, reply)),
            Call::Ask { request, reply } => {
                let answer = self.answer(&request);
                let answer = answer.unwrap_or_else(|error| json!({ "error": error.to_string() }));
                let _ = reply.send(answer.to_string());
                return true;
            }
        }
        false
    }

    /// Sends each page its last batch, and gives it a moment to arrive.
    fn end_streams(&mut self, server: &Server) {
        let timeout = after(CLOSE_TIMEOUT);
        while server.has_streams() && timeout.try_recv().is_err() {
            for (cursor, reply) in self.waiting.drain(..) {
                let _ = reply.send(Batch { next: None, ..self.feed.read(&cursor) });
            }
            if let Ok(Call::Read { cursor, reply, .. }) = server.calls.recv_timeout(CLOSE_INTERVAL)
            {
                self.waiting.push((cursor, reply));
            }
        }
    }

    /// The network's record, or `None` once it has stopped.
    fn record(&self) -> Result<Option<Record>, network::Error> {
        Ok(self.state.peek(&self.name)?.filter(|record| record.started_at == self.started_at))
    }

    fn answer(&mut self, request: &[u8]) -> Result<Value, Error> {
        let record = self.record()?.ok_or(Error::Stopped)?;
        match serde_json::from_slice(request)? {
            Request::Hello {} => {
                return Ok(json!({
                    "canRewind": false,
                    "network": self.name,
                    "strategies": strategy_names(),
                    "forms": strategy_forms(),
                }));
            }
            Request::Act { action } => self.act(&record, &action)?,
            Request::SlowMotion { milliseconds } => self.set_slow_motion(&record, milliseconds)?,
        }
        Ok(json!({}))
    }

    fn act(&mut self, record: &Record, operation: &Operation) -> Result<(), Error> {
        let nodes: Vec<u32> = record.nodes.iter().map(|node| node.node.0).collect();
        operation.check(&nodes)?;
        let arguments = operation.arguments(&nodes).ok_or(Error::Drop)?;
        let slow_motion = self.slow_motion.find(record);
        let (Operation::Heal {}, Some((kept, _))) = (operation, slow_motion) else {
            return self.run(&arguments);
        };
        // Keep slow motion. Removing a fault renumbers the later ones, so start with the last.
        let mut others = (0..record.faults.len()).rev().filter(|index| *index != kept);
        others.try_for_each(|index| self.run(&heal_arguments(index)))
    }

    /// Runs a command, which has its own timeouts, and reports it to the pages.
    fn run(&mut self, arguments: &[String]) -> Result<(), Error> {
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

    fn report_command(&mut self, at: Duration, arguments: &[String]) {
        let command = command_line(&[&self.selector, arguments].concat());
        self.feed.push(at, Change::Command { command });
    }

    /// Replaces this process's delay on all links.
    fn set_slow_motion(&mut self, record: &Record, milliseconds: u32) -> Result<(), Error> {
        if milliseconds > SLOW_MOTION_MS_MAX {
            return Err(Error::SlowMotion);
        }
        let at = self.feed.elapsed();
        if let Some((index, _)) = self.slow_motion.find(record) {
            self.slow_motion.remove(&self.state, record)?;
            self.report_command(at, &heal_arguments(index));
        }
        if milliseconds > 0 {
            self.slow_motion.add(&self.state, &self.name, milliseconds)?;
            let delay = format!("{milliseconds}ms");
            self.report_command(at, &["inject-faults".into(), "--delay".into(), delay]);
        }
        Ok(())
    }
}

/// The command that removes the fault at this index.
fn heal_arguments(index: usize) -> [String; 2] {
    ["heal-network".into(), (index + 1).to_string()]
}
