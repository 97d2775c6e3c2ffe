//! Streams the events of all nodes, for `watch-network` and `start-network --foreground`.
//!
//! Nothing is polled: nodes push their events, and inotify reports changes to the network's record.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use crossbeam_channel::{Receiver, Sender, after, bounded, never, select};
use gossip_node::runtime::clock;
use gossip_protocol::{Event, MessageId, NodeId, NodeRanges, Wall};

use crate::api::{self, Happened};
use crate::cli::args;
use crate::cli::args::node_choice::{self, NodeSet};
use crate::cli::interrupt::{self, Interrupt};
use crate::cli::render::event_line::{Form, Kind, Line};
use crate::cli::render::time::TimeZone;
use crate::cli::{Error, Global, output};
use crate::network::query;
use crate::network::{self, ProcessId, Record, StateDir, TooFewFiles, Trouble};

mod follow;
mod history;
mod reorder;
mod whole_text;

use follow::Update;
pub(crate) use follow::yield_to_nodes;
use whole_text::WholeTexts;

/// The capacity of the event queue. Further events are dropped and counted.
const WAITING_MAX: usize = 16_384;
/// About how many bytes are written at once.
const BATCH_BYTES: usize = 512 << 10;
/// The approximate length of an event line without its message text.
const LINE_BYTES: usize = 60;
/// How long lines accumulate between writes.
const PAUSE: Duration = Duration::from_millis(100);

#[derive(Clone, Debug, Default, clap::Args)]
pub(crate) struct Filter {
    /// Exit after COUNT events
    #[arg(short = 'n', long, value_name = "COUNT")]
    #[arg(value_parser = args::integer::<u64>(1..))]
    count: Option<u64>,

    /// Show only events at these nodes, such as 4, 4-6, 1,3 or a name
    #[arg(long, value_name = "NODES", value_parser = node_choice::set)]
    node: Option<NodeSet>,

    /// The numbers of those nodes, once [`Filter::resolved`] has looked them up.
    #[arg(skip)]
    numbers: Option<NodeRanges>,

    /// Show only events about this message
    #[arg(long, value_name = "ID")]
    message: Option<MessageId>,

    /// Show only these kinds of event, comma-separated
    #[arg(long, value_name = "KIND", value_delimiter = ',')]
    kind: Vec<Kind>,

    /// Whether to leave out the events that have the text of a message.
    #[arg(skip)]
    pub(crate) hides_payloads: bool,
}

impl Filter {
    /// Looks up the nodes of `--node`. Without this step, the filter shows all nodes.
    pub(crate) fn resolved(&self, global: &Global) -> Result<Self, Error> {
        let numbers = self.node.as_ref().map(|nodes| nodes.local(global)).transpose()?;
        Ok(Self { numbers, ..self.clone() })
    }

    /// Whether a line passes all filters. Faults concern every node, and lost events may have been
    /// of any kind.
    fn shows(&self, line: &Line) -> bool {
        let matches_node = self.numbers.as_ref().zip(line.node).is_none_or(|(ranges, node)| {
            ranges.iter().any(|(first, last)| (*first..=*last).contains(&node.0))
        });
        let is_kind = self.kind.is_empty() || self.kind.contains(&line.kind());

        let id = match &line.what {
            Happened::Gap { gap } => {
                return matches_node && is_kind && self.message.is_none_or(|id| covers(gap, id));
            }
            Happened::Lost { .. } => return matches_node,
            Happened::Accepted { .. } | Happened::Delivered { .. } if self.hides_payloads => {
                return false;
            }
            Happened::Accepted { id, .. }
            | Happened::Delivered { id, .. }
            | Happened::MessageStuck { id, .. } => id,
            _ => "",
        };

        // `8.1` stands for `8.1@2`, too, because the incarnation of a manually started node is
        // unknown.
        let matches_id = |wanted: String| id == wanted || id.starts_with(&(wanted + "@"));
        matches_node && is_kind && self.message.is_none_or(|wanted| matches_id(wanted.to_string()))
    }
}

/// Whether a gap includes a message. An id without an incarnation stands for any.
fn covers(gap: &api::Gap, id: MessageId) -> bool {
    let Ok(first) = gap.first.parse::<MessageId>() else { return false };
    let is_sender = id.origin == first.origin
        || (id.origin.node == first.origin.node && id.origin.incarnation == 1);
    is_sender && id.sequence.checked_sub(first.sequence).is_some_and(|offset| offset < gap.count)
}

/// Prints events until a signal arrives, the count is reached, stdout is closed or no node is left.
/// `ready` formats the note printed once all running nodes are subscribed to, given their number.
pub(crate) fn watch(
    global: &Global,
    interrupt: &Interrupt,
    filter: &Filter,
    ready: &dyn Fn(u64) -> String,
) -> Result<(), Error> {
    let state = StateDir::from_env()?;
    // Watch before loading the record, so that no change is missed. If a notification is lost, new
    // nodes are still discovered through their neighbours' events.
    let mut changes = state.changes(&global.network)?;
    let changes = interrupt::notices("changes", move || changes.wait());
    let record = state.load(&global.network)?;
    allow_connections(&record, 0)?;
    let reader_left = output::reader_left();

    let expected = record.nodes.iter().filter(|node| record.is_running(node)).count();
    if expected == 0 {
        return Err(query::QueryError::no_response(&record).into());
    }

    let (sender, updates) = bounded(WAITING_MAX);
    let mut watch = Watch {
        global,
        ready,
        filter,
        form: Form {
            json: global.json,
            zone: TimeZone::system(),
            style: output::style(),
            digits: 1,
        },
        waiting: Vec::new(),
        texts: WholeTexts::default(),
        troubles: record.history.troubles.clone(),
        sender,
        followed: BTreeMap::new(),
        left: filter.count.unwrap_or(u64::MAX),
        expected,
        joined: 0,
        stranger: false,
    };

    watch.follow(record)?;
    watch.run_until_done(&state, &updates, [&changes, &reader_left], interrupt)
}

struct Watch<'a> {
    global: &'a Global,
    ready: &'a dyn Fn(u64) -> String,
    filter: &'a Filter,
    form: Form,
    /// Lines that are not shown yet: a few batches at most.
    waiting: Vec<Line>,
    texts: WholeTexts,
    /// The network's history, as it was last seen.
    troubles: Vec<Trouble>,
    /// The channel that all follower threads send to.
    sender: Sender<(NodeId, Update)>,
    /// The nodes that are followed.
    followed: BTreeMap<NodeId, ProcessId>,
    /// How many more events to show.
    left: u64,
    /// The number of initial subscriptions that are still pending.
    expected: usize,
    /// The number of initial subscriptions that succeeded.
    joined: u64,
    /// An event mentioned a node that is not followed.
    stranger: bool,
}

impl Watch<'_> {
    fn run_until_done(
        &mut self,
        state: &StateDir,
        updates: &Receiver<(NodeId, Update)>,
        [changes, reader_left]: [&Receiver<()>; 2],
        interrupt: &Interrupt,
    ) -> Result<(), Error> {
        // Events accumulate during a pause, so that writes are few and large.
        let mut pause = None;
        let no_pause = never();
        let nothing = never();
        loop {
            select! {
                recv(interrupt.signals) -> _ => {}
                recv(reader_left) -> _ => return Ok(()),
                recv(changes) -> _ => self.look_for_nodes(state)?,
                recv(if pause.is_none() { updates } else { &nothing }) -> first => self.take(first),
                recv(pause.as_ref().unwrap_or(&no_pause)) -> _ => {
                    pause = None;
                    self.take(updates.try_iter());
                    self.show(clock::now().wall, interrupt)?;
                }
            }

            if self.stranger {
                self.look_for_nodes(state)?;
            }
            if interrupt.seen() || self.left == 0 || self.followed.is_empty() {
                break;
            }
            if pause.is_none() && !self.waiting.is_empty() {
                pause = Some(after(PAUSE));
            }
        }

        // Drain the events that are already queued.
        let mut rest = updates.try_iter().take(updates.len()).peekable();
        while rest.peek().is_some() {
            self.take(&mut rest);
        }
        self.show(Wall(u64::MAX), interrupt)?;

        if self.followed.is_empty() {
            output::note("no node is left");
        }
        Ok(())
    }

    /// Follows each running node in the record that is not followed yet.
    fn follow(&mut self, record: Record) -> Result<(), Error> {
        self.form.digits = record.nodes.last().map_or(1, |last| last.node.to_string().len());
        let record = Arc::new(record);
        self.texts.record = Some(Arc::clone(&record));
        for node in record.nodes.iter().filter(|node| record.is_running(node)) {
            if self.followed.get(&node.node) != Some(&node.process) {
                follow::start(&record, node, &self.sender)?;
                self.followed.insert(node.node, node.process);
            }
        }
        Ok(())
    }

    /// Queues lines for updates, up to about one batch.
    fn take(&mut self, updates: impl IntoIterator<Item = (NodeId, Update)>) {
        let begins = self.expected > 0;
        let mut bytes = 0;
        for (node, update) in updates {
            bytes += LINE_BYTES;
            if let Update::Event { event, .. } = &update {
                bytes += event.payload().len();
            }
            let line = self.line(node, &update);
            self.waiting.extend(line);
            if bytes >= BATCH_BYTES {
                break;
            }
        }

        if begins && self.expected == 0 && self.joined > 0 {
            output::note(&(self.ready)(self.joined));
        }
    }

    /// Writes the lines that are due at this time.
    fn show(&mut self, now: Wall, interrupt: &Interrupt) -> Result<(), Error> {
        let mut text = String::new();
        for mut line in reorder::due(&mut self.waiting, now) {
            if self.left > 0 && self.filter.shows(&line) {
                let is_remark =
                    matches!(line.what, Happened::Joined | Happened::Gone | Happened::Lost { .. });
                self.left -= u64::from(!is_remark);
                if self.form.json && !interrupt.seen() {
                    self.texts.complete(&mut line);
                }
                text.push_str(&self.form.text(line));
                if text.len() > BATCH_BYTES {
                    output::result_until(&std::mem::take(&mut text), interrupt)?;
                }
            }
        }
        output::result_until(&text, interrupt)
    }

    /// Applies an update and returns its line, if any.
    fn line(&mut self, node: NodeId, update: &Update) -> Option<Line> {
        Some(match update {
            Update::Followed(_) if self.expected > 0 => {
                self.expected -= 1;
                self.joined += 1;
                return None;
            }
            Update::Followed(at) => Line::new(*at, node, Happened::Joined, "joined"),
            Update::Gone(process, at) => {
                self.expected = self.expected.saturating_sub(1);
                // The node may have restarted, in which case it is followed again.
                self.followed.retain(|other, life| *other != node || life != process);
                Line::new(*at, node, Happened::Gone, "is gone")
            }
            Update::Gap(at, gap) => Line::gap(*at, node, gap),
            Update::Lost(lost) => Line::lost(clock::now().wall, node, *lost),
            Update::Event { at, event, payload_bytes } => {
                // For example, a node that was paused when the command started.
                if let Event::PeerAlive { node } | Event::LinkMade { node } = event {
                    self.stranger |= !self.followed.contains_key(node);
                }
                Line::of_excerpt(*at, node, event, *payload_bytes)
            }
        })
    }

    /// Follows new and restarted nodes, and queues events for changes to the record's history.
    fn look_for_nodes(&mut self, state: &StateDir) -> Result<(), Error> {
        self.stranger = false;
        // If the record is unreadable or gone, keep following the known nodes.
        let Ok(record) = state.load(&self.global.network) else { return Ok(()) };
        self.waiting.extend(history::between(&self.troubles, &record.history.troubles));
        self.troubles.clone_from(&record.history.troubles);
        allow_connections(&record, self.followed.len())?;
        self.follow(record)
    }
}

/// Raises the limit on open files, of which each watched node takes one. `open` of them have theirs.
pub(crate) fn allow_connections(record: &Record, open: usize) -> Result<(), Error> {
    let nodes = record.nodes.len();
    network::allow_files(nodes.saturating_sub(open) as u64).map_err(
        |TooFewFiles { needed, limit }| {
            Error::failed(
                format!("cannot watch {nodes} nodes at once"),
                format!("{needed} open files are needed, but the limit is {limit}"),
                format!("`ulimit -n {needed}` raises that limit"),
            )
        },
    )
}
