//! Runs the parts that need network namespaces, or a fresh heap, in a second bench process.
//!
//! Its report brings the figures back. Its network, pid and mount namespaces are unnamed: when it
//! ends, however it does, the kernel ends every process it started.

use std::fs;
use std::process::{Command, Stdio};

use crate::report::{Outcome, Report};

/// Where the inner bench writes its report.
pub(crate) const INNER_DOCUMENT: &str = "target/bench/state/inner.json";

/// Runs `part` in namespaces, or says that it is skipped if the script `probe` fails there.
pub(crate) fn run_inside(part: &str, probe: &str, report: &mut Report) -> Outcome<()> {
    let tried = unshare().args(["sh", "-ec", probe]).output()?;
    if !tried.status.success() {
        eprintln!("{part}: skipped\n  why:  {}", String::from_utf8_lossy(&tried.stderr).trim());
        eprintln!("  next: run as root, and install util-linux, iproute2 and nftables");
        return Ok(());
    }
    let mut inner = unshare();
    inner.arg(std::env::current_exe()?);
    run(inner, part, report)
}

/// Runs `part` in a second process without namespaces.
pub(crate) fn run_apart(part: &str, report: &mut Report) -> Outcome<()> {
    run(Command::new(std::env::current_exe()?), part, report)
}

fn run(mut inner: Command, part: &str, report: &mut Report) -> Outcome<()> {
    // An earlier run's figures must not pass for this one's.
    let _ = fs::remove_file(INNER_DOCUMENT);
    inner.args(std::env::args_os().skip(1)).args(["--inside", part]);
    let status = inner.stdin(Stdio::null()).status()?;
    if fs::exists(INNER_DOCUMENT)? {
        report.figures.extend(Report::read(INNER_DOCUMENT.as_ref())?.figures);
    }
    if status.success() { Ok(()) } else { Err(format!("`{part}` failed, see above").into()) }
}

/// A command that runs its arguments in new namespaces.
fn unshare() -> Command {
    let mut shell = Command::new("sh");
    let users = if rustix::process::geteuid().is_root() { "" } else { "--user --map-root-user" };
    let unshare = format!(
        "unshare {users} --net --pid --mount --fork --kill-child --mount-proc \
         sh -c 'ip link set lo up && exec \"$@\"' inside \"$@\""
    );
    shell.args(["-c", &unshare, "outside"]);
    shell
}
