//! The pcapng file of `simulate --capture`, written while the simulation runs.

use std::fs::File;
use std::io::{BufWriter, Write};
use std::path::{Path, PathBuf};

use crate::cli::{Error, output};

/// An open capture file, or stdout.
#[derive(Debug)]
pub(crate) struct CaptureFile {
    path: PathBuf,
    /// `None` means stdout.
    file: Option<BufWriter<File>>,
}

impl CaptureFile {
    pub(crate) fn create(path: &Path) -> Result<Self, Error> {
        let file = (!output::is_stdout(path)).then(|| File::create(path)).transpose();
        let file = file.map_err(|error| Error::file(ACTION, path, &error))?;
        Ok(Self { path: path.into(), file: file.map(BufWriter::new) })
    }

    /// Appends bytes.
    pub(crate) fn write(&mut self, bytes: &[u8]) -> Result<(), Error> {
        let Some(file) = &mut self.file else { return output::bytes(bytes) };
        // Flush now: an error while dropping the buffer would go unnoticed.
        let written = file.write_all(bytes).and_then(|()| file.flush());
        written.map_err(|error| Error::file(ACTION, &self.path, &error))
    }
}

const ACTION: &str = "write the capture to";
