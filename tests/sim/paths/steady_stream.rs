//! A stream from node 1 at a constant rate, and how late its messages are read in order.

use super::*;

/// Messages that are due earlier do not count, because the congestion window is still opening.
const WARM_UP: Duration = secs(2);

pub(super) struct Stream {
    /// When each message is due, and its size.
    pub(super) messages: Vec<(Duration, usize)>,
}

impl Stream {
    /// Repeats the `sizes` for this `time`.
    pub(super) fn new(sizes: &[usize], bytes_per_second: u32, time: Duration) -> Self {
        let mut due = Duration::ZERO;
        let mut messages = Vec::new();
        for &bytes in sizes.iter().cycle() {
            if due >= time {
                break;
            }
            messages.push((millis(due.as_millis() as u64), bytes));
            due += secs(1) * bytes as u32 / bytes_per_second;
        }
        Self { messages }
    }

    /// Sends the stream, and calls `each_ms` with its time in milliseconds. Returns when each message
    /// reaches the last node.
    pub(super) fn run(
        &self,
        simulation: &mut Simulation,
        mut each_ms: impl FnMut(&mut Simulation, u64),
    ) -> Vec<Duration> {
        let reader = simulation.nodes();
        let deadline = self.messages.last().unwrap().0 + secs(60);
        let mut sent = Vec::new();
        let mut now = Duration::ZERO;

        while delivered(simulation, reader) < self.messages.len() as u64 {
            assert!(now < deadline, "the stream has fallen behind for good");
            each_ms(simulation, now.as_millis() as u64);
            while let Some(&(due, bytes)) = self.messages.get(sent.len())
                && due <= now
                && simulation.send_window(1) > 0
            {
                sent.push((send(simulation, 1, bytes), now));
            }
            simulation.run_for(millis(1)).unwrap();
            now += millis(1);
        }

        sent.iter().map(|(id, at)| *at + simulation.latency(*id, reader).unwrap()).collect()
    }

    /// Returns the times from when each message is due until it can be read, given its arrival.
    pub(super) fn waits(&self, arrivals: impl IntoIterator<Item = Duration>) -> Vec<Duration> {
        let mut read_at = Duration::ZERO;
        let mut waits = Vec::new();
        for (&(due, _), arrival) in self.messages.iter().zip(arrivals) {
            read_at = read_at.max(arrival);
            waits.extend((due >= WARM_UP).then(|| read_at - due));
        }
        waits
    }
}

pub(super) fn percentile<T: Copy + PartialOrd>(values: &[T], percent: usize) -> T {
    let mut sorted = values.to_vec();
    sorted.sort_by(|a, b| a.partial_cmp(b).unwrap());
    sorted[(sorted.len() - 1) * percent / 100]
}
