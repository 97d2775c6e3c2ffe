//! The hazards that make clocks and disks go back.

use std::time::Duration;

use rand::RngExt;

use super::two_up;
use crate::hostile::plan::draw::Draw;
use crate::simulator::Action;

/// The sizes of clock errors: from just above the 100 ms that the stamp clock ignores, to a year.
const ERRORS_MS: [i64; 5] = [150, 3_000, 60_000, 86_400_000, 365 * 86_400_000];

fn error_ms(draw: &mut Draw) -> i64 {
    ERRORS_MS[draw.below(ERRORS_MS.len())]
}

fn send(draw: &mut Draw, at: Duration, node: u32) {
    draw.at(at, Action::Send { node, text: format!("{node} at {at:?}"), relays: 1 });
}

/// Some clocks are wrong from the start or step later, and most are corrected. Their nodes send
/// after each step.
pub(super) fn step(draw: &mut Draw) {
    for _ in 0..=draw.below(4) {
        let (node, by_ms) = (draw.node(), error_ms(draw) * [1, -1][draw.below(2)]);
        let first = if draw.rng.random_bool(0.3) { Duration::ZERO } else { draw.time() };
        let mut steps = vec![(first, by_ms)];
        if draw.rng.random_bool(0.7) {
            steps.push((first + draw.time(), -by_ms));
        }
        for (at, by_ms) in steps {
            draw.at(at, Action::StepWall { node, by_ms });
            send(draw, at, node);
        }
    }
}

/// A durable node starts several times from one backup, usually with its clock behind the stored
/// incarnation, and sends before any peer can correct it.
pub(super) fn restore_backup(draw: &mut Draw) {
    let Some((node, _)) = two_up(draw) else { return };
    let mut times: Vec<Duration> = (0..draw.rng.random_range(3..=5)).map(|_| draw.time()).collect();
    times.sort_unstable();
    let application = &mut draw.applications[node as usize - 1];
    application.save_interval.get_or_insert(Duration::from_millis(20));
    application.restores_backup = times[1]..Duration::MAX;
    for (start, at) in times.into_iter().enumerate() {
        draw.at(at, Action::Crash(node));
        if start == 1 {
            let by_ms = -error_ms(draw);
            draw.at(at, Action::StepWall { node, by_ms });
        }
        draw.at(at, Action::Run { node, number: node });
        send(draw, at, node);
    }
}
