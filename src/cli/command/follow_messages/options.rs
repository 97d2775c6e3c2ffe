//! The options of `follow-messages`, and their help.

use std::path::PathBuf;
use std::time::Duration;

use clap::builder::ArgPredicate::IsPresent;
use clap::builder::BoolishValueParser;
use gossip_protocol::EndAt;

use crate::cli::args::beginning::Beginning;
use crate::cli::args::node_choice::{self, NodeChoice};
use crate::cli::args::spool::SpoolChoice;
use crate::cli::args::topics::Topics;
use crate::cli::args::{self, ending, timeout};
use crate::cli::consumers;
use crate::cli::follow::shell_command;

pub(crate) const EXAMPLES: &str = "\
Examples:
  gossip follow-messages 4
  gossip follow-messages local --topic orders --consumer billing --exec ./charge
  gossip follow-messages local --topic cache --from now --json
  gossip follow-messages local --topic orders --from 2h
  gossip follow-messages local --topic orders --from yesterday --until today --json
  gossip follow-messages local --topic config --from retained --exec ./apply.sh
  gossip follow-messages local --topic-prefix config/ --from retained --connectivity
  gossip follow-messages 4 --count 10 --timeout 5s

Prints one line per message, with its time, id, topic and text: first those that the node has in
memory, in the order of their stamps, then new ones. Each sender's messages come in order, and a
gap takes the place of any that can no longer be fetched. If your reader is slow, the messages
wait in a spool of up to --spool-bytes-max, and beyond that in the node's history. With --json, a
payload that is not UTF-8 is in `payload_base64`. Without it, a time from another day has its date.

--from TIME replays the history from then: 2h or -2h, '2027-01-08 14:30' (local), RFC 3339, or Unix
seconds with or without @. It begins with a gap if the history does not reach back that far. An
existing cursor file takes precedence over --from, so remove the file to rewind.

--from start, and a new cursor, begin with the oldest message in the history. With neither, one gap
stands for the part of the history that has left memory. --from now prints only messages that are
sent from now on, which suits a cache.

--from retained prints only retained values: the current ones and the cleared topics, then their
changes, and never an older value after a newer one. If the node lacks a value, the command warns.
If a restart of the whole cluster has lost a value, it is reported as cleared once the node has
caught up.

--until ends the command once it has read everything up to TIME, which may be in the future, such as
+10min. --until now ends it after the messages that the node knows of, and is the only end that a
cursor allows. Both wait until the node has caught up and fetched its history. The exit code is 0
only at that end and without a gap, so it is 1 after --timeout, a signal or a closed stdout.

--connectivity reports the current state, and then each change. `cut_off` means that the node has
lost its cluster, lacks a retained value or cannot be reached. `caught_up` follows the messages
that it has fetched since, whereas `cut_off` overtakes those that wait on disk.

The node must be up when the command starts. If it goes away later, the command waits for it and
continues where it was. With --cursor, the command also continues after its own restart. It then
repeats the messages that may not have been handled, so a message can come twice, with the same
id. The cursor never passes a line that the reader of stdout has not taken, so at --count or
--timeout the command waits for that reader, until it has read nothing for 5 s. Ctrl-C, SIGTERM
and a closed stdout end the command with exit code 0, unless a signal or --timeout discards spooled
messages that the node no longer has. Give each follower a pipe of its own, or their lines may mix.

--consumer NAME keeps the position in the cluster instead of a file. The first worker creates the
consumer at --from, and any host can continue it. Of several workers with one name, one is active,
and another takes over within seconds if it is lost. A clean stop repeats nothing, a crash of the
worker one message, and a crash of its host a few seconds of work. Only the larger side of a
partition works, unless the worker has --ignore-partitions. See also `gossip list-consumers`.

--exec runs COMMAND with `sh -c` for each message and gap, one at a time, instead of printing it.
A run that fails or exceeds --exec-timeout is repeated until it succeeds, after a pause that grows
from 100 ms to 30 s. The payload is on stdin, and the rest is in the environment:

  GOSSIP_EVENT       delivered, gap, cleared, cut_off or caught_up
  GOSSIP_ATTEMPT     1 for the first run
  GOSSIP_MESSAGE_*   ID, TOPIC, STAMP, ORIGIN, SENT_AT, RECEIVED_AT, REPLAYED and BYTES
  GOSSIP_GAP_*       FIRST, LAST, COUNT and UNNAMED (true if the ids and count are unknown)

ORIGIN is the sending node's number, the times are RFC 3339, and BYTES is the payload's length.
REPLAYED is true for a message that the node had before the command connected, or fetched while
catching up after its start.

A stop, by a signal or --timeout, waits for the running handler until --exec-timeout. At that
timeout or a second signal, the handler's processes get SIGTERM, and SIGKILL a second later. If this
command is killed, so are they. They are the handler's session on Linux, and otherwise its process
group. With --json, the handler's stdout goes to stderr, and each document is printed once the
handler has succeeded.

GOSSIP_TOPIC, GOSSIP_TOPIC_PREFIX, GOSSIP_FROM, GOSSIP_CONNECTIVITY, GOSSIP_CURSOR, GOSSIP_CONSUMER,
GOSSIP_IGNORE_PARTITIONS, GOSSIP_EXEC, GOSSIP_EXEC_TIMEOUT, GOSSIP_SPOOL_BYTES_MAX and
GOSSIP_SPOOL_DIR set those options.";

#[derive(Clone, Debug, clap::Args)]
#[command(mut_args(with_variable))]
pub(crate) struct Args {
    /// Node to follow: its number, its name, or `local`
    #[arg(value_name = "NODE", value_parser = node_choice::one)]
    pub(super) node: NodeChoice,
    #[command(flatten)]
    pub(super) topics: Topics,
    /// Where to begin, unless the cursor file or the consumer exists [default with those: start]
    #[arg(long, value_name = "start|now|retained|TIME", value_parser = Beginning::parse)]
    #[arg(allow_hyphen_values = true)]
    #[arg(default_value_ifs = [("cursor", IsPresent, None), ("consumer", IsPresent, None), ("until", IsPresent, Some("start"))])]
    pub(super) from: Option<Beginning>,
    /// Exit after the messages up to then; the exit code is 1 if any may be missing
    #[arg(long, value_name = "now|TIME", value_parser = ending::parse)]
    #[arg(allow_hyphen_values = true, conflicts_with = "count")]
    pub(super) until: Option<EndAt>,
    /// Also report when the node is cut off, and when it has caught up
    #[arg(long, value_parser = BoolishValueParser::new())]
    pub(super) connectivity: bool,
    /// Keep the position in this file, and continue from it
    #[arg(long, value_name = "FILE")]
    pub(super) cursor: Option<PathBuf>,
    /// Keep the position in the cluster under this name, and share it with other workers
    #[arg(long, value_name = "NAME", value_parser = consumers::name, conflicts_with = "cursor")]
    pub(super) consumer: Option<String>,
    /// With --consumer, also work in the smaller side of a partition
    #[arg(long, value_parser = BoolishValueParser::new())]
    pub(super) ignore_partitions: bool,
    /// Run this shell command for each message and gap
    #[arg(long, value_name = "COMMAND", value_parser = shell_command)]
    pub(super) exec: Option<String>,
    /// Kill and repeat a run of COMMAND that takes longer
    #[arg(long, value_name = "TIME", default_value = "1min", value_parser = timeout::parse)]
    pub(super) exec_timeout: Duration,
    /// Exit after COUNT messages; gaps and other events do not count
    #[arg(short = 'n', long, value_name = "COUNT", value_parser = args::integer::<u64>(1..))]
    pub(super) count: Option<u64>,
    /// Exit after this time; the exit code is 1 if --count or --until was not reached
    #[arg(long, value_name = "TIME", value_parser = timeout::parse)]
    pub(super) timeout: Option<Duration>,
    #[command(flatten)]
    pub(super) spool: SpoolChoice,
}

impl Args {
    pub(super) fn beginning(&self) -> Beginning {
        self.from.unwrap_or_default()
    }

    /// Whether the position outlasts the command.
    pub(super) fn keeps_position(&self) -> bool {
        self.cursor.is_some() || self.consumer.is_some()
    }

    /// Whether that position depends on what the reader of stdout has taken.
    pub(super) fn prints_with_position(&self) -> bool {
        self.keeps_position() && self.exec.is_none()
    }
}

/// Only the options that a service would set have a variable.
fn with_variable(arg: clap::Arg) -> clap::Arg {
    match arg.get_id().as_str() {
        "topic" | "topic_prefix" | "from" | "connectivity" | "cursor" | "exec" | "exec_timeout"
        | "consumer" | "ignore_partitions" | "spool_bytes_max" | "spool_dir" => {
            args::with_variable(arg)
        }
        _ => arg,
    }
}
