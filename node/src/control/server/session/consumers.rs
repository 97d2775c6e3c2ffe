//! The requests about named consumers.

use serde::Serialize;

use super::{Exit, Session};
use crate::consumers::{CheckIn, ConsumerError, Reset};
use crate::control::fields::Fields;
use crate::error::Error;
use crate::handle::Handle;

/// The worker of a connection. The node learns of its loss when this is dropped.
pub(super) struct Attached {
    node: Handle,
    name: String,
    worker: u64,
}

impl Drop for Attached {
    fn drop(&mut self) {
        self.node.on_worker_lost(std::mem::take(&mut self.name), self.worker);
    }
}

impl Session<'_> {
    pub(super) fn check_in(&mut self, request: CheckIn) -> Result<Fields, Exit> {
        let node = &self.port.node;
        if self.worker.as_ref().is_none_or(|attached| attached.worker != request.worker) {
            let CheckIn { ref name, worker, .. } = request;
            self.worker = Some(Attached { node: node.clone(), name: name.clone(), worker });
        }
        answer(node.check_in(request))
    }
}

/// Encodes a result, whose refusal is an answer too.
pub(super) fn answer(result: Result<impl Serialize, Error>) -> Result<Fields, Exit> {
    let result: Result<_, ConsumerError> = match result {
        Err(Error::Consumer(error)) => Err(error),
        result => Ok(result?),
    };
    Ok(Fields::of(&Some(result)))
}

/// A change that is neither confirmed nor saved is `None`.
pub(super) fn answer_change(result: Result<Reset, Error>) -> Result<Fields, Exit> {
    match result {
        Err(Error::Unconfirmed { .. } | Error::Storage(_)) => answer(Ok(None::<Reset>)),
        result => answer(result.map(Some)),
    }
}
