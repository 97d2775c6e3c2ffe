//! The plots of an experiment's metrics over each of its numeric axes.

use std::collections::{BTreeMap, BTreeSet};

use gossip_sim::analysis::run_metrics::{Figure, metric};

use super::grouping::grouped;
use super::sweep_scale::Scale;
use super::{cost_plot, metric_format};
use crate::experiment::Comparison;
use crate::picture::results_page::{Axis, Block, Plot, Point, Series, Style, Value};

/// The metrics that are plotted, besides those that a model predicts.
const PLOTTED: [&str; 3] = ["coverage", "time_to_100_us", "payloads_per_node"];
/// The most lines that can be distinguished in one plot.
const LINES_MAX: usize = 8;
/// The most plots in one report.
const PLOTS_MAX: usize = 60;

/// The predicted values, by case index and metric.
type Theory = BTreeMap<(usize, &'static str), f64>;

/// The colour of each case, in every chart. Cases share one if they form a line in the first plot
/// over an axis, and otherwise each has its own.
pub(super) fn colours(comparison: &Comparison) -> Vec<usize> {
    let cases = comparison.cases;
    let first = (0..comparison.axes.len()).find_map(|axis| Layout::of(comparison, axis));
    let mut colours: Vec<usize> = (0..cases.len()).collect();
    if let Some(axis) = first.and_then(|layout| layout.line_axis) {
        let lines = grouped(0..cases.len(), |case| &cases[*case].labels[axis]);
        for (colour, (_, line)) in lines.into_iter().enumerate() {
            line.into_iter().for_each(|case| colours[case] = colour);
        }
    }
    colours
}

/// The plots for all axes.
pub(super) fn blocks(comparison: &Comparison) -> Vec<Block> {
    let predictions = || comparison.predictions.iter();
    let theory: Theory = predictions().map(|it| ((it.case, it.law.figure), it.law.value)).collect();
    let names = PLOTTED.into_iter().chain(predictions().map(|it| it.law.figure));
    let figures: Vec<Figure> =
        grouped(names, |name| *name).into_iter().filter_map(|(name, _)| metric(name)).collect();
    let layouts: Vec<Layout> =
        (0..comparison.axes.len()).filter_map(|axis| Layout::of(comparison, axis)).collect();

    let theory = &theory;
    let figures = &figures;
    let colours = &colours(comparison);
    let mut plots = layouts.iter().flat_map(|layout| {
        figures.iter().flat_map(move |figure| {
            layout
                .panels
                .iter()
                .filter_map(move |panel| layout.plot(panel, *figure, theory, colours))
        })
    });

    let mut blocks: Vec<Block> = plots.by_ref().take(PLOTS_MAX).map(Block::Plot).collect();
    if plots.next().is_some() {
        blocks.push(Block::Text(format!("Only the first {PLOTS_MAX} charts are shown.")));
    }
    blocks
}

/// The plots over one axis: a line per value of a second axis, and a panel per combination of the
/// remaining axes.
struct Layout<'a> {
    comparison: &'a Comparison<'a>,
    axis: usize,
    scale: Scale,
    line_axis: Option<usize>,
    panels: Vec<Panel>,
}

/// The cases that agree on the remaining axes.
struct Panel {
    /// The values of those axes, as they appear in the title.
    label: String,
    /// The indices of the cases.
    cases: Vec<usize>,
}

impl<'a> Layout<'a> {
    /// Returns `None` unless the axis is numeric.
    fn of(comparison: &'a Comparison, axis: usize) -> Option<Self> {
        let Comparison { axes, cases, .. } = comparison;
        let scale = Scale::of(axes, cases, axis)?;

        let others = || (0..axes.len()).filter(|other| *other != axis);
        let value_count =
            |at: &usize| cases.iter().map(|case| &case.labels[*at]).collect::<BTreeSet<_>>().len();
        let line_axis = others().filter(|at| value_count(at) <= LINES_MAX).max_by_key(value_count);

        let panels = grouped(0..cases.len(), |case| {
            let rest = others().filter(|at| Some(*at) != line_axis);
            rest.map(|at| format!(", {} {}", axes[at], cases[*case].labels[at])).collect::<String>()
        });
        let panels = panels.into_iter().map(|(label, cases)| Panel { label, cases }).collect();

        Some(Self { comparison, axis, scale, line_axis, panels })
    }

    /// Returns `None` if the metric is constant, is known at one axis value only, or is here for a
    /// model that gives no line.
    fn plot(
        &self,
        panel: &Panel,
        figure: Figure,
        theory: &Theory,
        colours: &[usize],
    ) -> Option<Plot> {
        let Comparison { axes, cases, .. } = self.comparison;
        let name = |case: &usize| self.line_axis.map_or("measured", |at| &cases[*case].labels[at]);

        let numbers = &self.scale.numbers;
        let mut measured = Vec::new();
        let mut predicted = Vec::new();
        for (name, mut line) in grouped(panel.cases.iter().copied(), name) {
            let colour = colours[line[0]];
            let is_mixed = line.iter().any(|case| colours[*case] != colour);
            let point = |case: usize, y: Value| {
                Some(Point {
                    colour: is_mixed.then_some(colours[case]),
                    ..Point::new(numbers[case]?, y)
                })
            };

            let x = |case: &usize| numbers[*case].unwrap_or(f64::INFINITY);
            line.sort_by(|a, b| x(a).total_cmp(&x(b)));
            let points = line.iter().filter_map(|case| {
                let summary = self.comparison.summary_of_all(*case, figure.name)?;
                point(*case, cost_plot::value(&summary))
            });
            measured.push(Series {
                name: name.into(),
                style: Style::Line,
                colour,
                points: points.collect(),
            });

            let prediction =
                |case: &usize| point(*case, (*theory.get(&(*case, figure.name))?).into());
            let points: Vec<Point> = line.iter().filter_map(prediction).collect();
            if !points.is_empty() {
                predicted.push(Series {
                    name: "theory".into(),
                    style: Style::Theory,
                    colour,
                    points,
                });
            }
        }

        if !PLOTTED.contains(&figure.name) && predicted.iter().all(|it| it.points.len() < 2) {
            return None;
        }
        let points = || measured.iter().flat_map(|line| &line.points);
        let first = points().next()?;
        points().find(|point| point.x.mean != first.x.mean)?;
        points().find(|point| point.y.mean != first.y.mean)?;

        let with = &panel.label;
        let by = self.line_axis.map_or(String::new(), |at| format!(", one line per {}", axes[at]));
        let x_name = match self.scale.pattern.trim_start_matches('…') {
            "" => axes[self.axis].clone(),
            unit => format!("{} ({unit})", axes[self.axis]),
        };
        Some(Plot {
            title: format!("{} by {}{with}{by}", capitalized(figure.title), axes[self.axis]),
            note: self.note(),
            x: Axis { name: x_name, write: metric_format::plain, is_log: false },
            y: Axis {
                name: figure.title.into(),
                write: metric_format::axis(figure.unit),
                is_log: false,
            },
            series: measured.into_iter().chain(predicted).collect(),
        })
    }

    /// Explains the bands, and which cases are left out.
    fn note(&self) -> String {
        let Comparison { axes, cases, .. } = self.comparison;
        let note = "Bands are 95 % confidence intervals. A case is left out if some of its runs \
                    lack the value";

        match self.scale.numbers.iter().position(Option::is_none) {
            Some(case) => {
                format!("{note}, or if {} is {}.", axes[self.axis], cases[case].labels[self.axis])
            }
            None => format!("{note}."),
        }
    }
}

fn capitalized(text: &str) -> String {
    let mut letters = text.chars();
    letters.next().map_or(String::new(), |first| first.to_uppercase().chain(letters).collect())
}
