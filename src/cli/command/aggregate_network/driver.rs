//! Runs an aggregation, polling the nodes until they converge.

use std::time::Duration;

use gossip_protocol::AggregationTask;

use super::convergence::Convergence;
use super::nodes::Nodes;
use crate::cli::Error;
use crate::cli::interrupt::Interrupt;
use crate::cli::progress::Progress;

/// How long nodes may take to respond, beyond the aggregation's own timeout.
const GRACE_PERIOD: Duration = Duration::from_secs(2);
/// The fewest rounds between two polls.
const ROUNDS_PER_POLL: u32 = 5;

/// Aggregates until the nodes agree, the rounds are used up, or a signal arrives.
pub(super) fn run(
    nodes: &mut dyn Nodes,
    task: AggregationTask,
    interrupt: &Interrupt,
) -> Result<Convergence, Error> {
    let id = nodes.start(task)?;

    // One extra round, because nodes do not start at the same instant.
    let mut bar = Progress::of_work("computing");
    let total = task.round() * (task.rounds + 1);
    let mut elapsed = Duration::ZERO;
    let mut next_poll = Duration::ZERO;
    while elapsed < total && !interrupt.seen() {
        let step = (task.round() * ROUNDS_PER_POLL).min(total - elapsed);
        nodes.advance(step)?;
        elapsed += step;
        bar.show(elapsed.as_millis() as u64, total.as_millis() as u64);

        if elapsed >= next_poll {
            let state = Convergence::poll(task, nodes, id, false);
            if state.is_empty() && !interrupt.seen() {
                return Err(Error::failed(
                    "the network stopped before its nodes agreed",
                    "no node responds",
                    "`gossip list-networks` shows the running networks",
                ));
            }
            if state.agrees() && !state.may_reclaim() {
                break;
            }
            // Polling loads the nodes, so back off as time passes.
            next_poll = elapsed * 5 / 4;
        }
    }

    let mut left = task.answered_within() + GRACE_PERIOD;
    loop {
        let state = Convergence::poll(task, nodes, id, true);
        if !state.is_in_flight() || interrupt.seen() || left.is_zero() {
            return Ok(state);
        }
        nodes.advance(task.round())?;
        left = left.saturating_sub(task.round());
    }
}
