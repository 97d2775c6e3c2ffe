//! Decides when to tell the operator that followers wait for the history, and for whom.

use super::conditions::Conditions;
use super::source::Census;
use super::sources::Sources;
use crate::broadcast::coordinator::gaps::UNREPORTED_TIMEOUTS;
use crate::ids::set::IdSet;
use crate::report::{HistoryWait, HistoryWaitCause};
use crate::time::Monotonic;

#[derive(Debug, Default)]
pub(super) struct WaitLog {
    /// Since when the node has been waiting, and the causes that have been reported for that.
    since: Option<Monotonic>,
    reported: Vec<HistoryWaitCause>,
    pub(super) report: Option<HistoryWait>,
}

impl WaitLog {
    /// Reports each cause once, if the wait has lasted for longer than an ordinary gap takes.
    pub(super) fn update(
        &mut self,
        sought: &IdSet,
        sources: &Sources,
        census: Census,
        conditions: &Conditions<'_>,
    ) {
        if sought.is_empty() && sources.absent(census) == 0 {
            self.since = None;
            return self.reported.clear();
        }
        let waited = census.now.since(*self.since.get_or_insert(census.now));
        if waited < conditions.gap_timeout.saturating_mul(UNREPORTED_TIMEOUTS) {
            return;
        }

        let (gone, others): (Vec<_>, Vec<_>) =
            sources.awaited(census).partition(|(_, it)| it.is_silent(census.now, conditions));
        let (cause, awaited) = match () {
            () if sought.is_empty() && gone.is_empty() => return,
            () if !conditions.can_write => (HistoryWaitCause::Disk, others),
            () if !gone.is_empty() => (HistoryWaitCause::Absent, gone),
            () if !conditions.is_caught_up => (HistoryWaitCause::CatchingUp, others),
            () if !others.is_empty() => (HistoryWaitCause::Fetching, others),
            () => return,
        };
        if self.reported.contains(&cause) {
            return;
        }

        let until = awaited.iter().filter_map(|(_, source)| source.counts_until()).max();
        self.reported.push(cause);
        self.report = Some(HistoryWait {
            cause,
            messages: sought.count(),
            members: awaited.iter().map(|(node, _)| *node).collect(),
            time_left: until.unwrap_or_default().since(census.now),
            names: Vec::new(),
        });
    }
}
