//! `--exec`: runs a shell command for each event.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::ffi::{OsStr, OsString};
use std::fs::File;
use std::io;
use std::os::fd::AsRawFd;
use std::time::Duration;

use gossip_node::runtime::clock;
use gossip_protocol::Monotonic;
use rustix::io::{FdFlags, fcntl_setfd};

use super::guard::{ENLIST, Guard};
use super::session::{Session, Stdout};
use super::stop::Stop;
use crate::cli::error::reason;
use crate::cli::output;
use crate::cli::render::time;
use crate::platform;

/// The bounds of the time between two runs for the same event, which doubles.
const RETRY_MIN: Duration = Duration::from_millis(100);
const RETRY_MAX: Duration = Duration::from_secs(30);
/// How often that pause checks whether the event is still wanted.
const WANTED_CHECK_INTERVAL: Duration = Duration::from_millis(500);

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

impl Job<'_> {
    /// The environment of this process, with the job's variables.
    fn environment(&self, attempt: u64) -> BTreeMap<OsString, OsString> {
        let mut environment = BTreeMap::from_iter(std::env::vars_os());
        environment.insert(EVENT.into(), self.event.into());
        environment.insert(ATTEMPT.into(), attempt.to_string().into());
        for (name, value) in &self.variables {
            match value {
                Some(value) => environment.insert(name.into(), value.into()),
                None => environment.remove(OsStr::new(name)),
            };
        }
        environment
    }
}

#[derive(Debug)]
pub(crate) struct Handler<'a> {
    command: &'a str,
    timeout: Duration,
    stdout: Stdout,
    lock: Option<File>,
    /// It starts with the first run.
    guard: RefCell<Option<Guard>>,
}

impl<'a> Handler<'a> {
    pub(crate) fn new(command: &'a str, timeout: Duration, spares_stdout: bool) -> Self {
        let stdout = if spares_stdout { Stdout::ToStderr } else { Stdout::Inherited };
        Self { command, timeout, stdout, lock: None, guard: RefCell::default() }
    }

    /// If this process dies, `lock` stays open until the handler has been killed.
    pub(crate) fn holding(self, lock: Option<File>) -> Self {
        Self { lock, ..self }
    }

    /// How long a run may take.
    pub(super) fn timeout(&self) -> Duration {
        self.timeout
    }

    /// Returns `false` if the command was stopped before a run succeeded.
    pub(crate) fn run_until_success(&self, job: &Job<'_>, stop: &Stop) -> bool {
        self.run_while(job, stop, &|| true)
    }

    /// Like [`Handler::run_until_success`], but also gives up between two runs unless the job `is_wanted`.
    pub(crate) fn run_while(
        &self,
        job: &Job<'_>,
        stop: &Stop,
        is_wanted: &dyn Fn() -> bool,
    ) -> bool {
        let mut attempt = 1;
        let mut delay = RETRY_MIN;
        while let Err(why) = self.run(job, attempt, stop) {
            let failure = format!("the handler of {} {why}", job.subject);
            if stop.is_requested() {
                output::warn(&failure);
                return false;
            }

            output::warn(&format!("{failure}; trying again in {}", time::span(delay)));
            let retry_at = clock::monotonic() + delay;
            while let Some(left) =
                Some(retry_at.since(clock::monotonic())).filter(|it| !it.is_zero())
            {
                if !stop.sleep(left.min(WANTED_CHECK_INTERVAL)) || !is_wanted() {
                    return false;
                }
            }
            attempt += 1;
            delay = (delay * 2).min(RETRY_MAX);
        }
        true
    }

    /// The error completes the sentence "the handler …".
    fn run(&self, job: &Job<'_>, attempt: u64, stop: &Stop) -> Result<(), String> {
        let spawned = self.spawn(job, attempt);
        let session = spawned.map_err(|error| format!("cannot start: {}", reason(&error)))?;

        let deadline = clock::monotonic() + self.timeout;
        let has_exited = session.exits(deadline, || stop.is_requested())
            || finishes_during_stop(&session, job, deadline, stop);
        if !has_exited {
            session.end();
        }

        self.guard.borrow_mut().iter_mut().for_each(Guard::on_handler_exited);
        match session.wait() {
            _ if !has_exited && stop.is_forced() => Err("was interrupted".into()),
            _ if !has_exited => Err(format!("timed out after {}", time::exact(self.timeout))),
            Ok(status) if status.success() => Ok(()),
            Ok(status) => Err(format!("failed with {status}")),
            Err(error) => Err(format!("cannot be waited for: {}", reason(&error))),
        }
    }

    fn spawn(&self, job: &Job<'_>, attempt: u64) -> io::Result<Session> {
        let mut slot = self.guard.borrow_mut();
        let running = slot.take().and_then(|mut guard| guard.is_running().then_some(guard));
        let guard = slot.insert(running.map_or_else(|| Guard::spawn(self.lock.as_ref()), Ok)?);

        // Unlike a pipe, a file need not be read. The shell inherits it, and makes it its stdin.
        let stdin = platform::unnamed_file(job.stdin)?;
        fcntl_setfd(&stdin, FdFlags::empty())?;
        let path = format!("{}/{}", platform::DESCRIPTORS_DIRECTORY, stdin.as_raw_fd());
        let script = format!("{ENLIST} && exec <{path} || exit; {}", self.command);

        Session::spawn(&script, &job.environment(attempt), guard.pipe()?, self.stdout)
    }
}

/// Lets a run use the rest of its time, because an interrupted run would be repeated after a restart.
fn finishes_during_stop(
    session: &Session,
    job: &Job<'_>,
    deadline: Monotonic,
    stop: &Stop,
) -> bool {
    let left = deadline.since(clock::monotonic());
    if left.is_zero() {
        return false;
    }

    output::note(&format!(
        "waiting up to {} for the handler of {}; a second Ctrl-C or SIGTERM ends it",
        time::span(left),
        job.subject
    ));
    session.exits(deadline, || stop.is_forced())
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
