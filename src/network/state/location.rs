//! Chooses the state directory, also for services that have no usable home.

use std::fs::DirBuilder;
use std::io::ErrorKind;
use std::os::unix::fs::DirBuilderExt;
use std::path::{Path, PathBuf};

use rustix::fs::{Access, access};
use rustix::process::geteuid;

use super::super::{Error, StateDir};
use super::trusted_files::{check_no_link, check_owner};

/// Where to look without a home. Containers have `/dev/shm` even if their root is read-only.
const SHARED: [&str; 2] = ["/dev/shm", "/tmp"];

impl StateDir {
    /// `$XDG_STATE_HOME/gossip`, `$HOME/.local/state/gossip`, or `gossip-UID/gossip` in a shared
    /// directory. As the XDG specification demands, a path that is not absolute is ignored.
    pub(in crate::network) fn from_variables(
        xdg: Option<PathBuf>,
        home: Option<PathBuf>,
    ) -> Result<Self, Error> {
        locate(xdg, home, &SHARED.map(Path::new)).map(Self)
    }
}

fn locate(xdg: Option<PathBuf>, home: Option<PathBuf>, shared: &[&Path]) -> Result<PathBuf, Error> {
    let absolute = |path: &PathBuf| path.is_absolute();
    if let Some(xdg) = xdg.filter(absolute) {
        return Ok(xdg.join("gossip"));
    }

    let in_home = home.filter(absolute).map(|home| home.join(".local/state/gossip"));
    // Container engines set HOME to `/` for a user without an account.
    if let Some(state) = in_home.as_ref().filter(|state| state.exists() || can_create(state)) {
        return Ok(state.clone());
    }

    for shared in shared {
        if let Some(private) = private_directory(shared)? {
            return Ok(private.join("gossip"));
        }
    }

    // Fall back to the unusable home, so that the later error names the real cause.
    in_home.ok_or(Error::NoHome)
}

fn can_create(path: &Path) -> bool {
    let existing = path.ancestors().find(|ancestor| ancestor.exists());
    existing.is_some_and(|ancestor| ancestor.is_dir() && access(ancestor, Access::WRITE_OK).is_ok())
}

/// This user's directory in `shared`, or `None` if it cannot be created. Its name is predictable,
/// so it is created before it is checked, and refused if another user was first.
fn private_directory(shared: &Path) -> Result<Option<PathBuf>, Error> {
    let path = shared.join(format!("gossip-{}", geteuid().as_raw()));
    match DirBuilder::new().mode(0o700).create(&path) {
        Err(error) if error.kind() != ErrorKind::AlreadyExists => return Ok(None),
        _ => {}
    }
    check_no_link(&path)?;
    check_owner(&[&path])?;
    Ok(Some(path))
}

#[cfg(test)]
mod tests {
    use std::assert_matches;
    use std::fs;
    use std::os::unix::fs::{PermissionsExt, symlink};

    use super::super::super::test_support::TempDir;
    use super::*;

    fn private(shared: &Path) -> PathBuf {
        shared.join(format!("gossip-{}", geteuid().as_raw()))
    }

    #[test]
    fn follows_the_xdg_specification() {
        let temp = TempDir::new();
        let home = || Some(temp.path().to_owned());
        assert_eq!(locate(Some("/s".into()), home(), &[]).unwrap(), Path::new("/s/gossip"));
        for xdg in [None, Some(""), Some("relative")] {
            let state = locate(xdg.map(PathBuf::from), home(), &[]).unwrap();
            assert_eq!(state, temp.path().join(".local/state/gossip"));
        }
        assert_matches!(locate(Some("x".into()), Some("".into()), &[]), Err(Error::NoHome));
    }

    #[test]
    fn falls_back_to_a_shared_directory() {
        let temp = TempDir::new();
        let (missing, file) = (temp.path().join("missing"), temp.path().join("file"));
        fs::write(&file, "").unwrap();
        for home in [None, Some(file)] {
            let state = locate(None, home, &[&missing, temp.path()]).unwrap();
            assert_eq!(state, private(temp.path()).join("gossip"));
        }
        let mode = fs::metadata(private(temp.path())).unwrap().permissions().mode();
        assert_eq!(mode & 0o777, 0o700);
    }

    #[test]
    fn rejects_an_untrusted_fallback_directory() {
        let temp = TempDir::new();
        let (path, locate) = (private(temp.path()), || locate(None, None, &[temp.path()]));
        symlink(temp.path(), &path).unwrap();
        assert_matches!(locate(), Err(Error::StateBroken(..)));
        fs::remove_file(&path).unwrap();
        fs::create_dir(&path).unwrap();
        fs::set_permissions(&path, fs::Permissions::from_mode(0o777)).unwrap();
        assert_matches!(locate(), Err(Error::StateOpen(..)));
    }
}
