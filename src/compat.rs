//! Everything that exists only because an earlier release offered it.
//!
//! The rest of the program calls a few hooks here and otherwise knows only current names and
//! formats. `docs/operate/upgrading.md` is the user's side of this module.

pub(crate) mod json;
pub(crate) mod networks;
pub(crate) mod paths;
pub(crate) mod settings;
pub(crate) mod trace;
