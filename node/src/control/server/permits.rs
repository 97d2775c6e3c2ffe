//! Limits how many large payloads the control connections hold at a time.

use std::time::Duration;

use crossbeam_channel::{Receiver, Sender, bounded};

/// The number of permits for one direction. There are several, so that one stalled client does not
/// block the others.
const PERMITS: usize = 4;

/// A counting semaphore: each item in the channel is a permit that is taken.
#[derive(Debug)]
pub(super) struct Permits {
    acquire: Sender<()>,
    release: Receiver<()>,
}

/// The right to hold one large payload, until it is dropped.
#[derive(Debug)]
pub(super) struct Permit(Receiver<()>);

impl Default for Permits {
    fn default() -> Self {
        let (acquire, release) = bounded(PERMITS);
        Self { acquire, release }
    }
}

impl Permits {
    /// Waits up to `timeout` for a permit.
    pub(super) fn take(&self, timeout: Duration) -> Option<Permit> {
        self.acquire.send_timeout((), timeout).ok().map(|()| Permit(self.release.clone()))
    }
}

impl Drop for Permit {
    fn drop(&mut self) {
        // This permit's item is still in the channel, so the receive cannot fail.
        let _ = self.0.try_recv();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn dropping_a_permit_frees_its_slot() {
        let permits = Permits::default();
        let take = || permits.take(Duration::ZERO);
        let mut taken: Vec<Permit> = std::iter::from_fn(take).collect();
        assert_eq!(taken.len(), PERMITS);
        taken.pop();
        taken.extend(std::iter::from_fn(take));
        assert_eq!(taken.len(), PERMITS);
    }
}
