//! Help, usage errors, and failures that need no running node.

use std::fs;
use std::io::{Read, Write};
use std::net::TcpListener;
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::PermissionsExt;
use std::thread;

use crate::harness::{Lab, UnrelatedProcess, finish, host_context, make_trusted_directory};
use gossip::internals::{NodeRecord, ProcessId, RECORD_VERSION, Record, Settings};
use gossip_protocol::{Key, NodeId};
use gossip_sim::topology::Kind;

/// The basic commands, whose help and version flags are checked here.
const COMMANDS: [&str; 10] = [
    "start-network",
    "stop-network",
    "send-message",
    "get-messages",
    "remove-node",
    "list-peers",
    "show-network",
    "list-networks",
    "run-node",
    "new-key",
];

/// A valid command line for each command that needs a running network.
const NEED_A_NETWORK: [&str; 6] = [
    "stop-network",
    "send-message 1 apple",
    "get-messages 1",
    "remove-node 1",
    "list-peers 1",
    "show-network",
];

#[test]
fn every_command_has_help_and_example() {
    let lab = Lab::new();
    let help = lab.ok("--help");
    for command in COMMANDS {
        assert!(help.contains(command), "{command}");
        for flag in ["-h", "--help"] {
            let help = lab.ok(&format!("{command} {flag}"));
            assert!(help.contains(&format!("  gossip {command}")), "{command}: {help}");
            let takes_network = !["list-networks", "simulate", "new-key"].contains(&command);
            assert_eq!(help.contains("--network <NAME>"), takes_network, "{command}");
            assert!(help.contains("--json"), "{command}");
        }
        assert_eq!(lab.ok(&format!("help {command}")), lab.ok(&format!("{command} --help")));
    }
}

#[test]
fn every_command_prints_the_version() {
    let lab = Lab::new();
    let version = format!("gossip {}\n", env!("CARGO_PKG_VERSION"));
    assert_eq!(lab.ok("-V"), version);
    assert_eq!(lab.ok("--version"), version);
    for command in COMMANDS {
        assert_eq!(lab.ok(&format!("{command} -V")), version, "{command}");
    }
}

#[test]
#[ignore = "slow"]
fn usage_errors_exit_with_2() {
    let lab = Lab::new();
    for args in [
        "",
        "start",
        "--network",
        "--network ../up list-networks",
        "--network .hidden list-networks",
        "start-network --num-nodes",
        "start-network --num-nodes=many",
        "start-network --num-nodes=-1",
        "start-network --ports-origin=65536",
        "start-network --seed=-1",
        "start-network random 3 4",
        "send-message",
        "send-message 1",
        "send-message 0 apple",
        "send-message one apple",
        "send-message 1 apple --relays=0",
        "send-message 1 apple --relays=17",
        "send-message 1 apple pie",
        "get-messages",
        "get-messages 0",
        "get-messages 1 some",
        "get-messages 1 --last",
        "get-messages 1 --last=-1",
        "get-messages 1 --last=0",
        "remove-node",
        "list-peers",
        "list-peers 4294967296",
        "run-node 1 --listen 127.0.0.1:7001",
        "run-node 1 --listen localhost --key-file key",
        "run-node 1 --listen 127.0.0.1:7001 --key-file key --peer 2",
        "new-key",
        "stop-network now",
    ] {
        let run = lab.run(args);
        assert_eq!(run.code, Some(2), "{args}: {run:?}");
        assert_eq!(run.stdout, "", "{args}");
        assert!(!run.stderr.is_empty(), "{args}");
    }
}

#[test]
fn impossible_values_fail_before_launch() {
    let lab = Lab::new();
    for (args, what, why) in [
        ("mesh", "topology `mesh`", "line, circular, star, tree, grid, torus,"),
        ("circular 3", "topology `circular 3`", "takes no parameter"),
        ("grid -n 31", "grid:2 with 31 nodes", "30 (5 × 6) or 32 (4 × 8)"),
        ("-n 0", "0 nodes", "at least one"),
        ("random 0", "topology `random 0`", "'0' for D"),
        ("random 1", "degree 1 with 16", "pairs"),
        ("random 9 -n 8", "degree 9 with 8", "at most 7"),
        ("random 3 -n 9", "degree 3 with 9", "odd"),
        ("powerlaw -n 3", "powerlaw", "4 nodes"),
        ("--ports-origin 65530", "16 nodes", "65535"),
        ("--limit messages-max", "'messages-max' for '--limit'", "NAME=VALUE"),
        ("--limit apples=3", "'apples=3' for '--limit'", "unknown name 'apples'"),
        ("--limit messages-max=0", "--limit", "positive integer"),
        ("--timing probe-interval=5", "--timing", "positive duration"),
        ("--timing ack-timeout-min=11s", "invalid timings", "11s and ack-timeout-max is 2s"),
        (
            "--limit id-ranges-max=3 -n 4",
            "invalid limits",
            "id-ranges-max is 3 and there are 4 nodes",
        ),
    ] {
        let error = lab.run(&format!("start-network {args}")).fails_usage(args);
        assert!(error.contains(what) && error.contains(why), "{args}: {error}");
    }
    assert!(!lab.state_home().exists(), "an invalid network must leave no state");
}

#[test]
fn missing_network_gives_advice() {
    let lab = Lab::new();
    for args in NEED_A_NETWORK {
        let error = lab.fails(args);
        assert!(error.contains("no network default"), "{args}: {error}");
        assert!(error.contains("`gossip start-network`"), "{args}: {error}");
        let error = lab.fails(&format!("{args} --network ring --json"));
        assert!(error.contains("`gossip start-network --network ring`"), "{args}: {error}");
    }
    assert!(!lab.state_home().exists(), "a lookup must create no files");
}

#[test]
fn empty_network_list_succeeds() {
    let lab = Lab::new();
    let run = lab.run("list-networks");
    assert_eq!((run.code, run.stdout.as_str()), (Some(0), ""));
    assert!(run.stderr.contains("gossip start-network"), "{run:?}");
    assert_eq!(lab.ok("list-networks --json"), "{\"format\":1,\"networks\":[]}\n");
}

#[test]
#[ignore = "slow"]
fn message_is_validated_before_network_lookup() {
    let lab = Lab::new();
    // A text that starts with a dash needs `--` before it. The command then goes on to look for the
    // network.
    for text in ["--relying=3", "--hello", "-hello", "-world", "-5 degrees", "- milk", "-- dash"] {
        let error = lab.run_words(["send-message", "1", text]).fails_usage(text);
        assert!(error.contains(&format!("'{text}'\n")) && error.contains("`--`"), "{error}");
        let error = lab.run_words(["send-message", "1", "--", text]).fails(text);
        assert!(error.contains("no network"), "{text}: {error}");
    }
    // An option may be abbreviated if the prefix is unambiguous.
    for option in ["-r3", "--relays=3", "--relay=3"] {
        assert!(lab.fails(&format!("send-message 1 {option} apple")).contains("no network"));
    }
    let error = lab.run_words(["send-message", "1", ""]).fails_usage("an empty message");
    assert!(error.contains("empty"), "{error}");
    let words = ["send-message".as_bytes(), b"1", b"\xff\xfe"].map(std::ffi::OsStr::from_bytes);
    let error = lab.run_words(words).fails_usage("a message that is not UTF-8");
    assert!(error.contains("UTF-8"), "{error}");
}

#[test]
fn key_is_private_and_never_overwritten() {
    let lab = Lab::new();
    assert_eq!(lab.ok("new-key my.key"), "my.key\n");
    let path = lab.directory().join("my.key");
    let key = fs::read_to_string(&path).unwrap();
    // 64 hexadecimal digits and a newline.
    assert_eq!(key.len(), 65);
    assert!(key.trim_end().bytes().all(|digit| digit.is_ascii_hexdigit()), "{key}");
    assert_eq!(fs::metadata(&path).unwrap().permissions().mode() & 0o777, 0o600);

    let error = lab.fails("new-key my.key");
    assert!(error.contains("exists"), "{error}");
    assert_eq!(fs::read_to_string(&path).unwrap(), key);
    assert_eq!(lab.ok("new-key other.key --json"), "{\"format\":1,\"file\":\"other.key\"}\n");
    assert_ne!(fs::read_to_string(lab.directory().join("other.key")).unwrap(), key);
    lab.fails("new-key nowhere/my.key");
}

#[test]
fn missing_and_invalid_keys_give_different_errors() {
    let lab = Lab::new();
    let run_node = "run-node 1 --listen 127.0.0.1:0 --key-file";
    let error = lab.run(&format!("{run_node} none")).fails_usage("an unusable key file");
    assert!(error.contains("no such file"), "{error}");
    for (name, text) in [("empty", &b""[..]), ("short", b"0123"), ("binary", b"\xff\x00\xfe")] {
        fs::write(lab.directory().join(name), text).unwrap();
        let error = lab.run(&format!("{run_node} {name}")).fails_usage("an unusable key file");
        assert!(error.contains("64 hexadecimal digits"), "{name}: {error}");
    }
    let twice = "--peer 2@127.0.0.1:1 --peer 2@127.0.0.1:2";
    let error = lab.run(&format!("{run_node} empty {twice}")).fails_usage("the same peer twice");
    assert!(error.contains("node number 2") && error.contains("twice"), "{error}");
}

#[test]
fn unusable_state_directory_gives_advice() {
    let lab = Lab::new();
    fs::write(lab.state_home(), "a file where a directory should be").unwrap();
    let start = format!("start-network -n 2 --ports-origin {}", lab.ports_origin());
    for args in NEED_A_NETWORK.into_iter().chain([start.as_str(), "list-networks"]) {
        let error = lab.fails(args);
        assert!(error.contains("XDG_STATE_HOME"), "{args}: {error}");
    }
    assert!(lab.processes().is_empty());
}

/// Writes the state file of the network `default`.
fn write_state(lab: &Lab, text: &str) {
    let directory = lab.network_dir("default");
    make_trusted_directory(&directory);
    fs::write(directory.join("network.json"), text).unwrap();
}

/// The record of a network whose only node is `process`, listening on `port`.
fn record_of(process: ProcessId, port: u16) -> Record {
    Record {
        history: Default::default(),
        version: RECORD_VERSION,
        name: "default".into(),
        kind: Some(Kind::Circular),
        seed: 1,
        particulars: Default::default(),
        key: Key([7; 32]),
        ports_origin: port - 1,
        started_at: 0,
        // The boot and pid namespace in which the recorded pid is valid.
        place: host_context(),
        host: "farm".into(),
        settings: Settings::default(),
        rewired: None,
        faults: Vec::new(),
        nodes: vec![NodeRecord {
            node: NodeId(1),
            addr: ([127, 0, 0, 1], port).into(),
            incarnation: 1,
            process,
            removed: false,
            peers: Vec::new(),
        }],
    }
}

#[test]
#[ignore = "slow"]
fn unreadable_state_is_left_unchanged() {
    let lab = Lab::new();
    let bystander = UnrelatedProcess::new();
    let record = record_of(ProcessId::of(bystander.pid()).unwrap(), lab.ports_origin() + 1);
    let intact = serde_json::to_string(&record).unwrap();
    let start = format!("start-network -n 2 --ports-origin {}", lab.ports_origin());
    for (text, why) in [
        (intact[..intact.len() / 2].to_owned(), "truncated or corrupt"),
        (String::new(), "truncated or corrupt"),
        ("\0\0\0".into(), "truncated or corrupt"),
        (intact.replacen("\"version\":1", "\"version\":99", 1), "version 99"),
    ] {
        write_state(&lab, &text);
        for args in NEED_A_NETWORK.into_iter().chain([start.as_str()]) {
            let error = lab.fails(args);
            assert!(error.contains(why) && error.contains("network.json"), "{args}: {error}");
        }
        let listed = lab.json("list-networks");
        assert_eq!(listed["networks"][0]["network"], "default");
        assert!(listed["networks"][0]["broken"].is_string(), "{listed}");
        assert!(lab.ok("list-networks").contains("broken: "));
        let path = lab.network_dir("default").join("network.json");
        assert_eq!(fs::read_to_string(&path).unwrap(), text, "nothing was changed");
    }
}

#[test]
fn non_regular_state_fails_immediately() {
    let lab = Lab::new();
    write_state(&lab, "");
    let path = lab.network_dir("default").join("network.json");
    let assert_refused_then_remove = |why: &str| {
        for args in NEED_A_NETWORK {
            let error = lab.fails(args);
            assert!(error.contains(why), "{args}: {error}");
        }
        assert!(lab.ok("list-networks").contains("broken: "), "{why}");
        fs::remove_file(&path).unwrap();
    };
    fs::remove_file(&path).unwrap();
    crate::harness::make_fifo(&path);
    assert_refused_then_remove("not a regular file");

    fs::create_dir(&path).unwrap();
    assert!(lab.fails("show-network").contains("not a regular file"));
    assert!(lab.fails("stop-network").contains("not a regular file"));
    fs::remove_dir(&path).unwrap();

    std::os::unix::fs::symlink("/dev/zero", &path).unwrap();
    assert_refused_then_remove("a symbolic link");
}

/// `stop-network` must not signal a process that merely has the pid of a recorded node.
#[test]
fn reused_pid_is_never_signalled() {
    let lab = Lab::new();
    let mut bystander = UnrelatedProcess::new();
    let mut process = ProcessId::of(bystander.pid()).unwrap();
    // A different start time means that the pid now belongs to another process.
    process.started += 1;
    write_state(&lab, &serde_json::to_string(&record_of(process, 1)).unwrap());
    let run = lab.run("stop-network");
    assert!(bystander.echoes(), "{run:?}");

    assert_eq!(lab.ok("list-networks"), "", "the stale state must be removed");

    // The PID and start time match, but the state was copied from another machine.
    process.started -= 1;
    let record = Record { place: "another".into(), ..record_of(process, 1) };
    write_state(&lab, &serde_json::to_string(&record).unwrap());
    let error = lab.fails("stop-network");
    assert!(bystander.echoes(), "{error}");
    assert!(error.contains("copy") && error.contains("host farm"), "{error}");
}

#[test]
fn stale_state_is_removed() {
    let lab = Lab::new();
    // The process is killed at the end of this block, so the record refers to a dead node.
    let process = {
        let bystander = UnrelatedProcess::new();
        ProcessId::of(bystander.pid()).unwrap()
    };
    write_state(&lab, &serde_json::to_string(&record_of(process, 7001)).unwrap());
    let error = lab.fails("get-messages 1");
    assert!(error.contains("no network default"), "{error}");
    assert!(!lab.network_dir("default").exists());
}

/// Runs `test` against a fake node: an unrelated process that is recorded as node 1, and a thread
/// in which `serve` handles the node's control port.
fn with_control_port(serve: impl FnOnce(TcpListener) + Send + 'static, test: impl FnOnce(&Lab)) {
    let lab = Lab::new();
    let bystander = UnrelatedProcess::new();
    // Use a reserved port, because another test could get an ephemeral port after `serve` has
    // closed it.
    let port = lab.ports_origin() + 1;
    let listener = TcpListener::bind(("127.0.0.1", port)).unwrap();
    let record = record_of(ProcessId::of(bystander.pid()).unwrap(), port);
    write_state(&lab, &serde_json::to_string(&record).unwrap());
    // The thread runs until the test process exits.
    thread::Builder::new().name("port".into()).spawn(move || serve(listener)).unwrap();
    test(&lab);
    // Dropping the lab stops the network, which ends the unrelated process recorded as its node.
}

fn close_port(listener: TcpListener) {
    drop(listener);
}

const NODE_QUERIES: [&str; 3] = ["send-message 1 apple", "get-messages 1", "list-peers 1"];

#[test]
fn invalid_control_response_is_reported() {
    let garbage = |listener: TcpListener| {
        for stream in listener.incoming() {
            let mut stream = stream.unwrap();
            // The first four bytes are not a valid frame length.
            let _ = stream.write_all(b"HTTP/1.1 400 Bad Request\r\n\r\n");
            let _ = stream.read(&mut [0; 1024]);
        }
    };
    with_control_port(garbage, |lab| {
        for args in NODE_QUERIES {
            let error = lab.fails(args);
            assert!(error.contains("invalid response"), "{args}: {error}");
        }
        assert_eq!(lab.json("show-network")["nodes"][0]["state"], "silent");
    });
}

#[test]
fn control_port_hang_up_is_reported() {
    with_control_port(
        |listener| listener.incoming().for_each(drop),
        |lab| {
            for args in NODE_QUERIES {
                let error = lab.fails(args);
                assert!(error.contains("not answer"), "{args}: {error}");
            }
        },
    );
}

#[test]
#[ignore = "slow"]
fn silent_control_port_times_out() {
    let silent = |listener: TcpListener| {
        let _open_connections: Vec<_> = listener.incoming().collect();
    };
    with_control_port(silent, |lab| {
        // Both commands wait for their timeouts at the same time.
        let show = lab.command("show-network").spawn().unwrap();
        let error = lab.fails("list-peers 1");
        assert!(error.contains("timed out"), "{error}");
        assert!(finish(show).ok("show-network").contains("silent"));
    });
}

#[test]
fn refused_control_connection_is_reported() {
    with_control_port(close_port, |lab| {
        for args in NODE_QUERIES {
            let error = lab.fails(args);
            assert!(error.contains("not answer"), "{args}: {error}");
        }
    });
}

#[test]
fn unknown_node_is_reported() {
    with_control_port(close_port, |lab| {
        for args in ["send-message 2 apple", "get-messages 99", "list-peers 2", "remove-node 2"] {
            let error = lab.fails(args);
            assert!(error.contains("no node"), "{args}: {error}");
            assert!(error.contains("only node 1"), "{args}: {error}");
        }
    });
}

#[test]
fn no_colours_without_a_terminal() {
    let lab = Lab::new();
    let run = lab.run("--help");
    assert!(!run.stdout.contains('\x1b'), "{run:?}");
    assert!(!lab.run("get-messages").stderr.contains('\x1b'));
}

/// `--launched` is how `start-network` runs a node. Such a node reads its configuration from stdin,
/// which is empty here, and reports to its launcher on stdout.
#[test]
fn launched_node_needs_its_configuration() {
    let lab = Lab::new();
    let run = lab.run("run-node --launched");
    assert_eq!(run.code, Some(1), "{run:?}");
    assert!(
        run.stdout.contains("cannot decode") && run.stdout.contains("configuration"),
        "{run:?}"
    );
}
