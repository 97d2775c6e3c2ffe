//! Line charts with confidence bands, drawn as SVG by `plotters`.
//!
//! The SVG has the colours of the light theme. The page's CSS overrides them for the dark theme,
//! and gives each line a dash pattern, so that no reader depends on colour alone.

use plotters::coord::Shift;
use plotters::coord::ranged1d::{Ranged, ValueFormatter};
use plotters::prelude::*;

use super::super::dot::html_escaped;

/// A line chart.
#[derive(Clone, Debug)]
pub struct Chart {
    /// The caption.
    pub title: String,
    /// The horizontal axis.
    pub x: Axis,
    /// The vertical axis.
    pub y: Axis,
    /// The data series.
    pub lines: Vec<Line>,
}

/// An axis.
#[derive(Clone, Debug)]
pub struct Axis {
    /// The axis label.
    pub name: String,
    /// Formats a tick label.
    pub write: fn(f64) -> String,
    /// Whether the scale is logarithmic. Only the horizontal axis supports this, and it omits
    /// points at or below zero.
    pub is_log: bool,
}

/// A data series.
#[derive(Clone, Debug)]
pub struct Line {
    /// The name in the legend.
    pub name: String,
    /// The points, from left to right.
    pub points: Vec<Mark>,
}

/// A data point.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Mark {
    /// The horizontal coordinate.
    pub x: f64,
    /// The vertical coordinate.
    pub y: f64,
    /// The half-width of the confidence band.
    pub margin: f64,
}

/// Each line's light colour, dark colour and dash pattern. The palette follows Okabe and Ito, which
/// most people with a colour vision deficiency can distinguish.
const STYLES: [(RGBColor, &str, &str); 8] = [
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
/// Lines with more points than this get no markers.
const DOTS_MAX: usize = 24;

type Area<'a> = DrawingArea<SVGBackend<'a>, Shift>;

/// The CSS for dash patterns and dark theme colours.
pub(super) fn style() -> String {
    let hex = |RGBColor(r, g, b): RGBColor| format!("#{r:02X}{g:02X}{b:02X}");
    let mut dark = format!(
        "svg [fill=\"{ink}\"]{{fill:var(--ink)}}svg [stroke=\"{ink}\"]{{stroke:var(--ink)}}svg [stroke=\"{faint}\"]{{stroke:var(--line)}}",
        ink = hex(INK),
        faint = hex(GRID)
    );
    let mut dashes = String::new();
    for (light, other, dash) in STYLES {
        let light = hex(light);
        dark += &format!(
            "svg [stroke=\"{light}\"]{{stroke:{other}}}svg [fill=\"{light}\"]{{fill:{other}}}"
        );
        dashes += &format!("polyline[stroke=\"{light}\"]{{stroke-dasharray:{dash}}}\n");
    }
    format!("{dashes}@media screen and (prefers-color-scheme: dark){{{dark}}}\n")
}

impl Chart {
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
        let sample = |(at, line): (usize, &Line)| {
            let RGBColor(r, g, b) = STYLES[at % STYLES.len()].0;
            format!(
                "<li><svg viewBox=\"0 0 56 12\" aria-hidden=\"true\"><polyline fill=\"none\" stroke=\"#{r:02X}{g:02X}{b:02X}\" \
                 stroke-width=\"5\" points=\"0,6 56,6\"/></svg>{}</li>",
                html_escaped(&line.name)
            )
        };
        let legend: String = self.lines.iter().enumerate().map(sample).collect();
        format!(
            "<figure>\n<figcaption>{title}</figcaption>\n<ul class=\"legend\">{legend}</ul>\n{drawing}</figure>\n"
        )
    }

    fn draw(&self, area: &Area) -> Result<(), Box<dyn std::error::Error>> {
        let marks = || self.lines.iter().flat_map(|line| &line.points);
        let low = marks().map(|mark| mark.y - mark.margin).fold(0.0, f64::min);
        let high = marks().map(|mark| mark.y + mark.margin).fold(0.0, f64::max);
        let high = if high > low { high + (high - low) * 0.03 } else { low + 1.0 };
        let first = marks().map(|mark| mark.x).fold(f64::INFINITY, f64::min);
        let last = marks().map(|mark| mark.x).fold(first, f64::max);
        if !first.is_finite() {
            return Ok(());
        }
        let mut builder = ChartBuilder::on(area);
        builder.margin(12).margin_right(28).x_label_area_size(64).y_label_area_size(124);
        if self.x.is_log {
            let above = marks().map(|mark| mark.x).filter(|x| *x > 0.0).fold(last, f64::min);
            let x = (above..last.max(above * 1.01)).log_scale();
            self.fill(builder.build_cartesian_2d(x, low..high)?, above)
        } else {
            let last = if last > first { last } else { first + 1.0 };
            self.fill(builder.build_cartesian_2d(first..last, low..high)?, first)
        }
    }

    /// Draws the axes, and the lines from x = `first` on.
    fn fill<X>(
        &self,
        mut context: ChartContext<
            SVGBackend,
            Cartesian2d<X, plotters::coord::types::RangedCoordf64>,
        >,
        first: f64,
    ) -> Result<(), Box<dyn std::error::Error>>
    where
        X: Ranged<ValueType = f64> + ValueFormatter<f64>,
    {
        let font = ("sans-serif", FONT_SIZE).into_font().color(&INK);
        let mut mesh = context.configure_mesh();
        mesh.light_line_style(TRANSPARENT).bold_line_style(GRID).axis_style(INK);
        mesh.x_labels(8).y_labels(6).label_style(font.clone()).axis_desc_style(font);
        mesh.x_desc(&self.x.name).y_desc(&self.y.name);
        let (x, y) = (|x: &f64| (self.x.write)(*x), |y: &f64| (self.y.write)(*y));
        mesh.x_label_formatter(&x).y_label_formatter(&y);
        mesh.draw()?;
        for (at, line) in self.lines.iter().enumerate() {
            let colour = STYLES[at % STYLES.len()].0;
            // Later lines are thinner, so that a covered line stays visible.
            let width = 9_u32.saturating_sub(at as u32).max(3);
            let points: Vec<&Mark> = line.points.iter().filter(|mark| mark.x >= first).collect();
            let above = points.iter().map(|mark| (mark.x, mark.y + mark.margin));
            let below = points.iter().rev().map(|mark| (mark.x, mark.y - mark.margin));
            let band: Vec<(f64, f64)> = above.chain(below).collect();
            context.draw_series([Polygon::new(band, colour.mix(0.16).filled())])?;
            let path = points.iter().map(|mark| (mark.x, mark.y));
            context.draw_series([PathElement::new(
                path.collect::<Vec<_>>(),
                colour.stroke_width(width),
            )])?;
            if points.len() <= DOTS_MAX {
                let dot = |mark: &&Mark| Circle::new((mark.x, mark.y), 6, colour.filled());
                context.draw_series(points.iter().map(dot))?;
            }
        }
        Ok(())
    }
}
