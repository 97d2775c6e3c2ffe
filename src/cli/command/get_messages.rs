//! `gossip get-messages`.

use std::path::{Path, PathBuf};

use clap::builder::{PossibleValuesParser, TypedValueParser};
use gossip_node::control::Request;
use gossip_protocol::{Holding, MessageId, MessageInfo, MessageQuery, NodeId, PathInfo, Which};

use crate::api;
use crate::cli::args::node_choice::{self, NodeChoice};
use crate::cli::message_options::selector;
use crate::cli::output::{FileOutput, FlagOutput};
use crate::cli::render::payload::Payload;
use crate::cli::render::time::{self, Detail, TimeZone};
use crate::cli::render::{Style, columns, count, escape};
use crate::cli::{Error, Global, args, output};
use crate::network::messages::{self, Retained};
use crate::network::trace::{self, Selector};
use crate::network::{Client, Record, StateDir, query};

mod payload_file;

/// Keeps a request well below the control protocol's frame limit.
const IDS_PER_REQUEST: usize = 10_000;

pub(crate) const EXAMPLES: &str = "\
Examples:
  gossip get-messages 8
  gossip get-messages 3 unread --keep-unread
  gossip get-messages 3 read -p --time
  gossip get-messages 24 -p -pp -ttt --last 10
  gossip get-messages 3 --id 8.1 --output a.png

Lists the messages that the node has in memory, each with the paths over which its copies arrived.
--id also finds a message in the node's history, which keeps only the path of the first copy. To
consume messages in a program, use `gossip follow-messages`.

A binary message is listed by its size, and a text above 64 KiB by its size and its first 100
characters. --output writes one message unchanged. It replaces a file only once the new one is
complete, and writes nothing but plain text to a terminal.";

#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// Node to query: its number, its name, or `local`
    #[arg(value_name = "N", value_parser = node_choice::one)]
    node: NodeChoice,
    /// Which messages to list; `unread` and `all` mark them as read
    #[arg(value_parser = which(), default_value = "all", hide_possible_values = true)]
    #[arg(value_name = "unread | read | all")]
    which: Which,
    /// Show only the shortest paths; -pp the longest; -p -pp (or -ppp) both
    #[arg(short = 'p', action = clap::ArgAction::Count)]
    paths: u8,
    /// Show all stored paths (the default), and do not shorten them to fit a terminal
    #[arg(short = 'A', long)]
    all_paths: bool,
    /// Show the send time; -tt adds the date and latency; -ttt the full timestamp
    #[arg(short, long, action = clap::ArgAction::Count)]
    time: u8,
    /// Do not mark messages as read
    #[arg(long)]
    keep_unread: bool,
    /// Show only the last K messages received
    #[arg(long, value_name = "K", value_parser = args::integer::<u64>(1..))]
    last: Option<u64>,
    /// Show only this message: its id, or `last` for the last one received
    #[arg(long, value_name = "ID", value_parser = selector, conflicts_with_all = ["last", "which"])]
    id: Option<Selector>,
    /// Write the bytes of the one selected message to this file; - writes only them to stdout
    #[arg(short, long, value_name = "PATH")]
    output: Option<PathBuf>,
}

fn which() -> impl TypedValueParser<Value = Which> {
    PossibleValuesParser::new(["unread", "read", "all"]).map(|word| match word.as_str() {
        "unread" => Which::Unread,
        "read" => Which::Read,
        _ => Which::All,
    })
}

/// Fetches messages and shows them, oldest first.
pub(crate) fn run(global: &Global, args: &Args) -> Result<(), Error> {
    check_stdout_open()?;
    let path = payload_path(global, args)?;

    let node = args.node.local(global)?;
    let record = StateDir::from_env()?.load(&global.network)?;
    let mut messages = select(&record, node, args)?;
    // An empty message only clears a retained value, so it is shown only if its id was given.
    let is_listing = !matches!(args.id, Some(Selector::Id(_)));
    let unlisted =
        Vec::from_iter(messages.extract_if(.., |it| is_listing && it.payload_bytes == 0));

    if let Some(path) = path {
        write_payload(&record, node, args.which, &messages, path)?;
    }
    if global.json {
        complete_texts(&record, node, &mut messages)?;
    }
    if !path.is_some_and(output::is_stdout) {
        show(global, args, &record, node, &messages)?;
    }

    // Mark messages as read only after they were written successfully.
    if !args.keep_unread && args.which != Which::Read {
        messages.extend(unlisted);
        mark_read(&record, node, &messages)?;
    }
    Ok(())
}

fn check_stdout_open() -> Result<(), Error> {
    if output::is_closed() {
        return Err(Error::failed(
            "cannot print messages; none were marked as read",
            "stdout is closed",
            "remove `>&-`; to mark messages as read without printing them, use `> /dev/null`",
        ));
    }
    Ok(())
}

/// The path of `--output`, with `-` for every name of stdout.
fn payload_path<'a>(global: &Global, args: &'a Args) -> Result<Option<&'a Path>, Error> {
    let path = args.output.as_deref();
    let path = path.map(|path| if payload_file::is_stdout(path) { Path::new("-") } else { path });

    let payload = FileOutput { what: "the message", option: "--output", path };
    output::alone_on_stdout(payload, FlagOutput::json(global.json))?;
    Ok(path)
}

/// The messages that the arguments select, oldest first.
fn select(record: &Record, node: NodeId, args: &Args) -> Result<Vec<Retained>, Error> {
    let last = match args.id {
        Some(Selector::Id(id)) => return Ok(vec![find(record, node, id)?]),
        Some(Selector::Last) => Some(1),
        None => args.last,
    };
    let query = MessageQuery { which: args.which, last, after: None };
    let list = |client: &mut _| messages::list(client, query);
    let mut messages = query::one(record, node, list)?;
    messages.sort_by_key(|message| (message.info.sent_at, message.info.id));
    Ok(messages)
}

/// Looks up a message by its id, which may omit the incarnation.
fn find(record: &Record, node: NodeId, id: MessageId) -> Result<Retained, Error> {
    let look_up = |client: &mut _| messages::look_up(client, id);
    let found = query::one(record, node, look_up)?;
    match (found.holding, found.payload_bytes) {
        (Holding::Held(info, _), Some(payload_bytes)) => {
            Ok(Retained { info: *info, payload_bytes })
        }
        (Holding::Unknown, _) => match trace::expand(id, found.candidates.iter())? {
            Some(full) => find(record, node, full),
            None => Err(Error::failed(
                format!("node {node} does not have message {id}"),
                "there is no such message, or it has not arrived there yet",
                format!("`gossip wait-message {id}` waits until it has reached every node"),
            )),
        },
        _ if found.is_history_unknown => Err(Error::failed(
            format!("node {node} no longer has message {id} in memory"),
            "it runs an older version, which cannot look for an id in its history",
            "upgrade the node, or replay its history with `gossip follow-messages --from TIME`",
        )),
        _ => found.saved.ok_or_else(|| evicted(node, id)),
    }
}

fn evicted(node: NodeId, id: MessageId) -> Error {
    Error::failed(
        format!("node {node} no longer has message {id}"),
        "it was evicted or refused because of a limit",
        format!("`gossip trace-message {id}` shows whether other nodes have it"),
    )
}

/// Writes the payload of the only selected message to `path`.
fn write_payload(
    record: &Record,
    node: NodeId,
    which: Which,
    messages: &[Retained],
    path: &Path,
) -> Result<(), Error> {
    let [message] = messages else {
        let (why, next) = match messages.len() {
            0 => (
                format!("there are {}", no_messages(which, node)),
                "try again once one has arrived",
            ),
            several => (
                format!("--output takes one message, but {several} match"),
                "select one with --id ID, or the most recent with --id last",
            ),
        };
        return Err(Error::failed("cannot write a message", why, next));
    };
    let id = message.info.id;
    let fetch = |client: &mut Client| client.payload(id).map(Some);
    let payload = query::one(record, node, fetch)?;
    payload_file::write(path, &payload.ok_or_else(|| evicted(node, id))?)
}

/// Fetches the rest of each large text. A text that was evicted meanwhile stays truncated.
fn complete_texts(record: &Record, node: NodeId, messages: &mut [Retained]) -> Result<(), Error> {
    for message in messages.iter_mut().filter(|message| Payload::of_message(message).is_cut_text())
    {
        let fetch = |client: &mut Client| client.payload(message.info.id).map(Some);
        if let Some(payload) = query::one(record, node, fetch)? {
            message.info.payload = payload;
        }
    }
    Ok(())
}

fn mark_read(record: &Record, node: NodeId, messages: &[Retained]) -> Result<(), Error> {
    let unread: Vec<MessageId> = messages
        .iter()
        .filter(|message| message.info.unread)
        .map(|message| message.info.id)
        .collect();
    if unread.is_empty() {
        return Ok(());
    }

    query::one(record, node, |client| {
        for ids in unread.chunks(IDS_PER_REQUEST) {
            client.ask(&Request::MarkShown(ids.to_vec()))?;
        }
        Ok(Some(()))
    })?;
    Ok(())
}

/// Prints messages, as text or JSON.
fn show(
    global: &Global,
    args: &Args,
    record: &Record,
    node: NodeId,
    messages: &[Retained],
) -> Result<(), Error> {
    let paths = Paths::of(args);
    if global.json {
        let mut document = json(node, messages, paths);
        for (message, retained) in document.messages.iter_mut().zip(messages) {
            let is_remote = SentFrom::of(retained, record) == SentFrom::OtherHost;
            message.latency_uncorrected = is_remote.then_some(true);
        }
        return output::json(&document);
    }

    if messages.is_empty() {
        output::note(&no_messages(args.which, node));
    }

    let view = View {
        paths,
        detail: Detail::from_count(args.time),
        zone: TimeZone::system(),
        style: output::style(),
    };
    let within = |width| -> String {
        let entry = |message| text(message, SentFrom::of(message, record), &view, width);
        messages.iter().map(entry).collect()
    };

    let width = if args.all_paths { usize::MAX } else { columns::max_width() };
    let shown = within(width);
    output::result(&shown)?;
    if width < usize::MAX && shown != within(usize::MAX) {
        output::hint("--all-paths shows the paths in full");
    }
    Ok(())
}

/// How messages are shown as text.
struct View {
    paths: Paths,
    detail: Detail,
    zone: TimeZone,
    style: Style,
}

/// Which of a message's paths to show.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Paths {
    /// Every one that the node kept.
    All,
    /// Those with the fewest hops.
    Shortest,
    /// Those with the most hops.
    Longest,
    /// Both of these.
    ShortestAndLongest,
}

impl Paths {
    fn of(args: &Args) -> Self {
        match args.paths {
            _ if args.all_paths => Self::All,
            0 => Self::All,
            1 => Self::Shortest,
            2 => Self::Longest,
            _ => Self::ShortestAndLongest,
        }
    }

    /// The paths asked for; where several tie for shortest or longest, all of these.
    fn select_from(self, paths: &[PathInfo]) -> Vec<&PathInfo> {
        let shortest = paths.iter().map(|path| path.hops).min();
        let longest = paths.iter().map(|path| path.hops).max();
        let with = |hops: Option<u32>| paths.iter().filter(move |path| Some(path.hops) == hops);
        match self {
            Self::All => paths.iter().collect(),
            Self::Longest => with(longest).collect(),
            Self::ShortestAndLongest if shortest != longest => {
                with(shortest).chain(with(longest)).collect()
            }
            Self::Shortest | Self::ShortestAndLongest => with(shortest).collect(),
        }
    }
}

/// Where a message's origin runs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum SentFrom {
    ThisHost,
    OtherHost,
}

impl SentFrom {
    fn of(message: &Retained, record: &Record) -> Self {
        match record.find(message.info.id.origin.node) {
            Ok(_) => Self::ThisHost,
            Err(_) => Self::OtherHost,
        }
    }
}

/// A line for the message, and under it one for each of its paths.
///
/// ```text
/// 8.1  14:03:22 2026-07-31  +412 µs  banana
///     8 ➜ 9 ➜ 10  (2 hops)
/// ```
fn text(message: &Retained, sent_from: SentFrom, view: &View, width: usize) -> String {
    let info = &message.info;
    let style = view.style;
    let mut text = headline(message, sent_from, view) + "\n";

    for path in view.paths.select_from(&info.paths) {
        let hops = style.dim(&format!("({})", count(path.hops, "hop")));
        let room = width.saturating_sub(columns::display_width(&format!("      {hops}")));
        text.push_str(&format!("    {}  {hops}\n", path_text(path, style, room)));
    }

    let dropped = paths_dropped(info);
    if dropped > 0 {
        let words = format!("… paths that were not kept: {dropped} (--limit paths-max)");
        text.push_str(&format!("    {}\n", style.dim(&words)));
    }
    text
}

/// The id, the times that were asked for, and the payload. The latency of a message from another
/// host is marked, because it spans two clocks.
fn headline(message: &Retained, sent_from: SentFrom, view: &View) -> String {
    let info = &message.info;
    let mut parts = vec![view.style.bold(&info.id.to_string())];

    if view.detail != Detail::None {
        parts.push(time::local(info.sent_at, &view.zone, view.detail));
    }
    if view.detail >= Detail::TimeAndDate {
        let latency = time::span(info.received_at.since(info.sent_at));
        parts.push(match sent_from {
            SentFrom::ThisHost => format!("+{latency}"),
            SentFrom::OtherHost => format!("+{latency} (uncorrected)"),
        });
    }

    parts.push(escape::text(&Payload::of_message(message).label()));
    parts.join("  ")
}

/// The number of copies whose paths were dropped. The origin has one path without a copy.
fn paths_dropped(info: &MessageInfo) -> u64 {
    let copies = u64::from(info.copies_received) + u64::from(info.hops == 0);
    copies.saturating_sub(info.paths.len() as u64)
}

/// `8 ➜ 9 ➜ 10`; `…` stands where a long path was cut.
fn path_text(path: &PathInfo, style: Style, room: usize) -> String {
    let hop = |node: &Option<NodeId>| node.map_or("…".into(), |node| style.node(node));
    // A cut stands for several nodes, so a count would be too low.
    let is_cut = path.path.contains(&None);
    let gap =
        |count| if is_cut { "…".into() } else { style.dim(&format!("… {count} more …")) };
    columns::elided(&path.path.iter().map(hop).collect::<Vec<_>>(), " ➜ ", room, gap)
}

/// The JSON document.
fn json(node: NodeId, messages: &[Retained], paths: Paths) -> api::MessageList {
    let message = |message @ Retained { info, .. }: &Retained| api::Message {
        id: info.id.to_string(),
        text: Payload::of_message(message).json(),
        origin: info.id.origin.node,
        sent_at: time::rfc3339(info.sent_at),
        received_at: time::rfc3339(info.received_at),
        latency_us: time::micros(info.received_at.since(info.sent_at)),
        latency_uncorrected: None,
        unread: info.unread,
        hops: info.hops,
        paths_dropped: paths_dropped(info),
        paths: paths.select_from(&info.paths).iter().map(|path| path.path.clone()).collect(),
    };
    api::MessageList { node, messages: messages.iter().map(message).collect() }
}

fn no_messages(which: Which, node: NodeId) -> String {
    match which {
        Which::Unread => format!("no unread messages at node {node}"),
        Which::Read => format!("no read messages at node {node}"),
        Which::All => format!("no messages at node {node}"),
    }
}

#[cfg(test)]
mod tests {
    use clap::Parser;
    use gossip_protocol::Wall;
    use serde_json::json;

    use super::*;

    #[derive(Parser)]
    struct Line {
        #[command(flatten)]
        args: Args,
    }

    fn parse(line: &str) -> Args {
        Line::try_parse_from(["get-messages"].into_iter().chain(line.split(' '))).unwrap().args
    }

    fn paths(line: &str) -> Paths {
        Paths::of(&parse(line))
    }

    #[test]
    fn p_flags_select_paths() {
        assert_eq!(paths("3"), Paths::All);
        assert_eq!(paths("3 -p"), Paths::Shortest);
        assert_eq!(paths("3 -pp"), Paths::Longest);
        assert_eq!(paths("3 -p -pp"), Paths::ShortestAndLongest);
        assert_eq!(paths("3 -A"), Paths::All);
        assert_eq!(paths("3 -p --all-paths"), Paths::All);
    }

    #[test]
    fn parses_documented_command_lines() {
        let args = parse("3 read -p --time");
        assert_eq!(
            (args.node, args.which, args.time),
            (NodeChoice::Number(NodeId(3)), Which::Read, 1)
        );
        assert_eq!(parse("8").which, Which::All);
        assert_eq!(parse("8 -ttt --last 2 unread").time, 3);
        assert_eq!(parse("8 unread --last=2").last, Some(2));
    }

    fn path(hops: u32, nodes: &[u32]) -> PathInfo {
        // The number 0 is never a node, so here it marks where a path was truncated.
        let node = |number: &u32| (*number != 0).then_some(NodeId(*number));
        PathInfo { hops, path: nodes.iter().map(node).collect() }
    }

    fn banana() -> MessageInfo {
        MessageInfo {
            id: MessageId::new(8, 1, 1),
            payload: b"banana\n".into(),
            sent_at: Wall(1_785_499_402_000_000_000),
            received_at: Wall(1_785_499_402_000_412_000),
            unread: true,
            relays: 3,
            hops: 2,
            repaired: false,
            paths: vec![
                path(2, &[8, 9, 10]),
                path(30, &[8, 7, 0, 10]),
                path(2, &[8, 3, 10]),
                path(4, &[8, 9, 8, 9, 10]),
            ],
            copies_sent: 3,
            texts_sent: 3,
            copies_received: 4,
            repairs_sent: 0,
            bytes_sent: 100,
        }
    }

    fn retained(info: MessageInfo) -> Retained {
        Retained { payload_bytes: info.payload.len() as u64, info }
    }

    fn view(paths: Paths, detail: Detail) -> View {
        View { paths, detail, zone: TimeZone::UTC, style: Style::default() }
    }

    fn shown(paths: Paths, detail: Detail) -> String {
        text(&retained(banana()), SentFrom::ThisHost, &view(paths, detail), usize::MAX)
    }

    #[test]
    fn a_message_is_shown_with_all_its_paths() {
        assert_eq!(
            shown(Paths::All, Detail::None),
            "8.1  banana\\n\n    8 ➜ 9 ➜ 10  (2 hops)\n    8 ➜ 7 ➜ … ➜ 10  (30 hops)\n    \
             8 ➜ 3 ➜ 10  (2 hops)\n    8 ➜ 9 ➜ 8 ➜ 9 ➜ 10  (4 hops)\n"
        );
    }

    #[test]
    fn copies_without_a_path_are_counted() {
        let last = |copies_received, hops| {
            let info = MessageInfo { copies_received, hops, ..banana() };
            let view = view(Paths::All, Detail::None);
            let text = text(&retained(info), SentFrom::ThisHost, &view, usize::MAX);
            text.lines().last().unwrap().trim().to_owned()
        };
        assert_eq!(last(4, 2), "8 ➜ 9 ➜ 8 ➜ 9 ➜ 10  (4 hops)");
        assert_eq!(last(64, 2), "… paths that were not kept: 60 (--limit paths-max)");
        assert_eq!(last(4, 0), "… paths that were not kept: 1 (--limit paths-max)");
    }

    #[test]
    fn ties_for_shortest_and_longest_are_all_shown() {
        let shortest = "    8 ➜ 9 ➜ 10  (2 hops)\n    8 ➜ 3 ➜ 10  (2 hops)\n";
        let longest = "    8 ➜ 7 ➜ … ➜ 10  (30 hops)\n";
        let head = "8.1  banana\\n\n";
        assert_eq!(shown(Paths::Shortest, Detail::None), format!("{head}{shortest}"));
        assert_eq!(shown(Paths::Longest, Detail::None), format!("{head}{longest}"));
        let both = shown(Paths::ShortestAndLongest, Detail::None);
        assert_eq!(both, format!("{head}{shortest}{longest}"));
    }

    #[test]
    fn single_path_is_not_repeated_as_longest() {
        let one = [path(1, &[8, 9])];
        assert_eq!(Paths::ShortestAndLongest.select_from(&one).len(), 1);
        assert_eq!(Paths::ShortestAndLongest.select_from(&[]).len(), 0);
    }

    #[test]
    fn time_and_latency_come_before_the_text() {
        let first = |detail| shown(Paths::Shortest, detail).lines().next().unwrap().to_string();
        assert_eq!(first(Detail::Time), "8.1  12:03:22  banana\\n");
        assert_eq!(first(Detail::TimeAndDate), "8.1  12:03:22 2026-07-31  +412 µs  banana\\n");
        assert_eq!(first(Detail::DateFirst), "8.1  2026-07-31 12:03:22 +00:00  +412 µs  banana\\n");
    }

    #[test]
    fn json_has_the_documented_fields() {
        let document = json!(json(NodeId(10), &[retained(banana())], Paths::Longest));
        let promised = json!({ "node": 10, "messages": [{
            "id": "8.1", "text": "banana\n", "text_exact": true, "payload_bytes": 7, "origin": 8,
            "sent_at": "2026-07-31T12:03:22.000000000Z",
            "received_at": "2026-07-31T12:03:22.000412000Z",
            "latency_us": 412, "unread": true, "hops": 2, "paths_dropped": 0,
            "paths": [[8, 7, null, 10]],
        }]});
        assert_eq!(document, promised);
    }
}
