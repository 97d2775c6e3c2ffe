//! Topics, by which subscribers filter messages.

use std::fmt;
use std::str::FromStr;

use serde::{Deserialize, Serialize};

/// A label on a message: up to [`Topic::BYTES_MAX`] bytes of UTF-8 without control characters.
///
/// Every node relays every topic. The default is the empty topic, which plain messages have.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(try_from = "String")]
pub struct Topic(String);

/// The text is not a valid [`Topic`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum ParseTopicError {
    /// It has this many bytes, which is more than [`Topic::BYTES_MAX`].
    #[error("the topic is {0} bytes long, but the limit is {max}", max = Topic::BYTES_MAX)]
    TooLong(usize),
    /// It contains a control character.
    #[error("a topic must not contain control characters")]
    ControlCharacter,
}

impl Topic {
    /// The maximum length in bytes.
    pub const BYTES_MAX: usize = 255;

    /// The topics that begin with this hold the state of named consumers. Only a filter that begins with
    /// it too selects them, and the `gossip` program and library refuse to send on them.
    pub const RESERVED_PREFIX: &str = "$consumer/";

    /// Returns whether it begins with [`Topic::RESERVED_PREFIX`].
    #[must_use]
    pub fn is_reserved(&self) -> bool {
        is_reserved(&self.0)
    }

    /// Returns the topic as text.
    #[must_use]
    pub fn as_str(&self) -> &str {
        &self.0
    }

    /// Returns whether this is the topic of plain messages.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(crate) fn check(text: &str) -> Result<(), ParseTopicError> {
        if text.len() > Self::BYTES_MAX {
            return Err(ParseTopicError::TooLong(text.len()));
        }
        if text.contains(char::is_control) {
            return Err(ParseTopicError::ControlCharacter);
        }
        Ok(())
    }

    /// Wraps a text that has passed [`Topic::check`].
    pub(crate) fn from_checked(text: &str) -> Self {
        Self(text.to_owned())
    }
}

/// The topics of a subscription. Not a stable API.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Filter<'a> {
    /// Only this one.
    Topic(&'a str),
    /// Those that begin with this, apart from [reserved](Topic::RESERVED_PREFIX) ones.
    Prefix(&'a str),
}

impl Filter<'_> {
    /// Returns whether it selects `topic`.
    #[inline]
    #[must_use]
    pub fn matches(self, topic: &str) -> bool {
        match self {
            Self::Topic(wanted) => topic == wanted,
            Self::Prefix(prefix) => {
                topic.starts_with(prefix) && (!is_reserved(topic) || is_reserved(prefix))
            }
        }
    }
}

#[inline]
pub(crate) fn is_reserved(topic: &str) -> bool {
    topic.starts_with(Topic::RESERVED_PREFIX)
}

impl TryFrom<String> for Topic {
    type Error = ParseTopicError;

    fn try_from(text: String) -> Result<Self, ParseTopicError> {
        Self::check(&text).map(|()| Self(text))
    }
}

impl FromStr for Topic {
    type Err = ParseTopicError;

    fn from_str(text: &str) -> Result<Self, ParseTopicError> {
        Self::check(text).map(|()| Self::from_checked(text))
    }
}

impl fmt::Display for Topic {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}
