//! Judges the runs of a consumer's handler.
//!
//! No fault excuses an unhandled order or a wrong sequence. Repeats and overlaps count against the
//! last incident before them, and each [`Cause`] has its own bounds.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use super::super::history::Id;

/// The work that is lost with a host.
pub(super) const UNSAVED_TIME_MAX: Duration = Duration::from_secs(3);
/// How long a minority of several hosts may need to notice a partition.
const MINORITY_TIME_MAX: Duration = Duration::from_secs(20);

pub(super) struct History {
    /// The id of each confirmed order, by serial number.
    pub(super) confirmed: BTreeMap<usize, Id>,
    /// Both are in the order of their times, which are uptimes.
    pub(super) runs: Vec<Run>,
    pub(super) incidents: Vec<Incident>,
}

/// One run of the handler.
pub(super) struct Run {
    pub(super) host: u8,
    pub(super) shift: Shift,
    pub(super) began: Duration,
    pub(super) id: Id,
    /// The serial number in the order's text.
    pub(super) serial: usize,
    pub(super) has_finished: bool,
}

/// One time of being active, of one process.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Shift {
    pub(super) worker: usize,
    pub(super) number: usize,
}

#[derive(Clone, Copy)]
pub(super) struct Incident {
    pub(super) cause: Cause,
    /// The host of the worker that was active.
    pub(super) host: u8,
    pub(super) began: Duration,
}

/// What has happened to the active worker.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Cause {
    /// Nothing yet.
    Start,
    WorkerStop,
    WorkerCrash,
    WorkerPause,
    NodeStop,
    OtherNodeStop,
    HostCrash,
    /// Its host is cut off alone.
    CutOff,
    /// Its host is cut off with another.
    Minority,
}

/// What followed one incident.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Tally {
    cause: Cause,
    repeats: usize,
    repeats_max: usize,
    /// The runs that began after the first run of a later shift, and the longest time between those.
    late_runs: usize,
    overlap: Duration,
    /// How long the worker went on in the shift that the incident struck.
    went_on_for: Duration,
}

#[derive(Debug, PartialEq, Eq)]
pub(super) enum Anomaly {
    /// No run has finished this confirmed order.
    Unhandled(Id),
    /// A later order of its sender came before it: in the same shift, or before its first run.
    OutOfSequence(Id),
    TooManyRepeats(Tally),
    Overlap(Tally),
}

pub(super) fn check(history: &History) -> Vec<Anomaly> {
    let mut anomalies = unhandled(history);
    anomalies.extend(out_of_sequence(history));

    for tally in tallies(history) {
        let may_overlap = match tally.cause {
            Cause::Minority => tally.overlap <= MINORITY_TIME_MAX,
            // It may have been suspended just before it started the handler.
            Cause::WorkerPause => tally.late_runs <= 1,
            _ => tally.late_runs == 0,
        };
        if !may_overlap {
            anomalies.push(Anomaly::Overlap(tally));
        } else if tally.repeats > tally.repeats_max {
            anomalies.push(Anomaly::TooManyRepeats(tally));
        }
    }
    anomalies
}

pub(super) fn unhandled(history: &History) -> Vec<Anomaly> {
    let finished = history.runs.iter().filter(|run| run.has_finished);
    let handled = BTreeSet::from_iter(finished.map(|run| (&run.serial, &run.id)));
    let missing = history.confirmed.iter().filter(|order| !handled.contains(order));
    missing.map(|(_, id)| Anomaly::Unhandled(id.clone())).collect()
}

fn out_of_sequence(history: &History) -> Vec<Anomaly> {
    let mut anomalies = Vec::new();
    let mut seen = BTreeSet::new();
    let mut last_in_shift = BTreeMap::new();
    let mut last_new = BTreeMap::new();

    for Run { shift, id, .. } in &history.runs {
        let is_behind = last_in_shift.insert((shift, &id.sender), id.sequence) >= Some(id.sequence);
        let is_overtaken =
            seen.insert(id) && last_new.insert(&id.sender, id.sequence) > Some(id.sequence);
        if is_behind || is_overtaken {
            anomalies.push(Anomaly::OutOfSequence(id.clone()));
        }
    }
    anomalies
}

/// Returns a tally for the start, and one for each incident.
pub(super) fn tallies(history: &History) -> Vec<Tally> {
    let start = Incident { cause: Cause::Start, host: 0, began: Duration::ZERO };
    let incidents = Vec::from_iter(std::iter::once(&start).chain(&history.incidents));
    let mut tallies = Vec::from_iter(incidents.iter().map(|it| bounds(&history.runs, it)));

    let mut seen = BTreeSet::new();
    // Each shift with the time of its first run, in that order.
    let mut shifts: Vec<(Shift, Duration)> = Vec::new();
    for run in &history.runs {
        let tally = &mut tallies[incidents.partition_point(|it| it.began <= run.began) - 1];
        tally.repeats += usize::from(!seen.insert(&run.id));

        match shifts.iter().position(|(shift, _)| *shift == run.shift) {
            None => shifts.push((run.shift, run.began)),
            Some(index) => {
                if let Some((_, succeeded_at)) = shifts.get(index + 1) {
                    tally.late_runs += 1;
                    tally.overlap = tally.overlap.max(run.began - *succeeded_at);
                }
            }
        }
    }
    tallies
}

/// Returns the tally of an incident, with only what the struck shift determines.
fn bounds(runs: &[Run], incident: &Incident) -> Tally {
    let Incident { cause, host, began } = *incident;
    let struck = runs.iter().rfind(|run| run.host == host && run.began <= began);
    let shift = runs.iter().filter(|run| struck.is_some_and(|it| it.shift == run.shift));
    let times = shift.map(|run| run.began).filter(|at| began <= *at + UNSAVED_TIME_MAX);
    let times = Vec::from_iter(times);
    // The rate varies, so that time counts where it has the most runs.
    let count_from =
        |start| times.iter().filter(|at| (start..=start + UNSAVED_TIME_MAX).contains(*at)).count();
    let unsaved = times.iter().copied().map(count_from).max().unwrap_or(0);

    let repeats_max = match cause {
        Cause::Start | Cause::WorkerStop | Cause::OtherNodeStop => 0,
        Cause::WorkerCrash | Cause::WorkerPause | Cause::NodeStop => 1,
        Cause::HostCrash | Cause::CutOff => unsaved,
        Cause::Minority => times.partition_point(|at| *at <= began + MINORITY_TIME_MAX),
    };
    let went_on_for = times.last().map_or(Duration::ZERO, |last| last.saturating_sub(began));
    Tally { cause, repeats: 0, repeats_max, late_runs: 0, overlap: Duration::ZERO, went_on_for }
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use super::*;

    fn id(order: usize) -> Id {
        Id::parse(&format!("1.{order}"))
    }

    /// Each run is its second, its host and its order. `cause` strikes host 1 at second 10.
    fn history(cause: Cause, confirmed_count: usize, runs: &[(u64, u8, usize)]) -> History {
        let run = |&(second, host, serial): &(u64, u8, usize)| Run {
            host,
            shift: Shift { worker: host.into(), number: 1 },
            began: Duration::from_secs(second),
            id: id(serial),
            serial,
            has_finished: true,
        };
        History {
            confirmed: (1..=confirmed_count).map(|order| (order, id(order))).collect(),
            runs: runs.iter().map(run).collect(),
            incidents: vec![Incident { cause, host: 1, began: Duration::from_secs(10) }],
        }
    }

    #[test]
    fn finds_an_order_that_is_left_out_or_unfinished() {
        let mut history = history(Cause::HostCrash, 3, &[(9, 1, 1), (11, 2, 3)]);
        assert_eq!(check(&history), [Anomaly::Unhandled(id(2))]);

        history.runs[0].has_finished = false;
        assert_eq!(check(&history), [1, 2].map(|order| Anomaly::Unhandled(id(order))));
    }

    #[test]
    fn finds_a_wrong_sequence() {
        let across_shifts = [(9, 1, 2), (11, 2, 1)];
        let within_a_shift = [(8, 1, 1), (9, 1, 2), (11, 2, 2), (12, 2, 1)];
        for runs in [&across_shifts[..], &within_a_shift] {
            assert_eq!(check(&history(Cause::HostCrash, 2, runs)), [Anomaly::OutOfSequence(id(1))]);
        }
    }

    #[test]
    fn bounds_repeats_by_their_cause() {
        let earlier = [(1, 1, 1), (8, 1, 2), (9, 1, 3)];
        for (cause, repeats_max) in
            [(Cause::WorkerStop, 0), (Cause::WorkerCrash, 1), (Cause::HostCrash, 2)]
        {
            let with_repeats = |count: usize| {
                let later = (11..).zip(4 - count..=4).map(|(second, order)| (second, 2, order));
                check(&history(cause, 4, &Vec::from_iter(earlier.into_iter().chain(later))))
            };
            assert_eq!(with_repeats(repeats_max), []);
            assert_matches!(with_repeats(repeats_max + 1)[..], [Anomaly::TooManyRepeats(_)]);
        }
    }

    #[test]
    fn only_a_minority_may_overlap_and_not_for_long() {
        let overlapping =
            |cause, until| check(&history(cause, 3, &[(9, 1, 1), (15, 2, 2), (until, 1, 3)]));
        assert_eq!(overlapping(Cause::Minority, 25), []);
        assert_matches!(overlapping(Cause::Minority, 36)[..], [Anomaly::Overlap(_)]);
        assert_matches!(overlapping(Cause::CutOff, 16)[..], [Anomaly::Overlap(_)]);
    }
}
