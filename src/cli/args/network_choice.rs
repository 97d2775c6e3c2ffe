//! Selects the network that a command acts on.

use std::env;
use std::ffi::OsString;

use crate::cli::render::listing;
use crate::cli::{Error, args};
use crate::network::StateDir;

/// The environment variable that sets the default for `--network`.
pub(crate) const VARIABLE: &str = "GOSSIP_NETWORK";

/// The network name used if none is given.
pub(crate) const DEFAULT: &str = "default";

/// Returns the name from the command line or the environment, or else [`DEFAULT`].
pub(crate) fn named(given: Option<&str>) -> Result<String, Error> {
    Ok(chosen(given)?.unwrap_or_else(|| DEFAULT.into()))
}

/// Like [`named`], but if no name is given and only one network is running, selects that one.
pub(crate) fn running(given: Option<&str>) -> Result<String, Error> {
    match chosen(given)? {
        Some(name) => Ok(name),
        None => only(StateDir::from_env()?.running()?),
    }
}

/// Whether [`VARIABLE`] is set and not empty.
pub(crate) fn is_in_environment() -> bool {
    variable().is_some()
}

fn variable() -> Option<OsString> {
    env::var_os(VARIABLE).filter(|value| !value.is_empty())
}

fn chosen(given: Option<&str>) -> Result<Option<String>, Error> {
    let Some(name) = given.map(Into::into).or_else(variable) else { return Ok(None) };
    let name = name.to_string_lossy();
    args::network_name(&name).map(Some).map_err(|why| {
        Error::usage(
            format!("invalid network name in {VARIABLE}"),
            why,
            format!("`unset {VARIABLE}`, or set it to a name that `gossip list-networks` shows"),
        )
    })
}

/// Returns `default` if it is running or nothing is, and otherwise the only running network.
fn only(mut running: Vec<String>) -> Result<String, Error> {
    if running.iter().any(|name| name == DEFAULT) {
        return Ok(DEFAULT.into());
    }
    if running.len() > 1 {
        return Err(Error::usage(
            "more than one network is running",
            format!("none was selected, and {} are running", listing(&running)),
            format!(
                "add `--network {}`, or `export {VARIABLE}={0}` for all later commands",
                running[0]
            ),
        ));
    }
    Ok(running.pop().unwrap_or_else(|| DEFAULT.into()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn several_networks_need_an_explicit_choice() {
        let of = |names: &[&str]| only(names.iter().map(ToString::to_string).collect());
        assert_eq!(of(&[]).as_deref(), Ok("default"));
        assert_eq!(of(&["ring"]).as_deref(), Ok("ring"));
        assert_eq!(of(&["default", "ring"]).as_deref(), Ok("default"));
        let error = of(&["grid", "ring"]).unwrap_err().to_string();
        assert!(error.contains("grid and ring are running"), "{error}");
        assert!(error.contains("add `--network grid`"), "{error}");
    }
}
