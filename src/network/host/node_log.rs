//! Size-limited node logs, stored in the network's state directory.

use std::fs::{self, File};
use std::io::{self, Write};
use std::os::fd::AsFd;
use std::path::Path;

/// The maximum size of a node's log.
pub(crate) const LOG_BYTES_MAX: u64 = 1 << 20;

/// The first line of a log after truncation.
const TRUNCATED: &[u8] = b"(the log was full and has been truncated)\n";

/// A log writer that truncates the file when it reaches its size limit.
///
/// The file must be in append mode, as a launched node's stderr is, so that other writers such as
/// the panic hook do not overwrite lines. Terminals and pipes are never truncated.
#[derive(Debug)]
pub(crate) struct CappedLog {
    file: File,
    bytes_max: u64,
    /// The size of the file; `None` if it is not a regular file.
    bytes: Option<u64>,
    /// The number of lines dropped since the last successful write.
    lost: u64,
}

impl CappedLog {
    /// Writes to `file`, which is open for appending.
    ///
    /// # Errors
    ///
    /// Fails if the file's metadata cannot be read.
    pub(crate) fn new(file: File, bytes_max: u64) -> io::Result<Self> {
        let metadata = file.metadata()?;
        let bytes = metadata.is_file().then_some(metadata.len());
        Ok(Self { file, bytes_max, bytes, lost: 0 })
    }

    /// Writes to this process's standard error.
    ///
    /// # Errors
    ///
    /// Fails if stderr is closed.
    pub(crate) fn stderr() -> io::Result<Self> {
        let stderr = io::stderr().as_fd().try_clone_to_owned()?;
        Self::new(File::from(stderr), LOG_BYTES_MAX)
    }

    /// Writes a line. If the write fails, for example on a full disk, the line is dropped and the
    /// next successful write reports the number of dropped lines.
    pub(crate) fn tell(&mut self, line: &str) {
        let gap = match self.lost {
            0 => String::new(),
            // The failed write may have left a partial line, so start a new one.
            lost => format!("\n(lines dropped because of write errors: {lost})\n"),
        };
        self.lost = match self.write_all((gap + line).as_bytes()) {
            Ok(()) => 0,
            Err(_) => self.lost + 1,
        };
    }
}

impl Write for CappedLog {
    fn write(&mut self, text: &[u8]) -> io::Result<usize> {
        let Some(bytes) = self.bytes else { return self.file.write(text) };
        let length = text.len() as u64;
        if bytes > 0 && bytes.saturating_add(length) > self.bytes_max {
            self.file.set_len(0)?;
            self.file.write_all(TRUNCATED)?;
            self.bytes = Some(TRUNCATED.len() as u64);
        }
        let written = self.file.write(text)?;
        self.bytes = self.bytes.map(|bytes| bytes + written as u64);
        Ok(written)
    }

    fn flush(&mut self) -> io::Result<()> {
        self.file.flush()
    }
}

/// The end of a log: its last `lines_max` lines, or as much of them as is in the last 4 KiB.
pub(in crate::network) fn tail(path: &Path, lines_max: usize) -> String {
    let text = fs::read(path).unwrap_or_default();
    let text = String::from_utf8_lossy(&text[text.len().saturating_sub(4_096)..]);
    let lines: Vec<&str> = text.lines().collect();
    lines[lines.len().saturating_sub(lines_max)..].join("\n")
}

#[cfg(test)]
mod tests {
    use super::super::super::test_support::TempDir;
    use super::*;

    fn open(path: &Path) -> File {
        File::options().create(true).append(true).open(path).unwrap()
    }

    #[test]
    fn full_log_is_truncated() {
        let temp = TempDir::new();
        let path = temp.path().join("node-1.log");
        let mut log = CappedLog::new(open(&path), 200).unwrap();
        for line in 0..100 {
            writeln!(log, "line {line}").unwrap();
            assert!(fs::metadata(&path).unwrap().len() <= 200);
        }
        let text = fs::read_to_string(&path).unwrap();
        assert!(text.starts_with("(the log was full"), "{text}");
        assert!(text.ends_with("line 99\n"), "{text}");
        assert!(!text.contains('\0'), "the file must be appended to, not written at an offset");
    }

    #[test]
    fn appends_to_an_existing_log() {
        let temp = TempDir::new();
        let path = temp.path().join("node-1.log");
        fs::write(&path, "before\n").unwrap();
        let mut log = CappedLog::new(open(&path), 200).unwrap();
        log.write_all(b"after\n").unwrap();
        assert_eq!(tail(&path, 5), "before\nafter");
        assert_eq!(tail(&path, 1), "after");
        assert_eq!(tail(&temp.path().join("none"), 1), "");
    }
}
