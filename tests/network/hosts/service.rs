//! A node as a service: what it logs when it cannot send, and running without a home directory.

use crate::harness::finish;
use crate::harness::hosts::{broadcast, with_hosts};

/// Each node is unable to send to its only peer, 192.0.2.9. Even after three failed sends, its log
/// must have just one line about that.
#[test]
#[ignore = "needs namespaces"]
fn logs_send_errors_once() {
    with_hosts(|net| {
        let hosts = net.add_many(6);
        let firewall = "nft 'table ip firewall {
            chain out { type filter hook output priority 0; ip daddr 192.0.2.9 drop; }
        }'";
        // Each fault is a setup script, options for the node, and the cause that the log must name.
        let faults = [
            (firewall, "", "firewall"),
            ("ip link set eth0 down", "", "interface"),
            ("true", "--listen 127.0.0.1:7000", "loopback"),
        ];
        let links = ["1 --peer 9@192.0.2.9:7000", "--join 192.0.2.9"];
        // Each combination runs on its own host.
        let mut nodes = Vec::new();
        for (script, listen, cause) in faults {
            for link in links {
                let host = &hosts[nodes.len()];
                host.shell(script);
                nodes.push((host.start(&format!("{link} {listen}")), cause));
            }
        }
        for (mut node, cause) in nodes {
            node.until_logged(&["WARN", "to=192.0.2.9:7000", "error=", cause]);
            node.host.run("check-node").fails("a node that cannot send");
            node.host.until("show-network", |reply| {
                reply["nodes"][0]["status"]["counters"]["send_errors"].as_u64() >= Some(3)
            });
            let lines = node.log.so_far().iter().filter(|line| line.contains("to=192.0.2.9"));
            assert_eq!(lines.count(), 1);
        }
    });
}

/// Every option can come from the environment. A flag overrides its variable, and an empty variable
/// is ignored.
#[test]
#[ignore = "needs namespaces"]
fn runs_from_environment_without_home() {
    with_hosts(|net| {
        let hosts = net.add_many(2);
        net.shell("mkdir read-only; mount -t tmpfs -o ro tmpfs read-only");
        let read_only = net.lab().directory().join("read-only");
        let mut command = hosts[1].command("run-node --name given");
        command.env_remove("XDG_STATE_HOME").env_remove("HOME").envs([
            ("GOSSIP_NODE", "2"),
            ("GOSSIP_KEY_FILE", "my.key"),
            ("GOSSIP_JOIN", "192.0.2.1, 192.0.2.2"),
            ("GOSSIP_NAME", "overridden"),
            ("GOSSIP_LISTEN", ""),
            ("GOSSIP_LIMIT", "messages-max=100,paths-max=2"),
            ("GOSSIP_JSON", "true"),
        ]);
        let mut nodes = [hosts[0].start(""), hosts[1].spawn(&mut command)];
        broadcast(&mut nodes, "banana");
        assert_eq!(nodes[1].number, 2);

        let mut check = hosts[1].command("check-node given");
        check.env_remove("XDG_STATE_HOME").env("HOME", read_only);
        finish(check.spawn().unwrap()).ok("a probe with a read-only home");
    });
}
