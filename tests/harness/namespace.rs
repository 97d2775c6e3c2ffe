//! Runs a test in a private network namespace, optionally with packet loss.
//!
//! The test re-executes itself with its own loopback interface, pid namespace and `/proc`. The
//! namespaces are anonymous and need no cleanup: when the inner test exits, the kernel kills every
//! process that it started.

use std::fs;
use std::process::Command;

use super::make_directory;

/// The environment variable that marks the inner run. It names a file that the inner run writes on
/// completion.
const INSIDE: &str = "GOSSIP_TEST_INSIDE_NAMESPACE";

/// Like [`inside`], but the kernel drops `percent` of all incoming UDP datagrams.
#[track_caller]
pub(crate) fn with_loss(percent: u8, body: impl FnOnce()) {
    inside(|| {
        drop_datagrams(percent);
        body();
    });
}

/// Runs `body`, which must be the whole calling test, with a private loopback interface.
#[track_caller]
pub(crate) fn inside(body: impl FnOnce()) {
    // libtest names the thread after the test. A name passed by hand could select the wrong test.
    let thread = std::thread::current();
    let name = thread.name().expect("a test has a thread with its name");
    if let Some(marker_file) = std::env::var_os(INSIDE) {
        run("ip link set lo up");
        body();
        fs::write(marker_file, name).unwrap();
        return;
    }
    let directory = make_directory();
    let marker_file = directory.join("ended");
    let mut unshare = Command::new("unshare");
    if !rustix::process::geteuid().is_root() {
        unshare.args(["--user", "--map-root-user"]);
    }
    unshare.args(["--net", "--pid", "--mount", "--fork", "--kill-child", "--mount-proc"]);
    unshare.arg(std::env::current_exe().unwrap()).args([
        "--exact",
        name,
        "--include-ignored",
        "--nocapture",
    ]);
    let status = unshare.env(INSIDE, &marker_file).status();
    let status = status.unwrap_or_else(|error| panic!("cannot run `unshare`: {error}. {HELP}"));
    // The inner run also succeeds if it matches no test, so check that the body completed.
    let completed = fs::read_to_string(&marker_file).ok();
    let _ = fs::remove_dir_all(directory);
    assert!(status.success(), "`{name}` failed inside its namespace, see above. {HELP}");
    assert_eq!(completed.as_deref(), Some(name), "the inner run did not run this test");
}

const HELP: &str = "This test needs root (or user namespaces), unshare, ip and nft: scripts/test \
                    --all installs what is missing";

/// Drops a percentage of the datagrams in this namespace.
fn drop_datagrams(percent: u8) {
    drop_where(&format!("meta l4proto udp numgen random mod 100 < {percent}"));
}

/// Drops all datagrams from one port to another in this namespace.
pub(crate) fn drop_between(from: u16, to: u16) {
    drop_where(&format!("udp sport {from} udp dport {to}"));
}

fn drop_where(matches: &str) {
    // Adding an existing table or chain is not an error.
    run("nft add table inet faults");
    run("nft add chain inet faults input { type filter hook input priority 0 ; }");
    run(&format!("nft add rule inet faults input {matches} drop"));
}

#[track_caller]
fn run(line: &str) {
    let mut words = line.split(' ');
    let mut command = Command::new(words.next().unwrap_or_default());
    // nft and ip are in sbin, which is often not on a user's PATH.
    let path = std::env::var("PATH").unwrap_or_default();
    let output = command.args(words).env("PATH", format!("{path}:/usr/sbin:/sbin")).output();
    let output = output.unwrap_or_else(|error| panic!("cannot run `{line}`: {error}. {HELP}"));
    let stderr = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success(), "`{line}` failed: {stderr} {HELP}");
}
