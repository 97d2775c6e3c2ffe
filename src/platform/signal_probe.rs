//! Finds the ignored signals without `/proc`.

use std::process::Command;

use nix::sys::signal::{SigSet, Signal};

/// Those of `signals` that this process ignores, or none if there is no shell.
///
/// Querying `sigaction` takes unsafe code. Instead, a shell signals itself and prints what it
/// caught: it inherits the ignored signals, and POSIX forbids it to trap them.
pub(crate) fn ignored_signals(signals: &[Signal]) -> SigSet {
    let script = r#"for n; do trap "echo $n" "$n"; kill "-$n" $$; done; exit 0"#;
    let number = |signal: &Signal| (*signal as i32).to_string();

    let mut shell = Command::new("/bin/sh");
    shell.env_clear().args(["-c", script, "sh"]).args(signals.iter().map(number));
    let Some(output) = shell.output().ok().filter(|output| output.status.success()) else {
        return SigSet::empty();
    };

    let caught = String::from_utf8_lossy(&output.stdout);
    let is_caught = |signal: &Signal| caught.lines().any(|line| line == number(signal));
    signals.iter().copied().filter(|signal| !is_caught(signal)).collect()
}
