//! A state directory shared with other machines, containers and users.

use std::fs;
use std::os::unix::fs::{MetadataExt, chown, symlink};
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};

use crate::follow::Background;
use crate::harness::{Lab, Run, finish, make_trusted_directory};
use rustix::process::{Signal, geteuid};

/// The path, inode and contents of each file in a directory, except logs and the lock.
fn files(directory: &Path) -> Vec<(PathBuf, u64, Vec<u8>)> {
    let entries = fs::read_dir(directory).unwrap().map(|entry| entry.unwrap().path());
    let mut files: Vec<_> = entries
        .filter(|path| path.is_file() && !path.ends_with("lock"))
        .map(|path| (path.clone(), path.metadata().unwrap().ino(), fs::read(&path).unwrap()))
        .collect();
    files.sort();
    files
}

/// Runs a shell script in a new pid namespace, like a container that mounts the state directory. In
/// the script, `$0` is the `gossip` program.
fn in_container(lab: &Lab, script: &str) -> Run {
    let mut unshare = lab.tool("unshare");
    if !geteuid().is_root() {
        unshare.args(["--user", "--map-root-user"]);
    }
    unshare.args(["--pid", "--mount", "--fork", "--kill-child", "--mount-proc"]);
    let program = env!("CARGO_BIN_EXE_gossip");
    finish(unshare.args(["sh", "-c", script, program]).spawn().unwrap())
}

/// The host's pids mean nothing in a container. Commands there must report that the network belongs
/// elsewhere, and must not change its state.
#[test]
#[ignore = "needs namespaces"]
fn container_leaves_host_networks_alone() {
    let lab = Lab::new();
    lab.start("circular -n 3");
    let directory = lab.network_dir("default");
    let before = files(&directory);
    let run = in_container(&lab, "\"$0\" list-networks; \"$0\" show-network; \"$0\" stop-network");
    let host = fs::read_to_string("/proc/sys/kernel/hostname").unwrap();
    let owner_note = format!("was started on host {},", host.trim());
    assert_eq!(run.stderr.matches(&owner_note).count(), 2, "{run:?}");
    assert!(run.stderr.contains(directory.to_str().unwrap()), "{run:?}");
    // In the container, the same name refers to a different network.
    let args = format!(
        "\"$0\" start-network circular -n 2 --ports-origin {} && \"$0\" list-networks && \"$0\" stop-network",
        lab.ports_origin() + 10
    );
    let stdout = in_container(&lab, &args).ok(&args);
    assert!(stdout.contains("2 of 2 up") && stdout.contains("stopped"), "{stdout}");
    assert_eq!(files(&directory), before);
    assert_eq!(lab.json("list-networks")["networks"][0]["up"], 3);
}

/// A record of an earlier boot differs only in the name of its directory.
#[test]
fn advises_a_new_start_after_a_reboot() {
    let lab = Lab::new();
    let earlier = lab.network_dir("default").with_file_name("default@0123456789abcdef");
    make_trusted_directory(&earlier);
    fs::write(earlier.join("network.json"), r#"{"host": "laptop"}"#).unwrap();

    let error = lab.fails("send-message 1 apple");
    let (_, advice) = error.split_once("next:").unwrap();
    assert!(advice.trim_start().starts_with("`gossip start-network`"), "{error}");

    lab.start("circular -n 3");
    lab.ok("send-message 1 apple");
}

/// A symbolic link in the state directory must not redirect writes to unrelated files.
#[test]
fn refuses_symbolic_links() {
    let lab = Lab::new();
    let unrelated_dir = lab.directory().join("notes");
    make_trusted_directory(&unrelated_dir);
    fs::write(unrelated_dir.join("node-1.log"), "milk").unwrap();
    let directory = lab.network_dir("default");
    for (link, target) in [
        ("lock", "notes/node-1.log"),
        ("network.json", "notes/node-1.log"),
        ("logs", "notes"),
        // The network's directory itself is the link.
        ("", "notes"),
    ] {
        make_trusted_directory(directory.parent().unwrap());
        if !link.is_empty() {
            make_trusted_directory(&directory);
        }
        let link_path = if link.is_empty() { directory.clone() } else { directory.join(link) };
        symlink(lab.directory().join(target), link_path).unwrap();
        let start = format!("start-network circular -n 2 --ports-origin {}", lab.ports_origin());
        let error = lab.fails(&start);
        assert!(error.contains("it is a symbolic link"), "{link}: {error}");
        assert_eq!(fs::read_to_string(unrelated_dir.join("node-1.log")).unwrap(), "milk", "{link}");
        assert_eq!(fs::read_dir(&unrelated_dir).unwrap().count(), 1, "{link}");
        fs::remove_dir_all(directory.parent().unwrap()).unwrap();
    }
}

/// Files that root creates in a user's state directory must belong to that user.
///
/// Unless it runs as root, `scripts/test` skips tests with `needs_root` in their name, and says so.
#[test]
#[ignore = "needs root"]
fn needs_root_preserves_file_ownership() {
    assert!(geteuid().is_root(), "this test needs root; pass `--skip needs_root` to leave it out");
    const USER: u32 = 12_345;
    let lab = Lab::new();
    chown(lab.directory(), Some(USER), Some(USER)).unwrap();
    // Other users may have no access to the build directory.
    let program = lab.directory().join("gossip");
    fs::copy(env!("CARGO_BIN_EXE_gossip"), &program).unwrap();
    let as_user = |args: &str| {
        let mut command = lab.tool(&program);
        command.args(args.split_whitespace()).uid(USER).gid(USER);
        finish(command.spawn().unwrap()).ok(args)
    };
    let assert_owned_by_user = || {
        let mut paths = vec![lab.state_home()];
        while let Some(path) = paths.pop() {
            assert_eq!(path.metadata().unwrap().uid(), USER, "{}", path.display());
            if path.is_dir() {
                paths.extend(fs::read_dir(path).unwrap().map(|entry| entry.unwrap().path()));
            }
        }
    };
    let start = format!("start-network circular -n 3 --ports-origin {}", lab.ports_origin());
    as_user(&start);
    // `lab.ok` runs commands as root.
    lab.ok("add-node");
    lab.ok("remove-node 2");
    assert_owned_by_user();
    as_user("send-message 1 apple");
    assert!(as_user("stop-network").contains("3 nodes"));
    // The same holds if root creates the state.
    fs::remove_dir_all(lab.state_home()).unwrap();
    lab.ok(&start);
    assert_owned_by_user();
    as_user("stop-network");
}

/// A follower's Unix socket is below the state directory, whose path may be too long for one.
#[test]
fn streams_leave_no_file_and_allow_any_path() {
    for name in ["short".to_owned(), "long".repeat(40)] {
        let lab = Lab::new();
        let home = lab.directory().join(&name);
        let start = |args: &str| lab.command(args).env("XDG_STATE_HOME", &home).spawn().unwrap();
        let run = |args: &str| finish(start(args)).ok(args);
        lab.ok("new-key my.key");
        let port = lab.ports_origin() + 1;
        let node = start(&format!("run-node 1 --listen 127.0.0.1:{port} --key-file my.key"));
        let node = Background::of(node, "listens");

        let mut follower = Background::of(start("follow-messages 1"), "following");
        #[cfg(target_os = "linux")]
        assert_eq!(unix_sockets(follower.child.id()), usize::from(name == "short"));
        assert_eq!(fs::read_dir(home.join("gossip")).unwrap().count(), 1);

        run("send-message 1 apple");
        assert!(follower.lines().next("the message").ends_with("apple"));
        assert_eq!(follower.end(Signal::TERM), Some(0));
        assert_eq!(node.end(Signal::TERM), Some(0));
    }
}

/// Counts the Unix sockets that a process has open.
#[cfg(target_os = "linux")]
fn unix_sockets(pid: u32) -> usize {
    let table = fs::read_to_string("/proc/net/unix").unwrap();
    let inodes = table.lines().filter_map(|line| line.split_whitespace().nth(6));
    let names = Vec::from_iter(inodes.map(|inode| PathBuf::from(format!("socket:[{inode}]"))));

    let descriptors = fs::read_dir(format!("/proc/{pid}/fd")).unwrap();
    let targets = descriptors.filter_map(|entry| fs::read_link(entry.ok()?.path()).ok());
    targets.filter(|target| names.contains(target)).count()
}
