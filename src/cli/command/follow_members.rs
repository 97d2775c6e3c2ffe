//! `gossip follow-members`.

use std::thread;
use std::time::Duration;

use crossbeam_channel::{Sender, bounded};
use gossip_node::runtime::clock;
use gossip_protocol::NodeId;
use gossip_protocol::members::{Changes, Event, Follower};

use crate::api::{Document, MemberEvent};
use crate::cli::args::node_choice::{self, NodeChoice};
use crate::cli::args::timeout;
use crate::cli::follow::{self, Handler, Job, RECONNECT_MAX, RECONNECT_MIN, Stop};
use crate::cli::member_table::{INCOMPLETE_WHY, answered, tags_text};
use crate::cli::render::time::{self, Detail, TimeZone};
use crate::cli::render::{escape, word};
use crate::cli::{Error, Global, output};
use crate::network::{Client, Record, StateDir};

pub(crate) const EXAMPLES: &str = "\
Examples:
  gossip follow-members local
  gossip follow-members local --json
  gossip follow-members local --exec ./update-upstreams.sh

Prints the live members as `joined`, and then each change: joined, updated, left, failed or
forgotten. A slow reader gets the net change. If the node goes away, the command waits for it, and
then prints what has changed meanwhile. It warns while the node's table is incomplete.

--exec runs COMMAND with `sh -c` for each event, one at a time, instead of printing it. A run that
fails or exceeds --exec-timeout is repeated with backoff until it succeeds. The event is on stdin
as JSON, and in the environment:

  GOSSIP_EVENT       joined, updated, left, failed or forgotten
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
}

/// Delivers events until a signal or a closed stdout.
pub(crate) fn run(global: &Global, args: &Args) -> Result<(), Error> {
    let stop = Stop::watch(None)?;
    let node = args.node.local(global)?;
    let record = StateDir::from_env()?.load(&global.network)?;
    let (connection, first) = Connection::open(&record, node, &Follower::default())?;
    output::note(&format!("following the members of node {node}; press Ctrl-C to stop"));
    // Without a buffer, changes are fetched only as fast as events are handled.
    let (sender, events) = bounded(0);
    let (network, choice) = (global.clone(), args.node.clone());
    let read = move || read(&network, &choice, connection, first, &sender);
    let spawned = thread::Builder::new().name("follow".into()).spawn(read);
    spawned.map_err(|error| Error::no_thread(&cannot_follow(node), &error))?;
    let zone = TimeZone::system();
    while !stop.is_requested() {
        if let Some(event) = stop.receive(&events, RECONNECT_MAX) {
            deliver(global, args, &stop, &zone, event)?;
        }
    }
    Ok(())
}

fn deliver(
    global: &Global,
    args: &Args,
    stop: &Stop,
    zone: &TimeZone,
    Event { kind, member, .. }: Event,
) -> Result<(), Error> {
    let (node, name, addr, tags) = (member.node, member.name, member.addr, member.tags);
    let document = MemberEvent { event: kind, node, name, addr, version: member.version, tags };
    let (event, json) = (word(&kind), escape::json(&document.written()));
    let (name, addr) = (document.name, addr.map(|addr| addr.to_string()));
    if let Some(command) = &args.exec {
        let tags = document.tags.iter().map(|(key, value)| format!("{key}={value}"));
        let tags = Vec::from_iter(tags).join("\n");
        let values = [Some(node.to_string()), name.clone(), addr.clone(), Some(tags)];
        let values = values.map(|value| Some(value.unwrap_or_default()));
        let variables = MEMBER_VARIABLES.into_iter().zip(values).collect();
        let subject = format!("'{event}' for node {node}");
        let job = Job { subject, event: &event, variables, stdin: json.as_bytes() };
        let handler = Handler { command, timeout: args.exec_timeout, spares_stdout: global.json };
        if !handler.run_until_success(&job, stop) || !global.json {
            return Ok(());
        }
    }
    let line = if global.json {
        json
    } else {
        let at = time::local(clock::now().wall, zone, Detail::Time);
        let [name, addr] = [name, addr].map(|it| escape::text(it.as_deref().unwrap_or("-")));
        let tags = tags_text(&document.tags);
        format!("{at}  {event:<9}  {node}  {name}  {addr}  {tags}").trim_end().to_owned() + "\n"
    };
    output::result_unless(line.as_bytes(), &|| stop.is_requested()).map(drop)
}

/// Sends the events of each page. It has its own thread, so that signals are handled while the node
/// is silent, and it ends with the process.
fn read(
    global: &Global,
    choice: &NodeChoice,
    mut connection: Connection,
    mut page: Changes,
    events: &Sender<Event>,
) {
    let (mut follower, mut was_complete) = (Follower::default(), true);
    loop {
        let (node, is_complete) = (connection.node, page.cursor.is_complete);
        match (std::mem::replace(&mut was_complete, is_complete), is_complete) {
            (true, false) => output::warn(&format!(
                "the member table of node {node} is incomplete: {INCOMPLETE_WHY}"
            )),
            (false, true) => output::note(&format!("the member table of node {node} is complete")),
            _ => {}
        }
        if follower.apply(page).into_iter().any(|event| events.send(event).is_err()) {
            return;
        }
        page = connection.next(&follower).unwrap_or_else(|_| {
            let page;
            (connection, page) = reconnect(global, choice, &follower);
            page
        });
    }
}

fn reconnect(global: &Global, choice: &NodeChoice, follower: &Follower) -> (Connection, Changes) {
    let (mut delay, mut is_reported) = (RECONNECT_MIN, false);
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
