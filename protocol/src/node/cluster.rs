//! The node's interface for clusters: seeds, readiness and surveys.
//!
//! It also dispatches extension frames.

use std::net::SocketAddr;
use std::time::Duration;

use super::{Node, SummaryCause};
use crate::broadcast::strategy::is_registered_tag;
use crate::config::{ClusterOptions, Config};
use crate::datagram::discovery::Discovery;
use crate::datagram::extension::{Extension, Response};
use crate::datagram::header::{self, Dropped};
use crate::datagram::members::TableFrame;
use crate::effects::Effects;
use crate::ids::{NodeId, PeerAddr};
use crate::membership::names::NAME_SURVEY;
use crate::report::Holding;
use crate::report::survey::{MemberInfo, Query, QueryResult, Survey, SurveyBusyError, SurveyId};
use crate::survey::Body;
use crate::time::Now;

impl Node {
    /// Like [`Node::new`], for a node in a cluster. Check the options with
    /// [`ClusterOptions::validate`] first, and pass the seeds to [`Node::set_seeds`].
    #[must_use]
    pub fn with_cluster(config: &Config, options: &ClusterOptions, now: Now) -> Self {
        let mut node = Self::new(config, now);
        node.membership.enter_cluster(options, &config.neighbours);
        node
    }

    /// Sets the addresses through which the node finds the cluster. They may include its own. Call
    /// it again whenever seed names resolve differently; `unresolved` says that some name has no
    /// address yet. At most 256 addresses are used.
    ///
    /// A node with seeds picks random neighbours, so [`ClusterOptions::links`] is set to
    /// [`ClusterOptions::LINKS_DEFAULT`] if it was `None`.
    pub fn set_seeds(&mut self, now: Now, addrs: &[SocketAddr], unresolved: bool) {
        self.fx.set_time(now);
        let had_seeds = self.membership.has_seeds();
        self.membership.set_seeds(&mut self.fx, addrs, unresolved);
        if !had_seeds && self.membership.has_seeds() {
            // What the node took for the whole cluster may not be.
            self.broadcast.catch_up.restart();
            self.broadcast.first_catch_up = Default::default();
        }
    }

    /// Whether messages can leave this node: it has a live neighbour, or it is meant to be alone
    /// because it was given no neighbour and has no seed other than itself. A node that was
    /// [launched](Config::launch) together with its neighbours must also have reached a seed.
    #[must_use]
    pub fn is_ready(&self) -> bool {
        self.membership.is_ready(&self.fx) && !self.is_shut_out()
    }

    /// Says at which local address the next datagrams arrived. A node that is polled through a load
    /// balancer names that as its own. Not a stable API.
    #[doc(hidden)]
    pub fn set_arrival_addr(&mut self, addr: SocketAddr) {
        self.membership.arrival_addr = Some(addr);
    }

    /// Returns a seed and a datagram to send there from a new port, which a load balancer takes for
    /// a new flow. Pass the answer to [`Node::receive`] before the next poll. Not a stable API.
    #[doc(hidden)]
    pub fn take_fresh_poll(&mut self) -> Option<(SocketAddr, Vec<u8>)> {
        let (seed, discover) = self.membership.take_fresh_poll(&self.fx)?;
        let key = self.fx.sessions.first_key(&self.fx.config);
        Some((seed, Discovery::Discover(discover).seal(key)))
    }

    /// Describes this node as it appears in a survey.
    #[must_use]
    pub fn member_info(&self) -> MemberInfo {
        let options = self.membership.cluster.as_ref().map(|cluster| &cluster.options);
        let listed = self.membership.peers.iter().filter(|peer| peer.state().is_some());
        MemberInfo {
            node: self.fx.config.node,
            incarnation: self.fx.config.start.incarnation,
            name: options.and_then(|options| options.name.clone()),
            version: env!("CARGO_PKG_VERSION").to_owned(),
            advertised: options.and_then(|options| options.advertise),
            ready: self.is_ready(),
            peers: self.peers(),
            peer_incarnations: listed.map(|peer| peer.incarnation).collect(),
            cut_off: self.is_cut_off(),
        }
    }

    /// Starts asking every member of the cluster a read-only query. The result comes from
    /// [`Node::next_survey`].
    ///
    /// A member is reported as not answering after `timeout` without progress, and the whole survey
    /// ends after ten times that. It covers at most 20,000 members and 64 MiB of answers.
    ///
    /// # Errors
    ///
    /// If eight surveys are running or waiting to be taken.
    pub fn survey(
        &mut self,
        now: Now,
        query: Query,
        timeout: Duration,
    ) -> Result<SurveyId, SurveyBusyError> {
        self.fx.set_time(now);
        let own = self.answer(query);
        self.surveys.get_or_insert_default().start(&mut self.fx, query, timeout, own)
    }

    /// Takes a finished survey, if there is one. Call it after each flush.
    pub fn next_survey(&mut self) -> Option<(SurveyId, Survey)> {
        self.surveys.as_mut()?.take_finished()
    }

    /// Builds this node's answer to a survey.
    fn answer(&self, query: Query) -> Body {
        let result = match query {
            Query::Members => QueryResult::Members,
            Query::Status => QueryResult::Status(Box::new(self.status())),
            Query::Transport => QueryResult::Transport(Box::new(self.transport_status())),
            Query::Delivery => QueryResult::Delivery(self.delivery_status()),
            Query::Security => QueryResult::Security(self.security_status()),
            Query::Statistics => QueryResult::Statistics(self.statistics()),
            Query::PeerNames => QueryResult::PeerNames(self.membership.peer_names()),
            Query::CatchUp => QueryResult::CatchUp(self.catch_up_wait()),
            Query::InHistory(id) => QueryResult::InHistory(self.date_in_history(id)),
            Query::Numbered { node, sequence } => {
                QueryResult::Numbered(self.numbered(node, sequence))
            }
            Query::Message { id, payload_from } => {
                let mut holding = self.holding(id);
                if let Holding::Held(message, _) = &mut holding {
                    let is_wanted = payload_from == Some(self.fx.config.node);
                    message.payload.truncate(if is_wanted { Query::PAYLOAD_BYTES_MAX } else { 0 });
                    message.payload.shrink_to_fit();
                }
                QueryResult::Message(holding)
            }
            Query::PayloadBytes(id) => {
                let record = self.broadcast.store.get(id);
                QueryResult::PayloadBytes(
                    record.map(|it| it.first_copy().shown_payload().len() as u64),
                )
            }
        };
        (self.member_info(), result)
    }

    /// Handles a datagram that needs no session: a poll of this node as a seed (`Discover`), or a
    /// seed's answer (`Identity`).
    pub(super) fn on_discovery(&mut self, from: SocketAddr, bytes: &[u8]) {
        match Discovery::open(bytes, self.fx.sessions.keys(&self.fx.config).map(|(_, key)| key)) {
            Ok(Discovery::Discover(discover)) => {
                if let Some(identity) = self.membership.on_discover(&mut self.fx, &discover) {
                    self.answer_poll(from, bytes, &Discovery::Identity(identity));
                }
            }
            Ok(Discovery::Identity(identity)) => {
                if !self.membership.on_identity(&mut self.fx, &identity) {
                    self.on_dropped(Dropped::Replayed, from, bytes);
                }
                self.sync_layers();
                self.send_summaries(SummaryCause::Reply);
            }
            Err(reason) => self.on_dropped(reason, from, bytes),
        }
    }

    /// Answers a seed poll, sealing the reply with the key that authenticated the poll. The sender
    /// may have no other key.
    fn answer_poll(&mut self, to: SocketAddr, poll: &[u8], answer: &Discovery) {
        let Effects { sessions, config, counters, .. } = &mut self.fx;
        let key = sessions.keys(config).find(|(_, key)| header::has_valid_tag(poll, &key.0));
        if let Some(bytes) = key.map(|(_, key)| answer.seal(key)) {
            sessions.send_sessionless(to, bytes, counters);
        }
    }

    pub(super) fn peer_addr(&self, node: NodeId) -> Option<PeerAddr> {
        self.fx.sessions.addr_of(node).map(|addr| PeerAddr { node, addr })
    }

    /// Replies to a probe on behalf of its own sender, which asks whether this node serves history.
    pub(super) fn on_capability_probe(&mut self, from: NodeId) {
        if let Some(from) = self.peer_addr(from) {
            let features = self.broadcast.features(&self.fx);
            self.fx.send_extension(from, &Extension::Capabilities(features));
        }
    }

    pub(super) fn on_extension(&mut self, from: NodeId, kind: u32, body: &[u8]) {
        let Some(from) = self.peer_addr(from) else { return };
        if let Some(frame) = TableFrame::decode(kind, body) {
            return self.on_table_frame(from, frame);
        }

        let Some(extension) = Extension::decode(kind, body) else { return };
        match extension {
            Extension::Capabilities(features) => {
                self.broadcast.on_capabilities(&self.fx, from.node, features);
            }
            Extension::Clock(reading) => self.on_clock(from, reading),
            Extension::Signal(signal) if !is_registered_tag(signal.strategy) => {
                self.report_once.on_unknown_strategy(from.addr);
            }
            Extension::Signal(signal) => {
                if let Some(sender) = self.membership.sender(from.node) {
                    self.broadcast.on_custom_signal(&mut self.fx, sender, &signal);
                }
            }
            Extension::AnswerTime(stamp) => {
                self.broadcast.transport.on_answer_time(&self.fx, from.node, stamp);
            }
            Extension::AckDelay(micros) => {
                self.broadcast
                    .transport
                    .on_ack_delay(from.node, Duration::from_micros(micros.into()));
            }
            Extension::Receipt(verdict, ids) => self.on_receipt(from.node, verdict, &ids),
            Extension::LargeBackPressure(_)
            | Extension::LongBackPressure(_)
            | Extension::Dates(..)
            | Extension::Search { .. }
            | Extension::StoreSummary(_)
            | Extension::StoreAck(_)
            | Extension::CaughtUp(_)
            | Extension::WantHeads(_)
            | Extension::WantHistory(_)
            | Extension::Heads(_) => {
                self.broadcast.on_extension(&mut self.fx, from.node, &extension)
            }
            Extension::Fetching(frame) => {
                self.broadcast.on_fetching(&self.fx, from.node, &frame, &self.member_table)
            }
            Extension::CatchingUp(frame) => {
                if self.broadcast.on_catching_up(&mut self.fx, from.node, frame) {
                    self.membership.needs_summary.push(from.node);
                    self.send_summaries(SummaryCause::Reply);
                }
            }
            // Membership asks for a neighbour's name under a reserved survey id.
            Extension::Response(Response { envelope, outcome })
                if envelope.survey == NAME_SURVEY =>
            {
                self.membership.on_name(from.node, &outcome);
            }
            Extension::Response(response) => {
                self.surveys.get_or_insert_default().on_response(&mut self.fx, from.node, response);
            }
            Extension::Request(request) => {
                let surveys = self.surveys.get_or_insert_default();
                if let Some(query) = surveys.on_request(&mut self.fx, from, &request) {
                    let body = self.answer(query);
                    self.surveys.get_or_insert_default().respond(
                        &mut self.fx,
                        from,
                        &request,
                        &body,
                    );
                }
            }
        }
    }
}
