//! Captures real traffic with every kind of frame, in a network namespace of its own. The dissected
//! fields are compared with what the nodes report.
//!
//! A *rumor* is a frame with one copy of a message. Its `relays` field limits the copies that a
//! node sends per link, so a flood produces `2 * LINKS * relays` copies in total.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, File};
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};

use gossip_node::runtime::clock;
use rustix::process::Signal;
use serde_json::Value;

use super::examples::bytes;
use super::tshark::Tshark;
use crate::harness::namespace;
use crate::harness::{Lab, TEST_TIMEOUT, finish, path_to_program, signal, wait_for};

const NODES: u64 = 8;
/// The number of links in a 3-regular graph of `NODES` nodes.
const LINKS: u64 = NODES * 3 / 2;
/// The test provokes the frame kinds below this number. `docs/internals/wire-format.md` lists the kinds.
const FRAME_KIND_COUNT: u32 = 17;

/// The numbers of the frame kinds that the test names.
mod kind {
    pub(super) const RUMOR: u32 = 0;
    pub(super) const HAVE: u32 = 1;
    pub(super) const GOT: u32 = 2;
    pub(super) const WANT: u32 = 3;
    pub(super) const RANGES: u32 = 5;
    pub(super) const OFFER: u32 = 6;
    pub(super) const UNLINK: u32 = 9;
    pub(super) const LEAVE: u32 = 10;
    pub(super) const PROBE: u32 = 11;
    pub(super) const ANSWER: u32 = 12;
    pub(super) const PROBE_FOR: u32 = 13;
    pub(super) const VOUCH: u32 = 14;
    pub(super) const BACK_PRESSURE: u32 = 17;
}

#[test]
#[ignore = "needs Linux and tshark"]
fn captured_fields_match_node_reports() {
    namespace::inside(|| {
        let lab = Lab::new();
        let capture = Capture::start(&lab);
        // Long timers prevent spurious repairs on a busy machine, so every copy comes from the
        // flood.
        let long_timers = "--timing ack-timeout-min=1500ms --timing recent-window=1500ms";
        lab.start(&format!("random 3 --num-nodes {NODES} --seed 3 {long_timers}"));
        capture.wait_for_datagrams();
        wait_for_neighbour_lists(&lab);
        let messages = send_messages(&lab);
        let idle_reports = Reports::of(&lab);
        provoke_every_kind(&lab, &capture);
        let tshark = capture.end();
        assert!(tshark.fields("gossip.malformed", &["frame.number"]).is_empty());
        idle_reports.assert_copies(&tshark, &messages);
        idle_reports.assert_frame_counts(&tshark);
        idle_reports.assert_neighbours(&lab, &tshark);
        assert_addresses(&lab, &tshark);
        // Building the full tree of every datagram must raise no Lua error.
        tshark.read(&["-2", "-V", "-O", "gossip"]);
    });
}

#[test]
#[ignore = "needs Linux and tshark"]
fn captured_chunks_match_manifest() {
    namespace::inside(|| {
        let lab = Lab::new();
        let capture = Capture::start(&lab);
        lab.start("line --num-nodes 3");
        capture.wait_for_datagrams();
        let text: String = (0..20_000).map(|number| format!("{number:05}")).collect();
        let id = lab.run_words(["send-message", "1", &text]).ok("a large message");
        lab.until_messages(3, 1);
        // After the last chunk, node 3 acknowledges the message, by returning a copy or with a
        // `Got`.
        let last = "gossip.sender == 3 && (gossip.copy || gossip.rumor || gossip.got)";
        wait_for("the transfer to be captured", || {
            !capture.tshark().fields(last, &["frame.number"]).is_empty()
        });
        let tshark = capture.end();
        let invalid = "gossip.malformed || gossip.extension.skipped";
        assert!(tshark.fields(invalid, &["frame.number"]).is_empty());

        // Returns all values of `field` in the packets that match `filter`.
        let column = |filter: &str, field: &str| -> Vec<String> {
            let rows = tshark.fields(&format!("{field} && {filter}"), &[field]).concat();
            rows.iter().flat_map(|row| row.split(',')).map(str::to_owned).collect()
        };
        let distinct = |field: &str| Vec::from_iter(BTreeSet::from_iter(column("gossip", field)));
        assert_eq!(distinct("gossip.transfer"), [id.trim()]);
        assert_eq!(distinct("gossip.copy.manifest.length"), [text.len().to_string()]);
        let hash = blake3::hash(text.as_bytes()).to_hex();
        assert_eq!(distinct("gossip.copy.manifest.hash"), [hash.as_str()]);
        let kinds = distinct("gossip.extension.type");
        // The extensions for a copy, a fetch, its reply, a chunk and an acknowledgement.
        for kind in ["3", "5", "6", "7", "9"] {
            assert!(kinds.iter().any(|seen| seen == kind), "no extension {kind} in {kinds:?}");
        }
        // On each of the two links, the chunks of 1,024 bytes must add up to the text.
        for sender in ["gossip.sender == 1", "gossip.sender == 2"] {
            let mut payload = vec![0; text.len()];
            let indices = column(sender, "gossip.chunk.index");
            for (index, data) in indices.iter().zip(column(sender, "gossip.chunk.bytes")) {
                let (start, data) = (index.parse::<usize>().unwrap() * 1_024, bytes(&data));
                payload[start..start + data.len()].copy_from_slice(&data);
            }
            assert!(payload == text.as_bytes(), "the chunks with {sender} differ from the text");
        }
    });
}

/// The capture begins only after a message has spread, as when a user has to repeat it with sudo.
#[test]
#[ignore = "needs Linux and tshark"]
fn late_capture_from_the_manual_has_copies() {
    namespace::inside(|| {
        let lab = Lab::new();
        let page = include_str!("../../../docs/learn/wireshark.md");
        let block = page.split("```sh\n").find(|it| it.contains("\nscripts/capture ")).unwrap();
        let (before, rest) = block.split_once("scripts/capture").unwrap();
        let shell = |script: &str| {
            let mut shell = lab.tool("sh");
            finish(shell.env("PATH", path_to_program()).args(["-c", script]).spawn().unwrap())
                .ok(script)
        };
        shell(&before[before.find("gossip ").unwrap()..]);
        wait_for("a message", || !lab.json("get-messages 1")["messages"][0].is_null());
        let arguments = rest.lines().next().unwrap();
        shell(&format!("'{}/scripts/capture' {arguments}", env!("CARGO_MANIFEST_DIR")));
        lab.ok("stop-network");
        // The page's loop ends only at its next send.
        lab.until_empty();

        let tshark = Tshark::new(lab.directory(), &lab.directory().join("ring.pcapng"));
        let senders = tshark.fields("gossip.rumor", &["gossip.sender"]);
        assert_eq!(BTreeSet::from_iter(senders).len(), 16);
    });
}

/// A running `scripts/capture`.
struct Capture {
    script: Child,
    home: PathBuf,
    file: PathBuf,
}

impl Capture {
    /// Starts the script with explicit ports, because the network does not exist yet.
    fn start(lab: &Lab) -> Self {
        let home = lab.directory().to_owned();
        let file = home.join("traffic.pcapng");
        let first = lab.ports_origin() + 1;
        let mut script = Command::new(concat!(env!("CARGO_MANIFEST_DIR"), "/scripts/capture"));
        script.args(["--ports", &format!("{first}-{}", first + 20)]).arg(&file);
        script.stdin(Stdio::null()).stdout(Stdio::piped());
        script.stderr(File::create(home.join("stderr")).unwrap());
        let script = script.spawn().unwrap();
        let capture = Self { script, home, file };
        capture.wait_until_started();
        capture
    }

    fn stderr(&self) -> String {
        fs::read_to_string(self.home.join("stderr")).unwrap()
    }

    /// Waits until the tool prints its file name. From then on, it captures every packet.
    fn wait_until_started(&self) {
        wait_for("the capture to begin", || self.stderr().contains("File: "));
    }

    /// Waits until the first datagrams are in the file.
    fn wait_for_datagrams(&self) {
        let length = || fs::metadata(&self.file).map_or(0, |data| data.len());
        wait_for("datagrams to be captured", || length() > 2_000);
    }

    fn tshark(&self) -> Tshark {
        let heuristics_first = ["-o", "udp.try_heuristic_first:TRUE"];
        Tshark::new(&self.home, &self.file).option(&heuristics_first)
    }

    /// The kinds of frames seen so far.
    fn kinds(&self) -> BTreeSet<u32> {
        let rows = self.tshark().fields("gossip", &["gossip.kind"]);
        rows.iter().flat_map(|row| numbers(&row[0])).collect()
    }

    /// Repeats `action` until a frame of each of these kinds has been captured.
    fn wait_for_kinds(&self, kinds: &[u32], action: impl Fn()) {
        let deadline = clock::now().monotonic + TEST_TIMEOUT;
        loop {
            action();
            let seen = self.kinds();
            if kinds.iter().all(|kind| seen.contains(kind)) {
                return;
            }
            assert!(clock::now().monotonic < deadline, "waited for {kinds:?}, captured {seen:?}");
        }
    }

    /// Stops the script with SIGINT, as Ctrl-C would.
    fn end(self) -> Tshark {
        let tshark = self.tshark();
        signal(i32::try_from(self.script.id()).unwrap(), Signal::INT);
        finish(self.script).ok("scripts/capture");
        tshark
    }
}

/// Parses the comma-separated values of a field that occurs several times in a packet.
fn numbers(values: &str) -> Vec<u32> {
    values
        .split(',')
        .filter(|value| !value.is_empty())
        .map(|value| value.parse().unwrap())
        .collect()
}

/// Waits until each node knows the neighbours of its neighbours.
fn wait_for_neighbour_lists(lab: &Lab) {
    lab.until("show-network", |output| {
        let nodes = output["nodes"].as_array().unwrap();
        let peers = |node: &Value, field: &str| -> BTreeSet<u64> {
            let peers = node[field].as_array().unwrap().iter();
            peers.map(|peer| peer["node"].as_u64().unwrap()).collect()
        };
        // Each node must have three peers, and its view of each must match that peer's own status.
        nodes.iter().all(|node| {
            let own = peers(&node["status"], "peers");
            let mut entries = node["status"]["peers"].as_array().unwrap().iter();
            own.len() == 3
                && entries.all(|peer| {
                    let index = usize::try_from(peer["node"].as_u64().unwrap()).unwrap() - 1;
                    peers(peer, "neighbours") == peers(&nodes[index]["status"], "peers")
                })
        })
    });
}

/// A message as its origin reports it, and how many copies each node may send per link.
struct Sent {
    relays: u64,
    reported: Value,
}

/// Sends messages from several nodes, one after the other, and waits until all copies have arrived.
fn send_messages(lab: &Lab) -> BTreeMap<String, Sent> {
    // The longest text that every copy carries.
    let long = "long ".repeat(240);
    let texts = ["banana", "ünï ➜ “quoted”, a \\ and a \"", &long, "a,b;c\u{7}d"];
    let mut sent = BTreeMap::new();
    let mut copies = 0;
    for (index, text) in texts.iter().enumerate() {
        let (node, relays) = (index as u64 % 3 + 1, index as u64 % 3 + 1);
        let id = lab
            .run_words(["send-message", &node.to_string(), text, "--relays", &relays.to_string()])
            .ok(text);
        copies += 2 * LINKS * relays;
        lab.until("show-network", |output| total(output, "rumors_received") == copies);
        let all = lab.json(&format!("get-messages {node}"));
        let reported = all["messages"].as_array().unwrap().last().unwrap().clone();
        assert_eq!(reported["id"], id.trim());
        sent.insert(id.trim().to_owned(), Sent { relays, reported });
    }
    sent
}

/// Returns a counter's sum over all nodes, from the output of `show-network`.
fn total(shown: &Value, counter: &str) -> u64 {
    shown["totals"]["counters"][counter].as_u64().unwrap()
}

/// The frame kinds that an idle network does not send, and their counters.
const FRAME_COUNTERS: [(u32, &str); 6] = [
    (kind::RUMOR, "rumors_sent"),
    (kind::HAVE, "haves_sent"),
    (kind::WANT, "wants_sent"),
    (kind::RANGES, "ranges_sent"),
    (kind::PROBE, "probes_sent"),
    (kind::BACK_PRESSURE, "back_pressure_sent"),
];

/// What the nodes report while the network is quiet.
struct Reports {
    /// When the reports were collected, in seconds since 1970.
    collected_at: f64,
    /// The output of `show-network`.
    shown: Value,
    /// The paths by which a message arrived, keyed by node and message ID.
    paths: BTreeMap<(u64, String), Vec<Vec<u64>>>,
}

impl Reports {
    /// Collects reports until the counters are the same before and after `collected_at`. A frame
    /// sent during collection, such as a probe of a stalled node, is captured but not counted.
    fn of(lab: &Lab) -> Self {
        let counts = |shown: &Value| FRAME_COUNTERS.map(|(_, counter)| total(shown, counter));
        let mut reports: Option<Self> = None;
        wait_for("the frame counters to stay unchanged", || {
            let before = counts(&reports.insert(Self::collect(lab)).shown);
            before == counts(&lab.json("show-network"))
        });
        reports.unwrap()
    }

    fn collect(lab: &Lab) -> Self {
        let shown = lab.json("show-network");
        let mut paths = BTreeMap::new();
        for node in 1..=NODES {
            let held = lab.json(&format!("get-messages {node}"));
            for message in held["messages"].as_array().unwrap() {
                let id = message["id"].as_str().unwrap().to_owned();
                let known: Vec<Vec<u64>> =
                    serde_json::from_value(message["paths"].clone()).unwrap();
                // The origin's own path was never sent.
                let sent = known.into_iter().filter(|path| path.len() > 1);
                paths.insert((node, id), sent.collect());
            }
        }
        let nanoseconds = clock::now().wall.0;
        Self { collected_at: nanoseconds as f64 / 1e9, shown, paths }
    }

    /// Restricts `filter` to the packets captured before the reports were collected.
    fn before(&self, filter: &str) -> String {
        format!("{filter} && frame.time_epoch < {:.6}", self.collected_at)
    }

    /// Checks that each captured copy agrees with the reports of its origin and its receiver, and
    /// that the number of copies is the maximum that the relay limit allows.
    fn assert_copies(&self, tshark: &Tshark, messages: &BTreeMap<String, Sent>) {
        let mut captured_paths: BTreeMap<(u64, String), Vec<Vec<u64>>> = BTreeMap::new();
        let mut copies: BTreeMap<&str, u64> = BTreeMap::new();
        // The sender, receiver and message ID of each copy so far.
        let mut carried: BTreeSet<(u64, u64, String)> = BTreeSet::new();
        let seen = Rumor::all(tshark, &self.before("gossip.rumor"));
        for rumor in &seen {
            let sent = &messages[rumor.text("id")];
            let reported = &sent.reported;
            assert_eq!(rumor.number("relays"), sent.relays);
            assert_eq!(rumor.text("repaired"), "0");
            assert_eq!(
                rumor.0["gossip.rumor.id_tree"]["gossip.rumor.id.origin"],
                reported["origin"].to_string()
            );
            assert_eq!(rumor.sent_at(), reported["sent_at"].as_str().unwrap());
            let mut path = rumor.path();
            assert_eq!(rumor.number("hops"), path.len() as u64);
            assert_eq!(path.last(), Some(&rumor.field_number("gossip.sender")));
            let receiver = rumor.field_number("gossip.receiver");
            // The payload may be omitted only if the receiver already sent the message to the
            // sender.
            let (sender, id) = (rumor.field_number("gossip.sender"), rumor.text("id").to_owned());
            let text = &rumor.0["gossip.rumor.text"];
            let is_reply = carried.contains(&(receiver, sender, id.clone()));
            assert!(*text == reported["text"] || (*text == "" && is_reply), "{text}");
            carried.insert((sender, receiver, id));
            path.push(receiver);
            captured_paths.entry((receiver, rumor.text("id").into())).or_default().push(path);
            let copy = copies.entry(rumor.text("id")).or_default();
            *copy += 1;
            // The dissector numbers a message's copies, and links each later one to the first.
            assert_eq!(rumor.number("copy"), *copy);
            assert_eq!(rumor.0["gossip.rumor.first_seen_in"].is_null(), *copy == 1);
        }
        for (id, sent) in messages {
            assert_eq!(copies[id.as_str()], 2 * LINKS * sent.relays, "{id}");
        }
        assert_eq!(seen.len() as u64, total(&self.shown, "rumors_sent"));
        for (node_and_id, reported) in &self.paths {
            let mut reported = reported.clone();
            let paths = captured_paths.get_mut(node_and_id).unwrap();
            paths.sort();
            reported.sort();
            assert_eq!(paths, &reported, "{node_and_id:?}");
        }
    }

    /// Checks frame counts against the nodes' counters, for the kinds that an idle network does not
    /// send.
    fn assert_frame_counts(&self, tshark: &Tshark) {
        let rumors = tshark.fields(&self.before("gossip.rumor"), &["frame.number"]);
        assert_eq!(rumors.len() as u64, total(&self.shown, "rumor_datagrams_sent"));
        let rows = tshark.fields(&self.before("gossip"), &["gossip.kind"]);
        let kinds: Vec<u32> = rows.iter().flat_map(|row| numbers(&row[0])).collect();
        for (kind, counter) in FRAME_COUNTERS {
            let seen = kinds.iter().filter(|seen| **seen == kind).count() as u64;
            assert_eq!(seen, total(&self.shown, counter), "{counter}");
        }
    }

    /// Checks that the last neighbour list that each node sent matches its status.
    fn assert_neighbours(&self, lab: &Lab, tshark: &Tshark) {
        let fields = ["gossip.sender", "gossip.neighbours.peer", "gossip.neighbours.peer.port"];
        // Maps each sender to the nodes and ports in its list. A later packet replaces an earlier
        // one.
        let announced: BTreeMap<u32, (Vec<u32>, Vec<u32>)> = tshark
            .fields(&self.before("gossip.neighbours"), &fields)
            .iter()
            .map(|row| (row[0].parse().unwrap(), (numbers(&row[1]), numbers(&row[2]))))
            .collect();
        assert_eq!(announced.len() as u64, NODES);
        for node in self.shown["nodes"].as_array().unwrap() {
            let number = u32::try_from(node["node"].as_u64().unwrap()).unwrap();
            let (peers, ports) = announced[&number].clone();
            let listening: Vec<u32> =
                peers.iter().map(|peer| u32::from(lab.ports_origin()) + peer).collect();
            assert_eq!(ports, listening);
            let reported = node["status"]["peers"].as_array().unwrap();
            let mut reported: Vec<u64> =
                reported.iter().map(|peer| peer["node"].as_u64().unwrap()).collect();
            reported.sort_unstable();
            // A datagram may hold the complete list twice: with a heartbeat, and with a reply to
            // one.
            assert!(!peers.is_empty());
            for list in peers.chunks(reported.len()) {
                let mut list: Vec<u64> = list.iter().map(|peer| u64::from(*peer)).collect();
                list.sort_unstable();
                assert_eq!(list, reported);
            }
        }
    }
}

/// One rumor frame in tshark's JSON, with the sender and receiver of its datagram.
struct Rumor(Value);

impl Rumor {
    fn all(tshark: &Tshark, filter: &str) -> Vec<Self> {
        let output =
            tshark.read(&["-Y", filter, "-T", "json", "--no-duplicate-keys", "-J", "gossip"]);
        let packets: Vec<Value> = serde_json::from_str(&output).unwrap();
        let mut rumors = Vec::new();
        for packet in &packets {
            let datagram = &packet["_source"]["layers"]["gossip"];
            let frames = match &datagram["gossip.rumor"] {
                Value::Array(several) => several.clone(),
                one => vec![one.clone()],
            };
            for mut frame in frames {
                for field in ["gossip.sender", "gossip.receiver"] {
                    frame[field] = datagram[field].clone();
                }
                rumors.push(Self(frame));
            }
        }
        rumors
    }

    /// The field `gossip.rumor.NAME`.
    fn text(&self, name: &str) -> &str {
        self.0[format!("gossip.rumor.{name}")].as_str().unwrap()
    }

    fn number(&self, name: &str) -> u64 {
        self.field_number(&format!("gossip.rumor.{name}"))
    }

    /// Like [`Rumor::number`], but takes the full name of a field.
    fn field_number(&self, field: &str) -> u64 {
        let value = self.0[field].as_str();
        value.unwrap_or_else(|| panic!("no {field}: {}", self.0)).parse().unwrap()
    }

    fn path(&self) -> Vec<u64> {
        self.text("path").split(" ➜ ").map(|node| node.parse().unwrap()).collect()
    }

    /// The send time, in the format of the program's JSON.
    fn sent_at(&self) -> String {
        let months = "JanFebMarAprMayJunJulAugSepOctNovDec";
        let shown = self.text("sent_at").strip_suffix(" UTC").unwrap().replace(',', "");
        // tshark writes `Nov 22, 2026 16:06:05.123456789 UTC`, and pads a one-digit day with a
        // space.
        let [month, day, year, time] = *shown.split_whitespace().collect::<Vec<_>>() else {
            panic!("{shown}")
        };
        let month = months.find(month).unwrap() / 3 + 1;
        format!("{year}-{month:02}-{day:0>2}T{time}Z")
    }
}

/// Checks that each datagram's sender, and its receiver if known, match the UDP ports.
fn assert_addresses(lab: &Lab, tshark: &Tshark) {
    let fields = ["gossip.sender", "udp.srcport", "gossip.receiver", "udp.dstport"];
    let mut known = 0;
    for row in tshark.fields("gossip", &fields) {
        for (node, port) in [(&row[0], &row[1]), (&row[2], &row[3])] {
            if let Ok(node) = node.parse::<u16>() {
                known += 1;
                assert_eq!(port.parse::<u16>().unwrap(), lab.ports_origin() + node);
            }
        }
    }
    assert!(known > 100, "{known} known");
}

/// Injects faults and changes the network until every kind of frame has been captured.
fn provoke_every_kind(lab: &Lab, capture: &Capture) {
    let peer = lab.json("list-peers 8")["peers"][0]["node"].to_string();
    let silent = format!("inject-faults --from 8 --to {peer} --loss 100%");
    // Each stage has commands to run once, commands to repeat, and the frame kinds that they cause.
    let stages: [(&[&str], &[&str], &[u32]); 4] = [
        // A node that is silent for one neighbour only is probed directly and through others.
        (&[&silent], &[], &[kind::PROBE, kind::ANSWER, kind::PROBE_FOR, kind::VOUCH]),
        // Loss triggers repair.
        (
            &["heal-network", "inject-faults --loss 40%"],
            &["send-message 4 lossy"],
            &[kind::HAVE, kind::GOT, kind::WANT],
        ),
        // A node leaves, and catches up after a restart.
        (
            &["heal-network", "remove-node 8", "start-node 8"],
            &[],
            &[kind::RANGES, kind::OFFER, kind::LEAVE],
        ),
        // Rewiring drops links.
        (&[], &["rewire-network --min-peers 2 --max-peers 4"], &[kind::UNLINK]),
    ];
    for (once, repeated, kinds) in stages {
        once.iter().for_each(|line| drop(lab.ok(line)));
        capture.wait_for_kinds(kinds, || repeated.iter().for_each(|line| drop(lab.ok(line))));
    }
    let all: Vec<u32> = (0..FRAME_KIND_COUNT).collect();
    capture.wait_for_kinds(&all, || ());
}
