//! The results folder: a copy of the experiment file, and a CSV row per run and per message.
//!
//! Rows are appended as runs complete, so a killed experiment loses only the runs in progress and
//! can resume. The reports and `results.json` are derived from these rows alone.

use std::collections::BTreeMap;
use std::fs::{self, File, OpenOptions, TryLockError};
use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::time::Duration;

use gossip_sim::analysis::metrics::Message;
use gossip_sim::analysis::run_metrics::{RunMetrics, metric, metrics};
use gossip_sim::simulator::experiment::STEPS;

use super::case::{Case, PlannedRun, Run};
use super::error::{Error, FolderError};

/// The copy of the experiment file.
pub(super) const EXPERIMENT: &str = "experiment.toml";
const RUNS: &str = "runs.csv";
const MESSAGES: &str = "messages.csv";
const LOCK: &str = ".lock";
/// Hop times measured on processes: case index, `run/message`, microseconds.
const HOPS: &str = "hop_times.csv";

/// An open results folder, locked until it is dropped.
#[derive(Debug)]
pub(crate) struct ResultsFolder {
    path: PathBuf,
    /// Keeps another process from writing the same rows.
    _lock: File,
    axes: Vec<String>,
}

impl ResultsFolder {
    /// Opens or creates the folder for the experiment file `text`, and reads its runs.
    pub(super) fn open(
        path: &Path,
        text: &str,
        axes: &[String],
        planned: &[PlannedRun],
    ) -> Result<(Self, Vec<Run>), Error> {
        let failed = |error: io::Error| Error::io("write results to", path, error);
        fs::create_dir_all(path).map_err(failed)?;
        match fs::read_to_string(path.join(EXPERIMENT)) {
            Ok(stored) if stored == text => {}
            Ok(_) => return Err(Error::folder(path, FolderError::OtherExperiment)),
            Err(_) if fs::read_dir(path).map_err(failed)?.next().is_some() => {
                return Err(Error::folder(path, FolderError::NotEmpty));
            }
            Err(_) => replace(path, EXPERIMENT, text.as_bytes())?,
        }
        let lock = File::create(path.join(LOCK)).map_err(failed)?;
        match lock.try_lock() {
            Err(TryLockError::WouldBlock) => return Err(Error::folder(path, FolderError::Locked)),
            // Some file systems do not support locks.
            Err(TryLockError::Error(_)) | Ok(()) => {}
        }
        let folder = Self { path: path.into(), _lock: lock, axes: axes.to_vec() };
        let done = read_runs(path, axes, planned)?;
        Ok((folder, done))
    }

    /// The folder's path, as given.
    pub(crate) fn path(&self) -> &Path {
        &self.path
    }

    /// Replaces both CSV files with these runs.
    pub(super) fn write_all(&self, cases: &[Case], runs: &[Run]) -> Result<(), Error> {
        let messages = runs.iter().flat_map(message_rows);
        self.write(MESSAGES, &encode(std::iter::once(message_header()).chain(messages)))?;
        self.write(RUNS, &runs_csv(&self.axes, cases, runs))
    }

    /// Appends the rows of a run. Its row in `runs.csv` comes last and marks it complete.
    pub(super) fn append_run(&self, case: &Case, run: &Run) -> Result<(), Error> {
        let messages = encode(message_rows(run));
        let written = self
            .append_hops(run)
            .and_then(|()| self.append(MESSAGES, &messages))
            .and_then(|()| self.append(RUNS, &encode([run_row(case, run)])));
        written.map_err(|error| Error::io("write results to", &self.path, error))
    }

    fn append(&self, name: &str, bytes: &[u8]) -> io::Result<()> {
        let mut file = OpenOptions::new().create(true).append(true).open(self.path.join(name))?;
        file.write_all(bytes)
    }

    fn append_hops(&self, run: &Run) -> io::Result<()> {
        if run.hop_times_us.is_empty() {
            return Ok(());
        }
        let hop = |message: usize, us: &f64| {
            let PlannedRun { case, number, .. } = run.planned;
            vec![case.to_string(), format!("{number}/{message}"), us.to_string()]
        };
        let messages = run.hop_times_us.iter().enumerate();
        self.append(
            HOPS,
            &encode(messages.flat_map(|(at, all)| all.iter().map(move |us| hop(at, us)))),
        )
    }

    /// The hop times measured on processes, by case index: one sorted list per message.
    pub(super) fn hop_times(&self) -> Result<BTreeMap<usize, Vec<Vec<Duration>>>, Error> {
        let path = self.path.join(HOPS);
        let text = fs::read_to_string(&path).map_err(|error| Error::io("read", &path, error))?;
        let mut messages: BTreeMap<(usize, &str), Vec<Duration>> = BTreeMap::new();
        for line in text.lines() {
            if let [case, message, us] = line.split(',').collect::<Vec<_>>()[..]
                && let (Ok(case), Ok(us)) = (case.parse(), us.parse::<f64>())
            {
                let took = Duration::from_nanos((us * 1e3) as u64);
                messages.entry((case, message)).or_default().push(took);
            }
        }
        let mut times: BTreeMap<usize, Vec<Vec<Duration>>> = BTreeMap::new();
        for ((case, _), mut hops) in messages {
            hops.sort_unstable();
            times.entry(case).or_default().push(hops);
        }
        Ok(times)
    }

    /// Atomically creates or replaces a file in the folder.
    pub(crate) fn write(&self, name: &str, bytes: &[u8]) -> Result<(), Error> {
        replace(&self.path, name, bytes)
    }
}

/// Writes to a temporary file and renames it, so that a failure leaves the old file intact.
fn replace(folder: &Path, name: &str, bytes: &[u8]) -> Result<(), Error> {
    let (path, unfinished) = (folder.join(name), folder.join(format!(".{name}.new")));
    let written = fs::write(&unfinished, bytes).and_then(|()| fs::rename(&unfinished, &path));
    written.map_err(|error| {
        let _ = fs::remove_file(&unfinished);
        Error::io("write", &path, error)
    })
}

/// Reads a folder's copy of the experiment file.
pub(super) fn read_experiment(path: &Path) -> Result<String, Error> {
    fs::read_to_string(path.join(EXPERIMENT)).map_err(|error| match error.kind() {
        io::ErrorKind::NotFound => Error::folder(path, FolderError::NoResults),
        _ => Error::io("read the results in", path, error),
    })
}

/// Reads the complete runs in a folder, sorted by number.
pub(super) fn read_runs(
    path: &Path,
    axes: &[String],
    planned: &[PlannedRun],
) -> Result<Vec<Run>, Error> {
    let read = |name| match fs::read_to_string(path.join(name)) {
        Ok(text) => Ok(text),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(String::new()),
        Err(error) => Err(Error::io("read", path.join(name), error)),
    };
    let (runs, messages) = (read(RUNS)?, read(MESSAGES)?);
    // Earlier releases wrote fewer metrics.
    let header = csv::Reader::from_reader(runs.as_bytes()).headers().cloned().unwrap_or_default();
    if !run_header(axes).iter().take(header.len()).eq(&header) {
        return Err(Error::folder(path, FolderError::OtherColumns));
    }
    let mut runs: Vec<Run> =
        rows(&runs).filter_map(|row| parse_run(&header, &row, planned)).collect();
    runs.sort_by_key(|run| run.planned.number);
    runs.dedup_by_key(|run| run.planned.number);
    for row in rows(&messages) {
        let number = row.get(0).and_then(|number| number.parse().ok());
        let at =
            number.map(|number: u64| runs.binary_search_by_key(&number, |run| run.planned.number));
        if let (Some(Ok(at)), Some(message)) = (at, parse_message(&row)) {
            runs[at].metrics.measured.messages.push(message);
        }
    }
    // A run that sent messages has rows for them, unless a crash or a full disk lost those.
    runs.retain(|run| {
        run.metrics.value("coverage").is_none() || !run.metrics.measured.messages.is_empty()
    });
    Ok(runs)
}

/// The complete rows after the header.
fn rows(text: &str) -> impl Iterator<Item = csv::StringRecord> {
    // A kill or a full disk may have truncated the last row.
    let whole = &text[..text.rfind('\n').map_or(0, |end| end + 1)];
    let reader = csv::ReaderBuilder::new().flexible(true).from_reader(whole.as_bytes());
    reader.into_records().filter_map(Result::ok).collect::<Vec<_>>().into_iter()
}

fn run_header(axes: &[String]) -> Vec<String> {
    let first = ["run", "seed"].map(String::from).into_iter();
    first
        .chain(axes.iter().cloned())
        .chain(metrics().map(|figure| figure.name.to_owned()))
        .collect()
}

fn run_row(case: &Case, run: &Run) -> Vec<String> {
    let first = [run.planned.number, run.planned.seed].map(|number| number.to_string()).into_iter();
    // `to_string` round-trips every `f64`.
    let values = run.metrics.values().map(|value| value.map_or(String::new(), |it| it.to_string()));
    first.chain(case.values.iter().cloned()).chain(values).collect()
}

/// Parses a row of `runs.csv`. Returns `None` if it is invalid or not in `planned`.
fn parse_run(
    header: &csv::StringRecord,
    row: &csv::StringRecord,
    planned: &[PlannedRun],
) -> Option<Run> {
    let number: u64 = row.get(0)?.parse().ok()?;
    let at = planned.binary_search_by_key(&number, |planned| planned.number).ok()?;
    let is_valid = |name: &str, text: &str| {
        metric(name).is_none() || text.is_empty() || text.parse::<f64>().is_ok()
    };
    if row.len() != header.len() || !header.iter().zip(row).all(|(name, it)| is_valid(name, it)) {
        return None;
    }
    let value = |name: &str| row.get(header.iter().position(|it| it == name)?)?.parse().ok();
    let metrics = RunMetrics::from_values(value);
    Some(Run { planned: planned[at], metrics, shortfall: None, hop_times_us: Vec::new() })
}

fn message_header() -> Vec<String> {
    let first = ["run", "message", "sent_after_us", "reached", "nodes", "last_delivery_hop"];
    let steps = STEPS.map(|fraction| format!("time_to_{:.0}_us", fraction * 100.0));
    first.into_iter().map(String::from).chain(steps).collect()
}

fn message_rows(run: &Run) -> impl Iterator<Item = Vec<String>> {
    let row = |message: &Message| {
        let micros = |span: Duration| (span.as_nanos() as f64 / 1e3).to_string();
        let first = [
            run.planned.number.to_string(),
            message.id.to_string(),
            micros(message.sent_after),
            message.reached.to_string(),
            message.nodes.to_string(),
            message.last_delivery_hop.to_string(),
        ];
        let steps = message.reached_after.iter().map(|after| after.map_or(String::new(), micros));
        first.into_iter().chain(steps).collect()
    };
    run.metrics.measured.messages.iter().map(row)
}

fn parse_message(row: &csv::StringRecord) -> Option<Message> {
    let span = |text: &str| {
        let us: f64 = text.parse().ok()?;
        Some(Duration::from_nanos((us * 1e3).round() as u64))
    };
    let mut reached_after = [None; STEPS.len()];
    for (after, text) in reached_after.iter_mut().zip(row.iter().skip(6)) {
        *after = span(text);
    }
    Some(Message {
        id: row.get(1)?.parse().ok()?,
        sent_after: span(row.get(2)?)?,
        reached: row.get(3)?.parse().ok()?,
        nodes: row.get(4)?.parse().ok()?,
        last_delivery_hop: row.get(5)?.parse().ok()?,
        reached_after,
    })
}

/// Encodes rows as CSV.
fn encode(rows: impl IntoIterator<Item = Vec<String>>) -> Vec<u8> {
    let mut writer = csv::Writer::from_writer(Vec::new());
    for row in rows {
        writer.write_record(&row).expect("all rows have the same length");
    }
    writer.into_inner().expect("writing to memory cannot fail")
}

/// The contents of `runs.csv` for these runs.
pub(crate) fn runs_csv(axes: &[String], cases: &[Case], runs: &[Run]) -> Vec<u8> {
    let rows = runs.iter().map(|run| run_row(&cases[run.planned.case], run));
    encode(std::iter::once(run_header(axes)).chain(rows))
}
