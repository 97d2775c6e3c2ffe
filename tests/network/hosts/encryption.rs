//! Encryption and key rotation on eight hosts, under a stream of messages.
//!
//! In `list-members`, each member has a `security` object. Its `fingerprints` identify the keys in
//! the member's key file, in order, and `clear_neighbours` counts the neighbours to which it sends
//! unencrypted data. `seeds` is a host name that each test resolves to some of its hosts.

use std::fs;
use std::io::Write;
use std::os::unix::fs::symlink;
use std::path::Path;
use std::process::Stdio;
use std::thread;
use std::time::Duration;

use crossbeam_channel::{RecvTimeoutError, bounded};
use rustix::process::Signal;
use serde_json::Value;

use crate::harness::hosts::{Host, HostNode, Hosts, broadcast, with_hosts};
use crate::harness::{Lines, finish, signal};

const HOSTS: u8 = 8;
const MESSAGES_MAX: usize = 20_000;

/// Runs the closure `during` while a host sends a message every 20 ms. Returns the number of
/// messages sent.
fn while_streaming(host: &Host<'_>, during: impl FnOnce()) -> usize {
    let mut command = host.command("send-message local -");
    let mut sender = command.stdin(Stdio::piped()).stdout(Stdio::null()).spawn().unwrap();
    let mut stdin = sender.stdin.take().unwrap();
    // This channel stays empty. Its timeout paces the feeder, and dropping `running` ends it.
    let (running, ended) = bounded::<()>(0);
    let feed = move || {
        let mut count = 0;
        while count < MESSAGES_MAX
            && ended.recv_timeout(Duration::from_millis(20)) == Err(RecvTimeoutError::Timeout)
        {
            writeln!(stdin, "message {count}").unwrap();
            count += 1;
        }
        count
    };
    let feeder = thread::Builder::new().name("feed".into()).spawn(feed).unwrap();
    during();
    drop(running);
    let count = feeder.join().unwrap();
    finish(sender).ok("send-message from stdin");
    count
}

/// Waits until `list-members` shows all hosts and every member's `security` object satisfies
/// `condition`. Returns the first member's object.
#[track_caller]
fn until_all_members(host: &Host<'_>, condition: impl Fn(&Value) -> bool) -> Value {
    let mut reply = host.until("list-members", |reply| {
        let members = reply["members"].as_array().unwrap();
        members.len() == usize::from(HOSTS) && members.iter().all(|it| condition(&it["security"]))
    });
    reply["members"][0]["security"].take()
}

/// Waits until each node has `count` messages, and asserts that none has declared a peer dead.
#[track_caller]
fn assert_nothing_lost(nodes: &mut [HostNode<'_>], count: usize) {
    for node in nodes {
        let reply = node
            .host
            .until("show-network", |it| it["nodes"][0]["status"]["message_count"] == count);
        assert_eq!(reply["nodes"][0]["status"]["counters"]["peers_dead"], 0, "{reply}");
    }
}

/// Replaces a host's key file as Kubernetes updates a mounted Secret. The file `key` is a link to
/// `data/key`, and `data` is a link to a directory for this `version`, which is swapped atomically.
fn install_keys(directory: &Path, host: &Host<'_>, version: usize, text: &str) {
    let secret = directory.join(format!("secret-{}", host.number));
    fs::create_dir_all(secret.join(format!("v{version}"))).unwrap();
    fs::write(secret.join(format!("v{version}/key")), text).unwrap();
    symlink(format!("v{version}"), secret.join("next")).unwrap();
    fs::rename(secret.join("next"), secret.join("data")).unwrap();
    if version == 0 {
        symlink("data/key", secret.join("key")).unwrap();
    }
}

/// Starts an encrypting node with the key file from [`install_keys`], and a data directory.
fn start_with_secret<'a>(host: &'a Host<'_>) -> HostNode<'a> {
    let line =
        format!("run-node --join seeds --key-file secret-{0}/key --data-dir data-{0}", host.number);
    host.spawn(host.command(&line).arg("--json"))
}

#[test]
#[ignore = "needs namespaces"]
fn key_rotation_loses_nothing() {
    with_hosts(|net| {
        let (hosts, directory) = (net.add_many(HOSTS + 1), net.lab().directory());
        net.resolve("seeds", hosts[..2].iter().map(Host::ipv4));
        let [old, new] = [(); 2].map(|()| net.lab().ok("new-key -"));
        hosts.iter().for_each(|host| install_keys(directory, host, 0, &old));
        // The extra host starts only after the rotation, and never gets the new key.
        let (latecomer, hosts) = hosts.split_last().unwrap();
        let mut nodes: Vec<_> = hosts.iter().map(start_with_secret).collect();
        let old_fingerprint =
            until_all_members(&hosts[0], |it| it["encryption"] == "required")["fingerprints"][0]
                .take();
        let follow = "follow-messages local --cursor cursor --count 1";
        nodes[0].send("before");
        assert_eq!(hosts[1].json(follow)["text"], "before");

        let count = while_streaming(&hosts[0], || {
            let install = |version, text: &str| {
                hosts.iter().for_each(|it| install_keys(directory, it, version, text))
            };
            // An invalid file is reported, and the old key stays in use.
            install(1, "not a key\n");
            until_all_members(&hosts[0], |it| {
                it["key_error"].is_string() && it["fingerprints"][0] == old_fingerprint
            });
            // Rotate in three steps: add the new key, put it first, and remove the old key.
            install(2, &format!("{old}{new}"));
            until_all_members(&hosts[0], |it| {
                it["key_error"].is_null() && it["fingerprints"][1].is_string()
            });
            install(3, &format!("# the new key\r\n{new}\n{old}"));
            until_all_members(&hosts[0], |it| it["fingerprints"][1] == old_fingerprint);
            install(4, &new);
            until_all_members(&hosts[0], |it| {
                it["fingerprints"][0] != old_fingerprint && it["fingerprints"][1].is_null()
            });
        });
        assert_nothing_lost(&mut nodes, count + 1);

        // The data directory and the cursor from before the rotation still work.
        nodes.remove(1).stop();
        nodes.insert(1, start_with_secret(&hosts[1]));
        assert_eq!(hosts[1].json(follow)["text"], "message 0");

        // A host that has only the old key can no longer join.
        let _outsider = start_with_secret(latecomer);
        nodes[0].until_logged(&["different key", &latecomer.ipv4()]);
        assert_eq!(latecomer.run("check-node").code, Some(1));
    });
}

#[test]
#[ignore = "needs namespaces"]
fn enabling_encryption_host_by_host_loses_nothing() {
    with_hosts(|net| {
        let hosts = net.add_many(HOSTS);
        net.resolve("seeds", hosts[..3].iter().map(Host::ipv4));
        let start = |index: usize, option: &str| {
            hosts[index].start(&format!("{} --join seeds {option}", index + 1))
        };
        let mut nodes: Vec<_> =
            (0..hosts.len()).map(|index| start(index, "--encrypt=off")).collect();
        let mut count = 0;
        // In the mode `transitional`, a node can talk to both encrypting and unencrypted nodes.
        // Move the cluster to that mode and then to `required`, by restarting one host at a time
        // while the next host sends.
        for mode in ["transitional", "required"] {
            for index in 0..hosts.len() {
                until_all_members(&hosts[index], Value::is_object);
                // Check only the node that is about to restart, because that resets its counters.
                assert_nothing_lost(&mut nodes[index..=index], count);
                count += while_streaming(&hosts[(index + 1) % hosts.len()], || {
                    nodes.remove(index).stop();
                    nodes.insert(index, start(index, &format!("--encrypt={mode}")));
                    nodes[index].until_ready();
                });
            }
            until_all_members(&hosts[0], |it| {
                it["encryption"] == mode && it["clear_neighbours"] == 0
            });
        }
        assert_nothing_lost(&mut nodes, count);
    });
}

/// Runs a cluster with `option` that sends short and large messages and lists its members. Returns
/// a capture of its packets. Every payload, topic and node name contains the word `secret`.
fn capture(net: &Hosts, hosts: &[Host<'_>], option: &str) -> Vec<u8> {
    let mut dumpcap = net.lab().tool("dumpcap");
    let file = format!("capture{option}.pcapng");
    let mut dumpcap = dumpcap.args(["-i", "bridge0", "-w", &file]).spawn().unwrap();
    let mut progress = Lines::of(dumpcap.stderr.take().unwrap());
    progress.until("the capture to start", |line| line.starts_with("File:"));
    let start = |host| Host::start(host, &format!("--join seeds --name secret-name {option}"));
    let mut nodes: Vec<_> = hosts.iter().map(start).collect();
    hosts[0].json("send-message local secret-text --topic secret-topic");
    broadcast(&mut nodes, &"secret-chunk".repeat(1_000));
    nodes.iter_mut().for_each(|node| drop(node.until_message("secret-text")));
    hosts[1].until("list-members", |it| it["members"].as_array().unwrap().len() == hosts.len());
    nodes.into_iter().for_each(HostNode::stop);

    // Send a marker. Once it is in the capture file, so are all earlier packets.
    let path = net.lab().directory().join(file);
    crate::harness::wait_for("the capture to be written", || {
        hosts[0]
            .shell(&format!("bash -c 'echo end-of-capture > /dev/udp/{}/7000'", hosts[1].ipv4()));
        contains(&fs::read(&path).unwrap(), "end-of-capture")
    });
    signal(dumpcap.id().try_into().unwrap(), Signal::TERM);
    dumpcap.wait().unwrap();
    fs::read(path).unwrap()
}

fn contains(bytes: &[u8], text: &str) -> bool {
    bytes.windows(text.len()).any(|window| window == text.as_bytes())
}

#[test]
#[ignore = "needs namespaces"]
fn capture_shows_no_plaintext_by_default() {
    with_hosts(|net| {
        let hosts = net.add_many(3);
        net.resolve("seeds", [hosts[0].ipv4()]);
        let [clear, encrypted] = ["--encrypt=off", ""].map(|option| capture(net, &hosts, option));
        for text in ["secret-text", "secret-chunk", "secret-topic", "secret-name"] {
            assert!(contains(&clear, text), "{text}");
        }
        assert!(!contains(&encrypted, "secret"));
    });
}

/// An operator restarts the hosts of a clear cluster with the default, and waits for each. Whether the
/// first is the seed or not, it must stop the roll and say why.
#[test]
#[ignore = "needs namespaces"]
fn node_beside_a_clear_cluster_names_the_upgrade_step() {
    with_hosts(|net| {
        let hosts = net.add_many(2);
        net.resolve("seeds", [hosts[0].ipv4()]);
        for restarted in [0, 1] {
            let _clear = hosts[1 - restarted].start("--join seeds --encrypt=off");
            let host = &hosts[restarted];
            let mut node = host.start("--join seeds");

            let step = "GOSSIP_ENCRYPT=transitional";
            node.until_logged(&[&hosts[1 - restarted].ipv4(), step]);
            assert!(host.run("status").stdout.contains(step));
            for probe in ["check-node", "check-node --caught-up"] {
                assert!(host.run(probe).fails(probe).contains(step));
            }
        }
    });
}

#[test]
#[ignore = "needs namespaces"]
fn launched_network_encrypts_only_if_it_joins() {
    with_hosts(|net| {
        let hosts = net.add_many(2);
        net.resolve("seeds", [hosts[0].ipv4()]);
        let _seed = hosts[0].start("--join seeds");

        for (options, mode) in [("--join seeds --key-file my.key", "required"), ("", "off")] {
            hosts[1].json(&format!("start-network circular -n 2 {options}"));
            // A node that starts later gets the network's mode.
            hosts[1].json("add-node");
            let members = if options.is_empty() { 3 } else { 4 };
            hosts[1].until("list-members", |reply| {
                let all = reply["members"].as_array().unwrap();
                all.len() == members && all.iter().all(|it| it["security"]["encryption"] == mode)
            });
            hosts[1].json("stop-network");
        }
    });
}
