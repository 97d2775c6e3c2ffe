//! A self-contained HTML page of text, tables and [`Chart`]s. It needs no network and no scripts.

use super::dot::html_escaped;
use super::page::filled;

mod chart;

pub use chart::{Axis, Chart, Line, Mark};

const DOCUMENT: &str = include_str!("results_page/results.html");
const STYLE: &str = include_str!("results_page/results.css");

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

impl Report {
    /// Renders the page. All text is escaped.
    #[must_use]
    pub fn html(&self) -> String {
        let parts: String = self.parts.iter().map(Part::html).collect();
        let style = format!("{STYLE}{}", chart::style());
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

impl Part {
    fn html(&self) -> String {
        match self {
            Self::Heading(text) => format!("<h2>{}</h2>\n", html_escaped(text)),
            Self::Text(text) => format!("<p>{}</p>\n", html_escaped(text)),
            Self::Table(table) => table.html(),
            Self::Chart(chart) => chart.html(),
        }
    }
}

impl Table {
    fn html(&self) -> String {
        let heading = |text: &String| format!("<th scope=\"col\">{}</th>", html_escaped(text));
        let cell = |(column, Cell { text, aside }): (usize, &Cell)| {
            let aside = match aside.as_str() {
                "" => String::new(),
                aside => format!("<small>{}</small>", html_escaped(aside)),
            };
            let text = html_escaped(text);
            match column {
                0 => format!("<th scope=\"row\">{text}{aside}</th>"),
                _ => format!("<td>{text}{aside}</td>"),
            }
        };
        let row = |row: &Vec<Cell>| {
            format!("<tr>{}</tr>\n", row.iter().enumerate().map(cell).collect::<String>())
        };
        format!(
            "<div class=\"wide\" tabindex=\"0\"><table>\n<thead><tr>{}</tr></thead>\n<tbody>\n{}</tbody>\n</table></div>\n",
            self.headings.iter().map(heading).collect::<String>(),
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
