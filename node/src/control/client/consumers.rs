//! Named consumers and their workers.

use std::os::fd::{AsFd, BorrowedFd};
use std::time::Duration;

use super::error::Error;
use super::{Client, STEP_TIMEOUT_MIN};
use crate::consumers::{Change, CheckIn, ConsumerError, ConsumerInfo, Duty, Reset};
use crate::control::fields::Fields;
use crate::control::wire::{Call, names};

/// Room for the node to count messages twice, and to have a change saved and confirmed.
const OPERATOR_TIMEOUT: Duration = Duration::from_secs(30);

/// The node's answer, which may be a refusal.
pub type ConsumerResult<T> = Result<Result<T, ConsumerError>, Error>;

impl Client {
    /// See [`Handle::consumers`](crate::Handle::consumers).
    pub fn consumers(&mut self) -> ConsumerResult<Vec<ConsumerInfo>> {
        self.connection.raise_timeout(OPERATOR_TIMEOUT)?;
        self.ask_wrapped(names::CONSUMERS, &())
    }

    /// Changes a consumer. Returns `None` if the node has made the change, but its crash could undo that.
    pub fn change_consumer(
        &mut self,
        name: &str,
        change: &Change,
    ) -> ConsumerResult<Option<Reset>> {
        self.connection.raise_timeout(OPERATOR_TIMEOUT)?;
        self.ask_wrapped(names::CHANGE_CONSUMER, &Some((name, change)))
    }

    /// Sends a worker's check-in, and returns the socket on which the answer will arrive. The worker is lost with this
    /// connection, so a failed one is not replaced.
    pub fn begin_check_in(&mut self, request: &CheckIn) -> Result<BorrowedFd<'_>, Error> {
        self.connection.raise_timeout(STEP_TIMEOUT_MIN)?;
        let fields = Fields::of(&Some(request));
        self.connection.write(&Call::Named { name: names::CHECK_IN.into(), fields })?;
        Ok((*self).as_fd())
    }

    /// Reads the answer to [`Client::begin_check_in`].
    pub fn end_check_in(&mut self) -> ConsumerResult<Duty> {
        let reply = self.read_reply()?;
        self.decode_named::<Option<_>>(reply)?.ok_or_else(|| self.connection.unexpected())
    }
}
