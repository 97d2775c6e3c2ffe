//! Parses and sets a node's input value for aggregation.

use gossip_node::control::{Request, Response};
use gossip_protocol::NodeId;

use crate::network::Record;
use crate::network::query::{self, QueryError};

/// The largest magnitude of a value, low enough that sums of squares cannot overflow.
const VALUE_MAX: f64 = 1e100;

pub(crate) fn parse(text: &str) -> Result<f64, String> {
    let value = text.trim().parse().ok().filter(|value: &f64| value.abs() <= VALUE_MAX);
    value.ok_or_else(|| "expected a number such as 17.5, with a magnitude of at most 1e100".into())
}

pub(crate) fn set(record: &Record, node: NodeId, value: f64) -> Result<(), QueryError> {
    query::one(record, node, |client| match client.ask(&Request::SetValue(value))? {
        Response::Done => Ok(Some(())),
        _ => Ok(None),
    })
}
