//! A progress bar on stderr, shown only on a terminal and only for slow operations.

use std::time::Duration;

use gossip_node::runtime::clock;
use gossip_protocol::Monotonic;
use indicatif::{ProgressBar, ProgressStyle};

use crate::cli::output;

/// The delay before the bar appears, so that fast operations do not flicker.
const DELAY: Duration = Duration::from_millis(500);

/// A progress bar that clears itself when dropped.
#[derive(Debug)]
pub(crate) struct Progress {
    template: &'static str,
    what: &'static str,
    since: Monotonic,
    is_hidden: bool,
    /// `indicatif` draws on stderr, and only if it is a terminal.
    bar: Option<ProgressBar>,
}

impl Progress {
    /// Counts nodes as they start or stop.
    pub(crate) fn of_nodes(what: &'static str) -> Self {
        Self::new("{msg} {wide_bar} {pos} of {len} nodes", what)
    }

    /// Counts messages, whose total is unknown.
    pub(crate) fn of_messages() -> Self {
        Self::new("{spinner} messages sent: {human_pos}", "")
    }

    /// Shows a percentage.
    pub(crate) fn of_work(what: &'static str) -> Self {
        Self::new("{msg} {wide_bar} {percent} %", what)
    }

    /// Draws nothing if `is_hidden`, but still keeps the time.
    pub(crate) fn hidden_if(mut self, is_hidden: bool) -> Self {
        self.is_hidden = is_hidden;
        self
    }

    fn new(template: &'static str, what: &'static str) -> Self {
        Self { template, what, since: clock::now().monotonic, is_hidden: false, bar: None }
    }

    /// Updates the progress. A total of 0 means unknown.
    pub(crate) fn show(&mut self, done: impl Into<u64>, total: impl Into<u64>) {
        if self.is_hidden || output::is_quiet() || (self.bar.is_none() && self.time() < DELAY) {
            return;
        }
        let bar = self.bar.get_or_insert_with(|| {
            let style = ProgressStyle::with_template(self.template);
            let style = style.unwrap_or_else(|_| ProgressStyle::default_bar());
            let total = Some(total.into()).filter(|total| *total > 0);
            let bar = total.map_or_else(ProgressBar::no_length, ProgressBar::new);
            bar.with_style(style).with_message(self.what)
        });
        bar.set_position(done.into());
    }

    /// The time since the start.
    pub(crate) fn time(&self) -> Duration {
        clock::now().monotonic.since(self.since)
    }
}

impl Drop for Progress {
    fn drop(&mut self) {
        if let Some(bar) = &self.bar {
            bar.finish_and_clear();
        }
    }
}
