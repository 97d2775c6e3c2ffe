//! Kills a handler whose follower has died, so that it cannot finish after a later one.
//!
//! A killed process can do nothing itself, so a shell, the *guard*, waits for the end of a pipe from
//! it. Each handler writes the id of its [session](super::session) to that pipe before it does
//! anything else, and the follower writes an empty line when the handler has exited. The guard kills
//! the session on the last line. What earlier handlers have left running is not touched.

use std::fs::File;
use std::io::{self, Write};
use std::os::fd::{AsFd, BorrowedFd};
use std::os::unix::process::CommandExt;
use std::process::{Child, Command, Stdio};

use super::session::SEARCHES_MAX;
use crate::platform;

/// Kills the handler's own process group. [`platform::KILL_SESSION_SCRIPT`] follows, for the others.
const SCRIPT: &str = r#"trap '' HUP INT TERM
while read -r line; do session=$line; done
[ -n "$session" ] || exit
kill -s KILL -- "-$session""#;

/// The first command of a handler, whose stdin is [`Guard::pipe`]. The pipe cannot end before this,
/// so no handler escapes, whenever its follower dies.
pub(super) const ENLIST: &str = "echo $$ >&0";

#[derive(Debug)]
pub(super) struct Guard(Child);

impl Guard {
    /// The guard keeps `lock` open until it has done its work.
    pub(super) fn spawn(lock: Option<&File>) -> io::Result<Self> {
        let stdout = lock.map(File::try_clone).transpose()?.map_or_else(Stdio::null, Stdio::from);
        let script =
            format!("searches={SEARCHES_MAX}\n{SCRIPT}\n{}", platform::KILL_SESSION_SCRIPT);

        let mut shell = Command::new("/bin/sh");
        // In a group of its own, so that a signal to the follower's group spares it.
        shell.args(["-c", &script]).env_clear().process_group(0);
        shell.stdin(Stdio::piped()).stdout(stdout).stderr(Stdio::null()).spawn().map(Self)
    }

    pub(super) fn is_running(&mut self) -> bool {
        matches!(self.0.try_wait(), Ok(None))
    }

    pub(super) fn pipe(&self) -> io::Result<BorrowedFd<'_>> {
        Ok(self.0.stdin.as_ref().ok_or(io::ErrorKind::BrokenPipe)?.as_fd())
    }

    /// Call this before the handler is reaped, after which the id of its session may be reused.
    pub(super) fn on_handler_exited(&mut self) {
        // A guard that has gone is replaced for the next run.
        let _ = self.0.stdin.as_mut().map(|pipe| pipe.write_all(b"\n"));
    }
}

impl Drop for Guard {
    fn drop(&mut self) {
        // No handler runs now. The wait releases the lock before the follower exits.
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}
