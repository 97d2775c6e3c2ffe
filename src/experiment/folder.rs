//! The folder that an experiment leaves: its file, and a row for each run and each message.
//!
//! Rows are written as runs are done, so that a run that is killed loses nothing but what was under way: the next one goes on
//! from there. They hold all that the report and `results.json` are made from.

use std::collections::BTreeMap;
use std::fs::{self, File, OpenOptions, TryLockError};
use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::time::Duration;

use gossip_sim::analysis::measurement::{FIGURES, Measured, Message};
use gossip_sim::simulator::experiment::STEPS;

use crate::cli::Error;
use crate::cli::study::case::{Case, Planned, Run};

/// The copy of the experiment's file.
const EXPERIMENT: &str = "experiment.toml";
const RUNS: &str = "runs.csv";
const MESSAGES: &str = "messages.csv";
const LOCK: &str = ".lock";
/// How long datagrams took on processes: the case, and microseconds.
const HOPS: &str = "hop_times.csv";

/// A folder, held for as long as this lives.
#[derive(Debug)]
pub(crate) struct ResultsFolder {
    path: PathBuf,
    /// Locked: another command would write the same rows.
    _lock: File,
    axes: Vec<String>,
}

impl ResultsFolder {
    /// Opens the folder for the results of a file with this text, and reads the runs that are in it.
    pub(crate) fn open(
        path: &Path,
        text: &str,
        axes: &[String],
        planned: &[Planned],
    ) -> Result<(Self, Vec<Run>), Error> {
        let failed = |error: io::Error| Error::file("write results to", path, &error);
        fs::create_dir_all(path).map_err(failed)?;
        match fs::read_to_string(path.join(EXPERIMENT)) {
            Ok(there) if there == text => {}
            Ok(_) => return Err(other_file(path)),
            Err(_) if fs::read_dir(path).map_err(failed)?.next().is_some() => {
                return Err(no_results(path));
            }
            Err(_) => replace(path, EXPERIMENT, text.as_bytes())?,
        }
        let lock = File::create(path.join(LOCK)).map_err(failed)?;
        match lock.try_lock() {
            Err(TryLockError::WouldBlock) => return Err(taken(path)),
            // Where files cannot be locked, nobody can tell.
            Err(TryLockError::Error(_)) | Ok(()) => {}
        }
        let folder = Self { path: path.into(), _lock: lock, axes: axes.to_vec() };
        let done = read_runs(path, axes, planned)?;
        Ok((folder, done))
    }

    /// Writes the rows anew, by the numbers of their runs: a row that was cut short is gone then.
    pub(crate) fn write_all(&self, cases: &[Case], runs: &[Run]) -> Result<(), Error> {
        let messages = runs.iter().flat_map(message_rows);
        self.put(MESSAGES, &lines(std::iter::once(message_headings()).chain(messages)))?;
        self.put(RUNS, &runs_csv(&self.axes, cases, runs))
    }

    /// Adds the rows of a run. Its own comes last: a run without it does not count.
    pub(crate) fn add(&self, case: &Case, run: &Run) -> Result<(), Error> {
        let messages = lines(message_rows(run));
        let written = self
            .add_hops(run)
            .and_then(|()| self.append(MESSAGES, &messages))
            .and_then(|()| self.append(RUNS, &lines([run_row(case, run)])));
        written.map_err(|error| Error::file("write results to", &self.path, &error))
    }

    fn append(&self, name: &str, bytes: &[u8]) -> io::Result<()> {
        let mut file = OpenOptions::new().create(true).append(true).open(self.path.join(name))?;
        file.write_all(bytes)
    }

    fn add_hops(&self, run: &Run) -> io::Result<()> {
        if run.hop_times_us.is_empty() {
            return Ok(());
        }
        let hop = |message: usize, us: &f64| {
            let Planned { case, number, .. } = run.planned;
            vec![case.to_string(), format!("{number}/{message}"), us.to_string()]
        };
        let messages = run.hop_times_us.iter().enumerate();
        self.append(
            HOPS,
            &lines(messages.flat_map(|(at, all)| all.iter().map(move |us| hop(at, us)))),
        )
    }

    /// How long datagrams took on processes, by the place of the case: a list for each message, in ascending order.
    pub(crate) fn hop_times(&self) -> Result<BTreeMap<usize, Vec<Vec<Duration>>>, Error> {
        let path = self.path.join(HOPS);
        let text = fs::read_to_string(&path).map_err(|error| Error::file("read", &path, &error))?;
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

    /// Writes another file of the folder, in place of an old one.
    pub(crate) fn put(&self, name: &str, bytes: &[u8]) -> Result<(), Error> {
        replace(&self.path, name, bytes)
    }
}

/// Writes a file of a folder whole, or leaves the old one.
fn replace(folder: &Path, name: &str, bytes: &[u8]) -> Result<(), Error> {
    let (path, unfinished) = (folder.join(name), folder.join(format!(".{name}.new")));
    let written = fs::write(&unfinished, bytes).and_then(|()| fs::rename(&unfinished, &path));
    written.map_err(|error| {
        let _ = fs::remove_file(&unfinished);
        Error::file("write", &path, &error)
    })
}

/// The text of the experiment whose results a folder holds.
pub(crate) fn experiment_in(path: &Path) -> Result<String, Error> {
    fs::read_to_string(path.join(EXPERIMENT)).map_err(|error| match error.kind() {
        io::ErrorKind::NotFound => Error::failed(
            format!("cannot read the results in {}", path.display()),
            "there are none: no `gossip run-experiment` wrote into it",
            "name the folders that --out named",
        ),
        _ => Error::file("read the results in", path, &error),
    })
}

/// The runs in a folder, by their numbers.
pub(crate) fn read_runs(
    path: &Path,
    axes: &[String],
    planned: &[Planned],
) -> Result<Vec<Run>, Error> {
    let read = |name| match fs::read_to_string(path.join(name)) {
        Ok(text) => Ok(text),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(String::new()),
        Err(error) => Err(Error::file("read", &path.join(name), &error)),
    };
    let (runs, messages) = (read(RUNS)?, read(MESSAGES)?);
    let headings = lines([run_headings(axes)]);
    if !runs.is_empty() && !runs.as_bytes().starts_with(&headings) {
        return Err(Error::failed(
            format!("cannot read the results in {}", path.display()),
            format!("{RUNS} has other columns: another version of gossip wrote it"),
            "name another folder with --out, and run the experiment again",
        ));
    }
    let mut runs: Vec<Run> = rows(&runs).filter_map(|row| run_of(&row, planned)).collect();
    runs.sort_by_key(|run| run.planned.number);
    runs.dedup_by_key(|run| run.planned.number);
    for row in rows(&messages) {
        let number = row.get(0).and_then(|number| number.parse().ok());
        let at =
            number.map(|number: u64| runs.binary_search_by_key(&number, |run| run.planned.number));
        if let (Some(Ok(at)), Some(message)) = (at, message_of(&row)) {
            runs[at].measured.messages.push(message);
        }
    }
    // A run that sent something has a row for it, unless those were lost with a disk or a kill.
    runs.retain(|run| {
        run.measured.value("coverage").is_none() || !run.measured.messages.is_empty()
    });
    Ok(runs)
}

/// All whole rows but the first, which has the headings.
fn rows(text: &str) -> impl Iterator<Item = csv::StringRecord> {
    // A row that was cut short by a full disk or a killed run is none.
    let whole = &text[..text.rfind('\n').map_or(0, |end| end + 1)];
    let reader = csv::ReaderBuilder::new().flexible(true).from_reader(whole.as_bytes());
    reader.into_records().filter_map(Result::ok).collect::<Vec<_>>().into_iter()
}

fn run_headings(axes: &[String]) -> Vec<String> {
    let first = ["run", "seed"].map(String::from).into_iter();
    first.chain(axes.iter().cloned()).chain(FIGURES.map(|figure| figure.name.to_owned())).collect()
}

fn run_row(case: &Case, run: &Run) -> Vec<String> {
    let first = [run.planned.number, run.planned.seed].map(|number| number.to_string()).into_iter();
    // Written so that the same number comes back.
    let values =
        run.measured.values.iter().map(|value| value.map_or(String::new(), |it| it.to_string()));
    first.chain(case.values.iter().cloned()).chain(values).collect()
}

/// The run of a row, if it is one of these.
fn run_of(row: &csv::StringRecord, planned: &[Planned]) -> Option<Run> {
    let number: u64 = row.get(0)?.parse().ok()?;
    let at = planned.binary_search_by_key(&number, |planned| planned.number).ok()?;
    let first = row.len().checked_sub(FIGURES.len())?;
    let mut values = [None; FIGURES.len()];
    for (value, text) in values.iter_mut().zip(row.iter().skip(first)) {
        *value = if text.is_empty() { None } else { Some(text.parse().ok()?) };
    }
    let measured = Measured { values, messages: Vec::new() };
    Some(Run { planned: planned[at], measured, lacking: None, hop_times_us: Vec::new() })
}

fn message_headings() -> Vec<String> {
    let first = ["run", "message", "sent_after_us", "reached", "nodes", "last_delivery_hop"];
    let steps = STEPS.map(|share| format!("time_to_{:.0}_us", share * 100.0));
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
    run.measured.messages.iter().map(row)
}

fn message_of(row: &csv::StringRecord) -> Option<Message> {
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

/// Lines of text from rows.
fn lines(rows: impl IntoIterator<Item = Vec<String>>) -> Vec<u8> {
    let mut writer = csv::Writer::from_writer(Vec::new());
    for row in rows {
        writer.write_record(&row).expect("all rows are as long, and memory takes them");
    }
    writer.into_inner().expect("memory takes all")
}

/// The figures of these runs as one file, a row a run.
pub(crate) fn runs_csv(axes: &[String], cases: &[Case], runs: &[Run]) -> Vec<u8> {
    let rows = runs.iter().map(|run| run_row(&cases[run.planned.case], run));
    lines(std::iter::once(run_headings(axes)).chain(rows))
}

fn other_file(path: &Path) -> Error {
    Error::failed(
        format!("cannot add results to {}", path.display()),
        format!(
            "it holds those of another experiment, or the file or --seeds has changed since: see {EXPERIMENT} in it"
        ),
        "name another folder with --out, or remove that one",
    )
}

fn no_results(path: &Path) -> Error {
    Error::failed(
        format!("cannot write results to {}", path.display()),
        "it holds other things",
        "name an empty folder, or one that does not exist, with --out",
    )
}

fn taken(path: &Path) -> Error {
    Error::failed(
        format!("cannot write results to {}", path.display()),
        "another command writes there right now",
        "wait for it, or name another folder with --out",
    )
}
