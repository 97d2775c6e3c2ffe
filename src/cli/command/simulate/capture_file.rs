//! The file of `simulate --capture`, which grows while the simulation runs.

use std::fs::File;
use std::io::{BufWriter, Write};
use std::path::{Path, PathBuf};

use super::Args;
use crate::cli::command::plot_network::false_name;
use crate::cli::{Error, output};

/// Finds out what cannot work before anything is simulated.
pub(crate) fn check(args: &Args, json: bool) -> Result<(), Error> {
    let what = ("the datagrams", "--capture", args.capture.as_deref());
    output::alone_on_stdout(what, ("JSON", "--json", json))?;
    output::alone_on_stdout(what, ("a picture", "--dot or --html", args.pictures.to_stdout()))?;
    match &args.capture {
        Some(path) if path.extension().is_some_and(|ending| ending != "pcapng") => {
            Err(false_name("the datagrams", path, "pcapng"))
        }
        _ => Ok(()),
    }
}

#[derive(Debug)]
pub(crate) struct CaptureFile {
    path: PathBuf,
    /// `None`: stdout.
    file: Option<BufWriter<File>>,
}

impl CaptureFile {
    pub(crate) fn create(path: &Path) -> Result<Self, Error> {
        let file = (!output::is_stdout(path)).then(|| File::create(path)).transpose();
        let file = file.map_err(|error| Error::file(ACTION, path, &error))?;
        Ok(Self { path: path.into(), file: file.map(BufWriter::new) })
    }

    /// Writes the next bytes.
    pub(crate) fn write(&mut self, bytes: &[u8]) -> Result<(), Error> {
        let Some(file) = &mut self.file else { return output::bytes(bytes) };
        // Whole: what a buffer holds back would be lost without a word.
        let written = file.write_all(bytes).and_then(|()| file.flush());
        written.map_err(|error| Error::file(ACTION, &self.path, &error))
    }
}

const ACTION: &str = "write the datagrams to";
