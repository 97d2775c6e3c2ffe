//! Scripts: messages and faults at given nodes and times. Not a stable API.
//!
//! The playground records the user's actions as a script. Shared URLs and saved experiment files
//! store scripts, so later versions must still be able to parse the serialized form.

use std::time::Duration;

use gossip_protocol::{Effect, FaultRule, NodeRanges, StrategyChoice};
use serde::{Deserialize, Serialize};

use crate::simulator::Life;

/// The most steps in a script.
pub(crate) const STEPS_MAX: usize = 500;
/// The most faults that may be active at once. A network of real processes has the same limit.
const FAULTS_MAX: usize = 64;
/// The longest text of a message, in bytes.
pub const TEXT_BYTES_MAX: usize = 1_000;
/// The longest delay of a link or a fault, in milliseconds.
pub(crate) const DELAY_MS_MAX: u32 = 10_000;

/// An operation and its time.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub struct Step {
    /// Milliseconds since the start of the run.
    pub at_ms: u32,
    /// What to do.
    #[serde(flatten)]
    pub operation: Operation,
}

/// What a user can do to a network. Lists of nodes are in ascending order.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(tag = "do", rename_all = "kebab-case", deny_unknown_fields)]
#[expect(missing_docs, reason = "the variants describe their fields")]
pub enum Operation {
    /// Broadcast a text from a node.
    Send { node: u32, text: String },
    /// Crash nodes.
    Kill { nodes: Vec<u32> },
    /// Restart crashed nodes.
    Start { nodes: Vec<u32> },
    /// Suspend nodes.
    Pause { nodes: Vec<u32> },
    /// Resume paused nodes.
    Resume { nodes: Vec<u32> },
    /// Add loss or delay to links.
    Degrade(Degradation),
    /// Cut nodes off from all others.
    Partition { nodes: Vec<u32> },
    /// Remove all partitions, loss and added delay.
    Heal {},
    /// Change the strategy of all nodes.
    SetStrategy { strategy: StrategyText },
    /// Drop one datagram. Datagrams are numbered from 1 in the order of sending.
    Drop { datagram: u64 },
}

/// A fault on the links among some nodes, in both directions.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default, rename_all = "kebab-case", deny_unknown_fields)]
pub struct Degradation {
    /// The nodes; empty means all.
    pub nodes: Vec<u32>,
    /// The percentage of datagrams to drop.
    pub loss_percent: u8,
    /// The delay to add.
    pub delay_ms: u32,
}

/// A strategy that is serialized as it is typed, such as `push:fanout=4`, or only its name if it
/// has the defaults.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct StrategyText(pub StrategyChoice);

/// Why a script is invalid.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ScriptError {
    /// It has too many steps.
    #[error("there are more than {STEPS_MAX} actions")]
    TooLong,
    /// A step is earlier than the one before.
    #[error("the actions are not in order of time")]
    Unordered,
    /// A step comes after the time limit.
    #[error("an action at {0} ms is after the time limit")]
    TooLate(u32),
    /// A node does not exist.
    #[error("node {0} does not exist")]
    UnknownNode(u32),
    /// A sender is down or paused.
    #[error("node {0} is not running when it should send")]
    SenderDown(u32),
    /// Too many faults are active at once, because no heal comes between them.
    #[error("at most {FAULTS_MAX} faults can be active at once")]
    TooManyFaults,
    /// A list of nodes is empty or not ascending.
    #[error("a list of nodes must be in ascending order, and not empty")]
    NodeList,
    /// A partition has all nodes on one side.
    #[error("a partition must leave some nodes on the other side")]
    OneSided,
    /// A text is empty, exceeds [`TEXT_BYTES_MAX`], or cannot be an argument of a command.
    #[error("a text must have 1 to {TEXT_BYTES_MAX} bytes without NUL, and not be just `-`")]
    Text,
    /// A [`Degradation`] is out of range or does nothing.
    #[error("a fault needs a loss of 1 to 100 % or a delay of 1 to {DELAY_MS_MAX} ms")]
    Degradation,
}

/// Validates a script for a network of `nodes` nodes that runs for `time_limit`.
///
/// # Errors
///
/// Returns the first mistake.
pub fn check(script: &[Step], nodes: u32, time_limit: Duration) -> Result<(), ScriptError> {
    if script.len() > STEPS_MAX {
        return Err(ScriptError::TooLong);
    }
    if !script.is_sorted_by_key(|step| step.at_ms) {
        return Err(ScriptError::Unordered);
    }
    if let Some(last) = script.last().filter(|last| last.at() > time_limit) {
        return Err(ScriptError::TooLate(last.at_ms));
    }

    let all: Vec<u32> = (1..=nodes).collect();
    let mut node_states = vec![Life::Up; all.len()];
    let mut fault_count = 0;
    for Step { operation, .. } in script {
        operation.check(&all)?;

        // Moves each of `nodes` whose state is in `from` to the state `to`.
        let mut change = |nodes: &[u32], from: &[Life], to| {
            for index in nodes.iter().map(|node| *node as usize - 1) {
                node_states[index] =
                    if from.contains(&node_states[index]) { to } else { node_states[index] };
            }
        };

        match operation {
            Operation::Kill { nodes } => change(nodes, &[Life::Up, Life::Paused], Life::Crashed),
            Operation::Start { nodes } => change(nodes, &[Life::Crashed], Life::Up),
            Operation::Pause { nodes } => change(nodes, &[Life::Up], Life::Paused),
            Operation::Resume { nodes } => change(nodes, &[Life::Paused], Life::Up),
            Operation::Send { node, .. } if node_states[*node as usize - 1] != Life::Up => {
                return Err(ScriptError::SenderDown(*node));
            }
            Operation::Degrade(_) | Operation::Partition { .. } if fault_count == FAULTS_MAX => {
                return Err(ScriptError::TooManyFaults);
            }
            Operation::Degrade(_) | Operation::Partition { .. } => fault_count += 1,
            Operation::Heal {} => fault_count = 0,
            _ => {}
        }
    }
    Ok(())
}

/// The number of messages in a script.
#[must_use]
pub fn message_count(script: &[Step]) -> u32 {
    script.iter().filter(|step| matches!(step.operation, Operation::Send { .. })).count() as u32
}

/// The numbers of the datagrams that a script drops.
pub(super) fn dropped(script: &[Step]) -> impl Iterator<Item = u64> {
    script.iter().filter_map(|step| match step.operation {
        Operation::Drop { datagram } => Some(datagram),
        _ => None,
    })
}

impl Step {
    /// The time since the start of the run.
    #[must_use]
    pub fn at(&self) -> Duration {
        Duration::from_millis(self.at_ms.into())
    }
}

impl Operation {
    /// Validates the operation for a network of the nodes in `all`, which is sorted.
    ///
    /// # Errors
    ///
    /// Returns the first mistake.
    pub fn check(&self, all: &[u32]) -> Result<(), ScriptError> {
        let check_nodes = |nodes: &[u32]| {
            if nodes.is_empty() || !nodes.is_sorted_by(|a, b| a < b) {
                return Err(ScriptError::NodeList);
            }
            let unknown = nodes.iter().find(|node| all.binary_search(node).is_err());
            unknown.map_or(Ok(()), |node| Err(ScriptError::UnknownNode(*node)))
        };

        match self {
            Self::Send { text, .. }
                if !(1..=TEXT_BYTES_MAX).contains(&text.len())
                    || text.contains('\0')
                    || text == "-" =>
            {
                Err(ScriptError::Text)
            }
            Self::Send { node, .. } => check_nodes(&[*node]),
            Self::Partition { nodes } if nodes == all => Err(ScriptError::OneSided),
            Self::Kill { nodes }
            | Self::Start { nodes }
            | Self::Pause { nodes }
            | Self::Resume { nodes }
            | Self::Partition { nodes } => check_nodes(nodes),
            Self::Degrade(Degradation { nodes, loss_percent, delay_ms }) => {
                let is_in_range = *loss_percent <= 100 && *delay_ms <= DELAY_MS_MAX;
                if !is_in_range || (*loss_percent, *delay_ms) == (0, 0) {
                    return Err(ScriptError::Degradation);
                }
                if nodes.is_empty() { Ok(()) } else { check_nodes(nodes) }
            }
            Self::Heal {} | Self::SetStrategy { .. } | Self::Drop { .. } => Ok(()),
        }
    }

    /// The arguments of the `gossip` command that does this to a network of the nodes in `all`.
    /// There is none for [`Operation::Drop`].
    #[must_use]
    pub fn arguments(&self, all: &[u32]) -> Option<Vec<String>> {
        let command_for = |command: &str, nodes: &[u32]| vec![command.into(), list(nodes)];
        Some(match self {
            Self::Send { node, text } => {
                let separator = text.starts_with('-').then(|| "--".into());
                let start = command_for("send-message", &[*node]).into_iter();
                start.chain(separator).chain([text.clone()]).collect()
            }
            Self::Kill { nodes } => command_for("kill-node", nodes),
            Self::Start { nodes } => command_for("start-node", nodes),
            Self::Pause { nodes } => command_for("pause-node", nodes),
            Self::Resume { nodes } => command_for("resume-node", nodes),
            Self::Degrade(Degradation { nodes, loss_percent, delay_ms }) => {
                let options = [
                    (!nodes.is_empty(), "--from", list(nodes)),
                    (!nodes.is_empty(), "--to", list(nodes)),
                    (*loss_percent > 0, "--loss", format!("{loss_percent}%")),
                    (*delay_ms > 0, "--delay", format!("{delay_ms}ms")),
                ];
                let given = options.into_iter().filter(|(is_given, ..)| *is_given);
                let words = given.flat_map(|(_, option, value)| [option.into(), value]);
                std::iter::once("inject-faults".into()).chain(words).collect()
            }
            Self::Partition { nodes } => {
                vec!["partition-network".into(), list(nodes), list(&others(nodes, all))]
            }
            Self::Heal {} => vec!["heal-network".into()],
            Self::SetStrategy { strategy } => vec!["set-strategy".into(), (*strategy).into()],
            Self::Drop { .. } => return None,
        })
    }

    /// The operation as a shell command, or as a comment if there is none.
    #[must_use]
    pub fn command(&self, all: &[u32]) -> String {
        match (self, self.arguments(all)) {
            (Self::Drop { datagram }, _) => format!("# drop datagram {datagram}; simulator only"),
            (_, arguments) => command_line(&arguments.unwrap_or_default()),
        }
    }
}

impl Degradation {
    /// The fault rule that applies it.
    #[must_use]
    pub(crate) fn rule(&self) -> FaultRule {
        let loss = f64::from(self.loss_percent) / 100.0;
        let delay = Duration::from_millis(self.delay_ms.into());
        let effect = Effect { loss, delay, ..Effect::default() };
        FaultRule { from: ranges(&self.nodes), to: ranges(&self.nodes), effect }
    }
}

impl TryFrom<String> for StrategyText {
    type Error = gossip_protocol::StrategyError;

    fn try_from(text: String) -> Result<Self, Self::Error> {
        text.parse().map(Self)
    }
}

impl From<StrategyText> for String {
    fn from(strategy: StrategyText) -> Self {
        let name = strategy.0.name();
        if name.parse() == Ok(strategy.0) { name.into() } else { strategy.0.to_string() }
    }
}

/// A `gossip` command with these arguments, quoted for a POSIX shell.
#[must_use]
pub fn command_line(arguments: &[String]) -> String {
    arguments.iter().fold("gossip".into(), |line, word| format!("{line} {}", shell_word(word)))
}

/// Quotes `text`, if necessary, so that a POSIX shell reads it as one word. Not a stable API.
#[doc(hidden)]
#[must_use]
pub fn shell_word(text: &str) -> String {
    let is_plain = |c: char| c.is_ascii_alphanumeric() || "%+,-./:=@_".contains(c);
    // zsh expands a word that starts with `=`.
    if !text.is_empty() && text.chars().all(is_plain) && !text.starts_with('=') {
        return text.to_owned();
    }
    format!("'{}'", text.replace('\'', r"'\''"))
}

/// The nodes of `all` that are not in the sorted list `nodes`.
pub(crate) fn others(nodes: &[u32], all: &[u32]) -> Vec<u32> {
    all.iter().copied().filter(|node| nodes.binary_search(node).is_err()).collect()
}

/// Compresses sorted node numbers into ranges.
pub(crate) fn ranges(nodes: &[u32]) -> NodeRanges {
    let runs = nodes.chunk_by(|a, b| a + 1 == *b);
    runs.map(|run| (run[0], run[run.len() - 1])).collect()
}

/// Formats sorted node numbers as `1-8,12`.
fn list(nodes: &[u32]) -> String {
    let range = |(first, last): (u32, u32)| match first == last {
        true => first.to_string(),
        false => format!("{first}-{last}"),
    };
    ranges(nodes).into_iter().map(range).collect::<Vec<_>>().join(",")
}
