//! Where followers that fall behind spool, and how much.

use std::path::PathBuf;

use gossip_node::spool::{Options, SPOOL_BYTES_MAX};

use crate::settings::value;

#[derive(Clone, Debug, clap::Args)]
pub(crate) struct SpoolChoice {
    /// Disk space for the spool, which holds the messages that slow followers have yet to read;
    /// 0 turns it off [default: 1GiB]
    #[arg(long, value_name = "SIZE", value_parser = value::bytes, hide_short_help = true)]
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

/// A mistyped directory would otherwise show only once a follower is behind.
fn directory(text: &str) -> Result<PathBuf, &'static str> {
    Some(PathBuf::from(text)).filter(|path| path.is_dir()).ok_or("there is no such directory")
}
