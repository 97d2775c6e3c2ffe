//! One node in a trace: whether it got the message, how, and why it does not tell.

use gossip_protocol::{Holding, MessageInfo, NodeId, Path, Wall};
use schemars::JsonSchema;
use serde::Serialize;

use super::{Away, NodeState, Said};

/// One node, and the fate of the message there.
#[derive(Clone, Debug, PartialEq, Serialize, JsonSchema)]
pub struct TraceNode {
    /// Its number.
    pub node: NodeId,
    /// How it is seen from outside, now.
    pub state: NodeState,
    /// When it was paused or gone since the message was sent, as far as commands did it.
    pub away: Vec<Away>,
    /// The fewest links in use between the origin and here; `None` where there is no way.
    pub distance: Option<u32>,
    /// Whether it got the message.
    pub has: Has,
    /// How it got the message, by its own word.
    pub receipt: Option<Receipt>,
    /// The same by the word of others, for a node that does not tell; or that tells of a later copy, as it was started
    /// again since.
    pub passed_on: Option<PassedOn>,
    /// Why it does not tell that it has it, as far as known; `None` where it does.
    #[serde(rename = "why")]
    pub lacks: Option<Lacks>,
}

/// Whether a node got a message.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum Has {
    /// It did not: it says so, or was paused or gone from before the sending until now.
    No,
    /// It cannot be asked, or has forgotten.
    Unknown,
    /// It did: it says so, or others got the message from it.
    Yes,
}

/// Others' account of a node that passed the message on.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, JsonSchema)]
pub struct PassedOn {
    /// When it had the message at the latest, in microseconds after the sending: another node had it from
    /// there by then. `None` where that was no first copy: nobody notes when others come.
    pub by_us: Option<f64>,
    /// The node that it got the first copy from; `None` at the origin, and where a long path was cut.
    pub from: Option<NodeId>,
    /// The links that this copy crossed.
    pub hops: u32,
}

/// How a node got the message.
#[derive(Clone, Debug, PartialEq, Serialize, JsonSchema)]
pub struct Receipt {
    /// How long after the sending, in microseconds, by the wall clocks of both ends; 0 if they
    /// disagree, and at the origin.
    pub after_us: f64,
    /// The node that sent the first copy; `None` at the origin.
    pub from: Option<NodeId>,
    /// The links that copy crossed.
    pub hops: u32,
    /// The nodes it passed, from the origin to this one; `None` where a long path was cut.
    pub path: Path,
    /// How many copies' paths the node kept.
    #[serde(rename = "path_count")]
    pub paths: u32,
    /// The hops of the longest of these.
    pub hops_max: u32,
    /// Flood copies it sent.
    pub copies_sent: u32,
    /// Those of them that held the text. The others went to neighbours that had sent it here.
    pub texts_sent: u32,
    /// Copies it sent because they were asked for.
    pub repairs_sent: u32,
    /// Copies that it received, the first included.
    pub copies_received: u32,
    /// The bytes of all copies it sent, as frames.
    pub bytes_sent: u64,
    /// Whether the first copy, or one it descends from, was sent by repair.
    pub repaired: bool,
}

/// Why a node is not known to have a message.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum Lacks {
    /// It knows of it and holds it no more, or never took it: a limit stood in the way.
    Evicted,
    /// No link in use leads to anybody who has it, and one would if faults, such as a partition, let
    /// everything through.
    CutOff,
    /// No link leads to anybody who has it.
    Unlinked,
    /// Links in use lead to somebody who has it. It will get it, unless every way leads through
    /// a node that is paused or silent: then once that one answers again.
    NotYet,
    /// The same where repair is off: nobody sends it again what was lost, or passed over.
    Missed,
    /// It had it, was started again since, and does not have it back.
    Restarted,
    /// Its process is stopped, so it cannot be asked.
    Paused,
    /// Its process is there, and it did not answer.
    Silent,
    /// Its process is gone.
    Down,
    /// It was told to leave.
    Removed,
}

impl Lacks {
    /// Whether the node may have the message all the same.
    fn is_untold(self) -> bool {
        !matches!(self, Self::CutOff | Self::Unlinked | Self::NotYet | Self::Missed)
    }

    /// In a few words.
    pub fn words(self) -> &'static str {
        match self {
            Self::Evicted => "evicted: had it, or was not allowed to take it, by one of its limits",
            Self::CutOff => "cut off by a fault",
            Self::Unlinked => "no link leads to a node that has it",
            Self::NotYet => "not yet",
            Self::Missed => "no copy came, and repair is off: it may never get one",
            Self::Restarted => "started again since, and without it",
            Self::Paused => "paused, so it cannot be asked",
            Self::Silent => "did not answer",
            Self::Down => "down",
            Self::Removed => "removed",
        }
    }
}

impl TraceNode {
    /// Decides whether it got the message, by what others say of it, and whether it says that it never met it.
    pub(super) fn settle(&mut self, passed_on: Option<PassedOn>, never_met: bool) {
        self.has = match self.lacks {
            None => Has::Yes,
            Some(lacks) if passed_on.is_some() => {
                // Only a new start makes a node that can be asked forget that it ever met a message.
                self.lacks = Some(if lacks.is_untold() { lacks } else { Lacks::Restarted });
                Has::Yes
            }
            Some(lacks) if never_met || !lacks.is_untold() => Has::No,
            Some(_) if self.away.iter().any(|away| away.span.is_all_along()) => Has::No,
            Some(_) => Has::Unknown,
        };
        let told_us = self.receipt.as_ref().map(|receipt| receipt.after_us);
        self.passed_on = passed_on.filter(|passed| {
            told_us.is_none_or(|told_us| passed.by_us.is_some_and(|by_us| by_us < told_us))
        });
    }

    /// When it first got the message, in microseconds after the sending, and over how many links. By the word of others
    /// it is the latest possible time, or none.
    pub fn arrival(&self) -> Option<(Option<f64>, u32)> {
        let told = || self.receipt.as_ref().map(|told| (Some(told.after_us), told.hops));
        self.passed_on.map(|passed| (passed.by_us, passed.hops)).or_else(told)
    }

    /// The node that its first copy came from.
    pub fn from(&self) -> Option<NodeId> {
        self.passed_on.map_or_else(|| self.receipt.as_ref()?.from, |passed| passed.from)
    }
}

impl Receipt {
    pub(super) fn of(info: &MessageInfo, sent_at: Wall) -> Self {
        let first = info.paths.first();
        let path = first.map(|first| first.path.clone()).unwrap_or_default();
        // The node itself ends the path; before it stands the sender of the copy.
        let from = path.len().checked_sub(2).and_then(|at| path[at]);
        let hops_max = info.paths.iter().map(|path| path.hops).max().unwrap_or(0);
        Self {
            after_us: info.received_at.since(sent_at).as_nanos() as f64 / 1e3,
            from,
            hops: info.hops,
            path,
            paths: u32::try_from(info.paths.len()).unwrap_or(u32::MAX),
            hops_max,
            copies_sent: info.copies_sent,
            texts_sent: info.texts_sent,
            repairs_sent: info.repairs_sent,
            copies_received: info.copies_received,
            bytes_sent: info.bytes_sent,
            repaired: info.repaired,
        }
    }
}

/// Why a node does not have what others have: whether a way leads to one of them, and whether one would but for faults.
pub(super) fn lacks(said: &Said, (linked, linked_but_for_faults): (bool, bool)) -> Lacks {
    match (said.state, &said.holding) {
        (NodeState::Removed, _) => Lacks::Removed,
        (NodeState::Down, _) => Lacks::Down,
        (NodeState::Paused, _) => Lacks::Paused,
        (NodeState::Silent, _) | (NodeState::Up, None) => Lacks::Silent,
        (NodeState::Up, Some(Holding::Gone)) => Lacks::Evicted,
        (NodeState::Up, Some(_)) if linked => Lacks::NotYet,
        (NodeState::Up, Some(_)) if linked_but_for_faults => Lacks::CutOff,
        (NodeState::Up, Some(_)) => Lacks::Unlinked,
    }
}
