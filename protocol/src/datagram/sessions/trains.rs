//! Sends [trains](crate::datagram::train) in a session, and checks the pieces that arrive.

use std::net::SocketAddr;

use super::Sessions;
use super::exchange::Exchange;
use crate::config::Config;
use crate::datagram::header::Dropped;
use crate::datagram::outbox::{Outputs, REMOTE_BYTES_MAX};
use crate::datagram::train::{Piece, TrainId};
use crate::ids::PeerAddr;
use crate::time::Monotonic;

impl Sessions {
    /// Whether the session with the peer is encrypted, and its path suits a train.
    pub(super) fn takes_trains(&mut self, index: usize, now: Monotonic) -> bool {
        let entry = &mut self.peers[index];
        let is_suitable = entry.rtt.is_near() && entry.loss.allows_trains(now);

        let exchange = entry.sending().and_then(|session| session.exchange());
        is_suitable && exchange.and_then(Exchange::ciphers).is_some()
    }

    /// Like [`Sessions::seal`], but cuts a datagram that exceeds a packet into pieces.
    pub(super) fn seal_train(
        &mut self,
        index: usize,
        config: &Config,
        out: &mut Outputs,
        frames: impl FnOnce(&mut Vec<u8>),
    ) {
        let entry = &mut self.peers[index];
        let node = entry.node;
        let session = entry.sending().expect("a peer that takes trains has a session");
        let to = PeerAddr { node, addr: session.addr };

        let mut sealed = std::mem::take(&mut out.train);
        sealed.clear();
        session.seal(config, &mut sealed, frames);
        if sealed.len() <= REMOTE_BYTES_MAX {
            out.push(to, &sealed);
        } else {
            session.cut_last(config.node, &sealed, to, out);
        }
        out.train = sealed;
    }

    /// Checks that a piece belongs to a train that a peer has sent, and that is still awaited.
    pub(crate) fn admit_piece(
        &mut self,
        config: &Config,
        now: Monotonic,
        from: SocketAddr,
        piece: &Piece<'_>,
    ) -> Result<(), Dropped> {
        let TrainId { sender, session, .. } = piece.train;
        if sender == config.node {
            return Err(Dropped::Own);
        }

        let index = self.index_of(sender).map_err(|_| Dropped::Session)?;
        let entry = &mut self.peers[index];
        let is_current = !entry.is_superseded(session);
        let session = entry.session(session).filter(|_| is_current).ok_or(Dropped::Session)?;
        session.admit_piece(now, from, piece, &mut self.last_mark)
    }
}
