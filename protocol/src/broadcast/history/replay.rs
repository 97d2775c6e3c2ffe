//! Reads the messages of the history in the order of their stamps, apart from the node.
//!
//! The node names a [`Lead`] for each sender: its next messages, as far as one segment has them. The
//! replay merges those, and ends where a sender goes on elsewhere. The node then makes the next one.
//!
//! A history is in the order of arrival, so senders may lie far apart in it. Once the blocks in use
//! take [`CACHE_BYTES`], the senders in other blocks wait until those are used up. Each sender stays
//! in order, and no block is loaded again and again.

use std::cmp::Reverse;
use std::collections::BinaryHeap;

use super::{Block, Run, Saved};
use crate::ids::MessageId;
use crate::ids::set::IdRange;
use crate::ids::topic::Filter;
use crate::time::Wall;

const CACHE_BYTES: usize = 4 << 20;

/// A driver's access to its segments. It may block.
pub trait Segments: std::fmt::Debug {
    /// Returns [`Runs::find`](super::Runs::find) for the index of a segment, whose places are blocks.
    ///
    /// # Errors
    ///
    /// See [`LoadError`].
    fn find(&self, segment: u64, id: MessageId) -> Result<Option<Run>, LoadError>;

    /// Returns [`BlockTopics::may_match`](super::BlockTopics::may_match) for a block, or true if its
    /// topics are unknown.
    fn may_match(&self, segment: u64, block: u64, filter: Filter<'_>) -> bool;

    /// Reads a block.
    ///
    /// # Errors
    ///
    /// See [`LoadError`].
    fn load(&self, segment: u64, block: u64) -> Result<Block, LoadError>;
}

/// Why a part of a segment was not read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LoadError {
    /// The driver has dropped the segment.
    Dropped,
    /// It is missing, or fails its checksum.
    Damaged,
    /// A later attempt may succeed.
    Unavailable,
}

/// Takes the messages of a replay.
pub(crate) trait Sink {
    fn is_full(&self) -> bool;

    /// Returns the topics that it wants, unless that is all.
    fn filter(&self) -> Option<Filter<'_>>;

    /// Offers to pass over the `run`'s messages up to `last` unread, and returns whether it does.
    /// None of them passes the filter if they `are_other_topics`.
    fn skip(&mut self, run: &Run, last: MessageId, are_other_topics: bool) -> bool;

    /// `bytes` is the encoding of the message.
    fn take(&mut self, message: &Saved<'_>, bytes: &[u8]) -> Taken;
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Taken {
    Yes,
    /// The replay ends before this message.
    NotYet,
}

/// Messages that a segment has turned out to lack.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Loss {
    pub(crate) segment: u64,
    pub(crate) ids: IdRange,
    pub(crate) cause: Cause,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Cause {
    Damaged,
    /// They were sent before this time.
    Expired(Wall),
    Dropped,
}

/// What is left of one sender in a replay.
#[derive(Debug)]
pub(crate) struct Lead {
    /// `None` once they are all read.
    ids: Option<IdRange>,
    segment: u64,
    /// The stamp of the next message, or a lower one.
    stamp: u64,
    /// The same for what follows `ids`, if anything does.
    then: Option<u64>,
    /// The run of the segment's index that has the next message, once it is known.
    run: Option<Run>,
    /// Whether that run is known to have nothing for the sink's filter.
    has_other_topics: bool,
    /// Whether earlier messages have expired. The lead only follows those to their end, so that they
    /// become one gap.
    has_expired: bool,
}

impl Lead {
    pub(super) fn new(ids: IdRange, segment: u64, stamp: u64, then: Option<u64>) -> Self {
        Self {
            ids: Some(ids),
            segment,
            stamp,
            then,
            run: None,
            has_other_topics: false,
            has_expired: false,
        }
    }

    fn block(&self) -> Option<(u64, u64)> {
        Some((self.segment, self.run?.place))
    }

    fn advance(&mut self, count: u64) {
        self.ids = self.ids.and_then(|ids| ids.skip(count));
        let next = self.ids.map(|ids| IdRange::one(ids.first_id()));
        self.run.take_if(|run| !next.is_some_and(|next| next.overlaps(run.ids)));
    }
}

/// The stamp of a lead's next message, and the lead's index. Leads are sorted by sender.
type Turn = Reverse<(u64, usize)>;

/// What ends the reading of a block.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Stop {
    Turn,
    Replay,
    Damaged,
    Expired,
}

#[derive(Debug, Default)]
pub(crate) struct Replay {
    leads: Vec<Lead>,
    queue: BinaryHeap<Turn>,
    /// The turns that wait for room for their blocks.
    parked: Vec<Turn>,
    blocks: Vec<((u64, u64), Block)>,
    /// The node has to learn of these before it makes the next replay.
    pub(crate) losses: Vec<Loss>,
}

impl Replay {
    pub(crate) fn new(mut leads: Vec<Lead>) -> Self {
        leads.sort_unstable_by_key(|lead| lead.ids);
        let queue = leads.iter().enumerate().map(|(index, lead)| Reverse((lead.stamp, index)));
        Self { queue: queue.collect(), leads, ..Self::default() }
    }

    pub(crate) fn has_ended(&self) -> bool {
        self.queue.is_empty() && self.parked.is_empty()
    }

    /// Frees the blocks, which are loaded again if they are needed.
    pub(crate) fn free_blocks(&mut self) {
        self.blocks.clear();
    }

    /// Reads until the sink is full or the replay has ended. Messages that were sent before `expiry`
    /// are losses.
    pub(crate) fn read(
        &mut self,
        segments: &dyn Segments,
        expiry: Wall,
        sink: &mut impl Sink,
    ) -> Result<(), LoadError> {
        while !sink.is_full() {
            if self.queue.is_empty() {
                self.queue.extend(self.parked.drain(..));
                self.blocks.clear();
            }
            let Some(turn @ Reverse((_, index))) = self.queue.pop() else { break };

            let Some(ids) = self.leads[index].ids else {
                // The sender's next message is in another segment, or lost.
                self.queue.clear();
                self.parked.clear();
                break;
            };
            if let Err(error) = self.take_turn(index, ids, segments, expiry, sink) {
                self.queue.push(turn);
                return Err(error);
            }
        }
        Ok(())
    }

    /// Takes one step with the lead that sorts first, and queues its next turn.
    fn take_turn(
        &mut self,
        index: usize,
        ids: IdRange,
        segments: &dyn Segments,
        expiry: Wall,
        sink: &mut impl Sink,
    ) -> Result<(), LoadError> {
        let lead = &mut self.leads[index];
        let Some(run) = lead.run else { return self.locate(index, ids, segments, sink.filter()) };
        let in_run = run.ids.common_with(ids).unwrap_or(ids);

        let last = MessageId { sequence: in_run.first + in_run.more, ..ids.first_id() };
        if !lead.has_expired && sink.skip(&run, last, lead.has_other_topics) {
            lead.advance(in_run.more + 1);
            self.requeue(index);
            return Ok(());
        }
        if run.newest < expiry {
            self.expire(index, in_run, expiry);
            return Ok(());
        }

        let key = (lead.segment, run.place);
        if let Some(block) = self.blocks.iter().position(|(other, _)| *other == key) {
            self.read_block(index, block, in_run, expiry, sink);
        } else if self.make_room() {
            match segments.load(key.0, key.1) {
                Ok(block) => {
                    self.blocks.push((key, block));
                    self.requeue(index);
                }
                Err(error) => self.fail(index, in_run, error)?,
            }
        } else {
            self.parked.push(Reverse((self.leads[index].stamp, index)));
        }
        Ok(())
    }

    /// Looks up a lead's next message in the index of its segment.
    fn locate(
        &mut self,
        index: usize,
        ids: IdRange,
        segments: &dyn Segments,
        filter: Option<Filter<'_>>,
    ) -> Result<(), LoadError> {
        let lead = &mut self.leads[index];
        match segments.find(lead.segment, ids.first_id()) {
            Ok(Some(run)) if run.ids.first <= ids.first => {
                lead.stamp = lead.stamp.max(run.first_stamp);
                lead.run = Some(run);
                lead.has_other_topics =
                    filter.is_some_and(|it| !segments.may_match(lead.segment, run.place, it));
                self.requeue(index);
            }
            Ok(next) => {
                let more = next.map_or(ids.more, |run| ids.more.min(run.ids.first - 1 - ids.first));
                self.lose(index, IdRange { more, ..ids }, Cause::Damaged);
            }
            Err(error) => self.fail(index, ids, error)?,
        }
        Ok(())
    }

    /// Frees the blocks that no lead is in, and returns whether another may be loaded.
    fn make_room(&mut self) -> bool {
        self.blocks.retain(|(key, _)| self.leads.iter().any(|lead| lead.block() == Some(*key)));
        let bytes: usize = self.blocks.iter().map(|(_, block)| block.bytes()).sum();
        bytes < CACHE_BYTES && self.parked.is_empty()
    }

    /// Passes `ids` from a block to the sink, while they sort first.
    fn read_block(
        &mut self,
        index: usize,
        block: usize,
        ids: IdRange,
        expiry: Wall,
        sink: &mut impl Sink,
    ) {
        let rival = self.queue.peek().map(|Reverse(turn)| *turn);
        let lead = &mut self.leads[index];
        let mut messages = self.blocks[block].1.messages_from(ids.first_id());
        let mut end = Stop::Turn;
        let mut count = 0;

        for id in ids.ids() {
            let next = messages.next().and_then(|bytes| Some((Saved::decode(bytes)?, bytes)));
            let Some((message, bytes)) = next.filter(|(it, _)| it.rumor.id == id) else {
                end = Stop::Damaged;
                break;
            };

            lead.stamp = lead.stamp.max(message.rumor.stamp());
            if message.born() < expiry {
                if lead.has_expired || !sink.skip(&Run::of(&message, bytes.len()), id, false) {
                    end = Stop::Expired;
                    break;
                }
            } else if sink.is_full() || rival.is_some_and(|it| it < (lead.stamp, index)) {
                break;
            } else if lead.has_expired || sink.take(&message, bytes) == Taken::NotYet {
                end = Stop::Replay;
                break;
            }
            count += 1;
        }

        let is_expired = |bytes: &&[u8]| Saved::decode(bytes).is_some_and(|it| it.born() < expiry);
        let rest = ids.skip(count);
        let later = rest.filter(|_| end == Stop::Expired).map_or(0, |rest| rest.more as usize);
        let more = messages.take(later).take_while(is_expired).count() as u64;

        lead.advance(count);
        match (end, rest) {
            (Stop::Damaged, Some(rest)) => self.lose(index, rest, Cause::Damaged),
            (Stop::Expired, Some(rest)) => self.expire(index, IdRange { more, ..rest }, expiry),
            (Stop::Replay, _) => self.end_at(index),
            _ => self.requeue(index),
        }
    }

    fn fail(&mut self, index: usize, ids: IdRange, error: LoadError) -> Result<(), LoadError> {
        match error {
            LoadError::Dropped => self.lose(index, ids, Cause::Dropped),
            LoadError::Damaged => self.lose(index, ids, Cause::Damaged),
            LoadError::Unavailable => return Err(error),
        }
        Ok(())
    }

    fn expire(&mut self, index: usize, ids: IdRange, expiry: Wall) {
        let lead = &mut self.leads[index];
        self.losses.push(Loss { segment: lead.segment, ids, cause: Cause::Expired(expiry) });
        lead.has_expired = true;
        lead.then = Some(lead.stamp);
        lead.advance(ids.more + 1);
        self.requeue(index);
    }

    fn lose(&mut self, index: usize, ids: IdRange, cause: Cause) {
        self.losses.push(Loss { segment: self.leads[index].segment, ids, cause });
        self.end_at(index);
    }

    /// Ends the replay where a lead's next message would come.
    fn end_at(&mut self, index: usize) {
        let lead = &mut self.leads[index];
        *lead = Lead { ids: None, run: None, then: Some(lead.stamp), ..*lead };
        self.requeue(index);
    }

    fn requeue(&mut self, index: usize) {
        let lead = &self.leads[index];
        let stamp = if lead.ids.is_some() { Some(lead.stamp) } else { lead.then };
        self.queue.extend(stamp.map(|stamp| Reverse((stamp.max(lead.stamp), index))));
    }
}
