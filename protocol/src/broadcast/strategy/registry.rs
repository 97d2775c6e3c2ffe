//! The registry of all strategies in this process, built-in and custom.
//!
//! A [`StrategyChoice`] is `Copy` and parses without a context, so the table is global. Each slot
//! is written once and never changes, so a choice refers to the same strategy for as long as the
//! program runs.

#![allow(clippy::disallowed_types, reason = "each slot is written once, before a node can use it")]

use std::fmt;
use std::sync::OnceLock;

use super::settings::{Parameter, Settings, Values};
use super::{Strategy, flood, mesh, mongering, plumtree, push, push_pull};
use crate::config::{PARAMETERS_MAX, StrategyChoice};
use crate::datagram::extension::StrategyTag;

/// The most strategies that a program can register, beside the built-in ones.
///
/// ```
/// # use gossip_protocol::strategy::*;
/// # #[derive(Debug)]
/// # struct Silent;
/// # impl Strategy for Silent {
/// #     fn on_publish(&mut self, _: &mut Context<'_>, _: &Message<'_>) {}
/// #     fn on_copy(&mut self, _: &mut Context<'_>, _: &Message<'_>, _: LinkId, _: CopyKind) {}
/// # }
/// let numbered = |n| Factory::new(format!("silent-{n}").leak(), "send nothing", |_| Silent);
/// assert!((0..STRATEGIES_MAX).all(|n| register(numbered(n)).is_ok()));
/// let refused = register(numbered(STRATEGIES_MAX));
/// assert!(matches!(refused, Err(RegisterError::TooManyStrategies { .. })));
/// ```
pub const STRATEGIES_MAX: usize = 64;
/// The longest name of a strategy, a parameter or a choice.
pub const NAME_BYTES_MAX: usize = 32;
/// The longest summary.
const SUMMARY_BYTES_MAX: usize = 200;
/// The maximum number of entries in [`UNAVAILABLE`].
const UNAVAILABLE_MAX: usize = 1_024;

/// The built-in strategies. The first is the default.
const BUILT_IN: [fn() -> Factory; 6] = [
    flood::factory,
    push::factory,
    mongering::factory,
    push_pull::factory,
    plumtree::factory,
    mesh::factory,
];

/// The built-in strategies, each initialised on first use, followed by the registered ones.
static ENTRIES: [OnceLock<Entry>; BUILT_IN.len() + STRATEGIES_MAX] =
    [const { OnceLock::new() }; BUILT_IN.len() + STRATEGIES_MAX];
/// The specifications (`NAME:KEY=VALUE,…`) of strategies that stored data names but this program
/// lacks. They are kept so that they can still be displayed; see [`StrategyChoice::from_stored`].
static UNAVAILABLE: [OnceLock<Box<str>>; UNAVAILABLE_MAX] =
    [const { OnceLock::new() }; UNAVAILABLE_MAX];

type Build = dyn Fn(&mut Settings<'_>) -> Box<dyn Strategy> + Send + Sync;

/// A strategy's name, and the function that builds an instance of it for each node.
pub struct Factory {
    pub(super) name: &'static str,
    pub(super) summary: &'static str,
    pub(super) build: Box<Build>,
}

impl Factory {
    /// Describes a strategy.
    ///
    /// - `name` has up to [`NAME_BYTES_MAX`] lowercase ASCII letters, digits and hyphens, and starts
    ///   with a letter. The same holds for the names of parameters and choices.
    /// - `summary` is one line of up to 200 bytes, for help texts.
    /// - `build` reads the parameters from [`Settings`]. It is also called to inspect the strategy,
    ///   so it should be cheap and have no side effects.
    pub fn new<S: Strategy + 'static>(
        name: &'static str,
        summary: &'static str,
        build: impl Fn(&mut Settings<'_>) -> S + Send + Sync + 'static,
    ) -> Self {
        Self { name, summary, build: Box::new(move |settings| Box::new(build(settings))) }
    }
}

impl fmt::Debug for Factory {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Factory").field("name", &self.name).finish_non_exhaustive()
    }
}

/// Makes a strategy available to all nodes of this process, and returns it with its defaults.
///
/// Call it before anything parses the name. A strategy cannot be replaced or removed.
///
/// # Errors
///
/// Fails, and registers nothing, if the name is taken, the factory declares something invalid, or
/// [`STRATEGIES_MAX`] are registered already.
pub fn register(factory: Factory) -> Result<StrategyChoice, RegisterError> {
    let strategy = factory.name;
    let mut new = Some(Entry::new(factory)?);
    let tag = tag_of(strategy);

    // Threads visit the slots in the same order, so only one can register a name.
    for (index, slot) in (0..).zip(&ENTRIES) {
        let other = entry(index).unwrap_or_else(|| {
            slot.get_or_init(|| new.take().expect("the loop ends when it is taken"))
        });
        // `new` has been taken only if this slot was free, in which case the slot now holds it.
        if new.is_none() {
            return Ok(StrategyChoice::with_defaults(index));
        }
        if other.tag == tag {
            return Err(RegisterError::Duplicate { strategy, other: other.factory.name });
        }
    }

    Err(RegisterError::TooManyStrategies { strategy })
}

/// Returns every strategy with its defaults: the built-in ones, then the others in the order of
/// their registration.
pub fn all() -> impl Iterator<Item = StrategyChoice> {
    entries().map(|(index, _)| StrategyChoice::with_defaults(index))
}

/// The error returned by [`register`].
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum RegisterError {
    /// The name of the strategy, or of one of its parameters or choices, is invalid.
    #[error(
        "strategy {strategy:?} uses the invalid name {name:?}; expected up to {NAME_BYTES_MAX} \
         lowercase letters, digits and hyphens, starting with a letter"
    )]
    #[non_exhaustive]
    InvalidName {
        /// The strategy's name.
        strategy: &'static str,
        /// The rejected name.
        name: &'static str,
    },
    /// The summary is empty, too long or has control characters.
    #[error(
        "the summary of strategy {strategy:?} is not one line of 1 to {SUMMARY_BYTES_MAX} bytes"
    )]
    #[non_exhaustive]
    InvalidSummary {
        /// The strategy's name.
        strategy: &'static str,
    },
    /// Another strategy has this name, or one with the same 32-bit hash.
    #[error("the name {strategy:?} is taken by the strategy {other:?}")]
    #[non_exhaustive]
    Duplicate {
        /// The strategy's name.
        strategy: &'static str,
        /// The name of the strategy that is already registered.
        other: &'static str,
    },
    /// The factory reads a parameter twice, or a parameter has two choices of one name.
    #[error("strategy {strategy:?} declares {name:?} twice")]
    #[non_exhaustive]
    DeclaredTwice {
        /// The strategy's name.
        strategy: &'static str,
        /// The name of the parameter or choice.
        name: &'static str,
    },
    /// A parameter's default is outside its range, or the range is invalid.
    #[error(
        "parameter {parameter:?} of strategy {strategy:?} has an invalid range or default; the \
         default must be in the range, durations must be whole milliseconds, and the range of one \
         that may be auto must not include zero"
    )]
    #[non_exhaustive]
    InvalidParameter {
        /// The strategy's name.
        strategy: &'static str,
        /// The parameter's name.
        parameter: &'static str,
    },
    /// The factory reads more than [`PARAMETERS_MAX`] parameters.
    #[error("strategy {strategy:?} has {count} parameters, but the limit is {PARAMETERS_MAX}")]
    #[non_exhaustive]
    TooManyParameters {
        /// The strategy's name.
        strategy: &'static str,
        /// The number of parameters that the factory reads.
        count: usize,
    },
    /// [`STRATEGIES_MAX`] are registered already.
    #[error("there is no room for strategy {strategy:?}; the limit is {STRATEGIES_MAX}")]
    #[non_exhaustive]
    TooManyStrategies {
        /// The strategy's name.
        strategy: &'static str,
    },
}

/// A factory with the parameters that it declares.
pub(super) struct Entry {
    pub(super) factory: Factory,
    pub(super) parameters: Vec<Parameter>,
    pub(super) tag: StrategyTag,
}

impl Entry {
    fn new(factory: Factory) -> Result<Self, RegisterError> {
        let Factory { name: strategy, summary, .. } = factory;
        check_names(strategy, &[strategy])?;
        if !(1..=SUMMARY_BYTES_MAX).contains(&summary.len()) || summary.contains(char::is_control) {
            return Err(RegisterError::InvalidSummary { strategy });
        }

        let mut parameters = Vec::new();
        (factory.build)(&mut Settings::declaring(&mut parameters));
        if parameters.len() > PARAMETERS_MAX {
            return Err(RegisterError::TooManyParameters { strategy, count: parameters.len() });
        }

        check_names(strategy, &parameters.iter().map(|it| it.name).collect::<Vec<_>>())?;
        for parameter in &parameters {
            if let Values::Names(choices) = &parameter.values {
                check_names(strategy, choices)?;
            }
            if !parameter.has_valid_default() {
                let parameter = parameter.name;
                return Err(RegisterError::InvalidParameter { strategy, parameter });
            }
        }

        Ok(Self { factory, parameters, tag: tag_of(strategy) })
    }
}

fn check_names(strategy: &'static str, names: &[&'static str]) -> Result<(), RegisterError> {
    for (index, &name) in names.iter().enumerate() {
        if !is_name(name) {
            return Err(RegisterError::InvalidName { strategy, name });
        }
        if names[..index].contains(&name) {
            return Err(RegisterError::DeclaredTwice { strategy, name });
        }
    }
    Ok(())
}

pub(super) fn is_name(name: &str) -> bool {
    name.len() <= NAME_BYTES_MAX
        && name.starts_with(|c: char| c.is_ascii_lowercase())
        && name.bytes().all(|byte| matches!(byte, b'a'..=b'z' | b'0'..=b'9' | b'-'))
}

/// Hashes a name to the *tag* that identifies the strategy on the wire. A tag has a fixed size, so
/// that the name's length does not affect measured traffic.
fn tag_of(name: &str) -> StrategyTag {
    let [a, b, c, d, ..] = *blake3::hash(name.as_bytes()).as_bytes();
    [a, b, c, d]
}

pub(crate) fn is_registered_tag(tag: StrategyTag) -> bool {
    entries().any(|(_, entry)| entry.tag == tag)
}

pub(super) fn is_built_in(index: u8) -> bool {
    usize::from(index) < BUILT_IN.len()
}

/// Returns the strategy at `index`, or `None` if that slot is free or out of range.
pub(super) fn entry(index: u8) -> Option<&'static Entry> {
    let slot = ENTRIES.get(usize::from(index))?;
    let Some(factory) = BUILT_IN.get(usize::from(index)) else { return slot.get() };
    Some(slot.get_or_init(|| Entry::new(factory()).expect("built-in strategies are valid")))
}

pub(super) fn entries() -> impl Iterator<Item = (u8, &'static Entry)> {
    (0..=u8::MAX).map_while(|index| Some((index, entry(index)?)))
}

/// Keeps the text of an unavailable strategy. Returns its index, or `None` if there is no room.
pub(super) fn keep_unavailable(text: &str) -> Option<u32> {
    // The search stops at the slot that already has this text, or fills the first free one.
    let index = UNAVAILABLE.iter().position(|slot| **slot.get_or_init(|| text.into()) == *text)?;
    index.try_into().ok()
}

pub(super) fn unavailable(index: u32) -> &'static str {
    UNAVAILABLE.get(index as usize).and_then(OnceLock::get).map_or("", |text| text)
}
