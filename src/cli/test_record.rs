//! A network record for unit tests.

use gossip_protocol::{Key, NodeId};
use gossip_sim::topology::Kind;

use crate::network::{NodeRecord, ProcessId, Record, Settings};

/// Two nodes of a ring.
pub(crate) fn record() -> Record {
    let node = |number: u32| NodeRecord {
        node: NodeId(number),
        addr: ([127, 0, 0, 1], 7000 + u16::try_from(number).unwrap()).into(),
        incarnation: 1,
        process: ProcessId { pid: 100 + number, started: 1 },
        removed: false,
        peers: vec![NodeId(3 - number)],
    };
    Record {
        history: Default::default(),
        version: 1,
        name: "default".into(),
        kind: Some(Kind::Circular),
        seed: 42,
        particulars: Default::default(),
        key: Key([7; 32]),
        ports_origin: 7000,
        started_at: 1_785_499_402_000_000_000,
        place: String::new(),
        host: String::new(),
        settings: Settings::default(),
        rewired: None,
        faults: Vec::new(),
        nodes: vec![node(1), node(2)],
    }
}
