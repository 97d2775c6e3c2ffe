//! The description of one route.

use gossip_node::http::Request;
use schemars::{JsonSchema, Schema, SchemaGenerator};

use super::Api;
use super::query::{Parameter, Query};
use super::reply::{Refusal, Reply};

pub(super) struct Route {
    pub(super) method: &'static str,
    pub(super) path: &'static str,
    /// The name for generated clients.
    pub(super) name: &'static str,
    pub(super) summary: &'static str,
    /// Each with its description.
    pub(super) parameters: &'static [(Parameter, &'static str)],
    /// The body, and whether it is required.
    pub(super) takes: Option<(Content, bool)>,
    pub(super) returns: &'static [Content],
    /// The body of a 504, if it is more than a plain failure, with its description.
    pub(super) partial: Option<(Content, &'static str)>,
    pub(super) handle: fn(&Api, &Query, &mut Request) -> Result<Reply, Refusal>,
}

impl Route {
    /// Whether the route changes nothing, so that its client loses nothing with the connection.
    pub(super) fn is_read(&self) -> bool {
        self.method == "GET" || self.path == "/v1/reads"
    }
}

/// A media type and its schema. For JSON lines, that describes one line.
pub(super) type Content = (&'static str, fn(&mut SchemaGenerator) -> Schema);

pub(super) const fn json<T: JsonSchema>() -> Content {
    ("application/json", SchemaGenerator::subschema_for::<T>)
}

pub(super) const fn lines<T: JsonSchema>() -> Content {
    ("application/x-ndjson", SchemaGenerator::subschema_for::<T>)
}
