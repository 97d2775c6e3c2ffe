//! Delays lines briefly to sort them by time, because each node sends its events in batches.

use std::time::Duration;

use gossip_protocol::Wall;

use crate::cli::render::event_line::Line;

/// Nodes batch events for 100 ms; the rest allows for transit.
const DELAY: Duration = Duration::from_millis(150);

/// Takes out the lines that have waited long enough, oldest first. The nodes share a clock.
pub(super) fn due(waiting: &mut Vec<Line>, now: Wall) -> Vec<Line> {
    waiting.sort_by_key(|line| line.at);
    // A timestamp in the future means that the clock was set back; do not wait for it.
    waiting.extract_if(.., |line| line.at > now || now.since(line.at) >= DELAY).collect()
}

#[cfg(test)]
mod tests {
    use gossip_protocol::NodeId;

    use super::*;

    #[test]
    fn orders_late_events_by_time() {
        let ms = |ms: u64| Wall(ms * 1_000_000);
        let line = |at| Line::lost(ms(at), NodeId(1), None);
        let mut waiting = vec![line(20)];
        assert!(due(&mut waiting, ms(100)).is_empty());
        waiting.extend([line(10), line(190), line(9_000)]);
        let shown: Vec<Wall> = due(&mut waiting, ms(200)).iter().map(|line| line.at).collect();
        assert_eq!(shown, [10, 20, 9_000].map(ms));
    }
}
