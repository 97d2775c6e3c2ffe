//! `--exec`: runs a shell command for each event.

use std::cell::RefCell;
use std::fs::File;
use std::io;
use std::os::fd::AsRawFd;
use std::os::unix::process::CommandExt;
use std::process::{Child, Command};
use std::thread;
use std::time::Duration;

use gossip_node::runtime::clock;
use gossip_protocol::Monotonic;
use rustix::io::{FdFlags, fcntl_setfd};
use rustix::process::{Pid, Signal, WaitId, WaitIdOptions, kill_process_group, waitid};

use super::guard::{ENLIST, Guard};
use super::stop::Stop;
use crate::cli::error::reason;
use crate::cli::output;
use crate::cli::render::time;
use crate::platform;

/// The bounds of the time between two runs for the same event, which doubles.
const RETRY_MIN: Duration = Duration::from_millis(100);
const RETRY_MAX: Duration = Duration::from_secs(30);
/// How long a run may go on once the command should stop.
const FINISH_TIMEOUT: Duration = Duration::from_secs(2);
/// The time between SIGTERM and SIGKILL.
const TERM_TIMEOUT: Duration = Duration::from_secs(1);
/// The bounds of the time between two checks for the handler's exit.
const POLL_MIN: Duration = Duration::from_micros(200);
const POLL_MAX: Duration = Duration::from_millis(20);

const EVENT: &str = "GOSSIP_EVENT";
const ATTEMPT: &str = "GOSSIP_ATTEMPT";

/// One event for the handler.
#[derive(Debug)]
pub(crate) struct Job<'a> {
    /// Completes the phrase "the handler of …".
    pub(crate) subject: String,
    /// The value of `GOSSIP_EVENT`.
    pub(crate) event: &'a str,
    /// Further variables. One without a value is not inherited either.
    pub(crate) variables: Vec<(&'static str, Option<String>)>,
    pub(crate) stdin: &'a [u8],
}

#[derive(Debug)]
pub(crate) struct Handler<'a> {
    command: &'a str,
    timeout: Duration,
    /// Whether the handler's stdout goes to stderr.
    spares_stdout: bool,
    lock: Option<File>,
    /// It starts with the first run.
    guard: RefCell<Option<Guard>>,
}

impl<'a> Handler<'a> {
    pub(crate) fn new(command: &'a str, timeout: Duration, spares_stdout: bool) -> Self {
        Self { command, timeout, spares_stdout, lock: None, guard: RefCell::default() }
    }

    /// If this process dies, `lock` stays open until the handler has been killed.
    pub(crate) fn holding(self, lock: Option<File>) -> Self {
        Self { lock, ..self }
    }

    /// Returns `false` if the command was stopped before a run succeeded.
    pub(crate) fn run_until_success(&self, job: &Job<'_>, stop: &Stop) -> bool {
        let mut attempt = 1;
        let mut delay = RETRY_MIN;
        while let Err(why) = self.run(job, attempt, stop) {
            let failure = format!("the handler of {} {why}", job.subject);
            if stop.is_requested() {
                output::warn(&failure);
                return false;
            }

            output::warn(&format!("{failure}; trying again in {}", time::span(delay)));
            if !stop.sleep(delay) {
                return false;
            }
            attempt += 1;
            delay = (delay * 2).min(RETRY_MAX);
        }
        true
    }

    /// The error completes the sentence "the handler …".
    fn run(&self, job: &Job<'_>, attempt: u64, stop: &Stop) -> Result<(), String> {
        let spawned = self.spawn(job, attempt);
        let mut child = spawned.map_err(|error| format!("cannot start: {}", reason(&error)))?;
        let pid = Pid::from_child(&child);

        let deadline = clock::monotonic() + self.timeout;
        let has_exited = exits(pid, deadline, &|| stop.is_requested())
            || exits(pid, deadline.min(clock::monotonic() + FINISH_TIMEOUT), &|| false);
        if !has_exited {
            // The child has not been reaped, so the group's id cannot have been reused.
            let _ = kill_process_group(pid, Signal::TERM);
            exits(pid, clock::monotonic() + TERM_TIMEOUT, &|| false);
            let _ = kill_process_group(pid, Signal::KILL);
            // It may have left its group.
            let _ = child.kill();
        }

        self.guard.borrow_mut().iter_mut().for_each(Guard::on_handler_exited);
        match child.wait() {
            _ if !has_exited && stop.is_requested() => Err("was interrupted".into()),
            _ if !has_exited => Err(format!("timed out after {}", time::exact(self.timeout))),
            Ok(status) if status.success() => Ok(()),
            Ok(status) => Err(format!("failed with {status}")),
            Err(error) => Err(format!("cannot be waited for: {}", reason(&error))),
        }
    }

    fn spawn(&self, job: &Job<'_>, attempt: u64) -> io::Result<Child> {
        let mut slot = self.guard.borrow_mut();
        let running = slot.take().and_then(|mut guard| guard.is_running().then_some(guard));
        let guard = slot.insert(running.map_or_else(|| Guard::spawn(self.lock.as_ref()), Ok)?);

        // Unlike a pipe, a file need not be read. The shell inherits it, and makes it its stdin.
        let stdin = platform::unnamed_file(job.stdin)?;
        fcntl_setfd(&stdin, FdFlags::empty())?;
        let path = format!("{}/{}", platform::DESCRIPTORS_DIRECTORY, stdin.as_raw_fd());
        let script = format!("{ENLIST} && exec <{path} || exit; {}", self.command);

        let mut shell = Command::new("/bin/sh");
        // In a group of its own, so that a timeout also ends what the shell has started.
        shell.arg("-c").arg(script).process_group(0).env(ATTEMPT, attempt.to_string());
        shell.env(EVENT, job.event);
        for (name, value) in &job.variables {
            match value {
                Some(value) => shell.env(name, value),
                None => shell.env_remove(name),
            };
        }

        if self.spares_stdout {
            shell.stdout(io::stderr());
        }
        shell.stdin(guard.pipe()?).spawn()
    }
}

/// Returns whether a child exits before the deadline, without reaping it.
fn exits(pid: Pid, deadline: Monotonic, gives_up: &dyn Fn() -> bool) -> bool {
    let options = WaitIdOptions::EXITED | WaitIdOptions::NOHANG | WaitIdOptions::NOWAIT;
    let began = clock::monotonic();
    while matches!(waitid(WaitId::Pid(pid), options), Ok(None)) {
        let now = clock::monotonic();
        if now >= deadline || gives_up() {
            return false;
        }
        thread::park_timeout((now.since(began) / 8).clamp(POLL_MIN, POLL_MAX));
    }
    true
}

#[cfg(test)]
mod tests {
    use clap::CommandFactory;

    use super::*;
    use crate::cli::Cli;
    use crate::cli::command::follow_members::MEMBER_VARIABLES;
    use crate::cli::command::follow_messages::job::{GAP_VARIABLES, MESSAGE_VARIABLES};

    #[test]
    fn handler_variables_set_no_option() {
        let all = Cli::command();
        let options = all.get_subcommands().flat_map(clap::Command::get_arguments);
        let read: Vec<_> = options.filter_map(|option| option.get_env()?.to_str()).collect();
        assert!(read.contains(&"GOSSIP_TOPIC") && read.contains(&"GOSSIP_NODE"), "{read:?}");
        let set = MESSAGE_VARIABLES.into_iter().chain(GAP_VARIABLES).chain(MEMBER_VARIABLES);
        for name in set.chain([EVENT, ATTEMPT]) {
            assert!(!read.contains(&name), "{name}");
        }
    }
}
