//! A file system on a block device of its own, whose requests the kernel counts.

use std::fs::{self, File};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::process::Command;

use crate::gossip_cluster::succeed;
use crate::report::Outcome;

/// The image is sparse.
const IMAGE_BYTES: u64 = 1 << 30;
const SECTOR_BYTES: f64 = 512.0;

/// An empty ext4 file system on a loop device. Dropping it unmounts it.
pub(crate) struct Disk {
    directory: PathBuf,
}

/// The write requests so far, including flushes, and their bytes.
#[derive(Clone, Copy, Default)]
pub(crate) struct Writes {
    pub(crate) requests: f64,
    pub(crate) bytes: f64,
}

impl Disk {
    /// Mounts one at `directory`, which needs root.
    pub(crate) fn mount(directory: &Path) -> Outcome<Self> {
        let image = directory.with_extension("image");
        fs::create_dir_all(directory)?;
        File::create(&image)?.set_len(IMAGE_BYTES)?;

        // Otherwise the kernel would initialise these during the measurement.
        let eager = "lazy_itable_init=0,lazy_journal_init=0";
        let mounted = succeed(Command::new("mkfs.ext4").args(["-q", "-E", eager]).arg(&image))
            .and_then(|_| {
                succeed(Command::new("mount").args(["-o", "loop"]).arg(&image).arg(directory))
            });
        fs::remove_file(image)?;
        mounted.map(|_| Self { directory: directory.to_owned() })
    }

    /// Syncs first, so that what is still in the page cache counts too.
    pub(crate) fn writes(&self) -> Outcome<Writes> {
        succeed(Command::new("sync").arg("-f").arg(&self.directory))?;
        let device = fs::metadata(&self.directory)?.dev() as rustix::fs::Dev;
        let (major, minor) = (rustix::fs::major(device), rustix::fs::minor(device));

        let stat = fs::read_to_string(format!("/sys/dev/block/{major}:{minor}/stat"))?;
        let field = |index| -> Outcome<f64> {
            Ok(stat.split_whitespace().nth(index).ok_or("the device has no statistics")?.parse()?)
        };
        Ok(Writes { requests: field(4)?, bytes: field(6)? * SECTOR_BYTES })
    }
}

impl Drop for Disk {
    fn drop(&mut self) {
        // The end of the mount namespace unmounts it in any case.
        let _ = Command::new("umount").arg(&self.directory).status();
    }
}
