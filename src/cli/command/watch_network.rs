//! `watch-network`: what happens at every node, as it happens, until somebody has seen enough.
//!
//! The nodes push their events. Which nodes there are, the network's record says, whose changes
//! the system tells of; so nothing here asks again and again.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use crossbeam_channel::{Receiver, Sender, after, bounded, never, select};
use gossip_node::runtime::clock;
use gossip_protocol::{Event, MessageId, NodeId, Wall};

use crate::api::Happened;
use crate::cli::args::{self, Nodes};
use crate::cli::follow::{self, Told};
use crate::cli::interrupt::{self, Interrupt};
use crate::cli::render::count;
use crate::cli::render::event_line::{Form, Kind, Line};
use crate::cli::render::time_text::TimeZone;
use crate::cli::{Error, Global, output};
use crate::network::query;
use crate::network::{self, ProcessId, Record, StateDir, TooFewFiles, Trouble};

mod acts;
mod window;

pub(crate) const EXAMPLES: &str = "\
Examples:
  gossip watch-network
  gossip watch-network --node 1-4 --kind peer,link
  gossip watch-network --message 8.1 --count 16
  gossip watch-network --json | jq -c 'select(.event == \"delivered\") | [.node, .id, .hops]'

One line for each event: a message accepted or delivered (with its hops, and the time since its
sending), a peer suspected, dead, heard from (again) or gone, a link made or given up, a limit hit
for the first time; and what commands do: faults, heals, pauses, kills and starts. Nodes that are
added or started later are watched, too. With --json each line is a document, with all of a long text.

Nodes push what happens, and never wait for subscribers: on a busy machine watching comes last.
Events that come too fast are not shown, and a line says how many they were. Ctrl-C ends it.";

/// How many events may wait to be written. Further ones are lost, and counted.
const WAITING_MAX: usize = 16_384;
/// About how many bytes are written at once.
const BATCH_BYTES: usize = 512 << 10;
/// How long the line of an event is, about, without the text of a message.
const LINE_BYTES: usize = 60;
/// How long to let lines gather before the next are written.
const PAUSE: Duration = Duration::from_millis(100);

#[derive(Debug, Default, clap::Args)]
pub(crate) struct Args {
    /// End after this many events
    #[arg(short = 'n', long, value_name = "COUNT")]
    #[arg(value_parser = clap::value_parser!(u64).range(1..))]
    count: Option<u64>,

    /// Only what happens at these nodes: 4, 4-6 or 1,3
    #[arg(long, value_name = "NODES", value_parser = args::nodes)]
    node: Option<Nodes>,

    /// Only what happens to this message
    #[arg(long, value_name = "ID")]
    message: Option<MessageId>,

    /// Only events of these kinds, with commas between them
    #[arg(long, value_name = "KIND", value_delimiter = ',')]
    kind: Vec<Kind>,
}

impl Args {
    /// Whether a line passes all filters. Faults concern every node, and lost events may have been of any kind.
    fn shows(&self, line: &Line) -> bool {
        let is_there = self.node.as_ref().zip(line.node).is_none_or(|(Nodes(ranges), node)| {
            ranges.iter().any(|(first, last)| (*first..=*last).contains(&node.0))
        });
        let id = match &line.what {
            Happened::Lost { .. } => return is_there,
            Happened::Accepted { id, .. }
            | Happened::Delivered { id, .. }
            | Happened::MessageStuck { id, .. } => id,
            _ => "",
        };
        // `8.1` stands for `8.1@2`, too: nobody knows the incarnation of a node that is run by hand.
        let is_meant = |wanted: String| id == wanted || id.starts_with(&(wanted + "@"));
        is_there
            && self.message.is_none_or(|wanted| is_meant(wanted.to_string()))
            && (self.kind.is_empty() || self.kind.contains(&line.kind()))
    }
}

/// Shows events until Ctrl-C, or until there were enough of them.
pub(crate) fn run(global: &Global, args: &Args) -> Result<(), Error> {
    StateDir::from_env()?.load(&global.network)?;
    follow::yield_to_nodes();
    let ready = |followed| {
        let nodes = count(followed, "node");
        format!("watching {nodes} of network {}; Ctrl-C ends it", global.network)
    };
    watch(global, &interrupt::watch()?, args, &ready)
}

/// Shows events until a signal comes, until there were enough of them, until nobody reads any
/// more, or until no node is left. `ready` says, of the number of nodes, that all of those that
/// run are heard from now on.
pub(crate) fn watch(
    global: &Global,
    interrupt: &Interrupt,
    args: &Args,
    ready: &dyn Fn(u64) -> String,
) -> Result<(), Error> {
    let state = StateDir::from_env()?;
    // First the changes, then the record: so none is missed in between.
    // Without news of it, nodes that come later are met by what others say of them.
    let mut changes = state.changes(&global.network)?;
    let changes = interrupt::notices("changes", move || changes.wait());
    let record = state.load(&global.network)?;
    allow(&record)?;
    let reader_left = output::reader_left();
    let expected = record.nodes.iter().filter(|node| record.is_running(node)).count();
    if expected == 0 {
        return Err(query::QueryError::no_response(&record).into());
    }
    let (tell, told) = bounded(WAITING_MAX);
    let mut watch = Watch {
        global,
        ready,
        args,
        form: Form {
            json: global.json,
            zone: TimeZone::system(),
            style: output::style(),
            digits: 1,
        },
        waiting: Vec::new(),
        troubles: record.history.troubles.clone(),
        tell,
        followed: BTreeMap::new(),
        left: args.count.unwrap_or(u64::MAX),
        expected,
        joined: 0,
        stranger: false,
    };
    watch.follow(record)?;
    watch.until_over(&state, &told, [&changes, &reader_left], interrupt)
}

struct Watch<'a> {
    global: &'a Global,
    ready: &'a dyn Fn(u64) -> String,
    args: &'a Args,
    form: Form,
    /// Lines that are not shown yet: a few batches at most.
    waiting: Vec<Line>,
    /// The network's history, as it was last seen.
    troubles: Vec<Trouble>,
    /// The channel that each follower tells into.
    tell: Sender<(NodeId, Told)>,
    /// The nodes that are followed.
    followed: BTreeMap<NodeId, ProcessId>,
    /// How many more events to show.
    left: u64,
    /// How many nodes are followed from the start, and did not answer yet.
    expected: usize,
    /// How many of them did.
    joined: u64,
    /// A node was heard of that is not followed.
    stranger: bool,
}

impl Watch<'_> {
    fn until_over(
        &mut self,
        state: &StateDir,
        told: &Receiver<(NodeId, Told)>,
        [changes, reader_left]: [&Receiver<()>; 2],
        interrupt: &Interrupt,
    ) -> Result<(), Error> {
        // While a pause runs, all that is told gathers: few large writes do.
        let (mut pause, no_pause, nothing) = (None, never(), never());
        loop {
            select! {
                recv(interrupt.signals) -> _ => {}
                recv(reader_left) -> _ => return Ok(()),
                recv(changes) -> _ => self.look_for_nodes(state)?,
                recv(if pause.is_none() { told } else { &nothing }) -> first => self.take(first),
                recv(pause.as_ref().unwrap_or(&no_pause)) -> _ => {
                    pause = None;
                    self.take(told.try_iter());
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
        // What has come by now, in as many batches as that takes.
        let mut rest = told.try_iter().take(told.len()).peekable();
        while rest.peek().is_some() {
            self.take(&mut rest);
        }
        self.show(Wall(u64::MAX), interrupt)?;
        if self.followed.is_empty() {
            output::note("no node is left");
        }
        Ok(())
    }

    /// Follows each node of this record that runs and is not followed yet.
    fn follow(&mut self, record: Record) -> Result<(), Error> {
        self.form.digits = record.nodes.last().map_or(1, |last| last.node.to_string().len());
        let record = Arc::new(record);
        for node in record.nodes.iter().filter(|node| record.is_running(node)) {
            if self.followed.get(&node.node) != Some(&node.process) {
                follow::start(&record, node, &self.tell)?;
                self.followed.insert(node.node, node.process);
            }
        }
        Ok(())
    }

    /// Takes in what was told, up to about a batch's size.
    fn take(&mut self, told: impl IntoIterator<Item = (NodeId, Told)>) {
        let (begins, mut bytes) = (self.expected > 0, 0);
        for (node, told) in told {
            bytes += LINE_BYTES;
            if let Told::Event { event, .. } = &told {
                bytes += event.payload().len();
            }
            let line = self.line(node, &told);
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
        for line in window::ripe(&mut self.waiting, now) {
            if self.left > 0 && self.args.shows(&line) {
                let is_remark =
                    matches!(line.what, Happened::Joined | Happened::Gone | Happened::Lost { .. });
                self.left -= u64::from(!is_remark);
                text.push_str(&self.form.text(line));
            }
        }
        output::result_until(&text, interrupt)
    }

    /// Takes note of what was told, and gives the line that shows it.
    fn line(&mut self, node: NodeId, told: &Told) -> Option<Line> {
        Some(match told {
            Told::Followed(_) if self.expected > 0 => {
                self.expected -= 1;
                self.joined += 1;
                return None;
            }
            Told::Followed(at) => Line::new(*at, node, Happened::Joined, "joined"),
            Told::Gone(process, at) => {
                self.expected = self.expected.saturating_sub(1);
                // It may have been started again, and be followed anew.
                self.followed.retain(|other, life| *other != node || life != process);
                Line::new(*at, node, Happened::Gone, "is gone")
            }
            Told::Lost(lost) => Line::lost(clock::now().wall, node, *lost),
            Told::Event { at, event } => {
                // A node that was paused as we began, for instance.
                if let Event::PeerAlive { node } | Event::LinkMade { node } = event {
                    self.stranger |= !self.followed.contains_key(node);
                }
                Line::of(*at, node, event)
            }
        })
    }

    /// Follows nodes that came, or came back, and notes what commands did.
    fn look_for_nodes(&mut self, state: &StateDir) -> Result<(), Error> {
        self.stranger = false;
        // Where it cannot be read, or is gone, those that are followed say the rest.
        let Ok(record) = state.load(&self.global.network) else { return Ok(()) };
        self.waiting.extend(acts::between(&self.troubles, &record.history.troubles));
        self.troubles.clone_from(&record.history.troubles);
        allow(&record)?;
        self.follow(record)
    }
}

/// Each node takes one open file.
fn allow(record: &Record) -> Result<(), Error> {
    let nodes = record.nodes.len() as u64;
    network::allow_files(nodes).map_err(|TooFewFiles { needed, limit }| {
        Error::failed(
            format!("cannot watch {nodes} nodes at once"),
            format!("{needed} files must be open for that, and the system allows {limit}"),
            format!("`ulimit -n {needed}` raises that limit"),
        )
    })
}
