//! A self-contained HTML page of text, tables and [`Plot`]s. It needs no network and no scripts.

use super::dot::html_escaped;
use super::page::filled;

mod labels;
mod plot;

pub(crate) use plot::{Axis, Plot, Point, Series, Style, Value};

const DOCUMENT: &str = include_str!("results_page/results.html");
const STYLE: &str = include_str!("results_page/results.css");
/// A cell with more characters is prose or a long name, and may wrap.
const NUMBER_CHARACTERS_MAX: usize = 22;

/// A table whose first column holds the row headers.
#[derive(Clone, Debug, Default)]
pub(crate) struct Table {
    /// One heading per column.
    pub(crate) headings: Vec<String>,
    /// The rows.
    pub(crate) rows: Vec<Vec<Cell>>,
}

/// A cell of a table.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Cell {
    /// The main text.
    pub(crate) text: String,
    /// Secondary text in smaller type, such as a confidence interval.
    pub(crate) aside: String,
}

impl From<String> for Cell {
    fn from(text: String) -> Self {
        Self { text, aside: String::new() }
    }
}

/// A results page.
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
        let point = |x| Point::new(x, Value { mean: x, low: x - 0.1, high: x + 0.1 });
        let points = vec![point(0.0), point(1.0)];
        let series = vec![Series { name: hostile.into(), style: Style::Line, colour: 0, points }];
        let axis =
            || Axis { name: hostile.into(), write: |value| value.to_string(), is_log: false };
        let plot =
            Plot { title: hostile.into(), note: hostile.into(), x: axis(), y: axis(), series };
        let blocks = vec![
            Block::Heading(hostile.into()),
            Block::Text(hostile.into()),
            Block::Table(table),
            Block::Definitions(vec![(hostile.into(), hostile.into())]),
            Block::Plot(plot),
        ];

        let page = Page { title: hostile.into(), blocks }.html();
        assert!(!page.contains("<script"), "{page}");
        assert_eq!(page.matches("</title>").count(), 1);
        assert!(page.contains("default-src 'none'"));
        assert_eq!(page.matches("<svg").count(), 2, "the chart, and the sample in its legend");
    }
}
