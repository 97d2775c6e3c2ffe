//! Finds the time zone in which the user means a local time.

use std::path::Path;
use std::{env, fs};

use crate::cli::render::time::TimeZone;

/// The system's zone, unless `TZ` is set.
const LOCALTIME: &str = "/etc/localtime";
/// The zones that need no file, with or without `Etc/`.
const UTC_NAMES: [&str; 5] = ["UTC", "UCT", "GMT", "Universal", "Zulu"];

/// A zone is configured, but its rules cannot be read.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "the local time zone {0:?} is unknown; check its name and install tzdata, or give a date and \
     an offset, as in 2027-01-08T14:30:00+01:00"
)]
pub(crate) struct UnknownZoneError(pub(super) String);

/// Unlike [`TimeZone::system`], this falls back on UTC only if no other zone is configured.
pub(super) fn find() -> Result<TimeZone, UnknownZoneError> {
    TimeZone::try_system().or_else(|_| {
        let variable = env::var_os("TZ").map(|name| name.display().to_string());
        without_rules(variable.or_else(|| name_of(Path::new(LOCALTIME))))
    })
}

/// Names a zone file by the target of its link, if it is one. Returns `None` if it does not exist.
fn name_of(file: &Path) -> Option<String> {
    let path = fs::read_link(file).ok().or_else(|| file.exists().then(|| file.into()))?;
    Some(path.display().to_string())
}

fn without_rules(name: Option<String>) -> Result<TimeZone, UnknownZoneError> {
    let is_utc = |name: &str| UTC_NAMES.contains(&name.rsplit(['/', ':']).next().unwrap_or(name));
    match name {
        Some(name) if !is_utc(&name) => Err(UnknownZoneError(name)),
        _ => Ok(TimeZone::UTC),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::network::test_support::TempDir;

    #[test]
    fn only_utc_needs_no_rules() {
        let directory = TempDir::new();
        let linked_to = |target: &str| {
            let link = directory.path().join(target.replace('/', "-"));
            std::os::unix::fs::symlink(target, &link).unwrap();
            without_rules(name_of(&link))
        };

        assert_eq!(without_rules(name_of(&directory.path().join("none"))), Ok(TimeZone::UTC));
        assert_eq!(linked_to("zoneinfo/Etc/UTC"), Ok(TimeZone::UTC));
        for target in ["zoneinfo/Europe/Berlin", "zoneinfo/Etc/GMT-1"] {
            assert_eq!(linked_to(target), Err(UnknownZoneError(target.into())));
        }
    }
}
