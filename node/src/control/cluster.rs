//! Queries about a node's cluster, over the node's control port.
//!
//! The wire format of [`Request`](super::Request) and [`Response`](super::Response) is frozen, so
//! these queries have their own frames. A client selects them by putting version 12 in its
//! [`Hello`](super::Hello), which a node of release 0.1.0 (commit 577b404) rejects.
//!
//! A *survey* is a query that the node puts to every member of its cluster.

use std::io::{self, BufWriter, ErrorKind, Write};
use std::net::SocketAddr;
use std::thread;
use std::time::Duration;

use crossbeam_channel::after;
use gossip_protocol::{Member, MemberInfo, MemberState, Query, StrategyChoice, Survey};
use serde::{Deserialize, Serialize};

use super::channel::Channel;
use super::client::{Client, Error};
use super::{SURVEY_TIMEOUTS, Token, Unanswered, frame};

/// The version in the `Hello` of a connection for cluster queries.
pub(super) const VERSION: u32 = 12;

/// The longest timeout of a survey. A longer one is reduced to this.
pub const SURVEY_TIMEOUT_MAX: Duration = Duration::from_secs(600);
/// The interval between keep-alives while a survey runs.
pub(crate) const PENDING_INTERVAL: Duration = Duration::from_millis(200);
/// The delay before asking a busy node again.
const RETRY_DELAY: Duration = Duration::from_millis(20);
/// The most members that a client accepts, well above what a survey covers.
const MEMBERS_MAX: usize = 100_000;

// These types are a wire format shared between releases: append variants, and change none.

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(super) enum ClusterRequest {
    /// Answered with `Info`.
    Member,
    /// Answered with any number of `Pending`, then one `Member` per member, then `End`.
    Survey { query: Query, timeout: Duration },
    /// Answered with `StrategyRefusal`. The strategy is sent as text, because the node may not know
    /// it and so could not decode it.
    CheckStrategy(String),
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(super) enum ClusterResponse {
    Info(Box<MemberInfo>),
    /// A keep-alive while a survey runs.
    Pending,
    Member(Box<Member>),
    End {
        /// Whether part of the survey was left out.
        truncated: bool,
    },
    /// The request failed and may be repeated on this connection.
    Busy,
    StrategyRefusal(Option<String>),
}

/// A connection to one node, for queries about its cluster. Every request has a timeout.
///
/// The node closes a connection that is idle for [`IDLE_TIMEOUT`](super::server::IDLE_TIMEOUT).
#[derive(Debug)]
pub struct ClusterClient(Client);

impl ClusterClient {
    /// Connects like [`Client::connect`]. Returns `None` if the node runs release 0.1.0, which
    /// has no cluster queries.
    ///
    /// # Errors
    ///
    /// The same as [`Client::connect`].
    pub fn connect(
        addr: SocketAddr,
        token: &Token,
        timeout: Duration,
    ) -> Result<Option<Self>, Error> {
        match Client::connect_as(VERSION, addr, token, timeout) {
            Ok(client) => Ok(Some(Self(client))),
            Err(Error::OtherVersion(_, super::VERSION)) => Ok(None),
            Err(error) => Err(error),
        }
    }

    /// Returns the node's description of itself.
    ///
    /// # Errors
    ///
    /// The same as [`Client::ask`].
    pub fn member(&mut self) -> Result<MemberInfo, Error> {
        self.0.member()
    }

    /// Returns why the node cannot run a strategy, or `None` if it can. Ask before sending a custom
    /// one in [`Request::SetStrategy`](super::Request::SetStrategy).
    ///
    /// # Errors
    ///
    /// The same as [`Client::ask`].
    pub fn strategy_refusal(&mut self, strategy: StrategyChoice) -> Result<Option<String>, Error> {
        self.0.strategy_refusal(strategy)
    }

    /// Has the node ask every member of its cluster; see [`gossip_protocol::Node::survey`].
    ///
    /// A member counts as not answering after `timeout`, and the survey takes at most ten times
    /// that. While the node is busy with other surveys, this retries for `timeout` plus the
    /// connection's timeout.
    ///
    /// # Errors
    ///
    /// The same as [`Client::ask`]. Members that do not answer are part of the result.
    pub fn survey(&mut self, query: Query, timeout: Duration) -> Result<Survey, Error> {
        self.0.survey(query, timeout)
    }
}

/// The implementation of the cluster queries, shared by `ClusterClient` and `PayloadClient`. The
/// connection must have been opened with this module's [`VERSION`].
impl Client {
    pub(super) fn member(&mut self) -> Result<MemberInfo, Error> {
        self.write(&ClusterRequest::Member)?;
        match self.read_frame()? {
            ClusterResponse::Info(info) => Ok(*info),
            ClusterResponse::Busy => Err(Error::Busy(self.addr)),
            _ => Err(Error::Rubbish(self.addr)),
        }
    }

    pub(super) fn strategy_refusal(
        &mut self,
        strategy: StrategyChoice,
    ) -> Result<Option<String>, Error> {
        self.write(&ClusterRequest::CheckStrategy(strategy.to_string()))?;
        match self.read_frame() {
            Ok(ClusterResponse::StrategyRefusal(reason)) => Ok(reason),
            Ok(_) => Err(Error::Rubbish(self.addr)),
            // Earlier releases close the connection on an unknown request.
            Err(Error::Closed(_)) => Ok((!strategy.is_built_in())
                .then(|| "its release has no custom strategies, or it is stopping".into())),
            Err(error) => Err(error),
        }
    }

    pub(super) fn survey(&mut self, query: Query, timeout: Duration) -> Result<Survey, Error> {
        let timeout = timeout.min(SURVEY_TIMEOUT_MAX);
        // The read timeout must be longer than the interval between keep-alives.
        self.raise_timeout(2 * PENDING_INTERVAL)?;
        let expired = after(timeout.saturating_add(self.timeout));
        loop {
            self.write(&ClusterRequest::Survey { query, timeout })?;
            match self.read_survey((timeout * SURVEY_TIMEOUTS).saturating_add(self.timeout)) {
                Err(Error::Busy(_)) if expired.try_recv().is_err() => {
                    thread::park_timeout(RETRY_DELAY);
                }
                result => return result,
            }
        }
    }

    /// Reads the frames of one survey, and gives up if it is still pending after `within`.
    fn read_survey(&mut self, within: Duration) -> Result<Survey, Error> {
        let mut survey = Survey::default();
        let expired = after(within);
        let addr = self.addr;

        loop {
            match self.read_frame()? {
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
}

/// Answers cluster queries. Shared by all connection threads.
pub(crate) trait ClusterService: Send + Sync + 'static {
    fn member(&self) -> Result<MemberInfo, Unanswered>;

    /// Runs a survey. Calls `keep_alive` every [`PENDING_INTERVAL`], and gives up if it fails.
    fn survey(
        &self,
        query: Query,
        timeout: Duration,
        keep_alive: &mut dyn FnMut() -> io::Result<()>,
    ) -> Result<Survey, Unanswered>;
}

/// Serves requests until the connection closes or sends an invalid frame.
pub(super) fn serve(stream: &mut Channel, service: &dyn ClusterService) -> io::Result<()> {
    loop {
        // The outer result says whether the node answered, and the inner one whether the response
        // could be written.
        let answered = match frame::read(stream)? {
            ClusterRequest::Member => service
                .member()
                .map(|info| frame::write(stream, &ClusterResponse::Info(Box::new(info)))),
            ClusterRequest::Survey { query, timeout } => {
                let mut keep_alive = || frame::write(stream, &ClusterResponse::Pending);
                let survey =
                    service.survey(query, timeout.min(SURVEY_TIMEOUT_MAX), &mut keep_alive);
                survey.map(|survey| write_survey(stream, survey))
            }
            ClusterRequest::CheckStrategy(text) => {
                let reason = text.parse::<StrategyChoice>().err().map(|error| error.to_string());
                Ok(frame::write(stream, &ClusterResponse::StrategyRefusal(reason)))
            }
        };

        match answered {
            Ok(written) => written?,
            Err(Unanswered::Busy) => frame::write(stream, &ClusterResponse::Busy)?,
            Err(Unanswered::Closed) => return Ok(()),
        }
    }
}

/// Writes one frame per member, because a whole survey may exceed the limit of a frame.
fn write_survey(stream: &mut impl Write, survey: Survey) -> io::Result<()> {
    let mut stream = BufWriter::new(stream);
    let mut truncated = survey.truncated;
    for member in survey.members {
        let mut response = ClusterResponse::Member(Box::new(member));
        match (frame::write(&mut stream, &response), &mut response) {
            // This member alone exceeds a frame, so nothing was written. Omit its answer.
            (Err(error), ClusterResponse::Member(member))
                if error.kind() == ErrorKind::InvalidInput =>
            {
                member.state = MemberState::NoAnswer;
                member.answer = None;
                truncated = true;
                frame::write(&mut stream, &response)?;
            }
            (written, _) => written?,
        }
    }

    frame::write(&mut stream, &ClusterResponse::End { truncated })?;
    stream.flush()
}

#[cfg(test)]
mod tests {
    use gossip_protocol::testing::start;
    use gossip_protocol::{Config, Key, Node, NodeId, Outputs};

    use super::*;
    use crate::control::FRAME_BYTES_MAX;
    use crate::runtime::clock;

    /// Of three answers, the first and last each fit in a frame, although not together. Only the
    /// second, which exceeds a frame by itself, must be left out.
    #[test]
    fn large_survey_omits_only_oversized_answers() {
        let now = clock::now();
        let mut node = Node::new(&Config::new(NodeId(1), start(1), Key([1; 32]), 1), now);
        node.survey(now, Query::Members, Duration::from_secs(1)).unwrap();
        node.tick(now);
        node.flush(&mut Outputs::default());
        let (_, mut survey) = node.next_survey().unwrap();
        let member_of_size = |bytes: u32| {
            let mut member = survey.members[0].clone();
            member.answer.as_mut().unwrap().info.version = "x".repeat(bytes as usize);
            member
        };
        let limit = FRAME_BYTES_MAX;
        survey.members = [limit * 2 / 3, limit, limit * 2 / 3].map(member_of_size).into();

        let mut bytes = Vec::new();
        write_survey(&mut bytes, survey).unwrap();
        let mut stream = &bytes[..];
        for state in [MemberState::Alive, MemberState::NoAnswer, MemberState::Alive] {
            let response = frame::read(&mut stream).unwrap();
            assert!(matches!(response, ClusterResponse::Member(member) if member.state == state));
        }
        let end: ClusterResponse = frame::read(&mut stream).unwrap();
        assert_eq!(end, ClusterResponse::End { truncated: true });
    }
}
