//! Finds the process that is bound to a port.

use std::net::SocketAddr;

use procfs::net;
use procfs::process::{FDTarget, Process, all_processes};

pub(crate) fn udp_port_holder(addr: SocketAddr) -> Option<u32> {
    let entries = [net::udp(), net::udp6()].into_iter().flatten().flatten();
    holder(addr, &entries.map(|entry| (entry.local_address, entry.inode)).collect::<Vec<_>>())
}

pub(crate) fn tcp_port_holder(addr: SocketAddr) -> Option<u32> {
    let entries = [net::tcp(), net::tcp6()].into_iter().flatten().flatten();
    holder(addr, &entries.map(|entry| (entry.local_address, entry.inode)).collect::<Vec<_>>())
}

/// Finds the holder of `addr` among `sockets`, which are pairs of address and inode. The holder has
/// a descriptor for that inode, which only its owner and root can see.
fn holder(addr: SocketAddr, sockets: &[(SocketAddr, u64)]) -> Option<u32> {
    // Sockets in TIME_WAIT have inode 0 and no owner.
    let is_it = |inode: u64| {
        inode != 0 && sockets.iter().any(|(local, its)| *its == inode && conflicts(*local, addr))
    };
    let is_holder = |process: &Process| {
        let mut files = process.fd().into_iter().flatten().flatten();
        files.any(|file| matches!(file.target, FDTarget::Socket(inode) if is_it(inode)))
    };
    let holders = all_processes().ok()?.flatten().filter(is_holder);
    u32::try_from(holders.map(|process| process.pid).min()?).ok()
}

fn conflicts(local: SocketAddr, wanted: SocketAddr) -> bool {
    let ours = wanted.ip().to_canonical();
    let theirs = local.ip().to_canonical();
    local.port() == wanted.port()
        && (ours == theirs || ours.is_unspecified() || theirs.is_unspecified())
}

#[cfg(test)]
mod tests {
    use std::net::UdpSocket;

    use super::*;

    #[test]
    fn detects_conflicts_in_both_address_families() {
        let wanted = "127.0.0.1:7001".parse().unwrap();
        for (local, expected) in [
            ("127.0.0.1:7001", true),
            ("0.0.0.0:7001", true),
            ("[::]:7001", true),
            ("[::ffff:127.0.0.1]:7001", true),
            ("127.0.0.2:7001", false),
            ("[::1]:7001", false),
            ("127.0.0.1:7002", false),
        ] {
            assert_eq!(conflicts(local.parse().unwrap(), wanted), expected, "{local}");
        }
    }

    #[test]
    #[ignore = "needs IPv6"]
    fn finds_the_holder_of_an_ipv6_socket() {
        // Containers often have IPv6 sockets but no `::1`.
        let udp = UdpSocket::bind("[::ffff:127.0.0.1]:0").unwrap();
        assert_eq!(udp_port_holder(udp.local_addr().unwrap()), Some(std::process::id()));
    }
}
