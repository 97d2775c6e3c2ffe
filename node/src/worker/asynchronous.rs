//! A worker for async programs.

use std::future::poll_fn;
use std::pin::pin;
use std::sync::Arc;

use futures_util::future::{Either, select};
use gossip_protocol::Item;

use super::{Worker, check_in};
use crate::consumers::{CHECK_IN_WAIT_MAX, CheckIn};
use crate::error::Error;
use crate::runtime::caller::Caller;

/// Like [`Worker`], with futures; see [`AsyncHandle::consume`](crate::AsyncHandle::consume).
///
/// Dropping the future of `next` loses no item. After dropping that of `commit`, commit again.
#[derive(Debug)]
pub struct AsyncWorker(pub(crate) Worker);

impl AsyncWorker {
    /// Waits for the next item, for as long as the worker stands by.
    ///
    /// # Errors
    ///
    /// The same as [`Worker::next`].
    pub async fn next(&mut self) -> Result<Item, Error> {
        let worker = &mut self.0;
        let queue = Arc::clone(worker.node.queue());
        let caller = Caller::Task(&queue);

        loop {
            if let Some(item) = worker.take_item(caller, CHECK_IN_WAIT_MAX).await? {
                return Ok(item);
            }
            let Some(reading) = &mut worker.reading else { continue };

            // The check-in stands in for a timer, and begins only if there is no batch yet.
            let batch = poll_fn(|context| reading.reader.poll_read(context.waker()));
            let change =
                check_in(caller, CheckIn { wait: CHECK_IN_WAIT_MAX, ..worker.request.clone() });
            let first = match select(pin!(batch), pin!(change)).await {
                Either::Left((batch, _)) => Either::Left(batch),
                Either::Right((duty, _)) => Either::Right(duty),
            };

            match first {
                Either::Left(batch) => reading.on_batch(batch.ok_or(Error::Stopped)?),
                Either::Right(duty) => worker.on_duty(caller, duty?).await?,
            }
        }
    }

    /// See [`Worker::commit`].
    pub async fn commit(&mut self) -> Result<(), Error> {
        let queue = Arc::clone(self.0.node.queue());
        self.0.commit_with(Caller::Task(&queue)).await
    }

    /// See [`Worker::rewind`].
    pub fn rewind(&mut self) {
        self.0.rewind();
    }

    /// See [`Worker::is_active`].
    #[must_use]
    pub fn is_active(&self) -> bool {
        self.0.is_active()
    }
}
