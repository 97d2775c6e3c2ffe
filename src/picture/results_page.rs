//! A self-contained HTML page of text, tables and [`Chart`]s. It needs no network and no scripts.

use super::dot::html_escaped;
use super::page::filled;

mod chart;
mod labels;
mod plot;

pub use chart::{Chart, Line, Mark};
pub use plot::Axis;
pub(crate) use plot::{Plot, Point, Series, Style, Value};

const DOCUMENT: &str = include_str!("results_page/results.html");
const STYLE: &str = include_str!("results_page/results.css");
/// A cell with more characters is prose or a long name, and may wrap.
const NUMBER_CHARACTERS_MAX: usize = 22;

/// A results page.
#[derive(Clone, Debug, Default)]
pub struct Report {
    /// The page's title.
    pub title: String,
    /// The content, in order.
    pub parts: Vec<Part>,
}

/// One block of a page.
#[derive(Clone, Debug)]
pub enum Part {
    /// A section heading.
    Heading(String),
    /// A paragraph.
    Text(String),
    /// A table.
    Table(Table),
    /// A line chart.
    Chart(Chart),
}

/// A table whose first column holds the row headers.
#[derive(Clone, Debug, Default)]
pub struct Table {
    /// One heading per column.
    pub headings: Vec<String>,
    /// The rows.
    pub rows: Vec<Vec<Cell>>,
}

/// A cell of a table.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Cell {
    /// The main text.
    pub text: String,
    /// Secondary text in smaller type, such as a confidence interval.
    pub aside: String,
}

impl From<String> for Cell {
    fn from(text: String) -> Self {
        Self { text, aside: String::new() }
    }
}

/// A results page of [`Block`]s, which can hold more than the [`Part`]s of a [`Report`].
#[derive(Clone, Debug)]
pub(crate) struct Page {
    pub(crate) title: String,
    pub(crate) blocks: Vec<Block>,
}

/// One block of a [`Page`].
#[derive(Clone, Debug)]
pub(crate) enum Block {
    Heading(String),
    Text(String),
    Table(Table),
    /// Terms and their meanings, such as the columns of the preceding table.
    Definitions(Vec<(String, String)>),
    Plot(Plot),
}

impl Report {
    /// Renders the page. All text is escaped.
    #[must_use]
    pub fn html(&self) -> String {
        let block = |part: &Part| match part {
            Part::Heading(text) => Block::Heading(text.clone()),
            Part::Text(text) => Block::Text(text.clone()),
            Part::Table(table) => Block::Table(table.clone()),
            Part::Chart(chart) => Block::Plot(chart.into()),
        };
        Page { title: self.title.clone(), blocks: self.parts.iter().map(block).collect() }.html()
    }
}

impl Page {
    /// Renders the page. All text is escaped.
    pub(crate) fn html(&self) -> String {
        let parts: String = self.blocks.iter().map(Block::html).collect();
        let style = format!("{STYLE}{}", plot::style());
        let title = html_escaped(&self.title);
        let placeholders = [
            ("{{title}}", title.as_str()),
            ("{{style}}", &style),
            ("{{title}}", &title),
            ("{{parts}}", &parts),
        ];
        filled(DOCUMENT, &placeholders)
    }
}

impl Block {
    fn html(&self) -> String {
        match self {
            Self::Heading(text) => format!("<h2>{}</h2>\n", html_escaped(text)),
            Self::Text(text) => format!("<p>{}</p>\n", html_escaped(text)),
            Self::Table(table) => table.html(),
            Self::Definitions(terms) => {
                let definition = |(term, meaning): &(String, String)| {
                    format!("<dt>{}</dt><dd>{}</dd>\n", html_escaped(term), html_escaped(meaning))
                };
                format!("<dl>\n{}</dl>\n", terms.iter().map(definition).collect::<String>())
            }
            Self::Plot(plot) => plot.html(),
        }
    }
}

impl Table {
    fn html(&self) -> String {
        let is_long = |cell: &Cell| cell.text.chars().count() > NUMBER_CHARACTERS_MAX;
        let wraps = |column| self.rows.iter().any(|row| row.get(column).is_some_and(is_long));
        let columns = self.rows.iter().map(Vec::len).fold(self.headings.len(), usize::max);
        let classes: Vec<&str> =
            (0..columns).map(|it| if wraps(it) { " class=\"long\"" } else { "" }).collect();

        let heading = |(text, class): (&String, &&str)| {
            format!("<th scope=\"col\"{class}>{}</th>", html_escaped(text))
        };
        let cell = |(column, Cell { text, aside }): (usize, &Cell)| {
            let aside = match aside.as_str() {
                "" => String::new(),
                aside => format!("<small>{}</small>", html_escaped(aside)),
            };
            let text = html_escaped(text);
            let class = classes[column];
            match column {
                0 => format!("<th scope=\"row\"{class}>{text}{aside}</th>"),
                _ => format!("<td{class}>{text}{aside}</td>"),
            }
        };
        let row = |row: &Vec<Cell>| {
            format!("<tr>{}</tr>\n", row.iter().enumerate().map(cell).collect::<String>())
        };

        format!(
            "<div class=\"wide\" tabindex=\"0\"><table>\n<thead><tr>{}</tr></thead>\n<tbody>\n{}</tbody>\n</table></div>\n",
            self.headings.iter().zip(&classes).map(heading).collect::<String>(),
            self.rows.iter().map(row).collect::<String>()
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn all_text_is_escaped() {
        let hostile = "</title><script>alert(1)</script>{{parts}}";
        let table = Table {
            headings: vec![hostile.into()],
            rows: vec![vec![Cell { text: hostile.into(), aside: hostile.into() }]],
        };
        let mark = |x, y| Mark { x, y, margin: 0.1 };
        let line = Line { name: hostile.into(), points: vec![mark(0.0, 0.0), mark(1.0, 1.0)] };
        let axis =
            || Axis { name: hostile.into(), write: |value| value.to_string(), is_log: false };
        let chart = Chart { title: hostile.into(), x: axis(), y: axis(), lines: vec![line] };
        let (heading, text) = (Part::Heading(hostile.into()), Part::Text(hostile.into()));
        let parts = vec![heading, text, Part::Table(table), Part::Chart(chart)];
        let page = Report { title: hostile.into(), parts }.html();
        assert!(!page.contains("<script"), "{page}");
        assert_eq!(page.matches("</title>").count(), 1);
        assert!(page.contains("default-src 'none'"));
        assert_eq!(page.matches("<svg").count(), 2, "the chart, and the sample in its legend");
    }
}
