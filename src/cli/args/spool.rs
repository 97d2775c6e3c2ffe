//! Where followers that fall behind spool, and how much.

use std::path::PathBuf;

use gossip_node::spool::{Options, SPOOL_BYTES_MAX};

const UNITS: [(&str, u64); 8] = [
    ("", 1),
    ("B", 1),
    ("kB", 1_000),
    ("MB", 1_000_000),
    ("GB", 1_000_000_000),
    ("KiB", 1 << 10),
    ("MiB", 1 << 20),
    ("GiB", 1 << 30),
];

#[derive(Clone, Debug, clap::Args)]
pub(crate) struct SpoolChoice {
    /// Disk space for the spool, which holds the messages that slow followers have yet to read; 0
    /// turns it off [default: 1GiB]
    #[arg(long, value_name = "SIZE", value_parser = size, hide_short_help = true)]
    spool_bytes_max: Option<u64>,
    /// Directory of the spool [default: the first of $TMPDIR, /var/tmp and /tmp that is on a disk]
    #[arg(long, value_name = "DIR", value_parser = directory, hide_short_help = true)]
    spool_dir: Option<PathBuf>,
}

impl SpoolChoice {
    pub(crate) fn options(&self) -> Options {
        let bytes_max = self.spool_bytes_max.unwrap_or(SPOOL_BYTES_MAX);
        Options { bytes_max, dir: self.spool_dir.clone() }
    }
}

fn size(text: &str) -> Result<u64, &'static str> {
    let (number, unit) =
        text.split_at(text.find(|c: char| !c.is_ascii_digit()).unwrap_or(text.len()));
    let unit = UNITS.iter().find(|(name, _)| name.eq_ignore_ascii_case(unit.trim_start()));
    let bytes = number.parse().ok().zip(unit).and_then(|(count, unit)| unit.1.checked_mul(count));
    bytes.ok_or("expected a whole number of bytes, or a size such as 500MB or 4GiB")
}

/// A mistyped directory would otherwise show only once a follower is behind.
fn directory(text: &str) -> Result<PathBuf, &'static str> {
    Some(PathBuf::from(text)).filter(|path| path.is_dir()).ok_or("there is no such directory")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parses_sizes() {
        for (text, bytes) in [("0", 0), ("17", 17), ("500 mb", 500_000_000), ("4GiB", 4 << 30)] {
            assert_eq!(size(text), Ok(bytes));
        }
        for text in ["", "GiB", "-1", "1.5GiB", "4G", "99999999999GiB", "é"] {
            assert!(size(text).is_err(), "{text}");
        }
    }
}
