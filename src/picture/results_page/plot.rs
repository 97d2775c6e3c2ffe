//! Plots of measurements and their confidence intervals beside theory, drawn by `plotters`.
//!
//! The SVG has the colours of the light theme. The page's CSS overrides them for the dark theme,
//! and gives each measured line a dash pattern, so that no reader depends on colour alone. `plotters`
//! cannot set a class, so the CSS tells the lines apart by an imperceptible step in opacity.

use std::error::Error;
use std::ops::Range;

use plotters::coord::Shift;
use plotters::coord::ranged1d::{Ranged, ValueFormatter};
use plotters::coord::types::RangedCoordf64;
use plotters::prelude::*;

use super::super::dot::html_escaped;
use super::labels;

/// A chart with any mix of lines, steps and labelled points.
#[derive(Clone, Debug)]
pub(crate) struct Plot {
    pub(crate) title: String,
    /// How to read it; shown below.
    pub(crate) note: String,
    pub(crate) x: Axis,
    pub(crate) y: Axis,
    pub(crate) series: Vec<Series>,
}

/// An axis.
#[derive(Clone, Debug)]
pub(crate) struct Axis {
    /// The axis label.
    pub(crate) name: String,
    /// Formats a tick label.
    pub(crate) write: fn(f64) -> String,
    /// Whether the scale is logarithmic. Only the horizontal axis supports this, and it omits
    /// points at or below zero.
    pub(crate) is_log: bool,
}

/// Points that belong together.
#[derive(Clone, Debug)]
pub(crate) struct Series {
    pub(crate) name: String,
    pub(crate) style: Style,
    /// An index into the palette, which repeats.
    pub(crate) colour: usize,
    /// From left to right.
    pub(crate) points: Vec<Point>,
}

/// How a series is drawn.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Style {
    /// Straight lines between the points, in a confidence band.
    Line,
    /// Each value holds until the next point, in a confidence band.
    Steps,
    /// Points with error bars, labelled with the name.
    Labelled,
    /// A thin line with squares. All such series share one entry in the legend.
    Theory,
    /// Thin steps in the colour of the axes.
    Bound,
}

/// A value on each axis.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) struct Point {
    pub(crate) x: Value,
    pub(crate) y: Value,
    /// The colour of its marker, if the points of its series differ. Their line is then neutral.
    pub(crate) colour: Option<usize>,
}

/// A mean with the ends of its confidence interval.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) struct Value {
    pub(crate) mean: f64,
    pub(crate) low: f64,
    pub(crate) high: f64,
}

impl From<f64> for Value {
    fn from(exact: f64) -> Self {
        Self { mean: exact, low: exact, high: exact }
    }
}

impl Point {
    pub(crate) fn new(x: impl Into<Value>, y: impl Into<Value>) -> Self {
        Self { x: x.into(), y: y.into(), colour: None }
    }
}

/// For each line of a plot: its colour in the light theme, its colour in the dark theme, and its
/// dash pattern. The palette follows Okabe and Ito, which most people with a colour vision
/// deficiency can distinguish.
const PALETTE: [(RGBColor, &str, &str); 8] = [
    (RGBColor(0, 114, 178), "#56b4e9", "none"),
    (RGBColor(213, 94, 0), "#ff8a3d", "14 5"),
    (RGBColor(0, 138, 100), "#2fd3a5", "3 4"),
    (RGBColor(160, 70, 130), "#e79ac6", "14 4 3 4"),
    (RGBColor(150, 105, 0), "#e6b800", "8 4"),
    (RGBColor(70, 70, 70), "#c9c9c9", "20 4"),
    (RGBColor(110, 60, 190), "#b79cff", "2 6"),
    (RGBColor(150, 30, 30), "#ff7b7b", "8 3 2 3 2 3"),
];
/// The colours of the axes and the grid.
const INK: RGBColor = RGBColor(24, 29, 34);
const GRID: RGBColor = RGBColor(211, 217, 224);

const SIZE: (u32, u32) = (1_000, 460);
const FONT_SIZE: u32 = 22;
/// The width of theory, bounds and error bars. Measured lines are wider.
const THIN: u32 = 2;
/// Lines with more points than this get no markers.
const DOTS_MAX: usize = 24;

type Area<'a> = DrawingArea<SVGBackend<'a>, Shift>;
type Context<'a, 'b, X> = ChartContext<'a, SVGBackend<'b>, Cartesian2d<X, RangedCoordf64>>;
type Drawn = Result<(), Box<dyn Error>>;

fn hex(RGBColor(r, g, b): RGBColor) -> String {
    format!("#{r:02X}{g:02X}{b:02X}")
}

fn palette(colour: usize) -> RGBColor {
    PALETTE[colour % PALETTE.len()].0
}

/// The opacity that selects the dash pattern of the series at this index.
fn opacity(index: usize) -> f64 {
    (1_000 - index % PALETTE.len()) as f64 / 1e3
}

/// The CSS for dash patterns and dark theme colours.
pub(super) fn style() -> String {
    let recolour = |light: RGBColor, dark: &str| {
        let light = hex(light);
        format!("svg [stroke=\"{light}\"]{{stroke:{dark}}}svg [fill=\"{light}\"]{{fill:{dark}}}")
    };
    let mut dark = recolour(INK, "var(--ink)") + &recolour(GRID, "var(--line)");
    let mut dashes = String::new();
    for (index, (light, other, dash)) in PALETTE.into_iter().enumerate() {
        dark += &recolour(light, other);
        dashes += &format!("polyline[opacity=\"{}\"]{{stroke-dasharray:{dash}}}\n", opacity(index));
    }
    format!("{dashes}@media screen and (prefers-color-scheme: dark){{{dark}}}\n")
}

impl Plot {
    pub(super) fn html(&self) -> String {
        let mut drawing = String::new();
        {
            let area = SVGBackend::with_string(&mut drawing, SIZE).into_drawing_area();
            // Drawing into a string cannot fail.
            let _ = self.draw(&area);
        }

        let title = html_escaped(&self.title);
        let drawing =
            drawing.replacen("<svg", &format!("<svg role=\"img\" aria-label=\"{title}\""), 1);
        let note = match self.note.as_str() {
            "" => String::new(),
            note => format!("<p class=\"note\">{}</p>\n", html_escaped(note)),
        };

        format!(
            "<figure>\n<figcaption>{title}</figcaption>\n<ul class=\"legend\">{}</ul>\n\
             {drawing}{note}</figure>\n",
            self.legend()
        )
    }

    fn legend(&self) -> String {
        let entry = |(index, series): (usize, &Series)| {
            let (colour, width, opacity) = match series.style {
                Style::Theory | Style::Bound => (hex(INK), THIN, 1.0),
                _ => (hex(series.colour()), 5, opacity(index)),
            };
            let stroke = format!(
                "fill=\"none\" opacity=\"{opacity}\" stroke=\"{colour}\" stroke-width=\"{width}\""
            );
            let square = match series.style {
                Style::Theory => {
                    format!("<rect {stroke} x=\"23\" y=\"1\" width=\"10\" height=\"10\"/>")
                }
                _ => String::new(),
            };

            format!(
                "<li><svg viewBox=\"0 0 56 12\" aria-hidden=\"true\"><polyline {stroke} \
                 points=\"0,6 56,6\"/>{square}</svg>{}</li>",
                html_escaped(&series.name)
            )
        };

        let all = || self.series.iter().enumerate();
        let listed = all().filter(|(_, it)| !matches!(it.style, Style::Theory | Style::Labelled));
        let theory = all().find(|(_, series)| series.style == Style::Theory);
        listed.chain(theory).map(entry).collect()
    }

    fn points(&self) -> impl Iterator<Item = &Point> {
        self.series.iter().flat_map(|series| &series.points)
    }

    fn draw(&self, area: &Area) -> Drawn {
        let Some(x) = self.x_range() else { return Ok(()) };
        let low = self.points().map(|point| point.y.low).fold(0.0, f64::min);
        let high = self.points().map(|point| point.y.high).fold(0.0, f64::max);
        let headroom = if self.has_labels() { 0.12 } else { 0.03 };
        let y = low..if high > low { high + (high - low) * headroom } else { low + 1.0 };
        let mut builder = ChartBuilder::on(area);
        builder.margin(12).margin_right(48).x_label_area_size(64).y_label_area_size(124);
        let first = x.start;
        match self.x.is_log {
            true => self.fill(area, builder.build_cartesian_2d(x.log_scale(), y)?, first),
            false => self.fill(area, builder.build_cartesian_2d(x, y)?, first),
        }
    }

    fn has_labels(&self) -> bool {
        self.series.iter().any(|series| series.style == Style::Labelled)
    }

    /// The extent of the horizontal axis, or `None` if there is nothing to draw.
    fn x_range(&self) -> Option<Range<f64>> {
        let all = self.points().flat_map(|Point { x, .. }| [x.low, x.mean, x.high]);
        let shown = all.filter(|x| x.is_finite() && (*x > 0.0 || !self.x.is_log));
        let (first, last) = shown.map(|x| (x, x)).reduce(|a, b| (a.0.min(b.0), a.1.max(b.1)))?;
        let (first, last) = match (self.has_labels(), self.x.is_log) {
            (false, _) => (first, last),
            (true, true) => (first / 2.0, last * 2.0),
            (true, false) => (0.0, last * 1.15),
        };
        Some(first..if last > first { last } else { first + 1.0 })
    }

    /// Draws the axes, and the series from x = `first` on.
    fn fill<X>(&self, area: &Area, mut context: Context<X>, first: f64) -> Drawn
    where
        X: Ranged<ValueType = f64> + ValueFormatter<f64>,
    {
        let font = ("sans-serif", FONT_SIZE).into_font().color(&INK);
        let mut mesh = context.configure_mesh();
        mesh.light_line_style(TRANSPARENT).bold_line_style(GRID).axis_style(INK);
        mesh.x_labels(8).y_labels(6).label_style(font.clone()).axis_desc_style(font.clone());
        mesh.x_desc(&self.x.name).y_desc(&self.y.name);
        let (x, y) = (|x: &f64| (self.x.write)(*x), |y: &f64| (self.y.write)(*y));
        mesh.x_label_formatter(&x).y_label_formatter(&y);
        mesh.draw()?;

        for (index, series) in self.series.iter().enumerate() {
            series.draw(&mut context, index, first)?;
        }

        let labelled = self.series.iter().filter(|series| series.style == Style::Labelled);
        let anchors = labelled.flat_map(|series| {
            let pixel = |point: &Point| context.backend_coord(&(point.x.mean, point.y.mean));
            series.points.iter().map(move |point| (series, pixel(point)))
        });
        let anchors: Vec<(&Series, (i32, i32))> = anchors.collect();
        let texts: Vec<_> =
            anchors.iter().map(|(series, at)| (series.name.as_str(), *at)).collect();
        let labels = labels::place(&texts, context.plotting_area().get_pixel_range());

        for ((series, anchor), label) in anchors.iter().zip(labels) {
            area.draw(&PathElement::new(
                [*anchor, label.nearest],
                series.colour().stroke_width(1),
            ))?;
            area.draw(&Text::new(label.text, label.corner, font.color(&series.colour())))?;
        }
        Ok(())
    }
}

impl Series {
    fn colour(&self) -> RGBColor {
        let is_mixed = self.points.iter().any(|point| point.colour.is_some());
        if self.style == Style::Bound || is_mixed { INK } else { palette(self.colour) }
    }

    fn draw<X: Ranged<ValueType = f64>>(
        &self,
        context: &mut Context<X>,
        index: usize,
        first: f64,
    ) -> Drawn {
        let points: Vec<&Point> = self.points.iter().filter(|it| it.x.mean >= first).collect();
        let colour = self.colour();
        let means = self.path(&points, |y| y.mean);
        let thin = colour.stroke_width(THIN);
        let markers =
            points.iter().map(|it| ((it.x.mean, it.y.mean), it.colour.map_or(colour, palette)));

        match self.style {
            Style::Line | Style::Steps => {
                let mut band = self.path(&points, |y| y.high);
                band.extend(self.path(&points, |y| y.low).into_iter().rev());
                context.draw_series([Polygon::new(band, colour.mix(0.16).filled())])?;

                // Later lines are thinner, so that a covered line stays visible.
                let width = 8_u32.saturating_sub(index as u32).max(THIN + 1);
                // A neutral line is thinner than its markers, which carry the colours.
                let width = if colour == INK { THIN + 1 } else { width };
                let stroke = colour.mix(opacity(index)).stroke_width(width);
                context.draw_series([PathElement::new(means, stroke)])?;
                if self.style == Style::Line && points.len() <= DOTS_MAX {
                    context.draw_series(markers.map(|(at, it)| Circle::new(at, 7, it.filled())))?;
                }
            }
            Style::Labelled => {
                for Point { x, y, .. } in points {
                    let across = vec![(x.low.max(first), y.mean), (x.high, y.mean)];
                    let up = vec![(x.mean, y.low), (x.mean, y.high)];
                    context.draw_series([across, up].map(|bar| PathElement::new(bar, thin)))?;
                    context.draw_series([Circle::new((x.mean, y.mean), 7, colour.filled())])?;
                }
            }
            Style::Theory => {
                let square = |(at, colour): ((f64, f64), RGBColor)| {
                    EmptyElement::at(at)
                        + Rectangle::new([(-9, -9), (9, 9)], colour.stroke_width(THIN))
                };
                context.draw_series(markers.map(square))?;
                context.draw_series([PathElement::new(means, thin)])?;
            }
            Style::Bound => drop(context.draw_series([PathElement::new(means, thin)])?),
        }
        Ok(())
    }

    /// The corners of the line through one `end` of each point's interval.
    fn path(&self, points: &[&Point], end: fn(&Value) -> f64) -> Vec<(f64, f64)> {
        let has_steps = matches!(self.style, Style::Steps | Style::Bound);
        let mut path: Vec<(f64, f64)> = Vec::new();
        for Point { x, y, .. } in points {
            if let Some((_, before)) = path.last().copied().filter(|_| has_steps) {
                path.push((x.mean, before));
            }
            path.push((x.mean, end(y)));
        }
        path.dedup();
        path
    }
}
