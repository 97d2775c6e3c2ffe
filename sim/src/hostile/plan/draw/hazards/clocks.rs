//! The hazards that step a node's wall clock, or restore its disk from an old backup.
//!
//! A *hazard* is an optional part of a random scenario. An *incarnation* numbers one start of a
//! node. `Action::Run` derives it from the wall clock and from the incarnation saved on disk.

use std::time::Duration;

use rand::RngExt;

use super::pick_two_running;
use crate::hostile::plan::draw::PlanBuilder;
use crate::simulator::Action;

/// The sizes of clock errors, up to a year. The smallest is just above 100 ms, because the clock
/// that stamps messages simply follows the wall clock through smaller errors.
const ERRORS_MS: [i64; 5] = [150, 3_000, 60_000, 86_400_000, 365 * 86_400_000];

fn error_ms(builder: &mut PlanBuilder) -> i64 {
    ERRORS_MS[builder.below(ERRORS_MS.len())]
}

fn send(builder: &mut PlanBuilder, at: Duration, node: u32) {
    builder.schedule(at, Action::Send { node, text: format!("{node} at {at:?}"), relays: 1 });
}

/// Steps the wall clocks of up to four nodes, at the start or later. Most clocks are later stepped
/// back to the right time. The node sends a message after each step.
pub(super) fn step(builder: &mut PlanBuilder) {
    for _ in 0..=builder.below(4) {
        let node = builder.node();
        let by_ms = error_ms(builder) * [1, -1][builder.below(2)];
        let first = if builder.rng.random_bool(0.3) { Duration::ZERO } else { builder.time() };
        let mut steps = vec![(first, by_ms)];
        if builder.rng.random_bool(0.7) {
            steps.push((first + builder.time(), -by_ms));
        }
        for (at, by_ms) in steps {
            builder.schedule(at, Action::StepWall { node, by_ms });
            send(builder, at, node);
        }
    }
}

/// A node that saves its state restarts several times from the same backup, and sends at once,
/// before any peer can correct its incarnation. Its wall clock is stepped back, usually to before
/// the incarnation in the backup.
pub(super) fn restore_backup(builder: &mut PlanBuilder) {
    let Some((node, _)) = pick_two_running(builder) else { return };
    let mut times: Vec<Duration> =
        (0..builder.rng.random_range(3..=5)).map(|_| builder.time()).collect();
    times.sort_unstable();

    let application = &mut builder.applications[node as usize - 1];
    application.save_interval.get_or_insert(Duration::from_millis(20));
    // The first restart is normal. The backup is taken at the second, where the clock steps back.
    application.restores_backup = times[1]..Duration::MAX;

    for (restart, at) in times.into_iter().enumerate() {
        builder.schedule(at, Action::Crash(node));
        if restart == 1 {
            let by_ms = -error_ms(builder);
            builder.schedule(at, Action::StepWall { node, by_ms });
        }
        builder.schedule(at, Action::Run { node, number: node });
        send(builder, at, node);
    }
}
