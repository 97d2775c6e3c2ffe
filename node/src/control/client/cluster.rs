//! Queries about a node's cluster.

use std::thread;
use std::time::Duration;

use crossbeam_channel::after;
use gossip_protocol::{MemberInfo, Query, StrategyChoice, Survey};

use super::Client;
use super::connection::Connection;
use super::error::Error;
use crate::control::wire::{
    CLUSTER_VERSION, ClusterRequest, ClusterResponse, PENDING_INTERVAL, SURVEY_TIMEOUT_MAX,
};
use crate::runtime::SURVEY_TIMEOUTS;

/// The delay before asking a busy node again.
const RETRY_DELAY: Duration = Duration::from_millis(20);
/// The most members that a client accepts, well above what a survey covers.
const MEMBERS_MAX: usize = 100_000;

impl Client {
    /// Returns the node's description of itself.
    pub fn member(&mut self) -> Result<MemberInfo, Error> {
        let connection = self.connection(CLUSTER_VERSION)?;
        connection.write(&ClusterRequest::Member)?;
        match connection.read()? {
            ClusterResponse::Info(info) => Ok(*info),
            ClusterResponse::Busy => Err(Error::Busy(connection.addr)),
            _ => Err(connection.unexpected()),
        }
    }

    /// Returns why the node cannot run a strategy, or `None` if it can.
    pub fn strategy_refusal(&mut self, strategy: StrategyChoice) -> Result<Option<String>, Error> {
        let connection = self.connection(CLUSTER_VERSION)?;
        connection.write(&ClusterRequest::CheckStrategy(strategy.to_string()))?;
        match connection.read()? {
            ClusterResponse::StrategyRefusal(reason) => Ok(reason),
            _ => Err(connection.unexpected()),
        }
    }

    /// Has the node ask every member of its cluster; see [`gossip_protocol::Node::survey`].
    ///
    /// A member counts as not answering after `timeout`, and the survey takes at most ten times
    /// that. While the node is busy with other surveys, this retries for `timeout` plus the
    /// connection's timeout.
    pub fn survey(&mut self, query: Query, timeout: Duration) -> Result<Survey, Error> {
        let timeout = timeout.min(SURVEY_TIMEOUT_MAX);
        let connection = self.connection(CLUSTER_VERSION)?;
        // The read timeout must be longer than the interval between keep-alives.
        connection.raise_timeout(2 * PENDING_INTERVAL)?;

        let expired = after(timeout.saturating_add(connection.timeout));
        let within = (timeout * SURVEY_TIMEOUTS).saturating_add(connection.timeout);
        loop {
            connection.write(&ClusterRequest::Survey { query, timeout })?;
            match read_survey(connection, within) {
                Err(Error::Busy(_)) if expired.try_recv().is_err() => {
                    thread::park_timeout(RETRY_DELAY);
                }
                result => return result,
            }
        }
    }
}

/// Reads the frames of one survey, and gives up if it is still pending after `within`.
fn read_survey(connection: &mut Connection, within: Duration) -> Result<Survey, Error> {
    let mut survey = Survey::default();
    let expired = after(within);
    let addr = connection.addr;

    loop {
        match connection.read()? {
            ClusterResponse::Pending if expired.try_recv().is_ok() => {
                return Err(Error::TimedOut(addr, within));
            }
            ClusterResponse::Pending => {}
            ClusterResponse::Member(member) if survey.members.len() < MEMBERS_MAX => {
                survey.members.push(*member);
            }
            ClusterResponse::End { truncated } => {
                survey.truncated = truncated;
                return Ok(survey);
            }
            ClusterResponse::Busy => return Err(Error::Busy(addr)),
            _ => return Err(Error::Rubbish(addr)),
        }
    }
}
