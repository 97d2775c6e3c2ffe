//! Hosts with several addresses, only one IP version, or a port mapping.
//!
//! `hosts[0]` is host 1, with the addresses 192.0.2.1 and 2001:db8::1, and so on. `broadcast` sends
//! a message from the first node, and waits until all have it.

use crate::harness::hosts::{broadcast, with_hosts};
use crate::harness::wait_for;

/// A node that listens on all addresses must reply from the address at which it was contacted.
#[test]
#[ignore = "needs namespaces"]
fn replies_from_contacted_address() {
    with_hosts(|net| {
        let hosts = net.add_many(2);
        // Add secondary addresses, which the kernel never chooses as the source address by default.
        hosts[0].shell(
            "ip address add 192.0.2.101/24 dev eth0
             ip address add 2001:db8::101/64 dev eth0 nodad preferred_lft 0",
        );
        for (listen, secondary_addr) in [
            ("0.0.0.0:7000", "192.0.2.101:7000"),
            ("[::]:7000", "192.0.2.101:7000"),
            ("[::]:7000", "[2001:db8::101]:7000"),
        ] {
            for link_option in ["--peer 1@", "--join "] {
                let mut nodes = [
                    hosts[0].start(&format!("1 --listen {listen}")),
                    hosts[1].start(&format!("2 {link_option}{secondary_addr}")),
                ];
                broadcast(&mut nodes, "banana");
                assert_eq!(
                    nodes[1].neighbours(),
                    [(1, secondary_addr.to_owned())],
                    "{listen} {link_option}"
                );
            }
        }
    });
}

/// Host 1 loses the address at which node 2 contacted it. Node 1 must carry on from its other
/// address, without logging an error.
#[test]
#[ignore = "needs namespaces"]
fn survives_losing_an_address() {
    with_hosts(|net| {
        let hosts = net.add_many(2);
        hosts[0].shell("ip address add 192.0.2.101/24 dev eth0");
        let mut nodes = [hosts[0].start("1"), hosts[1].start("2 --peer 1@192.0.2.101:7000")];
        broadcast(&mut nodes, "before");
        hosts[0].shell("ip address del 192.0.2.101/24 dev eth0");
        broadcast(&mut nodes, "after");
        assert!(!nodes[0].log.so_far().concat().contains("error="));
    });
}

#[test]
#[ignore = "needs namespaces"]
fn ipv6_alone_is_enough() {
    with_hosts(|net| {
        let hosts = net.add_many(3);
        for host in &hosts {
            host.shell("ip -4 address flush dev eth0");
        }
        net.resolve("seeds", [hosts[0].ipv6()]);
        let mut nodes: Vec<_> = hosts.iter().map(|host| host.start("--join seeds")).collect();
        broadcast(&mut nodes, "banana");
    });
}

/// As in a default Docker network: IPv6 sockets exist, but not even `::1`.
#[test]
#[ignore = "needs namespaces"]
fn ipv4_alone_is_enough() {
    with_hosts(|net| {
        let hosts = net.add_many(2);
        for host in &hosts {
            host.shell("echo 1 > /proc/sys/net/ipv6/conf/all/disable_ipv6");
        }
        net.resolve("seeds", [hosts[0].ipv6(), hosts[0].ipv4()]);
        let mut nodes =
            [hosts[0].start("--join seeds"), hosts[1].start("--join seeds --listen 0.0.0.0:7000")];
        broadcast(&mut nodes, "banana");
        // The node with an IPv4 socket must skip the IPv6 address of `seeds` without logging it.
        assert!(!nodes[1].log.so_far().concat().contains(&hosts[0].ipv6()));
    });
}

#[test]
#[ignore = "needs namespaces"]
fn advertised_address_crosses_port_mapping() {
    with_hosts(|net| {
        let hosts = net.add_many(3);
        // Host 2 is behind NAT. In the order of the chains: port 7100 is forwarded to its node,
        // outgoing traffic gets the source port 40000, port 7000 is closed to new traffic, and the
        // host cannot initiate traffic to host 3. Node 3 can therefore reach it only at the
        // advertised address.
        hosts[1].shell(
            "nft 'table ip mapping {
                chain published {
                    type nat hook prerouting priority -100; udp dport 7100 dnat to 192.0.2.2:7000
                }
                chain translated {
                    type nat hook postrouting priority 100; udp sport 7000 snat to 192.0.2.2:40000
                }
                chain closed {
                    type filter hook prerouting priority -150; ct state new udp dport 7000 drop
                }
                chain first {
                    type filter hook output priority 0; ip daddr 192.0.2.3 ct state new drop
                }
            }'",
        );
        let mut nodes = vec![
            hosts[0].start("1 --join 192.0.2.1"),
            hosts[1].start("2 --join 192.0.2.1 --advertise 192.0.2.2:7100"),
        ];
        broadcast(&mut nodes, "before");
        nodes.push(hosts[2].start("3 --join 192.0.2.1"));
        let mapped = (2, "192.0.2.2:7100".to_owned());
        wait_for("a link through the mapping", || nodes[2].neighbours().contains(&mapped));
        nodes.remove(0).stop();
        broadcast(&mut nodes, "after");
    });
}
