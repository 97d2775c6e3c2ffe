//! Output destinations: `-`, special files, full disks and read-only directories.

use std::fs;

use crate::harness::{Lab, Run, finish, path_to_program};

/// Runs a shell script in a private mount namespace, with the program on its `PATH`.
fn in_mount_namespace(lab: &Lab, script: &str) -> Run {
    let mut unshare = lab.tool("unshare");
    if !rustix::process::geteuid().is_root() {
        unshare.args(["--user", "--map-root-user"]);
    }
    unshare.args(["--mount", "sh", "-c", script]);
    unshare.env("PATH", path_to_program());
    let help = "this test needs unshare (util-linux), and the right to mount in it";
    finish(unshare.spawn().unwrap_or_else(|error| panic!("{help}: {error}")))
}

#[test]
fn dash_means_stdout() {
    let lab = Lab::new();
    let origin = lab.ports_origin();
    let run = lab.run(&format!("start-network circular -n 3 --plot - --ports-origin {origin}"));
    // Stdout must hold only the DOT file, from its opening comment to its closing brace.
    assert!(run.stdout.contains("\ngraph {\n") && run.stdout.ends_with("}\n"), "{run:?}");
    assert!(run.code == Some(0) && run.stdout.starts_with("// "), "{run:?}");
    // The summary, which names the ports, goes to stderr instead.
    let port = (origin + 1).to_string();
    assert!(run.stderr.contains("circular") && run.stderr.contains(&port), "{run:?}");
    lab.ok("send-message 1 apple");
    lab.ok("wait-message last");

    let drawing = lab.ok("trace-message 1.1 --dot -");
    assert!(drawing.starts_with("// ") && drawing.contains("graph {\n"), "{drawing}");
    assert!(drawing.ends_with("}\n"), "{drawing}");
    let is_page = |text: &str| text.starts_with("<!DOCTYPE html>") && text.ends_with("</html>\n");
    let page = lab.ok("trace-message 1.1 --html -");
    assert!(is_page(&page), "{page}");
    let run = lab.run("trace-message 1.1 --html - --dot tree.dot");
    assert!(is_page(&run.stdout) && run.stderr.contains("tree.dot"), "{run:?}");
    assert!(lab.ok("plot-network -").contains("\ngraph {\n"));
    assert_eq!(lab.ok("new-key -").trim_end().len(), 64);
    assert!(!lab.directory().join("-").exists());

    // Two outputs cannot share a destination.
    for line in [
        "trace-message 1.1 --dot - --json",
        "trace-message 1.1 --html - --json",
        "trace-message 1.1 --html - --dot -",
        "trace-message 1.1 --html x --dot ./x",
        "plot-network - --json",
        "new-key - --json",
        "start-network --network other --plot - --json",
        "start-network --network other --plot - --foreground",
    ] {
        let error = lab.run(line).fails_usage(line);
        assert!(error.contains(" both "), "{line}: {error}");
    }
}

/// A file extension, and the magic bytes of that format.
const PICTURES: [(&str, &[u8]); 8] = [
    ("dot", b"// "),
    ("svg", b"<?xml"),
    ("png", b"\x89PNG"),
    ("jpg", b"\xff\xd8\xff"),
    ("gif", b"GIF8"),
    ("pdf", b"%PDF"),
    ("ps", b"%!PS"),
    ("eps", b"%!PS"),
];

#[test]
#[ignore = "needs Graphviz"]
fn extension_selects_the_format() {
    let lab = Lab::new();
    lab.start("circular -n 3 --plot first.PDF");
    lab.ok("send-message 1 apple");
    let assert_starts_with = |name: &str, magic: &[u8]| {
        let written = fs::read(lab.directory().join(name)).unwrap();
        assert!(written.starts_with(magic), "{name}: {:?}", &written[..20]);
    };
    assert_starts_with("first.PDF", b"%PDF");
    for (extension, magic) in PICTURES {
        lab.ok(&format!("plot-network now.{extension}"));
        assert_starts_with(&format!("now.{extension}"), magic);
    }
    lab.ok("trace-message last --dot tree.jpeg");
    assert_starts_with("tree.jpeg", b"\xff\xd8\xff");
}

#[test]
fn closed_plot_pipe_leaves_network_running() {
    let lab = Lab::new();
    let line = format!("start-network -n 3 --plot - --ports-origin {}", lab.ports_origin());
    let (reader, writer) = std::io::pipe().unwrap();
    drop(reader);
    let run = finish(lab.command(&line).stdout(writer).spawn().unwrap());
    assert_eq!(run.code, Some(0), "{run:?}");
    assert_eq!(lab.json("show-network")["totals"]["up"], 3);
}

#[test]
#[ignore = "needs namespaces"]
fn full_disk_leaves_no_partial_file() {
    let lab = Lab::new();
    lab.start("circular -n 6");
    lab.ok("send-message 1 apple");
    // The 8 kB file system is too small for an HTML page, but holds a DOT file. After it is filled
    // completely, even small files must fail. No failure may change `old.html` or leave a file
    // behind. Exit codes 3 to 6 identify the step that had the wrong result.
    let script = "set -e; mkdir full; mount -t tmpfs -o size=8k none full; cd full
        echo an old page > old.html
        for page in old new; do
          if gossip trace-message 1.1 --html $page.html; then exit 3; fi
        done
        if gossip plot-network x.dot > /dev/null; then rm x.dot; else exit 4; fi
        head -c 8192 /dev/zero > rest || true
        if gossip new-key my.key; then exit 5; fi
        if gossip plot-network x.dot; then exit 6; fi
        rm rest; cat *";
    let run = in_mount_namespace(&lab, script);
    assert_eq!((run.code, run.stdout.as_str()), (Some(0), "an old page\n"), "{run:?}");
    let full = "  why:  no space left on device\n";
    assert_eq!(run.stderr.matches(full).count(), 4, "{}", run.stderr);
}

/// With a read-only state directory, `stop-network` must still stop the nodes, and then fail
/// because it cannot remove their record. Exit codes 3 to 5 identify a command that wrongly
/// succeeded.
#[test]
#[ignore = "needs namespaces"]
fn stops_network_with_read_only_state() {
    let lab = Lab::new();
    lab.start("circular -n 3");
    let script = "set -e; mount --bind state state; mount -o remount,bind,ro state
        if gossip add-node; then exit 3; fi
        if gossip stop-network; then exit 4; fi
        if gossip show-network; then exit 5; fi
        gossip list-networks";
    let run = in_mount_namespace(&lab, script);
    assert_eq!((run.code, run.stdout.as_str()), (Some(0), ""), "{run:?}");
    let stopped = run.stderr.split("error: ").find(|error| error.contains("3 nodes"));
    let stopped = stopped.expect(&run.stderr);
    for part in ["network default", "not be removed", "read-only file system"] {
        assert!(stopped.contains(part), "{part}: {stopped}");
    }
    assert!(run.stderr.contains("no network default"), "{}", run.stderr);
    assert!(lab.processes().is_empty());
}

#[test]
fn newlines_in_file_names_are_escaped() {
    let lab = Lab::new();
    lab.start("circular -n 1");
    let error =
        lab.run_words(["plot-network", "none/\nerror: x"]).fails("a file name with a newline");
    assert!(error.contains("none/\\nerror: x"), "{error}");
}

/// Opening a FIFO would block forever, so commands must refuse one in place of a state file.
#[test]
fn non_regular_lock_fails_immediately() {
    let lab = Lab::new();
    lab.start("circular -n 2");
    let path = lab.network_dir("default").join("lock");
    fs::remove_file(&path).unwrap();
    crate::harness::make_fifo(&path);
    for line in ["stop-network", "remove-node 1", "add-node", "heal-network", "start-network -n 1"]
    {
        let error = lab.fails(line);
        assert!(error.contains("not a regular file"), "{line}: {error}");
        assert!(error.contains(&format!("`rm -r {}`", path.display())), "{line}: {error}");
    }
    assert_eq!(lab.json("show-network")["totals"]["up"], 2);
    fs::remove_file(&path).unwrap();

    // Whatever has the name of the record's draft is replaced.
    crate::harness::make_fifo(&path.with_file_name("network.json.gossip-new"));
    lab.ok("remove-node 1");
    lab.ok("stop-network");
}

#[test]
fn stray_state_file_is_listed() {
    let lab = Lab::new();
    fs::create_dir_all(lab.state_home().join("gossip")).unwrap();
    fs::write(lab.network_dir("notes"), "milk").unwrap();
    let listed = lab.ok("list-networks");
    assert!(listed.contains("\nnotes  ") && listed.contains(": not a directory"), "{listed}");
    assert!(!listed.contains("os error"), "{listed}");
}

#[test]
#[cfg_attr(not(target_os = "linux"), ignore = "needs Linux")]
fn corrupt_state_advice_finds_the_nodes() {
    let lab = Lab::new();
    lab.start("circular -n 2");
    let path = lab.network_dir("default").join("network.json");
    let intact = fs::read_to_string(&path).unwrap();
    fs::write(&path, &intact[..20]).unwrap();
    let error = lab.fails("stop-network");
    // The advice quotes a pattern for finding the nodes' processes. It must match the end of each
    // node's command line, in which `/proc` terminates every argument with a NUL.
    let pattern = error.split('\'').nth(1).unwrap();
    assert_eq!(pattern, "run-node --launched --network default$");
    let expected_suffix: String = pattern.trim_end_matches('$').replace(' ', "\0") + "\0";
    let found = lab.processes().into_iter().filter(|pid| {
        let line = fs::read(format!("/proc/{pid}/cmdline")).unwrap_or_default();
        line.ends_with(expected_suffix.as_bytes())
    });
    assert_eq!(found.count(), 2, "{error}");
    assert!(error.contains(&format!("`rm -r {}`", path.parent().unwrap().display())), "{error}");
    fs::write(&path, &intact).unwrap();
    lab.ok("stop-network");
}

#[test]
fn closed_stdout_leaves_messages_unread() {
    let lab = Lab::new();
    lab.start("circular -n 2");
    lab.ok("send-message 1 apple");
    lab.until("show-network", |json| json["nodes"][1]["unread_count"] == 1);
    let shell = |redirected: &str| {
        let mut shell = lab.tool("sh");
        let script = format!("\"$GOSSIP\" get-messages 2 unread {redirected}");
        finish(
            shell
                .args(["-c", &script])
                .env("GOSSIP", env!("CARGO_BIN_EXE_gossip"))
                .spawn()
                .unwrap(),
        )
    };
    for closed in [">&-", "--json >&-"] {
        let error = shell(closed).fails(closed);
        assert!(error.contains("stdout is closed"), "{error}");
    }
    let unread = || lab.json("show-network")["nodes"][1]["unread_count"].as_u64();
    assert_eq!(unread(), Some(1));
    // An explicit redirection to /dev/null counts as reading.
    assert_eq!(shell("> /dev/null").code, Some(0));
    assert_eq!(unread(), Some(0));
}

#[test]
fn broken_pipe_is_not_an_error() {
    let lab = Lab::new();
    let (reader, writer) = std::io::pipe().unwrap();
    drop(reader);
    let mut command = lab.command("new-key my.key");
    let run = finish(command.stdout(writer).spawn().unwrap());
    assert_eq!((run.code, run.stderr.as_str()), (Some(0), ""));
}

#[test]
#[cfg_attr(not(target_os = "linux"), ignore = "needs Linux")]
fn unwritable_stdout_is_an_error() {
    let lab = Lab::new();
    for line in ["new-key my.key", "--help", "--version"] {
        let full = fs::File::options().write(true).open("/dev/full").unwrap();
        let error = finish(lab.command(line).stdout(full).spawn().unwrap()).fails(line);
        assert!(error.contains("no space left on device"), "{error}");
    }
}

#[test]
fn unwritable_plot_fails_before_launch() {
    let lab = Lab::new();
    let line =
        format!("start-network -n 2 --plot none/x.dot --ports-origin {}", lab.ports_origin());
    let error = lab.fails(&line);
    assert!(error.contains("none/x.dot"), "{error}");
    assert!(lab.processes().is_empty());
    assert_eq!(lab.ok("list-networks"), "");
}
