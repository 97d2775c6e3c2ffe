//! Helpers that write capture files and read them with tshark and the dissector.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use crate::harness::{Run, finish};

/// A port that no other protocol claims.
pub(crate) const PORT: u16 = 30_009;

/// A file in the classic pcap format, with one IPv4 packet per second.
pub(crate) struct Pcap {
    bytes: Vec<u8>,
    packets: u32,
}

/// When the first packet was captured, in seconds since 1970.
const START_TIME: u32 = 1_700_000_001;
/// The pcap link type for packets that begin with their IP header.
const LINKTYPE_RAW: u32 = 101;

impl Pcap {
    pub(crate) fn new() -> Self {
        // The file header: magic, version 2.4, two reserved fields, snapshot length and link type.
        let mut bytes = 0xa1b2_c3d4_u32.to_le_bytes().to_vec();
        bytes.extend([2, 0, 4, 0]);
        bytes.extend([0, 0, 262_144, LINKTYPE_RAW].map(u32::to_le_bytes).concat());
        Self { bytes, packets: 0 }
    }

    /// A capture of these datagrams, all sent to [`PORT`].
    pub(crate) fn of<'a>(datagrams: impl IntoIterator<Item = &'a Vec<u8>>) -> Self {
        let mut pcap = Self::new();
        for datagram in datagrams {
            pcap.datagram(PORT, datagram);
        }
        pcap
    }

    /// Adds a datagram from `port - 1` to `port`.
    pub(crate) fn datagram(&mut self, port: u16, payload: &[u8]) {
        self.packet(&udp(port, payload), usize::MAX);
    }

    /// Adds a packet, truncated to at most `captured` bytes.
    pub(crate) fn packet(&mut self, packet: &[u8], captured: usize) {
        let captured = &packet[..captured.min(packet.len())];
        let lengths = [captured.len(), packet.len()].map(|length| u32::try_from(length).unwrap());
        // The record header: seconds, microseconds, captured length and original length.
        self.bytes.extend((START_TIME + self.packets).to_le_bytes());
        self.bytes.extend([0, lengths[0], lengths[1]].map(u32::to_le_bytes).concat());
        self.bytes.extend(captured);
        self.packets += 1;
    }

    /// Writes the file, and returns a tshark that reads it.
    pub(crate) fn into_tshark(self, directory: &Path) -> Tshark {
        let file = directory.join("written.pcap");
        fs::write(&file, self.bytes).unwrap();
        Tshark::new(directory, &file)
    }
}

/// An IPv4 packet from and to loopback.
pub(crate) fn ip(protocol: u8, payload: &[u8]) -> Vec<u8> {
    let length = u16::try_from(20 + payload.len()).unwrap().to_be_bytes();
    // A 20-byte IPv4 header with a TTL of 64 and no checksum.
    let mut packet = vec![0x45, 0, length[0], length[1], 0, 0, 0, 0, 64, protocol, 0, 0];
    packet.extend([127, 0, 0, 1, 127, 0, 0, 1]);
    packet.extend(payload);
    packet
}

/// A UDP datagram in its IP packet.
pub(crate) fn udp(port: u16, payload: &[u8]) -> Vec<u8> {
    let length = u16::try_from(8 + payload.len()).unwrap();
    // The UDP header: source port, destination port, length and no checksum.
    let mut datagram = [port - 1, port, length, 0].map(u16::to_be_bytes).concat();
    datagram.extend(payload);
    let udp_protocol = 17;
    ip(udp_protocol, &datagram)
}

/// Runs tshark on one capture. It has its own home directory, so that it ignores the user's
/// plugins, which may include another copy of the dissector.
pub(crate) struct Tshark {
    home: PathBuf,
    capture: PathBuf,
    options: Vec<String>,
}

impl Tshark {
    pub(crate) fn new(home: &Path, capture: &Path) -> Self {
        Self { home: home.into(), capture: capture.into(), options: Vec::new() }
    }

    pub(crate) fn option(mut self, words: &[&str]) -> Self {
        self.options.extend(words.iter().map(|word| (*word).to_owned()));
        self
    }

    /// Returns the output of tshark with these arguments. Panics on a Lua error.
    #[track_caller]
    pub(crate) fn read(&self, arguments: &[&str]) -> String {
        let run = self.run(arguments);
        let stdout = run.stdout;
        // A capture that is still being written may end in the middle of a packet.
        let ended = run.code == Some(0) || run.stderr.contains("cut short");
        assert!(ended, "tshark {arguments:?}: {:?} {}", run.code, run.stderr);
        assert!(!run.stderr.contains(".lua"), "{}", run.stderr);
        if let Some(offset) = stdout.find("Lua Error") {
            panic!("{}", stdout[offset..].lines().next().unwrap_or_default());
        }
        stdout
    }

    #[track_caller]
    fn run(&self, arguments: &[&str]) -> Run {
        let dissector = concat!("lua_script:", env!("CARGO_MANIFEST_DIR"), "/scripts/gossip.lua");
        let mut tshark = Command::new("tshark");
        // Wireshark 4.4 and later run no scripts as root. In a user namespace without a UID
        // mapping, the process is not root but can still access its files.
        if rustix::process::geteuid().is_root() {
            tshark = Command::new("unshare");
            tshark.args(["--user", "tshark"]);
        }
        tshark.args(["-n", "-X", dissector, "-r"]).arg(&self.capture);
        tshark.args(&self.options).args(arguments);
        tshark.env("HOME", &self.home).env("TZ", "UTC").env_remove("XDG_CONFIG_HOME");
        tshark.stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::piped());
        let child = tshark.spawn();
        finish(child.unwrap_or_else(|error| {
            panic!("cannot run tshark: {error}. scripts/test --all installs what is missing")
        }))
    }

    /// One line for each packet that passes the filter, with the values of these fields.
    #[track_caller]
    pub(crate) fn fields(&self, filter: &str, fields: &[&str]) -> Vec<Vec<String>> {
        let mut arguments = vec!["-Y", filter, "-T", "fields"];
        // A Lua error appears as an expert info message.
        for field in fields.iter().chain(&["_ws.expert.message"]) {
            arguments.extend(["-e", field]);
        }
        let split = |line: &str| {
            let values: Vec<String> = line.split('\t').map(str::to_owned).collect();
            values[..fields.len()].to_vec()
        };
        self.read(&arguments).lines().map(split).collect()
    }

    /// The Info column of each packet.
    #[track_caller]
    pub(crate) fn rows(&self, options: &[&str]) -> Vec<String> {
        let column = r#"gui.column.format:"Info","%i""#;
        let arguments = [options, &["-T", "tabs", "-o", column]].concat();
        self.read(&arguments).lines().map(str::to_owned).collect()
    }

    /// The Info column of each packet, without its receiver, and without a sender that is only a port.
    #[track_caller]
    pub(crate) fn info(&self) -> Vec<String> {
        let shorten = |row: String| {
            let Some((sender, rest)) = row.split_once(" → ") else { return row };
            let Some((_, does)) = rest.split_once(": ") else { return row };
            if sender.starts_with("port ") { does.to_owned() } else { format!("{sender} {does}") }
        };
        self.rows(&[]).into_iter().map(shorten).collect()
    }
}
