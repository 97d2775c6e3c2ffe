//! Readings from the system, of processes and of the machine.

use std::os::fd::AsFd;
use std::process::{Child, Command};
use std::{fs, io};

use socket2::{Domain, Socket};

/// The unit of the times in `/proc/PID/stat`, which is the same on all Linux machines.
const TICKS_PER_SECOND: f64 = 100.0;
/// The buffer of a socket that captures or sends the packets of many hosts.
const BUFFER_BYTES: usize = 16 << 20;

/// Processes that end when this is dropped.
#[derive(Default)]
pub(crate) struct Children(pub(crate) Vec<Child>);

impl Drop for Children {
    fn drop(&mut self) {
        for child in &mut self.0 {
            // It may have ended already.
            let _ = child.kill().and_then(|()| child.wait());
        }
    }
}

/// The memory of a process in MB, with shared pages counted in parts.
pub(crate) fn memory(pid: u32) -> Option<f64> {
    Some(number(&format!("/proc/{pid}/smaps_rollup"), "Pss:")? * 1024.0 / 1e6)
}

/// The resident heap and stacks of a process in MB. Unlike [`memory`], this does not depend on how
/// many processes share the program's code.
pub(crate) fn anonymous_memory(pid: u32) -> Option<f64> {
    Some(number(&format!("/proc/{pid}/smaps_rollup"), "Anonymous:")? * 1024.0 / 1e6)
}

/// The most memory in bytes that a process has had; nothing is known of one that has ended.
pub(crate) fn memory_peak(pid: u32) -> Option<f64> {
    Some(number(&format!("/proc/{pid}/status"), "VmHWM:")? * 1024.0)
}

/// The processor time in seconds of the main thread, which is all that works in a node at rest.
pub(crate) fn processor_time(pid: u32) -> Option<f64> {
    Some(number(&format!("/proc/{pid}/schedstat"), "")? / 1e9)
}

/// The processor time in seconds of the threads that have not ended. It is exact, while
/// [`total_processor_time`] counts in ticks of 10 ms.
pub(crate) fn live_threads_time(pid: u32) -> Option<f64> {
    let threads = fs::read_dir(format!("/proc/{pid}/task")).ok()?.flatten();
    let times = threads.filter_map(|thread| number(thread.path().join("schedstat").to_str()?, ""));
    Some(times.sum::<f64>() / 1e9)
}

/// The processor time in seconds of all threads, and of the children that have been waited for.
pub(crate) fn total_processor_time(pid: u32) -> Option<f64> {
    let stat = fs::read_to_string(format!("/proc/{pid}/stat")).ok()?;
    let times = stat.rsplit_once(") ")?.1.split(' ').skip(11).take(4);
    times.map(|ticks| Some(ticks.parse::<f64>().ok()? / TICKS_PER_SECOND)).sum()
}

/// The number behind a name at the beginning of a line.
fn number(path: &str, name: &str) -> Option<f64> {
    field(path, name)?.split(' ').next()?.parse().ok()
}

/// The rest of the line that begins with this name.
fn field(path: &str, name: &str) -> Option<String> {
    let text = fs::read_to_string(path).ok()?;
    let rest = text.lines().find_map(|line| line.strip_prefix(name))?;
    Some(rest.trim_start_matches([' ', '\t', ':']).to_owned())
}

/// The processors, and the load average of the last minute.
pub(crate) fn machine() -> String {
    let processors = std::thread::available_parallelism().map_or(0, usize::from);
    let processor = field("/proc/cpuinfo", "model name").unwrap_or_default();
    format!("{processors} × {processor}, load {}", number("/proc/loadavg", "").unwrap_or(0.0))
}

/// The commit that is checked out.
pub(crate) fn commit() -> String {
    let words = ["describe", "--always", "--exclude=*", "--abbrev=12", "--dirty=+"];
    let output = Command::new("git").args(words).output().map(|output| output.stdout);
    String::from_utf8_lossy(&output.unwrap_or_default()).trim().to_owned()
}

/// The first line that a command prints, if it can be run.
pub(crate) fn first_line(command: &mut Command) -> Option<String> {
    let output = command.output().ok()?;
    String::from_utf8_lossy(&output.stdout).lines().next().map(str::to_owned)
}

/// Moves the calling thread into a network namespace.
#[cfg(target_os = "linux")]
pub(crate) fn enter_network_namespace(namespace: impl AsFd) -> io::Result<()> {
    use rustix::thread::{LinkNameSpaceType, move_into_link_name_space};
    Ok(move_into_link_name_space(namespace.as_fd(), Some(LinkNameSpaceType::Network))?)
}

#[cfg(not(target_os = "linux"))]
pub(crate) fn enter_network_namespace(_: impl AsFd) -> io::Result<()> {
    Err(io::ErrorKind::Unsupported.into())
}

#[cfg(target_os = "linux")]
pub(crate) fn set_tcp_congestion(socket: impl AsFd, algorithm: &str) -> io::Result<()> {
    Ok(rustix::net::sockopt::set_tcp_congestion(socket, algorithm)?)
}

#[cfg(not(target_os = "linux"))]
pub(crate) fn set_tcp_congestion(_: impl AsFd, _: &str) -> io::Result<()> {
    Err(io::ErrorKind::Unsupported.into())
}

/// Sets both buffers of a process's UDP socket, as `net.core.rmem_max` and `wmem_max` would. Those
/// apply to the whole machine.
#[cfg(target_os = "linux")]
pub(crate) fn set_udp_buffers(pid: u32, bytes: usize) -> io::Result<()> {
    use rustix::net::{SocketType, sockopt};
    use rustix::process::{Pid, PidfdFlags, PidfdGetfdFlags, pidfd_getfd, pidfd_open};
    let pid = Pid::from_raw(pid.cast_signed()).ok_or(io::ErrorKind::NotFound)?;
    let process = pidfd_open(pid, PidfdFlags::empty())?;
    let mut files = (0..64).flat_map(|fd| pidfd_getfd(&process, fd, PidfdGetfdFlags::empty()));
    let udp = files.find(|file| sockopt::socket_type(file) == Ok(SocketType::DGRAM));
    let udp = udp.ok_or_else(|| io::Error::other("no access to the node's socket"))?;
    sockopt::set_socket_recv_buffer_size(&udp, bytes)?;
    Ok(sockopt::set_socket_send_buffer_size(&udp, bytes)?)
}

#[cfg(not(target_os = "linux"))]
pub(crate) fn set_udp_buffers(_: u32, _: usize) -> io::Result<()> {
    Err(io::ErrorKind::Unsupported.into())
}

/// Opens a socket that reads a copy of each IPv4 packet that enters the network namespace.
#[cfg(target_os = "linux")]
pub(crate) fn capture_socket() -> io::Result<Socket> {
    use rustix::net::{AddressFamily, SocketFlags, SocketType, eth, socket_with, sockopt};
    let socket =
        socket_with(AddressFamily::PACKET, SocketType::DGRAM, SocketFlags::CLOEXEC, Some(eth::IP))?;
    // Only root may exceed `net.core.rmem_max`.
    sockopt::set_socket_recv_buffer_size_force(&socket, BUFFER_BYTES)
        .or_else(|_| sockopt::set_socket_recv_buffer_size(&socket, BUFFER_BYTES))?;
    Ok(socket.into())
}

#[cfg(not(target_os = "linux"))]
pub(crate) fn capture_socket() -> io::Result<Socket> {
    Err(io::ErrorKind::Unsupported.into())
}

/// Opens a socket that sends whole IPv4 packets.
pub(crate) fn raw_socket() -> io::Result<Socket> {
    const IPPROTO_RAW: i32 = 255;
    let raw = rustix::net::SocketType::RAW.as_raw().cast_signed();
    let socket = Socket::new(Domain::IPV4, raw.into(), Some(IPPROTO_RAW.into()))?;
    // Packets in the queue of a shaped link count against this buffer. Only root may exceed
    // `net.core.wmem_max`.
    socket.set_send_buffer_size(BUFFER_BYTES)?;
    #[cfg(target_os = "linux")]
    let _ = rustix::net::sockopt::set_socket_send_buffer_size_force(&socket, BUFFER_BYTES);
    Ok(socket)
}
