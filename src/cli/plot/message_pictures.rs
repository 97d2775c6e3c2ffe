//! The `--dot` and `--html` options, which draw how a message spread.

use std::ffi::OsStr;
use std::path::{Path, PathBuf};

use gossip_sim::analysis::trace::Trace;

use super::file::PlotFile;
use super::format::{Format, warn_misnamed};
use crate::cli::output::{FileOutput, FlagOutput};
use crate::cli::{Error, output};
use crate::picture::{self, Annotations, Scene};

#[derive(Debug, clap::Args)]
pub(crate) struct Pictures {
    /// Draw the infection tree as DOT, or with Graphviz as .svg, .png, .jpg, .gif, .pdf, .ps or .eps;
    /// - writes only the drawing to stdout
    #[arg(long, value_name = "FILE")]
    dot: Option<PathBuf>,
    /// Write a self-contained HTML page that replays the spread; - for stdout
    #[arg(long, value_name = "FILE")]
    html: Option<PathBuf>,
}

impl Pictures {
    /// Whether there is anything to draw.
    pub(crate) fn are_wanted(&self) -> bool {
        self.dot.is_some() || self.html.is_some()
    }

    /// Where the page goes.
    pub(crate) fn page(&self) -> Option<&Path> {
        self.html.as_deref()
    }

    /// Whether stdout is taken by one of them.
    pub(crate) fn to_stdout(&self) -> bool {
        [&self.dot, &self.html].into_iter().flatten().any(|path| output::is_stdout(path))
    }

    /// Validates the options before any node is queried.
    pub(crate) fn check(&self, messages: usize, json: bool) -> Result<(), Error> {
        let json = FlagOutput::json(json);
        let drawing =
            FileOutput { what: "the drawing", option: "--dot", path: self.dot.as_deref() };
        output::alone_on_stdout(drawing, json)?;
        let page = FileOutput { what: "the page", option: "--html", path: self.html.as_deref() };
        output::alone_on_stdout(page, json)?;

        let is_page = |ending: &OsStr| ending == "html" || ending == "htm";
        if let Some(html) = &self.html
            && !html.extension().is_none_or(is_page)
        {
            warn_misnamed("html", html);
        }

        let Some(dot) = &self.dot else { return Ok(()) };
        if self.html.as_ref().is_some_and(|html| is_same(dot, html)) {
            return Err(Error::usage(
                format!("cannot write both the drawing and the page to {}", dot.display()),
                "--dot and --html name the same file",
                "use two different files",
            ));
        }
        if messages > 1 {
            return Err(Error::usage(
                "cannot draw several messages at once",
                format!("--dot draws one message, but {messages} were given"),
                "draw them one at a time, or use --html, which supports several messages",
            ));
        }

        let format = Format::of(dot);
        format.warn_if_misnamed(dot);
        format.check()
    }

    /// Writes the requested files and reports their names on stderr.
    pub(crate) fn write(
        &self,
        scene: &Scene,
        annotations: &Annotations,
        traces: &[Trace],
    ) -> Result<(), Error> {
        if let (Some(path), [trace]) = (&self.dot, traces) {
            let file = PlotFile::open(path, "the infection tree")?;
            let tree = picture::tree(trace, scene);
            file.write(&Format::of(path).draw_annotated(&tree, annotations)?)?;
            note(path, "the infection tree is drawn in", "");
        }
        if let Some((path, page)) =
            self.html.as_ref().zip(picture::page(traces, scene, annotations))
        {
            PlotFile::open(path, "the page")?.write(page.as_bytes())?;
            note(path, "the page is in", "; open it in a browser");
        }
        Ok(())
    }
}

/// Reports the output file, unless it is stdout.
fn note(path: &Path, before: &str, after: &str) {
    if !output::is_stdout(path) {
        output::note(&format!("{before} {}{after}", path.display()));
    }
}

/// Whether two paths are the same, without consulting the file system.
fn is_same(one: &Path, other: &Path) -> bool {
    let plain = |path: &Path| path.strip_prefix(".").unwrap_or(path).to_owned();
    plain(one) == plain(other)
}
