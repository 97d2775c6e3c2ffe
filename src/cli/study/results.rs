//! Publishes an experiment's results: the report files, the output and the exit code.

use super::error::check_finished;
use super::report::{self, expected_text};
use super::{description, no_effect, versions};
use crate::api::{self, Document};
use crate::cli::render::escape;
use crate::cli::{Error, Global, output};
use crate::experiment::batch::Batch;
use crate::experiment::expectation::Verdict;
use crate::experiment::{Comparison, ExperimentFile, Run};

/// Writes the reports into the results folder and prints the results. If all runs are complete,
/// also checks the expectations, and fails if one does not hold.
pub(crate) fn publish(global: &Global, batch: &Batch) -> Result<(), Error> {
    let Batch { file, folder, runs, .. } = batch;
    batch.save()?;

    let comparison = Comparison::new(&file.axes, &file.cases, runs)?;
    let expectations = file.expectations.iter().filter(|_| batch.missing() == 0);
    let verdicts: Vec<Verdict> = expectations.flat_map(|it| it.check(&comparison)).collect();
    let document = document(file, runs, &comparison, &verdicts)?;
    let introduction = &report::introduction(&comparison, runs, &document.description);
    no_effect::warn_after(&file.axes, &file.cases, runs)?;

    folder.write("results.json", format!("{:#}\n", document.written()).as_bytes())?;
    // The page escapes markup, but not invisible characters such as direction overrides.
    let page = escape::lines(&report::page(file, &comparison, &verdicts, introduction).html());
    folder.write("report.html", page.as_bytes())?;
    folder.write(
        "report.md",
        report::markdown(file, &comparison, &verdicts, introduction).as_bytes(),
    )?;

    output::answer(
        global,
        &document,
        &report::text(file, &comparison, &verdicts, introduction, folder.path()),
    )?;

    match verdicts.iter().filter(|verdict| !verdict.holds).count() {
        0 => check_finished(&file.cases, runs),
        failed => Err(Error::failed(
            format!("{failed} of {} expectations do not hold", verdicts.len()),
            "the measured values differ from those that the file expects",
            format!("compare them in {}", folder.path().join("report.html").display()),
        )),
    }
}

fn document(
    file: &ExperimentFile,
    runs: &[Run],
    comparison: &Comparison,
    verdicts: &[Verdict],
) -> Result<api::Results, Error> {
    let expectation = |verdict: &Verdict| api::Expectation {
        case: verdict.case,
        figure: verdict.figure.name,
        of: verdict.of.clone(),
        measured: verdict.measured,
        wanted: expected_text(verdict),
        printed: verdict.printed,
        holds: verdict.holds,
    };
    Ok(api::Results {
        title: escape::lines(&file.title),
        program: env!("CARGO_PKG_VERSION"),
        seed_count: file.seeds,
        seed: file.seed,
        run_count: comparison.run_count(),
        cases: comparison.json(file.seeds)?,
        expectations: verdicts.iter().map(expectation).collect(),
        description: description::lines(&file.axes, &file.cases, file.seeds)?,
        versions: versions::counts(runs),
    })
}
