//! Surveys: collecting an answer from every member, without relying on a member list.
//!
//! The surveying node crawls the overlay breadth-first (`crawl`). Each answer names the member's
//! neighbours, which are asked next. A request carries its route and travels over existing links,
//! and the response retraces it. So a survey opens no new sessions, reaches nodes behind NAT, and
//! leaves no state in the nodes that forward it. A member is contacted directly only if its route
//! fails.
//!
//! Answers are split into pages that fit any path (`responder`). Only the surveying node
//! retransmits.
//!
//! A survey is *complete* if every member that it found has answered, and none is cut off from its
//! seeds or peers. A sole seed without neighbours counts as cut off for the discovery time. Nodes
//! that left cleanly are omitted. Dead ones make it incomplete, because a crash cannot be told from
//! a partition. Once both sides of a partition have forgotten each other, after 5 minutes, each
//! side of two or more nodes reports itself as complete.
//!
//! The neighbours of a dead node remember its name and its last neighbour list. If every node on
//! those lists is itself listed or has left, no member is hidden behind the dead ones. A coverage
//! can then be checked with them counted as not reached, even if they had the message. A node
//! without a live neighbour never concludes that. The check misses a node that is linked only to
//! dead members if it joined after their last lists, or left and then returned under the same
//! number.
//!
//! Each answer includes the member's clock. As in NTP, its offset is estimated from the midpoint of
//! the round trip, with an error of at most half the RTT.

use std::time::Duration;

use crawl::Crawl;
use responder::Responder;

use crate::datagram::codec;
use crate::datagram::extension::{Envelope, Extension, Outcome, Request, Response};
use crate::effects::Effects;
use crate::ids::{NodeId, PeerAddr};
use crate::report::survey::{
    Member, MemberInfo, Query, QueryResult, Survey, SurveyBusyError, SurveyId,
};
use crate::time::Monotonic;

mod crawl;
mod responder;

/// The maximum number of surveys at a node, counting finished ones that have not been taken.
const SURVEYS_MAX: usize = 8;
/// The maximum size of one member's encoded answer.
const ANSWER_BYTES_MAX: usize = 768 << 10;
/// The number of pages sent for one request.
const BURST_PAGES: usize = 8;

/// A member's answer.
pub(crate) type Body = (MemberInfo, QueryResult);

/// A node's survey state: its own surveys, and those that it forwards or answers.
#[derive(Debug, Default)]
pub(crate) struct Surveys {
    responder: Responder,
    crawls: Vec<Crawl>,
    last_id: u64,
}

impl Surveys {
    /// Starts a survey from this node's own answer.
    pub(crate) fn start(
        &mut self,
        fx: &mut Effects,
        query: Query,
        timeout: Duration,
        own: Body,
    ) -> Result<SurveyId, SurveyBusyError> {
        if self.crawls.len() >= SURVEYS_MAX {
            return Err(SurveyBusyError);
        }
        // The id is derived from the clock, so that a restarted node does not reuse the id of an
        // answer that members have cached. Capping it at `u64::MAX / 2` leaves room for further
        // increments, so ids never wrap around and repeat.
        self.last_id = (self.last_id + 1).max(fx.wall.0.min(u64::MAX / 2));
        let mut crawl = Crawl::new(fx.now, self.last_id, query, timeout, own);
        crawl.advance(fx);
        self.crawls.push(crawl);
        Ok(SurveyId(self.last_id))
    }

    /// Takes a finished survey.
    pub(crate) fn take_finished(&mut self) -> Option<(SurveyId, Survey)> {
        let index = self.crawls.iter().position(|crawl| crawl.deadline().is_none())?;
        let crawl = self.crawls.remove(index);
        Some((SurveyId(crawl.id), crawl.finish()))
    }

    /// Returns the members that have answered a survey so far.
    pub(crate) fn answered(&self, id: SurveyId) -> impl Iterator<Item = &Member> {
        let crawl = self.crawls.iter().filter(move |crawl| crawl.id == id.0);
        crawl.flat_map(|crawl| crawl.members.values()).filter(|member| member.answer.is_some())
    }

    pub(crate) fn is_running(&self, id: SurveyId) -> bool {
        self.crawls.iter().any(|crawl| crawl.id == id.0 && crawl.deadline().is_some())
    }

    /// Drops a survey, whether or not it has finished.
    pub(crate) fn cancel(&mut self, id: SurveyId) {
        self.crawls.retain(|crawl| crawl.id != id.0);
    }

    pub(crate) fn deadline(&self) -> Option<Monotonic> {
        self.crawls.iter().filter_map(Crawl::deadline).chain(self.responder.deadline()).min()
    }

    pub(crate) fn tick(&mut self, fx: &mut Effects) {
        self.responder.expire(fx.now);
        for crawl in &mut self.crawls {
            if crawl.deadline().is_some_and(|deadline| deadline <= fx.now) {
                crawl.advance(fx);
            }
        }
    }

    /// Handles a request. Returns the query if it needs a new answer from this node, which the
    /// caller passes to [`Surveys::respond`].
    pub(crate) fn on_request(
        &mut self,
        fx: &mut Effects,
        from: PeerAddr,
        request: &Request,
    ) -> Option<Query> {
        let route = &request.envelope.route;
        // Find this node on the route. The request must have come from the node before it.
        let own_index = route.windows(2).position(|hop| hop == [from.node, fx.config.node])? + 1;

        let failure = match route.get(own_index + 1) {
            Some(&next) => match self.forward(fx, next, request) {
                Ok(()) => return None,
                Err(outcome) => outcome,
            },
            // The route ends here, so this node answers.
            None if self.responder.respond_from_cache(fx, from, request) => return None,
            None => match codec::decode(&request.query) {
                Ok(query) => return Some(query),
                Err(_) => Outcome::Unsupported(fx.config.node),
            },
        };
        send_response(fx, from, &request.envelope, failure);
        None
    }

    /// Forwards a request to the next node on its route. The error is the outcome to send back.
    fn forward(
        &mut self,
        fx: &mut Effects,
        node: NodeId,
        request: &Request,
    ) -> Result<(), Outcome> {
        let addr = fx.sessions.addr_of(node).ok_or(Outcome::Unreachable)?;
        let request = Extension::Request(request.clone());
        fx.send_extension(PeerAddr { node, addr }, &request);
        Ok(())
    }

    /// Answers a request that came from the peer `to`.
    pub(crate) fn respond(
        &mut self,
        fx: &mut Effects,
        to: PeerAddr,
        request: &Request,
        body: &Body,
    ) {
        self.responder.respond(fx, to, request, codec::encode(body));
    }

    /// Passes a response to the previous node on its route, or to the crawl if this node asked.
    pub(crate) fn on_response(&mut self, fx: &mut Effects, from: NodeId, response: Response) {
        let route = &response.envelope.route;
        let Some(index) = route.windows(2).position(|hop| hop == [fx.config.node, from]) else {
            return;
        };

        if index > 0 {
            let node = route[index - 1];
            if let Some(addr) = fx.sessions.addr_of(node) {
                fx.send_extension(PeerAddr { node, addr }, &Extension::Response(response));
            }
        } else if let Some(crawl) =
            self.crawls.iter_mut().find(|it| it.id == response.envelope.survey)
        {
            crawl.on_response(fx, response);
            crawl.advance(fx);
        }
    }
}

fn send_response(fx: &mut Effects, to: PeerAddr, envelope: &Envelope, outcome: Outcome) {
    fx.send_extension(to, &Extension::Response(Response { envelope: envelope.clone(), outcome }));
}
