//! The queries of [`crate::network::query`], with their errors converted for the command line.

use gossip_node::control::client::Client;
use gossip_protocol::NodeId;

use super::Error;
use crate::network::Record;
pub(crate) use crate::network::query::all;
use crate::network::query::{self, QueryError, Reply};

pub(crate) fn one<T>(
    record: &Record,
    node: NodeId,
    exchange: impl FnOnce(&mut Client) -> Reply<T>,
) -> Result<T, Error> {
    Ok(query::one(record, node, exchange)?)
}

pub(crate) fn no_answer(record: &Record) -> Error {
    QueryError::no_response(record).into()
}
