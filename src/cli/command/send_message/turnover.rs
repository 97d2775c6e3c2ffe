//! Notices a pipe that overwrites the retention so quickly that followers may not keep up.

use std::collections::VecDeque;
use std::time::Duration;

use gossip_protocol::{Limits, Monotonic};

use super::unconfirmed::Line;

/// A follower should have at least this long to read a message.
const PERIOD: Duration = Duration::from_secs(60);
const BUCKET_TIME: Duration = Duration::from_secs(1);
/// The least that a stored message needs beside its payload.
const RECORD_BYTES_MIN: usize = 260;

/// What the pipe has sent in the last [`PERIOD`].
#[derive(Debug, Default)]
pub(super) struct Turnover {
    buckets: VecDeque<Bucket>,
    has_warned: bool,
}

#[derive(Debug)]
struct Bucket {
    began: Monotonic,
    messages: usize,
    bytes: usize,
}

impl Turnover {
    /// Counts accepted lines. Returns a warning the first time that they exceed the retention.
    pub(super) fn on_accepted(
        &mut self,
        now: Monotonic,
        limits: &Limits,
        lines: impl Iterator<Item = Line>,
    ) -> Option<String> {
        if self.has_warned {
            return None;
        }

        self.buckets.retain(|bucket| now.since(bucket.began) < PERIOD);
        if self.buckets.back().is_none_or(|bucket| now.since(bucket.began) >= BUCKET_TIME) {
            self.buckets.push_back(Bucket { began: now, messages: 0, bytes: 0 });
        }
        let bucket = self.buckets.back_mut()?;
        for line in lines {
            bucket.messages += 1;
            bucket.bytes += RECORD_BYTES_MIN + line.bytes;
        }

        let messages: usize = self.buckets.iter().map(|bucket| bucket.messages).sum();
        let bytes: usize = self.buckets.iter().map(|bucket| bucket.bytes).sum();
        self.has_warned = messages > limits.messages_max || bytes > limits.retained_bytes_max;
        self.has_warned.then(|| warning(limits))
    }
}

fn warning(limits: &Limits) -> String {
    format!(
        "this pipe has sent a whole retention within a minute, so a slower follower gets gaps; \
         raise the limits messages-max ({}) and retained-bytes-max ({}) on all nodes, or pace the \
         input, such as with `pv -qlL 1000`",
        limits.messages_max, limits.retained_bytes_max
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the seconds at which a pipe warns, if it starts sending after `idle` seconds.
    fn warnings(idle: u32, per_second: usize, bytes: usize) -> Vec<u32> {
        let mut turnover = Turnover::default();
        let warns = |second: &u32| {
            let now = Monotonic(0) + Duration::from_secs(1) * *second;
            let count = if *second < idle { 0 } else { per_second };
            let lines = std::iter::repeat_n(Line { number: 1, bytes }, count);
            turnover.on_accepted(now, &Limits::default(), lines).is_some()
        };
        (0..300).filter(warns).collect()
    }

    #[test]
    fn warns_once_for_either_limit_in_any_minute() {
        assert_eq!(warnings(0, 2_000, 10), [50]);
        assert_eq!(warnings(30, 2_000, 10), [80]);
        assert_eq!(warnings(0, 1, 4 << 20), [15]);
    }

    #[test]
    fn slower_pipe_never_warns() {
        assert!(warnings(0, 1_600, 10).is_empty());
        assert!(warnings(0, 1, 1 << 20).is_empty());
    }
}
