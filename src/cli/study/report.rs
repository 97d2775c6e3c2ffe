//! An experiment's report: as terminal text, as HTML and as Markdown.

use std::path::Path;

use super::comparison_table::BackendPair;
use super::{markdown, metric_format, sweep_plots, versions};
use crate::cli::render::columns;
use crate::cli::render::{count, escape, listing};
use crate::experiment::expectation::Verdict;
use crate::experiment::{Comparison, ExperimentFile, Run};
use crate::picture::results_page::{Block, Cell, Page, Table};

/// With more cases than this, the table is left to the report files.
const SHOWN_MAX: usize = 40;

/// The number of runs and what varies between cases, the lines of the description, and any
/// warning about the versions of the runs.
pub(super) fn introduction(
    comparison: &Comparison,
    runs: &[Run],
    description: &[String],
) -> Vec<String> {
    let warning = versions::warning(runs).map(|text| format!("warning: {text}"));
    let runs = count(comparison.run_count() as u64, "run");
    let cases = count(comparison.cases.len() as u64, "case");
    let extent = match comparison.axes {
        [] => runs,
        axes => format!("{runs} of {cases}, varying {}", listing(axes)),
    };
    [&[extent], description, warning.as_slice()].concat()
}

/// The report for a terminal. `out` is the results folder.
pub(crate) fn text(
    file: &ExperimentFile,
    comparison: &Comparison,
    verdicts: &[Verdict],
    introduction: &[String],
    out: &Path,
) -> String {
    let mut text = format!("{}\n{}\n\n", file.title, introduction.join("\n"));
    if file.cases.len() <= SHOWN_MAX {
        text += &comparison.text();
    } else {
        text.extend(comparison.brief_notes().into_iter().map(|note| note + "\n"));
    }

    if !verdicts.is_empty() {
        let row = |verdict: &Verdict| {
            let [case, figure, measured, interval, wanted, .., result] = verdict_row(file, verdict);
            vec![case, figure, measured, interval, wanted, result]
        };
        let rows = verdicts.iter().map(row).collect();
        let headings = ["", "", ">measured", ">95 % interval", "expected", ""];
        text += &format!("\n{}", columns::labelled(2, &headings, rows));
    }

    // File names and titles are the user's text.
    escape::lines(&format!(
        "{text}\nsee {} for the charts, and runs.csv next to it for every run\n",
        out.join("report.html").display()
    ))
}

/// The report as an HTML page.
pub(crate) fn page(
    file: &ExperimentFile,
    comparison: &Comparison,
    verdicts: &[Verdict],
    introduction: &[String],
) -> Page {
    let mut blocks = vec![Block::Text(file.about.clone())];
    blocks.extend(introduction.iter().cloned().map(Block::Text));
    blocks.extend(sweep_plots::blocks(comparison));
    blocks.extend(comparison.page());

    let pairs = comparison.backend_pairs();
    if !pairs.is_empty() {
        blocks.push(Block::Heading("Simulator and processes".into()));
        blocks.push(Block::Table(backend_table(&pairs)));
    }
    if !verdicts.is_empty() {
        blocks.push(Block::Heading("Expectations".into()));
        blocks.push(Block::Table(verdict_table(file, verdicts)));
        blocks.extend(sources(file).into_iter().map(|it| Block::Text(it.into())));
    }

    Page { title: file.title.clone(), blocks }
}

/// The report as Markdown: the expectations, or all cases and theory if there are none.
pub(crate) fn markdown(
    file: &ExperimentFile,
    comparison: &Comparison,
    verdicts: &[Verdict],
    introduction: &[String],
) -> String {
    let mut blocks = vec![markdown::heading(2, &file.title), markdown::paragraphs(&file.about)];
    blocks.push(markdown::paragraphs(&format!("{}.", introduction.join(";\n"))));

    if verdicts.is_empty() {
        for section in &comparison.sections() {
            blocks.push(markdown::heading(3, section.title));
            blocks.push(markdown::table(&comparison.table(section)));
        }
        blocks.extend(comparison.notes().iter().map(|note| markdown::paragraphs(note)));
        if !comparison.predictions.is_empty() {
            blocks.push(markdown::heading(3, "Comparison with theory"));
            blocks.push(markdown::table(&comparison.theory_table()));
            blocks.extend(comparison.theory_notes().iter().map(|note| markdown::paragraphs(note)));
        }
    } else {
        blocks.push(markdown::table(&verdict_table(file, verdicts)));
        blocks.extend(comparison.brief_notes().iter().map(|note| markdown::paragraphs(note)));
    }

    blocks.extend(sources(file).into_iter().map(markdown::paragraphs));
    blocks.retain(|block| !block.is_empty());
    blocks.join("\n")
}

/// The citations of the expectations.
fn sources(file: &ExperimentFile) -> Vec<&str> {
    let mut sources: Vec<&str> = file.expectations.iter().map(|it| it.source.as_str()).collect();
    sources.retain(|source| !source.is_empty());
    sources.dedup();
    sources
}

fn verdict_table(file: &ExperimentFile, verdicts: &[Verdict]) -> Table {
    const EXPECTED: &str = "Expected (± tolerance)";
    let headings = [
        "Case",
        "Figure",
        "Measured",
        "95 % interval",
        EXPECTED,
        "Published",
        "Difference",
        "Runs",
        "",
    ];

    // Beside a published value, `holds` would read as agreement with it.
    let shows_check = |verdict: &Verdict| verdict.printed.is_none() || !verdict.holds;
    let is_check = |column: usize| [EXPECTED, ""].contains(&headings[column]);
    let has_checks = verdicts.iter().any(shows_check);
    let columns = || (0..headings.len()).filter(|column| has_checks || !is_check(*column));

    let row = |verdict: &Verdict| {
        let cells = verdict_row(file, verdict);
        let cell = |column: usize| match is_check(column) && !shows_check(verdict) {
            true => String::new(),
            false => cells[column].clone(),
        };
        columns().map(cell).map(Cell::from).collect()
    };

    Table {
        headings: columns().map(|column| headings[column].into()).collect(),
        rows: verdicts.iter().map(row).collect(),
    }
}

/// The cells of a verdict: case, metric, measured, its interval, expected, published, difference to
/// the published or else the expected value, runs and result.
fn verdict_row(file: &ExperimentFile, verdict: &Verdict) -> [String; 9] {
    let value = |value: f64| metric_format::value(verdict.figure.unit, value);
    let of = if verdict.of == "mean" { String::new() } else { format!(", {}", verdict.of) };
    let mean = verdict.margin.filter(|_| verdict.measured.is_some());
    let (mean, interval) = mean.map(|mean| metric_format::cell(&mean).into()).unzip();
    let compared = verdict.measured.zip(verdict.printed.or(verdict.is));

    [
        file.cases[verdict.case].labels.join(", "),
        format!("{}{of}", verdict.figure.title.trim()),
        mean.or(verdict.measured.map(value)).unwrap_or("none".into()),
        interval.unwrap_or_default(),
        expected_text(verdict),
        verdict.printed.map_or(String::new(), value),
        compared.map_or(String::new(), |(measured, reference)| difference(measured, reference)),
        verdict.runs.to_string(),
        if verdict.holds { "holds" } else { "does not hold" }.into(),
    ]
}

/// The condition of an expectation: `at least 99.00 %`, `6.357 ± 0.010`.
pub(super) fn expected_text(verdict: &Verdict) -> String {
    let text = |value: f64| metric_format::value(verdict.figure.unit, value);
    let parts = [
        verdict.at_least.map(|bound| format!("at least {}", text(bound))),
        verdict.at_most.map(|bound| format!("at most {}", text(bound))),
        verdict.is.map(|is| format!("{} ± {}", text(is), text(verdict.within))),
    ];
    parts.into_iter().flatten().collect::<Vec<_>>().join(", ")
}

/// The relative difference of a measurement to a reference, in percent.
fn difference(measured: f64, reference: f64) -> String {
    if reference == 0.0 {
        return if measured == 0.0 { "0 %" } else { "more" }.into();
    }
    match format!("{:+.1} %", (measured / reference - 1.0) * 100.0).as_str() {
        "+0.0 %" | "-0.0 %" => "0 %".into(),
        by => by.replace('-', "−"),
    }
}

fn backend_table(pairs: &[BackendPair]) -> Table {
    let row = |pair: &BackendPair| {
        vec![
            pair.case.clone().into(),
            pair.simulated.figure.title.trim().to_owned().into(),
            metric_format::labelled(&pair.simulated),
            metric_format::labelled(&pair.processes),
            pair.difference().into(),
        ]
    };
    let headings = ["", "figure", "simulated", "processes", "difference"];
    Table { headings: headings.map(String::from).to_vec(), rows: pairs.iter().map(row).collect() }
}
