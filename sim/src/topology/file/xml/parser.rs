//! A pull parser for XML elements, on top of `quick-xml`.
//!
//! A DOCTYPE is skipped: nothing is fetched, and the entities that it defines are not expanded.

use std::borrow::Cow;

use quick_xml::events::{BytesStart, Event};
use quick_xml::{Reader, XmlVersion};

use crate::topology::file::error::ReadError;
use crate::topology::file::label::{entity, excerpt};
use crate::topology::file::limits::{DEPTH_MAX, Limit};

/// Error messages from `quick-xml` are truncated, because they may quote a name of any length.
const MESSAGE_CHARS_MAX: usize = 200;

/// The start tag of an element.
pub(super) struct Element<'a> {
    pub(super) offset: usize,
    tag: BytesStart<'a>,
}

impl Element<'_> {
    /// The name without its namespace prefix.
    pub(super) fn name(&self) -> &str {
        self.tag.local_name().into_inner()
    }

    pub(super) fn attribute(&self, name: &str) -> Result<Option<Cow<'_, str>>, ReadError> {
        for attribute in self.attributes() {
            let (key, value) = attribute?;
            if key == name {
                return Ok(Some(value));
            }
        }
        Ok(None)
    }

    /// The value of an attribute that the element must have.
    pub(super) fn required(&self, name: &str) -> Result<Cow<'_, str>, ReadError> {
        let missing =
            || ReadError::syntax(self.offset, format!("the {} has no {name}", self.name()));
        self.attribute(name)?.ok_or_else(missing)
    }

    /// The name and value of each attribute.
    pub(super) fn attributes(
        &self,
    ) -> impl Iterator<Item = Result<(&str, Cow<'_, str>), ReadError>> {
        let mut attributes = self.tag.attributes();
        // Disable the check for duplicate attributes, which would be repeated at every lookup.
        attributes.with_checks(false);
        attributes.map(|attribute| {
            let attribute = attribute.map_err(|error| invalid(self.offset, &error))?;
            let value = attribute.normalized_value(XmlVersion::Implicit1_0);
            Ok((attribute.key.into_inner(), value.map_err(|error| invalid(self.offset, &error))?))
        })
    }
}

fn invalid(offset: usize, error: &dyn std::error::Error) -> ReadError {
    ReadError::syntax(offset, error.to_string().chars().take(MESSAGE_CHARS_MAX).collect::<String>())
}

pub(super) struct Parser<'a> {
    reader: Reader<&'a [u8]>,
    /// The number of open elements.
    depth: usize,
}

impl<'a> Parser<'a> {
    pub(super) fn new(text: &'a str) -> Self {
        let mut reader = Reader::from_str(text);
        reader.config_mut().expand_empty_elements = true;
        Self { reader, depth: 0 }
    }

    /// Opens the next child of the innermost open element. If there is none, consumes the element's
    /// end tag and returns `None`.
    pub(super) fn child(&mut self) -> Result<Option<Element<'a>>, ReadError> {
        self.next(None)
    }

    /// Like [`child`](Self::child), and appends the text up to that point to `text`.
    pub(super) fn child_collecting_text(
        &mut self,
        text: &mut String,
    ) -> Result<Option<Element<'a>>, ReadError> {
        self.next(Some(text))
    }

    /// Consumes the rest of the innermost open element.
    pub(super) fn skip(&mut self) -> Result<(), ReadError> {
        // At depth 0, no element is open and there is nothing to skip.
        let start_depth = self.depth;
        while self.depth > 0 && self.depth >= start_depth {
            self.child()?;
        }
        Ok(())
    }

    /// Consumes the rest of the innermost open element, and returns its text, excluding children.
    pub(super) fn text(&mut self) -> Result<String, ReadError> {
        let mut text = String::new();
        while self.child_collecting_text(&mut text)?.is_some() {
            self.skip()?;
        }
        Ok(text)
    }

    fn next(&mut self, mut text: Option<&mut String>) -> Result<Option<Element<'a>>, ReadError> {
        loop {
            let offset = self.reader.buffer_position() as usize;
            let event = self.reader.read_event();
            let event =
                event.map_err(|error| invalid(self.reader.error_position() as usize, &error))?;

            match (event, &mut text) {
                (Event::Start(_), _) if self.depth == DEPTH_MAX => return Err(Limit::Depth.into()),
                (Event::Start(tag), _) => {
                    self.depth += 1;
                    return Ok(Some(Element { offset, tag }));
                }
                (Event::End(_), _) => {
                    self.depth = self.depth.saturating_sub(1);
                    return Ok(None);
                }
                (Event::Eof, _) if self.depth == 0 => return Ok(None),
                (Event::Eof, _) => return Err(ReadError::syntax(offset, "unterminated element")),
                (Event::Text(part), Some(text)) => text.push_str(&part),
                (Event::CData(part), Some(text)) => text.push_str(&part),
                (Event::GeneralRef(name), text) => {
                    let what = || format!("unsupported entity `&{};`", excerpt(&name));
                    let character =
                        entity(&name).ok_or_else(|| ReadError::syntax(offset, what()))?;
                    if let Some(text) = text {
                        text.push(character);
                    }
                }
                _ => {}
            }
        }
    }
}
