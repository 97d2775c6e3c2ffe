//! `gossip follow-members`.

use std::thread;
use std::time::Duration;

use crossbeam_channel::{Sender, bounded};
use gossip_node::runtime::clock;
use gossip_protocol::NodeId;
use gossip_protocol::members::{Changes, Event, Follower};

use crate::api::{Document, MemberEvent, MembersListed};
use crate::cli::args::node_choice::{self, NodeChoice};
use crate::cli::args::{self, timeout};
use crate::cli::follow::{self, Handler, Job, RECONNECT_MAX, RECONNECT_MIN, Stop};
use crate::cli::member_table::{INCOMPLETE_WHY, answered, has_caught_up, tags_text};
use crate::cli::render::time::{self, Detail, TimeZone};
use crate::cli::render::{count, escape, word};
use crate::cli::{Error, Global, output};
use crate::network::{Client, Record, StateDir};

pub(crate) const EXAMPLES: &str = "\
Examples:
  gossip follow-members local
  gossip follow-members local --json
  gossip follow-members local --mark-listed --exec ./update-upstreams.sh
  gossip follow-members local --count 3 --timeout 30s

Prints the live members as `joined`, and then each change: joined, updated, left, failed or
forgotten. A slow reader gets only the net change, so it may never see a member that joined and
left meanwhile. If the node goes away, the command waits for it, and then prints what has changed.
It warns while the node's member table is incomplete.

--mark-listed adds one `listed` event, once the node has caught up and its members are printed.
Use it to reload a proxy once, instead of once per member.

--exec runs COMMAND with `sh -c` for each event, one at a time, instead of printing it. A run that
fails or exceeds --exec-timeout is repeated with backoff until it succeeds. A stop waits for the
running handler, unless a second signal follows. The event is on stdin as JSON, and in the
environment:

  GOSSIP_EVENT       joined, updated, left, failed, forgotten or listed
  GOSSIP_ATTEMPT     1 for the first run
  GOSSIP_MEMBER_*    NODE, NAME, ADDR, and TAGS with one KEY=VALUE per line";

pub(crate) const MEMBER_VARIABLES: [&str; 4] =
    ["GOSSIP_MEMBER_NODE", "GOSSIP_MEMBER_NAME", "GOSSIP_MEMBER_ADDR", "GOSSIP_MEMBER_TAGS"];

#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// Node whose member table to follow: its number, its name, or `local`
    #[arg(value_name = "NODE", value_parser = node_choice::one)]
    node: NodeChoice,
    /// Run this shell command for each event
    #[arg(long, value_name = "COMMAND", value_parser = follow::shell_command)]
    exec: Option<String>,
    /// Kill and repeat a run of COMMAND that takes longer
    #[arg(long, value_name = "TIME", default_value = "1min", value_parser = timeout::parse)]
    exec_timeout: Duration,
    /// Also report the end of the first listing, as the event `listed`
    #[arg(long)]
    mark_listed: bool,
    /// Exit after COUNT events. With --mark-listed, also wait for `listed`, which is not counted
    #[arg(short = 'n', long, value_name = "COUNT", value_parser = args::integer::<u64>(1..))]
    count: Option<u64>,
    /// Exit after this time; the exit code is 1 if --count or `listed` was not reached
    #[arg(long, value_name = "TIME", value_parser = timeout::parse)]
    timeout: Option<Duration>,
}

/// An event or the marker, in each form in which it can be delivered.
struct Report {
    event: String,
    json: String,
    /// What follows the event's name in a line of text.
    text: String,
    /// The values of [`MEMBER_VARIABLES`]; `None` for the marker.
    member: Option<[String; 4]>,
}

impl Report {
    fn of(event: Event) -> Self {
        let document = MemberEvent::from(event);
        let json = escape::json(&document.written());
        let MemberEvent { event: kind, node, name, addr, tags, .. } = document;
        let addr = addr.map(|it| it.to_string());
        let shown = [&name, &addr].map(|it| escape::text(it.as_deref().unwrap_or("-")));
        let text = format!("{node}  {}  {}", shown.join("  "), tags_text(&tags));
        let tags = Vec::from_iter(tags.iter().map(|(key, value)| format!("{key}={value}")));
        let [name, addr] = [name, addr].map(Option::unwrap_or_default);
        let member = Some([node.to_string(), name, addr, tags.join("\n")]);
        Self { event: word(&kind), json, text, member }
    }

    fn listed(table_complete: bool) -> Self {
        let event = "listed";
        let json = escape::json(&MembersListed { event, table_complete }.written());
        Self { event: event.into(), json, text: String::new(), member: None }
    }
}

/// Delivers events until a signal, a closed stdout, `--count` or `--timeout`.
pub(crate) fn run(global: &Global, args: &Args) -> Result<(), Error> {
    let handler = args.exec.as_deref().map(|it| Handler::new(it, args.exec_timeout, global.json));
    let stop = Stop::watch(args.timeout, handler.as_ref())?;
    let node = args.node.local(global)?;
    let record = StateDir::from_env()?.load(&global.network)?;
    let (connection, first) = Connection::open(&record, node, &Follower::default())?;
    output::note(&format!("following the members of node {node}; press Ctrl-C to stop"));

    // Without a buffer, changes are fetched only as fast as events are handled.
    let (sender, events) = bounded(0);
    let network = global.clone();
    let choice = args.node.clone();
    let marks = args.mark_listed;
    let read = move || read(&network, &choice, connection, first, marks, &sender);
    let spawned = thread::Builder::new().name("follow".into()).spawn(read);
    spawned.map_err(|error| Error::no_thread(&cannot_follow(node), &error))?;

    let zone = TimeZone::system();
    let mut delivered = 0;
    let mut owes_marker = args.mark_listed;
    while !stop.is_requested() && (owes_marker || args.count.is_none_or(|it| delivered < it)) {
        let Some(report) = stop.receive(&events, RECONNECT_MAX) else { continue };
        let is_event = report.member.is_some();
        if deliver(global, handler.as_ref(), &stop, &zone, report)? {
            delivered += u64::from(is_event);
            owes_marker &= is_event;
        }
    }

    let Some(timeout) = args.timeout.filter(|_| stop.has_timed_out()) else { return Ok(()) };
    let what = match args.count {
        Some(wanted) if delivered < wanted => {
            format!("got {delivered} of {}", count(wanted, "event"))
        }
        _ if owes_marker => format!("node {node} has not listed all members"),
        _ => return Ok(()),
    };
    Err(Error::failed(
        what,
        format!("timed out after {}", time::exact(timeout)),
        "allow more time with --timeout; `gossip list-members` shows the members",
    ))
}

/// Returns false if the command has to stop first.
fn deliver(
    global: &Global,
    handler: Option<&Handler<'_>>,
    stop: &Stop,
    zone: &TimeZone,
    Report { event, json, text, member }: Report,
) -> Result<bool, Error> {
    if let Some(handler) = handler {
        let about = member.as_ref().map(|[node, ..]| format!(" for node {node}"));
        let subject = format!("'{event}'{}", about.unwrap_or_default());
        let values = member.map(|values| values.map(Some)).unwrap_or_default();
        let variables = MEMBER_VARIABLES.into_iter().zip(values).collect();
        let job = Job { subject, event: &event, variables, stdin: json.as_bytes() };

        let has_succeeded = handler.run_until_success(&job, stop);
        if !has_succeeded || !global.json {
            return Ok(has_succeeded);
        }
    }

    let line = if global.json {
        json
    } else {
        let at = time::local(clock::now().wall, zone, Detail::Time);
        format!("{at}  {event:<9}  {text}").trim_end().to_owned() + "\n"
    };
    output::result_unless(line.as_bytes(), &|| stop.is_requested())
}

/// Sends the events of each page. It has its own thread, so that signals are handled while the node
/// is silent, and it ends with the process.
fn read(
    global: &Global,
    choice: &NodeChoice,
    mut connection: Connection,
    mut page: Changes,
    mut owes_marker: bool,
    events: &Sender<Report>,
) {
    let mut follower = Follower::default();
    let mut was_complete = true;
    // Whether the node had caught up before `page` was read.
    let mut was_caught_up = false;
    loop {
        let node = connection.node;
        let is_complete = page.cursor.is_complete;
        match (std::mem::replace(&mut was_complete, is_complete), is_complete) {
            (true, false) => output::warn(&format!(
                "the member table of node {node} is incomplete: {INCOMPLETE_WHY}"
            )),
            (false, true) => output::note(&format!("the member table of node {node} is complete")),
            _ => {}
        }

        let is_last = !page.has_more && (is_complete || was_caught_up);
        let now = Duration::from_nanos(clock::monotonic().0);
        let reports = follower.apply_at(now, page).into_iter().map(Report::of);
        let marks = is_last && !follower.is_waiting() && std::mem::take(&mut owes_marker);
        let mut reports = reports.chain(marks.then(|| Report::listed(is_complete)));
        if reports.any(|report| events.send(report).is_err()) {
            return;
        }

        was_caught_up = owes_marker && has_caught_up(&mut connection.client);
        page = connection.next(&follower).unwrap_or_else(|_| {
            was_caught_up = false;
            let page;
            (connection, page) = reconnect(global, choice, &follower);
            page
        });
    }
}

fn reconnect(global: &Global, choice: &NodeChoice, follower: &Follower) -> (Connection, Changes) {
    let mut delay = RECONNECT_MIN;
    let mut is_reported = false;
    loop {
        let found = follow::find_again(global, choice).transpose();
        let open = |(record, node)| Connection::open(&record, node, follower);
        match found.map(|found| found.and_then(open)) {
            Some(Ok(opened)) => {
                if is_reported {
                    output::note(&format!("following node {} again", opened.0.node));
                }
                return opened;
            }
            Some(Err(error)) => output::detail(|| error.on_one_line()),
            None => {}
        }

        // Not before the first attempt: a node closes a connection that a slow reader left idle.
        if !std::mem::replace(&mut is_reported, true) {
            output::note("lost the node; waiting for it to return");
        }
        thread::park_timeout(delay);
        delay = (delay * 2).min(RECONNECT_MAX);
    }
}

struct Connection {
    node: NodeId,
    client: Client,
}

impl Connection {
    /// Connects, and returns the first page.
    fn open(record: &Record, node: NodeId, follower: &Follower) -> Result<(Self, Changes), Error> {
        let mut connection = Self { node, client: record.client(node)? };
        connection.next(follower).map(|page| (connection, page))
    }

    fn next(&mut self, follower: &Follower) -> Result<Changes, Error> {
        answered(
            &cannot_follow(self.node),
            self.node,
            self.client.member_changes(follower.cursor()),
        )
    }
}

fn cannot_follow(node: NodeId) -> String {
    format!("cannot follow the members of node {node}")
}
