//! An experiment's report: as terminal text, as HTML and as Markdown.

use std::path::Path;

use gossip_sim::analysis::run_metrics::{Summary, metric};
use gossip_sim::analysis::summary::Figure;

use super::comparison_columns::{SECTIONS, Section};
use super::comparison_table::BackendPair;
use super::metric_format;
use super::setup::Setup;
use crate::cli::Error;
use crate::cli::render::columns::table;
use crate::cli::render::{count, escape, listing};
use crate::experiment::expectation::Verdict;
use crate::experiment::{Case, Comparison, ExperimentFile};
use crate::picture::results_page::{Axis, Cell, Chart, Line, Mark, Part, Report, Table};

/// The metrics that are charted over each numeric axis.
const CHARTED: [&str; 3] = ["coverage", "time_to_100_us", "payloads_per_node"];
/// The most lines that can be distinguished in one chart.
const LINES_MAX: usize = 8;
/// With more cases than this, the table is left to the report files.
const SHOWN_MAX: usize = 40;

/// A one-line summary of the runs.
fn headline(file: &ExperimentFile, comparison: &Comparison) -> Result<String, Error> {
    let setup = Setup::repeated(&file.cases[0], file.seed, file.seeds)?;
    let runs = count(comparison.run_count() as u64, "run");
    Ok(match file.axes.as_slice() {
        [] => format!("{}; {runs}", setup.headline()),
        axes => format!(
            "{runs} of {}, varying {}. First case: {}",
            count(file.cases.len() as u64, "case"),
            listing(axes),
            setup.headline()
        ),
    })
}

/// The report for a terminal. `out` is the results folder.
pub(crate) fn text(
    file: &ExperimentFile,
    comparison: &Comparison,
    verdicts: &[Verdict],
    out: &Path,
) -> Result<String, Error> {
    let mut text = format!("{}\n{}\n\n", escape::lines(&file.title), headline(file, comparison)?);
    if file.cases.len() <= SHOWN_MAX {
        text += &comparison.text();
    }
    if !verdicts.is_empty() {
        let row = |verdict: &Verdict| {
            let [case, figure, measured, wanted, _, _, _, result] = verdict_row(file, verdict);
            [case, figure, measured, wanted, result]
        };
        let rows = verdicts.iter().map(row).collect();
        text += &format!("\n{}", table(["", "", ">measured", "expected", ""], rows));
    }
    Ok(format!(
        "{text}\nsee {} for the charts, and runs.csv next to it for every run\n",
        out.join("report.html").display()
    ))
}

/// The report as an HTML page.
pub(crate) fn page(
    file: &ExperimentFile,
    comparison: &Comparison,
    verdicts: &[Verdict],
) -> Result<Report, Error> {
    let mut parts =
        vec![Part::Text(escape::lines(&file.about)), Part::Text(headline(file, comparison)?)];
    for axis in 0..file.axes.len() {
        parts.extend(charts(file, comparison, axis));
    }
    parts.push(Part::Heading("All cases".into()));
    parts.extend(comparison.page());
    let pairs = comparison.backend_pairs();
    if !pairs.is_empty() {
        parts.push(Part::Heading("Simulator and processes".into()));
        parts.push(Part::Table(backend_table(&pairs)));
    }
    if !verdicts.is_empty() {
        parts.push(Part::Heading("Expectations".into()));
        let rows =
            verdicts.iter().map(|verdict| verdict_row(file, verdict).map(Cell::from).to_vec());
        let headings =
            ["", "figure", "measured", "expected", "published", "difference", "runs", ""];
        let headings = headings.map(String::from).to_vec();
        parts.push(Part::Table(Table { headings, rows: rows.collect() }));
        let mut sources: Vec<&str> =
            file.expectations.iter().map(|one| one.source.as_str()).collect();
        sources.dedup();
        parts.extend(
            sources.into_iter().filter(|it| !it.is_empty()).map(|it| Part::Text(it.into())),
        );
    }
    Ok(Report { title: escape::lines(&file.title), parts })
}

/// The report as Markdown: the expectations, or all cases if there are none.
pub(crate) fn markdown(
    file: &ExperimentFile,
    comparison: &Comparison,
    verdicts: &[Verdict],
) -> Result<String, Error> {
    let about = if file.about.is_empty() {
        String::new()
    } else {
        format!("{}\n\n", escape::lines(&file.about))
    };
    let text =
        format!("## {}\n\n{about}{}.\n\n", escape::lines(&file.title), headline(file, comparison)?);
    let tables: Vec<(String, Vec<String>, Vec<Vec<String>>)> = if verdicts.is_empty() {
        let cells = |cells: Vec<[String; 2]>| {
            cells.into_iter().map(|[value, aside]| format!("{value} {aside}").trim_end().to_owned())
        };
        let row =
            |(case, values): (&Case, _)| case.values.iter().cloned().chain(cells(values)).collect();
        let table = |section: &Section| {
            let rows = comparison.rows(section).into_iter().map(row).collect();
            (format!("### {}\n\n", section.title), comparison.headings(section), rows)
        };
        SECTIONS.iter().map(table).collect()
    } else {
        let headings =
            ["Case", "Figure", "Measured", "Expected", "Published", "Difference", "Runs", ""];
        let rows = verdicts.iter().map(|verdict| verdict_row(file, verdict).to_vec()).collect();
        vec![(String::new(), headings.map(String::from).to_vec(), rows)]
    };
    let line = |cells: Vec<String>| {
        let cells: Vec<String> = cells.iter().map(|cell| cell.replace('|', "\\|")).collect();
        format!("| {} |\n", cells.join(" | ").replace('\n', " "))
    };
    let table = |(title, headings, rows): (String, Vec<String>, Vec<Vec<String>>)| {
        let rule = vec!["---".to_owned(); headings.len()];
        title + &[headings, rule].into_iter().chain(rows).map(line).collect::<String>()
    };
    let tables = tables.into_iter().map(table).collect::<Vec<_>>().join("\n");
    let mut sources: Vec<&str> = file.expectations.iter().map(|one| one.source.as_str()).collect();
    sources.dedup();
    let sources = sources.iter().filter(|it| !it.is_empty()).map(|it| format!("\n{it}\n"));
    Ok(format!("{text}{tables}{}", sources.collect::<String>()))
}

/// The cells of a verdict: case, metric, measured, expected, published, difference to the published
/// or else the expected value, runs and result.
fn verdict_row(file: &ExperimentFile, verdict: &Verdict) -> [String; 8] {
    let value = |value: f64| metric_format::value(verdict.figure.unit, value);
    let of = if verdict.of == "mean" { String::new() } else { format!(", {}", verdict.of) };
    let mean = verdict.margin.filter(|_| verdict.measured.is_some());
    let mean = mean.map(|mean| metric_format::cell(&mean).join(" ").trim_end().to_owned());
    [
        file.cases[verdict.case].values.join(", "),
        format!("{}{of}", verdict.figure.title.trim()),
        mean.or(verdict.measured.map(value)).unwrap_or("none".into()),
        expected_text(verdict),
        verdict.printed.map_or(String::new(), value),
        verdict.measured.zip(verdict.printed.or(verdict.is)).map_or(String::new(), difference),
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
fn difference((measured, of): (f64, f64)) -> String {
    if of == 0.0 {
        return if measured == 0.0 { "0 %" } else { "more" }.into();
    }
    match format!("{:+.1} %", (measured / of - 1.0) * 100.0).as_str() {
        "+0.0 %" | "-0.0 %" => "0 %".into(),
        by => by.replace('-', "−"),
    }
}

fn backend_table(pairs: &[BackendPair]) -> Table {
    let row = |pair: &BackendPair| {
        let cell = |summary: &Summary| Cell {
            text: metric_format::mean(summary),
            aside: metric_format::interval(summary),
        };
        vec![
            pair.case.clone().into(),
            pair.simulated.figure.title.trim().to_owned().into(),
            cell(&pair.simulated),
            cell(&pair.processes),
            pair.difference().into(),
        ]
    };
    let headings = ["", "figure", "simulated", "processes", "difference"];
    Table { headings: headings.map(String::from).to_vec(), rows: pairs.iter().map(row).collect() }
}

/// Charts over a numeric axis: one line per value of a second axis, and one chart per combination
/// of the remaining axes.
fn charts(file: &ExperimentFile, comparison: &Comparison, axis: usize) -> Vec<Part> {
    let numbers: Option<Vec<(String, f64)>> =
        file.cases.iter().map(|case| number_in(&case.values[axis])).collect();
    let Some(numbers) = numbers.filter(|numbers| is_scale(numbers)) else { return Vec::new() };
    let others: Vec<usize> = (0..file.axes.len()).filter(|other| *other != axis).collect();
    let values = |at: usize| distinct(file.cases.iter().map(|case| &case.values[at])).len();
    // The lines go to the axis with the most values, up to `LINES_MAX`.
    let lines = others.iter().copied().filter(|at| values(*at) <= LINES_MAX);
    let line_axis = lines.max_by_key(|at| values(*at));
    let rest: Vec<usize> = others.into_iter().filter(|at| Some(*at) != line_axis).collect();
    let group = |case: &Case| -> Vec<String> {
        rest.iter().map(|at| format!("{} {}", file.axes[*at], case.values[*at])).collect()
    };
    let line = |case: &Case| line_axis.map_or("all runs".to_owned(), |at| case.values[at].clone());
    let mut parts = Vec::new();
    for figure in CHARTED.iter().filter_map(|name| metric(name)) {
        for group_name in distinct(file.cases.iter().map(group)) {
            let cases: Vec<usize> =
                (0..file.cases.len()).filter(|at| group(&file.cases[*at]) == group_name).collect();
            let names = distinct(cases.iter().map(|at| line(&file.cases[*at])));
            let line_of = |name: &String| Line {
                name: name.clone(),
                points: cases
                    .iter()
                    .filter(|at| line(&file.cases[**at]) == *name)
                    .filter_map(|at| mark(comparison, *at, figure, numbers[*at].1))
                    .collect(),
            };
            let lines: Vec<Line> = names.iter().map(line_of).collect();
            let heights = lines.iter().flat_map(|line| &line.points).map(|mark| mark.y);
            // A constant metric needs no chart.
            if distinct(heights.map(f64::to_bits)).len() < 2 {
                continue;
            }
            let with = if group_name.is_empty() {
                String::new()
            } else {
                format!(", {}", group_name.join(", "))
            };
            let by =
                line_axis.map_or(String::new(), |at| format!(", one line per {}", file.axes[at]));
            let title = format!("{} by {}{with}{by}", capital(figure.title), file.axes[axis]);
            let x = Axis {
                name: format!("{} ({})", file.axes[axis], numbers[0].0),
                write: metric_format::plain,
                is_log: false,
            };
            let y = Axis {
                name: figure.title.into(),
                write: metric_format::axis(figure.unit),
                is_log: false,
            };
            parts.push(Part::Chart(Chart { title, x, y, lines }));
        }
    }
    parts
}

fn mark(comparison: &Comparison, case: usize, figure: Figure, x: f64) -> Option<Mark> {
    let estimate = comparison.summary_of_all(case, figure.name)?.estimate;
    Some(Mark { x, y: estimate.mean, margin: estimate.margin.unwrap_or(0.0) })
}

fn capital(text: &str) -> String {
    let mut letters = text.chars();
    letters.next().map_or(String::new(), |first| first.to_uppercase().chain(letters).collect())
}

/// Splits a value into its pattern and its first number: `random 3` gives `random …` and 3.
fn number_in(text: &str) -> Option<(String, f64)> {
    let first = text.find(|c: char| c.is_ascii_digit())?;
    let rest = &text[first..];
    let end = rest.find(|c: char| !c.is_ascii_digit() && c != '.').unwrap_or(rest.len());
    Some((format!("{}…{}", &text[..first], &rest[end..]), rest[..end].parse().ok()?))
}

/// Whether the values share one pattern and have at least three distinct numbers.
fn is_scale(numbers: &[(String, f64)]) -> bool {
    distinct(numbers.iter().map(|(text, _)| text)).len() == 1
        && distinct(numbers.iter().map(|(_, number)| number.to_bits())).len() >= 3
}

/// The distinct values, in order of first appearance.
fn distinct<T: PartialEq>(values: impl Iterator<Item = T>) -> Vec<T> {
    let mut distinct = Vec::new();
    for value in values {
        if !distinct.contains(&value) {
            distinct.push(value);
        }
    }
    distinct
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn values_that_differ_in_one_number_are_a_scale() {
        let scale = |texts: &[&str]| {
            let numbers: Option<Vec<_>> = texts.iter().map(|text| number_in(text)).collect();
            numbers.is_some_and(|numbers| is_scale(&numbers))
        };
        assert!(scale(&["0%", "10%", "20%"]));
        assert!(scale(&["random 3", "random 4", "random 10"]));
        assert!(scale(&["push:fanout=3", "push:fanout=4", "push:fanout=5"]));
        assert!(!scale(&["random 3", "random 4"]));
        assert!(!scale(&["random 3", "grid", "full"]));
        assert!(!scale(&["1ms", "1s", "2s"]));
    }
}
