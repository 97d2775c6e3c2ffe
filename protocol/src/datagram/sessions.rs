//! Sessions: authentication and replay protection for datagrams.
//!
//! Frames travel in sessions. Each session has a key that only the current incarnations of its two
//! ends can derive, a counter that makes every datagram valid once, and a fixed address at each
//! end. A recorded datagram is therefore useless at any other node, time or source address.
//!
//! The handshake takes two small datagrams. A *hello* carries a nonce, and a *welcome* returns it
//! with a second one. The next datagram, an *opening*, carries both along with its frames. Neither
//! end stores anything until the other has proved its address: nonces are recomputed, not
//! remembered (`handshake`). Nodes that were launched together start with a session to each
//! neighbour.
//!
//! | Peer last heard in the session | What is sent |
//! |---|---|
//! | Within `suspect_after` | Frames |
//! | Within four times that, or 8 s | Frames and a hello: the peer may have forgotten or moved |
//! | Earlier, or never | A hello; the frames are queued (`waiting`) |
//!
//! If both ends send a hello at once, they create two sessions. Each sends in the one that it
//! created last, and receives in both. An initiator falls back to the previous session if the peer
//! still uses it, since the opening may have been lost and its nonces may have expired. Sessions
//! are invisible to membership and broadcast.
//!
//! Encryption adds a key exchange inside each session (`exchange`), and frames wait for that too.

use std::net::SocketAddr;
use std::time::Duration;

use handshake::same_place;
use incoming::Incoming;
use keyring::{KeySerial, Keyring};
use session::Session;
use waiting::Waiting;

use crate::config::{Config, Encryption, Key, Limits};
use crate::datagram::extension::SUPPORTED;
use crate::datagram::frame::Frames;
use crate::datagram::header::{self, Dropped, Header, SessionId};
use crate::datagram::outbox::{self, Outbox, Outputs};
use crate::ids::{Incarnation, NodeId, Origin, PeerAddr};
use crate::report::Counters;
use crate::time::Monotonic;

pub(crate) mod exchange;
mod handshake;
mod incoming;
pub(crate) mod keyring;
#[cfg_attr(not(feature = "encryption"), path = "sessions/noise_absent.rs")]
pub(crate) mod noise;
pub(crate) mod packing;
mod replay_window;
mod security;
mod session;
mod waiting;

/// How often a peer is told hello at most: while frames wait for it, and while they need not.
const HELLO_INTERVAL_WAITING: Duration = Duration::from_millis(50);
const HELLO_INTERVAL: Duration = Duration::from_millis(100);
/// Sessions are kept for at least this long after the peer was heard, longer than nonces are good;
/// and where there is room, for longer than most nodes are stopped.
const KEPT_MIN: Duration = Duration::from_secs(20);
const KEPT_IF_ROOM: Duration = Duration::from_secs(60);
/// For so long after a launch, a session with anybody in the directory is made without a handshake.
/// It must not be made again once it was forgotten, or what was sent in it would count again: so
/// for less than `KEPT_MIN`.
const LAUNCH_LASTS: Duration = Duration::from_secs(10);
/// Of two sessions with a peer, the one not heard for this much longer than the other is over: what
/// was sent in it was held back.
const OVER_AFTER: Duration = Duration::from_secs(4);
/// How long an unconfirmed session is preferred to a new one; less than its nonces are good.
const OPENING_LASTS: Duration = Duration::from_secs(3);
/// A peer cannot replace more sessions than this by changing keys while their nonces are good.
const ENDED_MAX: usize = 8;
/// The most answers to handshakes between two flushes.
const REPLIES_MAX: usize = 64;

/// A datagram of frames that counts.
#[derive(Debug)]
pub(crate) struct Datagram<'a> {
    /// The peer, and where it showed that it is.
    pub(crate) sender: PeerAddr,
    pub(crate) incarnation: Incarnation,
    /// Whether no later datagram of the peer came in before. Others may have been held back by
    /// somebody, so they are no sign of life.
    pub(crate) is_newest: bool,
    /// None in a welcome.
    pub(crate) frames: Frames<'a>,
}

/// All sessions of a node.
#[derive(Debug)]
pub(crate) struct Sessions {
    /// By number.
    peers: Vec<Entry>,
    /// Answers to handshakes, for the next flush.
    replies: Vec<(PeerAddr, Vec<u8>)>,
    steps: Vec<security::Unsent>,
    /// `None` if the node has only the key of its configuration, and neither label nor encryption.
    pub(crate) keyring: Option<Box<Keyring>>,
    /// Peers that there is a session with now, while frames wait for them.
    released: Vec<NodeId>,
    /// When this node started.
    started: Monotonic,
    /// When a node with this one's number may be asked again whether it is there.
    ask_own_number_from: Monotonic,
    /// Those of them that a summary was for. It would be old by the time that it gets there, so
    /// another is made.
    pub(crate) owed: Vec<NodeId>,
}

/// The sessions with one peer.
#[derive(Debug)]
struct Entry {
    node: NodeId,
    /// The session that frames are sent in: mostly the one that was made last.
    newest: Option<Session>,
    /// Another one that the peer may send in.
    before: Option<Box<Session>>,
    /// `None` until there is a handshake: nodes that were launched together mostly need none.
    meeting: Option<Box<Meeting>>,
}

/// What is noted of the handshakes with one peer.
#[derive(Debug, Default)]
struct Meeting {
    /// Where this start of the peer was met, if it is elsewhere now.
    home: Option<SocketAddr>,
    said_hello: Option<Monotonic>,
    /// When a hello may go again to where only a datagram came from.
    ask_elsewhere_from: Monotonic,
    waiting: Waiting,
    /// Since when its frames have been refused for being in clear text.
    clear_since: Option<Monotonic>,
    ended: Vec<Ended>,
}

/// A session that ended with a change of keys, while a recording of its handshake is still valid.
#[derive(Debug)]
struct Ended {
    id: SessionId,
    made: Monotonic,
}

impl Ended {
    fn of(session: &Session) -> Self {
        Self { id: session.id(), made: session.made }
    }

    fn is_replayable(&self, now: Monotonic) -> bool {
        now.since(self.made) < handshake::NONCE_LIFE_MAX
    }
}

impl Meeting {
    fn note_ended(&mut self, now: Monotonic, ended: Ended) {
        self.ended.push(ended);
        self.ended.retain(|ended| ended.is_replayable(now));
    }
}

impl Entry {
    fn new(node: NodeId) -> Self {
        Self { node, newest: None, before: None, meeting: None }
    }

    fn meeting(&mut self) -> &mut Meeting {
        self.meeting.get_or_insert_default()
    }

    fn session(&mut self, id: SessionId) -> Option<&mut Session> {
        let all = self.newest.iter_mut().chain(self.before.as_deref_mut());
        all.into_iter().find(|session| session.id() == id)
    }

    /// Whether nothing in this session counts any more, since the peer was long heard in the other.
    fn is_over(&self, id: SessionId) -> bool {
        let all = || self.newest.iter().chain(self.before.as_deref());
        let heard = all().find(|session| session.id() == id).map(|session| session.heard);
        heard.is_some_and(|heard| all().any(|other| other.heard.since(heard) >= OVER_AFTER))
    }

    /// The peer's latest incarnation; 0 before there was a session.
    fn incarnation(&self) -> Incarnation {
        self.newest.as_ref().map_or(0, |session| session.incarnation)
    }

    /// The session that the peer was heard in last: it may send in either.
    fn heard(&self) -> Option<&Session> {
        let all = self.newest.iter().chain(self.before.as_deref());
        all.max_by_key(|session| session.heard)
    }

    /// Whether this start of the peer sends in a session that is there, from this address. Then
    /// another session is of no use.
    fn is_heard_there(
        &self,
        peer: Origin,
        from: SocketAddr,
        now: Monotonic,
        config: &Config,
    ) -> bool {
        let is_lately = |at: Monotonic| now.since(at) < config.timing.suspect_after;
        self.heard().is_some_and(|session| {
            session.incarnation == peer.incarnation
                && same_place(session.addr, from)
                && !session.is_unused()
                && is_lately(session.heard)
        })
    }

    /// Whether a session with this start of the peer was just opened. Answers to earlier hellos
    /// keep arriving for one RTT. If they made further sessions, those would displace the one that
    /// the peer is about to use.
    fn is_opening(&self, peer: Origin, from: SocketAddr, now: Monotonic) -> bool {
        self.newest.iter().chain(self.before.as_deref()).any(|session| {
            session.is_unconfirmed()
                && session.incarnation == peer.incarnation
                && same_place(session.addr, from)
                && now.since(session.made) < OPENING_LASTS
        })
    }

    /// When something last happened here.
    fn used(&self) -> Monotonic {
        let heard = self.heard().map(|session| session.heard);
        let said_hello = self.meeting.as_ref().and_then(|meeting| meeting.said_hello);
        heard.max(said_hello).max(self.ended().map(|ended| ended.made).max()).unwrap_or_default()
    }

    fn ended(&self) -> impl Iterator<Item = &Ended> {
        self.meeting.iter().flat_map(|meeting| &meeting.ended)
    }

    fn has_waiting(&self, now: Monotonic) -> bool {
        self.meeting.as_ref().is_some_and(|meeting| meeting.waiting.is_fresh(now))
    }

    /// Sends in the other session from now on.
    fn swap(&mut self) {
        if let (Some(newest), Some(before)) = (&mut self.newest, &mut self.before) {
            std::mem::swap(newest, before);
        }
    }

    /// Takes in a new session. False if it must not be: a session that was used, and leaves while
    /// its nonces are good, could be made again, and what it counted would count again. A peer
    /// that has removed a key cannot wait that long, so then the session's id is remembered instead.
    fn renew(&mut self, mut session: Session) -> bool {
        let now = session.made;
        let replayable = || self.ended().filter(|ended| ended.is_replayable(now));
        if replayable().any(|ended| ended.id == session.id()) {
            return false;
        }
        let may_remember = replayable().count() < ENDED_MAX;
        let Some(newest) = &self.newest else {
            self.newest = Some(session);
            return true;
        };
        if session.incarnation == newest.incarnation {
            session.features = session.features.or(newest.features);
        }
        let (life, place) = (handshake::NONCE_LIFE_MAX, newest.addr);
        let may_go = |s: &Session| s.is_unused() || session.made.since(s.made) >= life;
        if session.incarnation > newest.incarnation {
            // All that an earlier incarnation sent is over, its nonces included.
            (self.before, self.meeting().home) = (None, Some(session.addr));
        } else if self.before.as_deref().is_none_or(may_go) {
            self.before = self.newest.take().map(Box::new);
        } else if let Some(before) = self.before.as_deref()
            && [newest, before].iter().any(|other| other.serial != session.serial)
            && may_remember
        {
            let ended = Ended::of(before);
            self.meeting().note_ended(now, ended);
            self.before = self.newest.take().map(Box::new);
        } else if !newest.is_unused() {
            return false;
        }
        let home = self.meeting().home.unwrap_or(place);
        self.meeting().home = (!same_place(home, session.addr)).then_some(home);
        self.newest = Some(session);
        true
    }
}

impl Sessions {
    /// The sessions that a launch gave, or none.
    pub(crate) fn new(config: &Config, now: Monotonic) -> Self {
        let mut sessions = Self {
            peers: Vec::new(),
            replies: Vec::new(),
            steps: Vec::new(),
            keyring: None,
            released: Vec::new(),
            started: now,
            ask_own_number_from: Monotonic::default(),
            owed: Vec::new(),
        };
        if let Some(launch) = config.launch {
            sessions.peers.reserve_exact(config.neighbours.len());
            let incarnation = config.start.incarnation;
            for peer in &config.neighbours {
                sessions.know(config, &launch, *peer, incarnation, now);
            }
        }
        sessions
    }

    /// Has a session with a peer that was launched together with this node.
    pub(crate) fn know(
        &mut self,
        config: &Config,
        launch: &[u8; 16],
        peer: PeerAddr,
        incarnation: Incarnation,
        now: Monotonic,
    ) {
        let ends = (config.node, peer.node);
        let configured = self.keys(config).find(|(serial, _)| *serial == KeySerial::default());
        let key = configured.map_or(&config.key, |(_, key)| key);
        let secret = handshake::launched(key, launch, ends, incarnation);
        let mut session = Session::new(secret, incarnation, peer.addr, None, now);
        // One program launches them all.
        session.features = Some(SUPPORTED);
        let at = self.place(peer.node).unwrap_or_else(|at| {
            self.peers.insert(at, Entry::new(peer.node));
            at
        });
        self.peers[at].renew(session);
    }

    /// Has a session with a stranger in the directory, just after both were launched. Gives its
    /// place.
    fn know_by_launch(&mut self, config: &Config, now: Monotonic, node: NodeId) -> Option<usize> {
        let is_early = now < self.started + LAUNCH_LASTS;
        let launch = config.launch.filter(|_| is_early && node != config.node)?;
        let at = config.directory.binary_search_by_key(&node, |peer| peer.node).ok()?;
        self.know(config, &launch, config.directory[at], config.start.incarnation, now);
        self.place(node).ok()
    }

    fn place(&self, node: NodeId) -> Result<usize, usize> {
        self.peers.binary_search_by_key(&node, |entry| entry.node)
    }

    /// The place of a peer, which is made if need be; `None` if there is no room.
    fn ensure(&mut self, config: &Config, now: Monotonic, node: NodeId) -> Option<usize> {
        let known = self.place(node).ok();
        if let Some(at) = known.or_else(|| self.know_by_launch(config, now, node)) {
            return Some(at);
        }
        let is_full = self.peers.len() >= peers_max(&config.limits, config.directory.len());
        let least = if is_full { KEPT_MIN } else { KEPT_IF_ROOM };
        let kept = least.max(config.timing.suspect_after * 10);
        self.peers.retain(|entry| now.since(entry.used()) < kept);
        if self.peers.len() >= peers_max(&config.limits, config.directory.len()) {
            return None;
        }
        let at = self.place(node).unwrap_or_else(|at| at);
        self.peers.insert(at, Entry::new(node));
        Some(at)
    }

    /// Checks a datagram and takes it apart. `None` for one that is of no concern to the rest of
    /// the node; no frames where a peer was met. Encrypted frames are decrypted into `plain`.
    pub(crate) fn open<'a>(
        &mut self,
        config: &Config,
        now: Monotonic,
        from: SocketAddr,
        bytes: &'a [u8],
        plain: &'a mut Vec<u8>,
        counters: &mut Counters,
    ) -> Result<Option<Datagram<'a>>, Dropped> {
        let datagram = header::read(bytes)?;
        if datagram.header.sender() == config.node
            && datagram.header.receiver() != Some(config.node)
        {
            return Err(Dropped::Own);
        }
        let mut arrival = Incoming { sessions: self, config, now, from, datagram, counters };
        match datagram.header {
            Header::Session { sender, session, counter } => {
                let at = arrival.sessions.place(sender).or_else(|_| {
                    arrival.sessions.know_by_launch(config, now, sender).ok_or(Dropped::Session)
                })?;
                let datagram = arrival.in_session(at, session, counter)?;
                self.screen(now, session, datagram)
            }
            Header::Encrypted { sender, session, key, counter } => {
                let at = arrival.sessions.place(sender).map_err(|_| Dropped::Session)?;
                arrival.encrypted(at, session, (key, counter), plain)
            }
            Header::Opening { sender, nonces, counter } => {
                let (session, datagram) = arrival.opens(sender, nonces, counter)?;
                self.screen(now, session, datagram)
            }
            Header::Hello { sender, receiver, known, elsewhere, initiator } => {
                arrival.says_hello(sender, receiver, known, elsewhere, initiator).map(|()| None)
            }
            Header::Welcome { sender, receiver, nonces } => {
                arrival.welcomes(sender, receiver, nonces)
            }
        }
    }

    /// Whether all frames that were to be sent were: none waits, as far as waiting makes sense.
    pub(crate) fn is_quiet(&self, now: Monotonic) -> bool {
        self.replies.is_empty()
            && self.steps.is_empty()
            && !self.peers.iter().any(|entry| entry.has_waiting(now))
    }

    /// Whether nothing is to be sent by [`Sessions::release`] and [`Sessions::flush`].
    #[cfg(any(test, feature = "inspect"))]
    pub(crate) fn is_flushed(&self) -> bool {
        self.replies.is_empty() && self.steps.is_empty() && self.released.is_empty()
    }

    /// Has the frames and the summary that waited for a peer go out with the next flush.
    fn on_usable(&mut self, at: usize, now: Monotonic) {
        let entry = &mut self.peers[at];
        if entry.has_waiting(now) {
            self.released.push(entry.node);
        }
        if std::mem::take(&mut entry.meeting().waiting.summary) {
            self.owed.push(entry.node);
        }
    }

    /// Puts frames that no longer need to wait into the outbox.
    pub(crate) fn release(&mut self, now: Monotonic, outbox: &mut Outbox) {
        for node in std::mem::take(&mut self.released) {
            let Ok(at) = self.place(node) else { continue };
            let waited = std::mem::take(&mut self.peers[at].meeting().waiting);
            if waited.is_fresh(now) {
                outbox.put_ahead(node, &waited.frames, waited.rumors, waited.purpose);
            }
        }
    }

    /// Appends hellos and welcomes. They go behind frames, which may show that there is no need of
    /// them.
    pub(crate) fn flush(&mut self, config: &Config, out: &mut Outputs, counters: &mut Counters) {
        if !self.steps.is_empty() {
            self.flush_steps(config, out, counters);
        }
        for (to, bytes) in std::mem::take(&mut self.replies) {
            outbox::count(false, bytes.len(), counters);
            out.push(to, &bytes);
        }
    }

    /// Where the session with a peer is that frames may be sent in now; `None` if they must wait.
    /// Says hello to the peer if it is time to.
    pub(crate) fn ready(
        &mut self,
        config: &Config,
        now: Monotonic,
        to: PeerAddr,
        counters: &mut Counters,
    ) -> Option<usize> {
        let Some(at) = self.ensure(config, now, to.node) else {
            counters.limit_sessions_refused += 1;
            return None;
        };
        let entry = &mut self.peers[at];
        let silent = entry.heard().map(|session| now.since(session.heard));
        let suspect_after = config.timing.suspect_after;
        let (interval, waits) = match silent {
            Some(silent) if silent < suspect_after => return self.secure(at, now).then_some(at),
            // Not before a third session may be made: see `Entry::renew`.
            Some(silent) if silent < handshake::NONCE_LIFE_MAX.max(suspect_after * 4) => {
                (HELLO_INTERVAL, false)
            }
            _ => (HELLO_INTERVAL_WAITING, true),
        };
        let meeting = entry.meeting();
        if meeting.said_hello.is_none_or(|said| now.since(said) >= interval) {
            meeting.said_hello = Some(now);
            // It may have moved, but somebody may also have passed on its handshake, and be gone.
            let home = meeting.home.filter(|home| !same_place(*home, to.addr));
            let known = entry.incarnation();
            for addr in [Some(to.addr), home].into_iter().flatten() {
                let there = PeerAddr { node: to.node, addr };
                self.say_hello(config, now, there, known, None, counters);
            }
        }
        (!waits && self.secure(at, now)).then_some(at)
    }

    /// Says hello to a peer, which is known as this incarnation, or as none: 0. If a node with its
    /// number is heard elsewhere, it is told so.
    pub(crate) fn say_hello(
        &mut self,
        config: &Config,
        now: Monotonic,
        to: PeerAddr,
        known: Incarnation,
        elsewhere: Option<SocketAddr>,
        counters: &mut Counters,
    ) {
        let initiator = handshake::initiator_nonce(config, to, now);
        let (sender, receiver) = (me(config), to.node);
        let hello = Header::Hello { sender, receiver, known, elsewhere, initiator };
        self.replies.push((to, sealed(&hello, self.first_key(config))));
        counters.hellos_sent += 1;
    }

    /// This node goes on as another incarnation, so no session of the last one counts any more.
    /// Frames that wait go into the outbox again, and so another hello to each peer that they are
    /// for.
    pub(crate) fn begin_anew(&mut self) {
        for entry in &mut self.peers {
            let waiting = std::mem::take(&mut entry.meeting().waiting);
            *entry = Entry::new(entry.node);
            entry.meeting().waiting = waiting;
            self.released.push(entry.node);
        }
    }

    /// Appends a datagram in the session at this place, and says how long it is.
    pub(crate) fn seal(
        &mut self,
        at: usize,
        config: &Config,
        out: &mut Outputs,
        frames: impl FnOnce(&mut Vec<u8>),
    ) -> usize {
        let (node, is_required) = (self.peers[at].node, self.encryption() == Encryption::Required);
        let session = self.peers[at].sending().filter(|it| !is_required || it.can_encrypt());
        let session = session.expect("a place that frames may be sent to has a usable session");
        let start = out.bytes.len();
        session.seal(config, &mut out.bytes, frames);
        let range = start..out.bytes.len();
        out.datagrams.push((PeerAddr { node, addr: session.addr }, range.clone()));
        range.len()
    }

    /// Has a frame wait until there is a session with this peer.
    pub(crate) fn wait(
        &mut self,
        now: Monotonic,
        to: NodeId,
        frame: outbox::Encoded,
        buffer: &[u8],
        counters: &mut Counters,
    ) {
        let kept =
            self.place(to).is_ok_and(|at| self.peers[at].meeting().waiting.put(frame, buffer, now));
        counters.limit_waiting_dropped += u64::from(!kept);
    }

    /// Has a summary follow once there is a session with this peer.
    pub(crate) fn owe_summary(&mut self, to: NodeId) {
        if let Ok(at) = self.place(to) {
            self.peers[at].meeting().waiting.summary = true;
        }
    }

    /// Queues a datagram that belongs to no session. Like a handshake reply, it is dropped if too
    /// many are waiting.
    pub(crate) fn send_sessionless(
        &mut self,
        addr: SocketAddr,
        bytes: Vec<u8>,
        counters: &mut Counters,
    ) {
        if self.replies.len() < REPLIES_MAX {
            // The receiver's number is unknown, and 0 is no node's.
            self.replies.push((PeerAddr { node: NodeId(0), addr }, bytes));
        } else {
            counters.limit_control_dropped += 1;
        }
    }

    /// How long this node has run. Unlike incarnations, that is comparable if clocks are wrong.
    pub(crate) fn age_in_millis(&self, now: Monotonic) -> u64 {
        u64::try_from(now.since(self.started).as_millis()).unwrap_or(u64::MAX)
    }

    /// Whether a peer has `feature`, or `None` if this incarnation of it has not said so yet.
    pub(crate) fn supports(&self, node: NodeId, feature: u8) -> Option<bool> {
        let session = self.peers[self.place(node).ok()?].newest.as_ref()?;
        session.features.map(|features| features & feature != 0)
    }

    /// Records the features of a peer, which hold until it restarts.
    pub(crate) fn set_features(&mut self, node: NodeId, features: u64) {
        let Ok(at) = self.place(node) else { return };
        let Entry { newest, before, .. } = &mut self.peers[at];
        for session in newest.iter_mut().chain(before.as_deref_mut()) {
            session.features = Some(features as u8 & SUPPORTED);
        }
    }

    /// The address that datagrams to a peer go to, if there is a session with it.
    pub(crate) fn addr_of(&self, node: NodeId) -> Option<SocketAddr> {
        let entry = &self.peers[self.place(node).ok()?];
        entry.newest.as_ref().map(|session| session.addr)
    }

    /// Where there is a session with a peer, whenever that was heard.
    #[cfg(any(test, feature = "testing"))]
    pub(crate) fn with(&self, node: NodeId) -> Option<usize> {
        self.place(node).ok().filter(|at| self.peers[*at].newest.is_some())
    }

    /// The memory of the table.
    #[cfg(any(test, feature = "inspect"))]
    pub(crate) fn table(&self) -> &[impl Sized] {
        &self.peers
    }

    /// Checks what must hold between any two inputs.
    #[cfg(any(test, feature = "inspect"))]
    pub(crate) fn audit(&self, config: &Config) -> Result<(), String> {
        if !self.is_flushed() {
            return Err("answers to handshakes wait after a flush".into());
        }
        // A launch gives a session to each neighbour, whatever the limits.
        match self.peers.len() {
            peers if peers <= peers_max(&config.limits, config.directory.len()) => Ok(()),
            peers => Err(format!("sessions with {peers} peers")),
        }
    }
}

/// The most peers that there are sessions with: all neighbours, contacts, and as many of whom
/// little is known; and everybody, where copies go to anybody.
fn peers_max(limits: &Limits, directory: usize) -> usize {
    let others = limits.contacts_max.saturating_mul(2).saturating_add(directory);
    limits.neighbours_max.saturating_add(others)
}

fn me(config: &Config) -> Origin {
    Origin { node: config.node, incarnation: config.start.incarnation }
}

/// Encodes and tags a datagram of the handshake.
fn sealed(header: &Header, key: &Key) -> Vec<u8> {
    let mut bytes = Vec::new();
    header::write(header, &mut bytes);
    header::seal(&mut bytes, 0, &key.0);
    bytes
}
