//! `--until`: which options it allows, and whether the command has read everything.

use gossip_protocol::{Batch, Item, StartAt};

use super::Args;
use crate::cli::Error;
use crate::cli::follow::Stop;
use crate::cli::render::{count, time};

/// What the command has handled on its way to the end.
#[derive(Debug, Default)]
pub(super) struct Progress {
    pub(super) has_ended: bool,
    gaps: u64,
}

/// Refuses an end that does not fit the beginning.
pub(super) fn check(args: &Args) -> Result<(), Error> {
    let Some(end) = args.until else { return Ok(()) };
    let start = match args.beginning().start_at() {
        start if start == StartAt::Retained || !args.keeps_position() => start,
        _ => StartAt::Cursor(Default::default()),
    };

    gossip_node::check_end(&start, end).map_err(|why| {
        let next = match start {
            StartAt::Retained => "`gossip get-retained` prints the current values and exits",
            StartAt::Cursor(_) => "use --until now, or leave out --cursor and --consumer",
            _ => "give --until a later time; 2h means two hours ago, and +2h in two hours",
        };
        Error::usage("cannot use this --until", why, next)
    })
}

impl Progress {
    /// Call this once all items of the batch are handled.
    pub(super) fn on_batch(&mut self, batch: &Batch) {
        self.gaps += batch.items.iter().filter(|item| matches!(item, Item::Gap(_))).count() as u64;
        self.has_ended |= batch.is_last();
    }

    /// Fails unless the command has reached its end without a gap.
    pub(super) fn verdict(&self, args: &Args, stop: &Stop, delivered: u64) -> Result<(), Error> {
        let (why, next) = match args.timeout.filter(|_| stop.has_timed_out()) {
            _ if self.has_ended && self.gaps == 0 => return Ok(()),
            _ if self.has_ended => (
                format!(
                    "it had {}, for messages that the node cannot get",
                    count(self.gaps, "gap")
                ),
                "begin later with --from; `gossip status` shows how far back the histories reach",
            ),
            Some(timeout) => (
                format!("timed out after {}, before the end", time::exact(timeout)),
                "allow more time with --timeout; the end also waits for the node, as `gossip \
                 check-node NODE --caught-up` and, with a data directory, `--history` show",
            ),
            None if stop.has_reader_left() => {
                ("stdout was closed before the end".into(), "read all of the output")
            }
            None => ("a signal came before the end".into(), "run the command again"),
        };
        let what = format!("the replay is incomplete, after {}", count(delivered, "message"));
        Err(Error::failed(what, why, next))
    }
}
