//! Reads and writes key files.
//!
//! A key file has one key of 64 hexadecimal digits per line, so it is easy to inspect, to edit for a
//! rotation, and to copy to another host.

use std::fs::{self, File, OpenOptions};
use std::io::{self, Write};
use std::os::fd::AsFd;
use std::os::unix::fs::{OpenOptionsExt, PermissionsExt};
use std::path::Path;

use blake3::Hash; // 32 bytes, and their digits
use gossip_node::{read_keys_from, shown_key_path};
use gossip_protocol::{Key, Keys};
use rustix::fs::{StatVfsMountFlags, fstatvfs};
use rustix::io::Errno;

use super::error::reason;
use super::{Error, output};
use crate::cli::render::shell;
use crate::platform;

/// Creates a key file that survives a power failure.
pub(crate) fn write(path: &Path, key: &Key) -> io::Result<()> {
    write_with(path, key, |file| sync(file))
}

fn write_with(
    path: &Path,
    key: &Key,
    mut sync: impl FnMut(&File) -> io::Result<()>,
) -> io::Result<()> {
    let mut file = OpenOptions::new().write(true).create_new(true).mode(0o600).open(path)?;
    let mut write = || {
        file.write_all(format!("{}\n", to_hex(key)).as_bytes())?;
        sync(&file)?;
        match File::open(Path::new(".").join(path).with_file_name("")) {
            // A directory can be writable without being readable.
            Err(error) if error.kind() == io::ErrorKind::PermissionDenied => {
                platform::sync_file_system(&file)
            }
            directory => sync(&directory?),
        }
    };
    // A partial file would block the next attempt.
    write().inspect_err(|_| _ = fs::remove_file(path))
}

/// Syncs a file or directory. Succeeds for one that has nothing to sync, such as a pipe.
pub(crate) fn sync(file: impl AsFd) -> io::Result<()> {
    match platform::sync(file) {
        Err(Errno::INVAL | Errno::NOTSUP) => Ok(()),
        result => Ok(result?),
    }
}

/// Reads a key file, with a warning if other users can read it. Any error has exit code 2, which
/// tells a service manager not to try again.
pub(crate) fn read(path: &Path) -> Result<Keys, Error> {
    let read = || -> io::Result<(Keys, bool)> {
        let file = File::open(path)?;
        Ok((read_keys_from(&file)?, should_be_closed(&file)?))
    };
    let (keys, is_open) = read().map_err(|cause| match cause.kind() {
        io::ErrorKind::InvalidData => Error::usage(
            format!("there is no key in {}", path.display()),
            format!("{cause}; a key file has one key of 64 hexadecimal digits per line"),
            "create one with `gossip new-key FILE`, and use the same file for every node",
        ),
        _ => Error::usage(
            format!("cannot read the key in {}", shown_key_path(path)),
            reason(&cause),
            "check the path and its permissions, or use another one",
        ),
    })?;

    if is_open {
        let advice = format!("`chmod 600 {}`", shell::path(path));
        output::warn(&format!("others can read the key in {}; {advice}", path.display()));
    }
    Ok(keys)
}

/// Whether others can read the file and `chmod` would help. A pipe or a device keeps nothing that
/// others could read later, and the mode of a secret on a read-only mount cannot be changed.
fn should_be_closed(file: &File) -> io::Result<bool> {
    let found = file.metadata()?;
    let is_read_only =
        || fstatvfs(file).is_ok_and(|it| it.f_flag.contains(StatVfsMountFlags::RDONLY));
    Ok(found.is_file() && found.permissions().mode() & 0o077 != 0 && !is_read_only())
}

pub(crate) fn to_hex(key: &Key) -> String {
    Hash::from_bytes(key.0).to_hex().to_string()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse_key(text: &str) -> Option<Key> {
        read_keys_from(text.as_bytes()).ok().map(|keys| *keys.first())
    }

    #[test]
    fn keys_round_trip() {
        let key = Key(std::array::from_fn(|index| 7 * u8::try_from(index).unwrap()));
        assert_eq!(parse_key(&to_hex(&key)), Some(key));
        assert_eq!(parse_key(&to_hex(&key).to_uppercase()), Some(key));
    }

    #[test]
    fn rejects_an_invalid_key() {
        let long = "0".repeat(65);
        for text in ["", "0", &long[1..64], &long, &"+0".repeat(32), &"ä".repeat(32)] {
            assert_eq!(parse_key(text), None, "{text}");
        }
    }

    #[test]
    fn syncs_the_file_and_then_its_directory() {
        use std::os::unix::fs::MetadataExt;

        let directory = std::env::temp_dir().join(format!("gossip-key-{}", std::process::id()));
        let path = directory.join("my.key");
        fs::create_dir_all(&directory).unwrap();
        for failing in [1, 2, 3] {
            let mut synced = Vec::new();
            let written = write_with(&path, &Key([1; 32]), |file| {
                assert_eq!(fs::read(&path)?.len(), 65);
                synced.push(file.metadata()?.ino());
                if synced.len() == failing { Err(Errno::IO.into()) } else { sync(file) }
            });
            assert_eq!((written.is_ok(), path.exists()), (failing == 3, failing == 3));
            if written.is_ok() {
                assert_eq!(synced, [&path, &directory].map(|it| it.metadata().unwrap().ino()));
            }
        }
        fs::remove_dir_all(directory).unwrap();
    }
}
