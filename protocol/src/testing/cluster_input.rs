//! Fuzzer input for clusters: options, discovery datagrams, extension frames and survey answers.
//!
//! A survey asks every member a query. Its requests and responses are forwarded along a *route*,
//! which their *envelope* lists, and a long answer is split into *pages*.
//!
//! Each choice consumes fuzzer input. `below(n)` yields a number below `n`, `several(n, ..)` up to
//! `n` items, and `skewed_*` a number that is usually small and sometimes extreme.

use std::net::{Ipv4Addr, SocketAddr};

use crate::config::ClusterOptions;
use crate::datagram::codec;
use crate::datagram::discovery::{CONTACTS_MAX, Discover, Discovery, Identity};
use crate::datagram::extension::{
    CatchingUp, CaughtUp, ClockReading, CustomSignal, Dated, Envelope, Extension, Fetching, Head,
    HeadsPage, Lacked, Outcome, PAGE_BYTES, Page, QUERY_BYTES_MAX, ROUTE_NODES_MAX, Request,
    Response, SIGNAL_DATA_BYTES_MAX, SearchStep, StoreSummary, Unsent, Verdict,
};
use crate::datagram::frame::{About, Component, Frame};
use crate::datagram::history::{WantHistory, Wanted};
use crate::datagram::members::{Ack, Fingerprint, Part, TableFrame};
use crate::ids::{MessageId, NodeId, Origin, PeerAddr};
use crate::members::Tags;
use crate::report::survey::{MemberInfo, Query, QueryResult};
use crate::report::{PeerInfo, PeerState};
use crate::testing::erratic;
use crate::testing::input::{Input, ME, NODES, addr};
use crate::time::{Monotonic, Wall};

impl Input<'_> {
    /// Valid cluster options.
    pub(super) fn cluster_options(&mut self) -> ClusterOptions {
        let name_bytes = usize::from(self.byte()).clamp(1, ClusterOptions::NAME_BYTES_MAX);
        ClusterOptions {
            name: self.flag().then(|| "n".repeat(name_bytes)),
            links: self.flag().then(|| 2 + usize::from(self.below(8))),
            advertise: self.flag().then(|| addr(self.below(NODES + 1))),
            fixed_neighbours: self.flag(),
        }
    }

    /// A discovery request, or an identity reply that may echo one of `nonces`.
    pub(super) fn discovery(&mut self, nonces: &[[u8; 16]]) -> Discovery {
        let sender = Origin { node: self.peer().node, incarnation: self.skewed_u64() };
        let nonce = self.one_of(nonces).unwrap_or_else(|| self.nonce().0);
        if self.below(3) == 0 {
            return Discovery::Discover(Discover { sender, nonce });
        }
        let (root, beat, stable) = (self.message().origin, self.skewed_u32(), self.flag());
        Discovery::Identity(Identity {
            addr: None,
            sender,
            nonce,
            instance: self.number().to_le_bytes(),
            component: Component { root, beat, stable },
            wants_links: self.flag(),
            contacts: self.several(CONTACTS_MAX as u8 + 1, Self::peer),
        })
    }

    pub(super) fn query(&mut self) -> Query {
        match self.below(6) {
            0 => Query::Members,
            1 => Query::Status,
            2 => Query::Numbered { node: self.peer().node, sequence: self.skewed_u64() },
            3 => Query::Transport,
            4 => Query::PayloadBytes(self.message()),
            _ => {
                let payload_from = self.flag().then(|| self.peer().node);
                Query::Message { id: self.message(), payload_from }
            }
        }
    }

    /// A capability probe, an answer on this node's own behalf, or an advertised address.
    ///
    /// All three reuse ordinary frames. A capability probe asks which extensions a peer supports:
    /// it is a probe on behalf of its own sender, with an unspecified address. An address is
    /// advertised by a shuffle that lists the sender first.
    pub(super) fn capability_frame(&mut self, sender: NodeId) -> Frame<'static> {
        let nowhere = SocketAddr::from((Ipv4Addr::UNSPECIFIED, 0));
        match self.below(3) {
            0 => Frame::Probe { on_behalf_of: Some(PeerAddr { node: sender, addr: nowhere }) },
            1 => Frame::Answer { on_behalf_of: Some(PeerAddr { node: NodeId(ME), addr: nowhere }) },
            _ => {
                let mut nodes = vec![PeerAddr { node: sender, ..self.peer() }];
                nodes.extend(self.several(3, Self::peer));
                Frame::Shuffle { nodes, answer: self.flag() }
            }
        }
    }

    /// The age and send time of an evicted message.
    fn dated(&mut self) -> Dated {
        let id = MessageId::new(self.skewed_u32(), self.skewed_u64(), self.skewed_u64());
        Dated { id, age_ms: self.skewed_u64(), sent_at: Wall(self.skewed_u64()) }
    }

    fn store_summary(&mut self) -> StoreSummary {
        let (version, fingerprint) = (self.skewed_u64(), self.skewed_u64());
        StoreSummary { version, fingerprint, has_overflowed: self.flag() }
    }

    fn head(&mut self) -> Head {
        Head {
            topic: if self.flag() { 't' } else { char::from(self.byte()) }.to_string(),
            stamp: crate::Stamp { time: self.skewed_u64(), id: self.range().first_id() },
            bytes: self.flag().then(|| self.skewed_u32()),
        }
    }

    /// Appends an extension frame from `sender`. `surveys` are the ids of the surveys that the node
    /// under test is running.
    pub(super) fn put_extension(&mut self, sender: NodeId, surveys: &[u64], to: &mut Vec<u8>) {
        let extension = match self.below(22) {
            21 => {
                let wanted = match self.flag() {
                    true => Wanted::Messages(self.several(3, Self::range)),
                    false => {
                        let age_max_ms = self.flag().then(|| self.skewed_u64());
                        Wanted::Catalogue { bytes_max: self.skewed_u64(), age_max_ms }
                    }
                };
                let (token, next_page) = (self.skewed_u64(), self.skewed_u32());
                Extension::WantHistory(WantHistory { token, next_page, wanted })
            }
            20 => Extension::Fetching(self.several(3, |input| {
                let item = match input.flag() {
                    true => Lacked::Messages(input.range()),
                    false => Lacked::Member(NodeId(input.skewed_u32())),
                };
                Fetching { age_ms: input.skewed_u64(), item }
            })),
            18 | 19 => {
                let step = match self.below(4) {
                    0 => SearchStep::Sought(self.several(3, Self::range)),
                    1 => SearchStep::Held(self.several(3, Self::range)),
                    2 => SearchStep::Coming(self.several(3, Self::range)),
                    _ => SearchStep::Overdue(self.several(3, Self::head)),
                };
                Extension::Search { token: self.skewed_u64(), step }
            }
            17 if self.flag() => Extension::AnswerTime(self.flag().then(|| self.skewed_u32())),
            17 => Extension::AckDelay(self.skewed_u32()),
            16 => Extension::CatchingUp(CatchingUp {
                began: Monotonic(self.skewed_u64()),
                lead_age_ms: self.flag().then(|| self.skewed_u64()),
            }),
            15 => Extension::CaughtUp(CaughtUp {
                began: Monotonic(self.skewed_u64()),
                stamp: self.skewed_u64(),
                store: self.store_summary(),
            }),
            14 => Extension::StoreAck(self.store_summary()),
            13 => Extension::StoreSummary(self.store_summary()),
            12 => Extension::WantHeads(self.skewed_u64()),
            11 => Extension::Heads(HeadsPage {
                after: self.below(2).into(),
                up_to: self.skewed_u64(),
                has_more: self.flag(),
                heads: self.several(3, Self::head),
            }),
            10 => Extension::Clock(ClockReading {
                is_reply: self.flag(),
                asked_at: Monotonic(self.skewed_u64()),
                wall: Wall(self.skewed_u64()),
                stamp: self.skewed_u64(),
            }),
            9 => {
                let dates = Vec::from_iter((0..self.below(4)).map(|_| self.dated()));
                let why = if dates.len() == 2 { Unsent::Declined } else { Unsent::Evicted };
                Extension::Dates(dates, why)
            }
            8 if self.flag() => Extension::LongBackPressure(self.skewed_u64()),
            8 => Extension::LargeBackPressure(self.skewed_u64()),
            7 => {
                let verdict = [Verdict::Refused, Verdict::Stopping, Verdict::Kept];
                Extension::Receipt(
                    verdict[usize::from(self.byte()) % 3],
                    self.several(3, Self::range),
                )
            }
            6 => Extension::Signal(self.custom_signal()),
            0 => Extension::Capabilities(self.skewed_u64()),
            1 | 2 => Extension::Request(self.request(sender)),
            _ => Extension::Response(self.response(sender, surveys)),
        };
        let (kind, body) = extension.encode();
        self.put_damaged(kind, body, to);
    }

    /// Appends a frame of the member table. `now_ms` estimates the table clock of the node under
    /// test, which ignores the records of a peer that is far behind.
    pub(super) fn put_table_frame(&mut self, now_ms: u64, to: &mut Vec<u8>) {
        let table_time = now_ms.wrapping_add(self.skewed_u64());
        let frame = match self.below(8) {
            0 => TableFrame::NoTable,
            1 => TableFrame::Digest(self.several(4, |input| input.skewed_u32().to_le_bytes())),
            2 => TableFrame::Ack(Ack { batch: self.skewed_u32(), parts: self.byte() }),
            3 | 4 => TableFrame::Fingerprint(Fingerprint {
                is_request: self.flag(),
                is_current: self.flag(),
                count: self.skewed_u32(),
                hash: self.skewed_u64(),
                table_time,
                receiver_addr: self.flag().then(|| self.peer().addr),
            }),
            _ => {
                let mut bytes = codec::encode(&table_time);
                bytes.extend(self.several(4, |input| input.member_record(table_time)).concat());
                // Most batches have a single part.
                let count = if self.below(4) == 0 { self.below(10) } else { 1 };
                let (batch, index) = (self.skewed_u32(), self.below(count));
                TableFrame::Part(Part { batch, index, count, bytes })
            }
        };
        let (kind, body) = frame.encode();
        self.put_damaged(kind, body, to);
    }

    /// A record of the member table, encoded field by field because its type is private.
    fn member_record(&mut self, table_time: u64) -> Vec<u8> {
        let PeerAddr { node, addr } = self.peer();
        let (incarnation, version) = (self.skewed_u64(), self.skewed_u64());
        let status = u32::from(self.below(4));
        let mut bytes = codec::encode(&(node, incarnation, version, status));
        // Every status but `Alive` has a time.
        if status > 0 {
            codec::encode_into(&table_time.wrapping_add(self.skewed_u64()), &mut bytes);
        }
        let details = codec::encode(&(self.flag().then_some("name"), "0.1.2", self.tags()));
        let is_border = self.flag();
        codec::encode_into(&(self.flag().then_some(addr), is_border, details), &mut bytes);
        bytes
    }

    /// A member's tags, which may be invalid.
    pub(super) fn tags(&mut self) -> Tags {
        let tag = self.flag().then(|| ("key".to_owned(), char::from(self.byte()).to_string()));
        tag.into_iter().collect()
    }

    /// Appends an extension frame, sometimes with another kind or a shorter or longer body.
    pub(super) fn put_damaged(&mut self, mut kind: u32, mut body: Vec<u8>, to: &mut Vec<u8>) {
        match self.byte() {
            0..8 => kind = self.skewed_u32(),
            8..16 => body.truncate(self.byte().into()),
            16..24 => body.extend_from_slice(self.bytes(3)),
            _ => {}
        }
        codec::encode_into(&Frame::Extension { kind, body: &body }, to);
    }

    /// A custom signal, usually of the strategy that the node under test may run.
    fn custom_signal(&mut self) -> CustomSignal {
        let erratic_tag = erratic::register().tag().filter(|_| self.below(4) > 0);
        let data_bytes = [0, 3, SIGNAL_DATA_BYTES_MAX, SIGNAL_DATA_BYTES_MAX + 1];
        CustomSignal {
            strategy: erratic_tag.unwrap_or_else(|| self.skewed_u32().to_le_bytes()),
            number: self.byte(),
            about: self
                .several(6, |input| About { id: input.message(), value: input.skewed_u32() }),
            data: vec![7; data_bytes[usize::from(self.below(4))]],
        }
    }

    /// One of `items`, or `None` if there are none.
    fn one_of<T: Copy>(&mut self, items: &[T]) -> Option<T> {
        items.get(usize::from(self.byte()) % items.len().max(1)).copied()
    }

    /// An envelope whose route contains the two nodes of `hop`, one after the other. It belongs to
    /// one of `surveys`, if there are any.
    fn envelope(&mut self, hop: [NodeId; 2], surveys: &[u64]) -> Envelope {
        let mut route = Vec::from(hop);
        match self.below(8) {
            0 => route.insert(0, self.peer().node),
            1..=3 => route.extend(self.several(2, |input| input.peer().node)),
            // A route whose length is close to the limit.
            4 => {
                route.extend((100..).map(NodeId).take(ROUTE_NODES_MAX - usize::from(self.below(4))))
            }
            _ => {}
        }
        let survey = self.one_of(surveys).unwrap_or_else(|| self.skewed_u64());
        Envelope { route, survey, sent_at: Monotonic(self.skewed_u64()) }
    }

    /// A survey request from `sender`. Its query is usually valid, and otherwise arbitrary bytes,
    /// or as long as the limit or one byte longer.
    fn request(&mut self, sender: NodeId) -> Request {
        let query = match self.below(8) {
            0 => self.bytes(3).to_vec(),
            1 => vec![0; QUERY_BYTES_MAX + usize::from(self.below(2))],
            _ => codec::encode(&self.query()),
        };
        Request {
            envelope: self.envelope([sender, NodeId(ME)], &[]),
            offset: self.skewed_u32(),
            query,
        }
    }

    /// A response that `sender` passes to the node under test. The *target* is the node that was
    /// asked, which is the last of the route.
    fn response(&mut self, sender: NodeId, surveys: &[u64]) -> Response {
        let envelope = self.envelope([NodeId(ME), sender], surveys);
        let target = envelope.route.last().copied().unwrap_or(sender);
        let outcome = match self.below(8) {
            0 => Outcome::Unreachable,
            1 => Outcome::Unsupported(if self.flag() { target } else { self.peer().node }),
            _ => Outcome::Page(self.answer_page(target)),
        };
        Response { envelope, outcome }
    }

    /// Usually a whole answer of `node`, and otherwise a page that may be inconsistent with the
    /// answer's other pages.
    fn answer_page(&mut self, node: NodeId) -> Page {
        let info = MemberInfo {
            node,
            incarnation: self.skewed_u64(),
            name: None,
            version: String::new(),
            advertised: self.flag().then(|| self.peer().addr),
            ready: self.flag(),
            peers: self.several(3, Self::peer_info),
            peer_incarnations: self.several(4, Self::skewed_u64),
            cut_off: self.flag(),
        };
        let bytes = codec::encode(&(info, QueryResult::Members));
        let (wall, snapshot) = (Wall(self.skewed_u64()), self.skewed_u64());
        let mut page = Page { wall, snapshot, length: bytes.len() as u32, offset: 0, bytes };
        match self.below(12) {
            0 => page.length = self.skewed_u32(),
            1 => page.offset = self.skewed_u32(),
            2 => page.bytes.truncate(self.below(40).into()),
            3 => page.bytes.resize(PAGE_BYTES + usize::from(self.below(2)), 0),
            _ => {}
        }
        page
    }

    fn peer_info(&mut self) -> PeerInfo {
        use PeerState::{Alive, Cut, Dead, Joining, Removed, Suspected};
        let PeerAddr { node, addr } = self.peer();
        PeerInfo {
            node,
            addr,
            state: [Alive, Alive, Joining, Suspected, Dead, Cut, Removed]
                [usize::from(self.below(7))],
            neighbours: self.several(2, Self::peer),
            in_flight: 0,
            ack_time_us: None,
            ack_variation_us: None,
            ack_timeout_us: 0,
            asked_in_vain: 0,
        }
    }
}
