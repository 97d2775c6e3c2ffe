//! The findings of an experiment, as a page and as text.

use std::path::Path;

use gossip_sim::analysis::measurement::{FIGURES, Figure, estimate_of_all, place};
use gossip_sim::analysis::metrics::Estimate;

use super::expectation::Judged;
use super::experiment_file::ExperimentFile;
use crate::cli::Error;
use crate::cli::command::simulate::outcome_text::Setting;
use crate::cli::render::columns::table;
use crate::cli::render::{count, listing};
use crate::cli::study::case::Case;
use crate::cli::study::comparison::{Comparison, Worlds};
use crate::cli::study::figure_text;
use crate::picture::results_page::{Axis, Cell, Chart, Line, Mark, Part, Report, Table};

/// The figures that have a chart for each key with numbers.
const CHARTED: [&str; 3] = ["coverage", "time_to_100_us", "copies_per_node"];
/// More lines than these cannot be told apart.
const LINES_MAX: usize = 8;
/// More cases than these are left to the page and the files.
const SHOWN_MAX: usize = 40;

/// The runs in one line.
fn headline(file: &ExperimentFile, comparison: &Comparison) -> Result<String, Error> {
    let last = file.seed.wrapping_add(u64::from(file.seeds) - 1);
    let seeds = file.cases[0].conditions.seeds_text(&format!("seeds {} to {last}", file.seed));
    let setting = Setting::of(&file.cases[0], file.seed, seeds)?;
    let runs = count(comparison.runs() as u64, "run");
    Ok(match file.axes.as_slice() {
        [] => format!("{}; {runs}", setting.headline()),
        axes => format!(
            "{runs} of {}, which differ in {}. The first: {}",
            count(file.cases.len() as u64, "case"),
            listing(axes),
            setting.headline()
        ),
    })
}

/// For people at a terminal.
pub(crate) fn text(
    file: &ExperimentFile,
    comparison: &Comparison,
    judged: &[Judged],
    out: &Path,
) -> Result<String, Error> {
    let mut text = format!("{}\n{}\n\n", file.title, headline(file, comparison)?);
    if file.cases.len() <= SHOWN_MAX {
        text += &comparison.text();
    }
    if !judged.is_empty() {
        let row = |judged: &Judged| {
            let [case, figure, measured, wanted, _, _, _, verdict] = judged_row(file, judged);
            [case, figure, measured, wanted, verdict]
        };
        let rows = judged.iter().map(row).collect();
        text += &format!("\n{}", table(["", "", ">measured", "expected", ""], rows));
    }
    Ok(format!(
        "{text}\n{} has the charts, runs.csv beside it every run\n",
        out.join("report.html").display()
    ))
}

/// The page.
pub(crate) fn report(
    file: &ExperimentFile,
    comparison: &Comparison,
    judged: &[Judged],
) -> Result<Report, Error> {
    let mut parts = vec![Part::Text(file.about.clone()), Part::Text(headline(file, comparison)?)];
    for axis in 0..file.axes.len() {
        parts.extend(charts(file, comparison, axis));
    }
    parts.push(Part::Heading("All cases".into()));
    parts.extend(comparison.page());
    let worlds = comparison.worlds();
    if !worlds.is_empty() {
        parts.push(Part::Heading("Simulated and on processes".into()));
        parts.push(Part::Table(worlds_table(&worlds)));
    }
    if !judged.is_empty() {
        parts.push(Part::Heading("Expectations".into()));
        let rows = judged.iter().map(|judged| judged_row(file, judged).map(Cell::from).to_vec());
        let headings =
            ["", "figure", "measured", "expected", "published", "difference", "runs", ""];
        let headings = headings.map(String::from).to_vec();
        parts.push(Part::Table(Table { headings, rows: rows.collect() }));
        let mut sources: Vec<&str> = file.expect.iter().map(|one| one.source.as_str()).collect();
        sources.dedup();
        parts.extend(
            sources.into_iter().filter(|it| !it.is_empty()).map(|it| Part::Text(it.into())),
        );
    }
    Ok(Report { title: file.title.clone(), parts })
}

/// The same for a document: expectations beside findings, or all cases where there are no expectations.
pub(crate) fn markdown(
    file: &ExperimentFile,
    comparison: &Comparison,
    judged: &[Judged],
) -> Result<String, Error> {
    let about = if file.about.is_empty() { String::new() } else { format!("{}\n\n", file.about) };
    let text = format!("## {}\n\n{about}{}.\n\n", file.title, headline(file, comparison)?);
    let (headings, rows): (Vec<String>, Vec<Vec<String>>) = if judged.is_empty() {
        let cells = |cells: Vec<[String; 2]>| {
            cells.into_iter().map(|[value, aside]| format!("{value} {aside}"))
        };
        let row =
            |(case, values): (&Case, _)| case.values.iter().cloned().chain(cells(values)).collect();
        (comparison.headings(), comparison.rows().into_iter().map(row).collect())
    } else {
        let headings =
            ["Case", "Figure", "Measured", "Expected", "Published", "Difference", "Runs", ""];
        let rows = judged.iter().map(|judged| judged_row(file, judged).to_vec()).collect();
        (headings.map(String::from).to_vec(), rows)
    };
    let line = |cells: Vec<String>| {
        let cells: Vec<String> = cells.iter().map(|cell| cell.replace('|', "\\|")).collect();
        format!("| {} |\n", cells.join(" | ").replace('\n', " "))
    };
    let rule = vec!["---".to_owned(); headings.len()];
    let rows: String = rows.into_iter().map(line).collect();
    let mut sources: Vec<&str> = file.expect.iter().map(|one| one.source.as_str()).collect();
    sources.dedup();
    let sources = sources.iter().filter(|it| !it.is_empty()).map(|it| format!("\n{it}\n"));
    Ok(format!("{text}{}{}{rows}{}", line(headings), line(rule), sources.collect::<String>()))
}

/// Case, figure, measured, expected, published, the difference to that or else to what was expected, runs, verdict.
fn judged_row(file: &ExperimentFile, judged: &Judged) -> [String; 8] {
    let value = |value: f64| figure_text::value(judged.figure.unit, value);
    let of = if judged.of == "mean" { String::new() } else { format!(", {}", judged.of) };
    let margin =
        judged.margin.map(|it| format!(" {}", figure_text::margin(judged.figure.unit, &it)));
    [
        file.cases[judged.case].values.join(", "),
        format!("{}{of}", judged.figure.title.trim()),
        judged.measured.map_or("none".into(), value) + &margin.unwrap_or_default(),
        judged.wanted.clone(),
        judged.printed.map_or(String::new(), value),
        judged.measured.zip(judged.printed.or(judged.is)).map_or(String::new(), difference),
        judged.runs.to_string(),
        if judged.holds { "holds" } else { "does not hold" }.into(),
    ]
}

/// By how much what was measured is above something, in hundredths of that.
fn difference((measured, of): (f64, f64)) -> String {
    if of == 0.0 {
        return if measured == 0.0 { "0 %" } else { "more" }.into();
    }
    match format!("{:+.1} %", (measured / of - 1.0) * 100.0).as_str() {
        "+0.0 %" | "-0.0 %" => "0 %".into(),
        by => by.replace('-', "−"),
    }
}

fn worlds_table(worlds: &[Worlds]) -> Table {
    let row = |worlds: &Worlds| {
        let unit = worlds.figure.unit;
        let cell = |estimate: &Estimate| Cell {
            text: figure_text::value(unit, estimate.mean),
            aside: figure_text::margin(unit, estimate),
        };
        vec![
            worlds.case.clone().into(),
            worlds.figure.title.trim().to_owned().into(),
            cell(&worlds.simulated),
            cell(&worlds.processes),
            worlds.difference().into(),
        ]
    };
    let headings = ["", "figure", "simulated", "processes", "difference"];
    Table { headings: headings.map(String::from).to_vec(), rows: worlds.iter().map(row).collect() }
}

/// Charts over one key, if its values are numbers: a line for each value of another key, and a chart for each
/// combination of the rest.
fn charts(file: &ExperimentFile, comparison: &Comparison, axis: usize) -> Vec<Part> {
    let numbers: Option<Vec<(String, f64)>> =
        file.cases.iter().map(|case| number_in(&case.values[axis])).collect();
    let Some(numbers) = numbers.filter(|numbers| is_scale(numbers)) else { return Vec::new() };
    let others: Vec<usize> = (0..file.axes.len()).filter(|other| *other != axis).collect();
    let values = |at: usize| distinct(file.cases.iter().map(|case| &case.values[at])).len();
    // The key with the most values that can still be told apart gets the lines.
    let lines = others.iter().copied().filter(|at| values(*at) <= LINES_MAX);
    let lined = lines.max_by_key(|at| values(*at));
    let rest: Vec<usize> = others.into_iter().filter(|at| Some(*at) != lined).collect();
    let group = |case: &Case| -> Vec<String> {
        rest.iter().map(|at| format!("{} {}", file.axes[*at], case.values[*at])).collect()
    };
    let line = |case: &Case| lined.map_or("all runs".to_owned(), |at| case.values[at].clone());
    let mut parts = Vec::new();
    for figure in CHARTED.iter().filter_map(|name| Some(FIGURES[place(name)?])) {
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
            // A figure that is the same everywhere needs no picture.
            if distinct(heights.map(f64::to_bits)).len() < 2 {
                continue;
            }
            let with = if group_name.is_empty() {
                String::new()
            } else {
                format!(", {}", group_name.join(", "))
            };
            let by =
                lined.map_or(String::new(), |at| format!(", a line for each {}", file.axes[at]));
            let title = format!("{} by {}{with}{by}", capital(figure.title), file.axes[axis]);
            let x = Axis {
                name: format!("{} ({})", file.axes[axis], numbers[0].0),
                write: figure_text::plain,
                is_log: false,
            };
            let y = Axis {
                name: figure.title.into(),
                write: figure_text::axis(figure.unit),
                is_log: false,
            };
            parts.push(Part::Chart(Chart { title, x, y, lines }));
        }
    }
    parts
}

fn mark(comparison: &Comparison, case: usize, figure: Figure, x: f64) -> Option<Mark> {
    let runs = comparison.measured(case);
    let estimate = estimate_of_all(runs.iter().copied(), figure.name)?;
    Some(Mark { x, y: estimate.mean, margin: estimate.margin.unwrap_or(0.0) })
}

fn capital(text: &str) -> String {
    let mut letters = text.chars();
    letters.next().map_or(String::new(), |first| first.to_uppercase().chain(letters).collect())
}

/// The number in a value, and the text around it: `random 3` is 3, and `random …`.
fn number_in(text: &str) -> Option<(String, f64)> {
    let first = text.find(|c: char| c.is_ascii_digit())?;
    let rest = &text[first..];
    let end = rest.find(|c: char| !c.is_ascii_digit() && c != '.').unwrap_or(rest.len());
    Some((format!("{}…{}", &text[..first], &rest[end..]), rest[..end].parse().ok()?))
}

/// Whether these are at least three numbers in the same text.
fn is_scale(numbers: &[(String, f64)]) -> bool {
    distinct(numbers.iter().map(|(text, _)| text)).len() == 1
        && distinct(numbers.iter().map(|(_, number)| number.to_bits())).len() >= 3
}

/// Each value once, in the order in which they come.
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
