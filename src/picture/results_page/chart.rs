//! Line charts with confidence bands.

use super::plot::{Axis, Plot, Point, Series, Style, Value};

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

impl From<&Chart> for Plot {
    fn from(chart: &Chart) -> Self {
        let point = |&Mark { x, y, margin }: &Mark| {
            Point::new(x, Value { mean: y, low: y - margin, high: y + margin })
        };
        let series = |(colour, line): (usize, &Line)| Series {
            name: line.name.clone(),
            style: Style::Line,
            colour,
            points: line.points.iter().map(point).collect(),
        };
        Self {
            title: chart.title.clone(),
            note: String::new(),
            x: chart.x.clone(),
            y: chart.y.clone(),
            series: chart.lines.iter().enumerate().map(series).collect(),
        }
    }
}
