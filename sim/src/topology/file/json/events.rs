//! Streams a JSON document as events, so that memory does not grow with its size.

use std::borrow::Cow;
use std::fmt;

use serde::Deserialize;
use serde::de::{self, DeserializeSeed, Deserializer, MapAccess, SeqAccess, Visitor};

use crate::topology::file::error::ReadError;
use crate::topology::file::limits::{DEPTH_MAX, Limit};

pub(super) enum Event<'a> {
    /// A string, number or boolean. `null` has no event.
    Value {
        text: Cow<'a, str>,
        is_number: bool,
    },
    EndOfList,
    EndOfObject,
}

type Handler<'a, 'h> = dyn FnMut(&[Cow<'a, str>], Event<'a>) -> Result<(), ReadError> + 'h;

/// A visitor that passes each event to a handler.
pub(super) struct Events<'a, 'h> {
    /// The keys that lead to the current value. An element of a list has the key `[]`.
    pub(super) path: Vec<Cow<'a, str>>,
    pub(super) on_event: &'h mut Handler<'a, 'h>,
    /// The error that stopped the deserializer. It is kept here because a serde error can only
    /// carry a message.
    pub(super) error: Option<ReadError>,
}

/// An object key, borrowed unless it has escapes.
#[derive(Deserialize)]
struct Key<'a>(#[serde(borrow)] Cow<'a, str>);

impl<'a> Events<'a, '_> {
    fn fail<E: de::Error>(&mut self, error: ReadError) -> E {
        self.error = Some(error);
        E::custom("stopped")
    }

    fn emit<E: de::Error>(&mut self, event: Event<'a>) -> Result<(), E> {
        (self.on_event)(&self.path, event).map_err(|error| self.fail(error))
    }

    fn number<E: de::Error>(&mut self, number: impl ToString) -> Result<(), E> {
        self.emit(Event::Value { text: number.to_string().into(), is_number: true })
    }

    fn text<E: de::Error>(&mut self, text: impl Into<Cow<'a, str>>) -> Result<(), E> {
        self.emit(Event::Value { text: text.into(), is_number: false })
    }

    fn enter<E: de::Error>(&mut self, key: Cow<'a, str>) -> Result<(), E> {
        if self.path.len() == DEPTH_MAX {
            return Err(self.fail(Limit::Depth.into()));
        }
        self.path.push(key);
        Ok(())
    }
}

impl<'a> DeserializeSeed<'a> for &mut Events<'a, '_> {
    type Value = ();

    fn deserialize<D: Deserializer<'a>>(self, deserializer: D) -> Result<(), D::Error> {
        deserializer.deserialize_any(self)
    }
}

impl<'a> Visitor<'a> for &mut Events<'a, '_> {
    type Value = ();

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a JSON value")
    }

    fn visit_unit<E: de::Error>(self) -> Result<(), E> {
        Ok(())
    }

    fn visit_bool<E: de::Error>(self, value: bool) -> Result<(), E> {
        self.text(if value { "true" } else { "false" })
    }

    fn visit_u64<E: de::Error>(self, value: u64) -> Result<(), E> {
        self.number(value)
    }

    fn visit_i64<E: de::Error>(self, value: i64) -> Result<(), E> {
        self.number(value)
    }

    fn visit_f64<E: de::Error>(self, value: f64) -> Result<(), E> {
        // `1.0` must name the same node as `1`, and `1e300` must not become 300 digits.
        let text = format!("{value:?}");
        self.number(text.strip_suffix(".0").unwrap_or(&text))
    }

    fn visit_borrowed_str<E: de::Error>(self, value: &'a str) -> Result<(), E> {
        self.text(value)
    }

    fn visit_str<E: de::Error>(self, value: &str) -> Result<(), E> {
        self.text(value.to_owned())
    }

    fn visit_seq<A: SeqAccess<'a>>(self, mut list: A) -> Result<(), A::Error> {
        self.enter("[]".into())?;
        while list.next_element_seed(&mut *self)?.is_some() {}
        self.path.pop();
        self.emit(Event::EndOfList)
    }

    fn visit_map<A: MapAccess<'a>>(self, mut object: A) -> Result<(), A::Error> {
        while let Some(Key(key)) = object.next_key()? {
            self.enter(key)?;
            object.next_value_seed(&mut *self)?;
            self.path.pop();
        }
        self.emit(Event::EndOfObject)
    }
}
