//! Opens a history without changing it.
//!
//! A start reads the summary of each segment. It verifies only the segments that were not sealed, and those
//! with messages for the node's store or of the wrong length. Damage leaves a hole, which other nodes can fill.

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;

use gossip_protocol::history::unpack;

use super::frame::HEADER_BYTES;
use super::index::{Scan, Summary};
use super::segment::Writer;
use super::{History, Indexed, Segment, SegmentId, Source};
use crate::storage::error::ErrorCause;
use crate::storage::volume::Volume;

impl History {
    /// Also returns the store's intact messages from the start of `stored` on. The history ends after the last
    /// index that is known to have been used, so it reaches the end of `stored` even if messages are lost.
    pub(in crate::storage) fn open(
        volume: Arc<dyn Volume>,
        stored: Range<u64>,
    ) -> Result<(Self, Indexed), ErrorCause> {
        let files = BTreeMap::from_iter(volume.list()?);
        let mut history = Self::empty(volume, stored.start);
        let mut messages = Vec::new();
        history.end = stored.end;

        for (name, &file_bytes) in &files {
            match SegmentId::of_file(name) {
                Some(id) if *name == id.name() => {
                    let index_bytes = files.get(&id.index_name()).copied().unwrap_or(0);
                    let segment = history.recover(id, file_bytes, index_bytes, &mut messages)?;
                    history.end = history.end.max(segment.end);
                    history.segments.insert(id, segment);
                }
                Some(id) if !files.contains_key(&id.name()) => history.litter.push(name.clone()),
                _ => {}
            }
        }

        history.last = history.segments.keys().next_back().copied();
        Ok((history, messages))
    }

    fn recover(
        &mut self,
        id: SegmentId,
        file_bytes: u64,
        index_bytes: u64,
        messages: &mut Indexed,
    ) -> Result<Segment, ErrorCause> {
        let summary = Summary::load(&*self.volume, id);
        if let Some(summary) = &summary
            && (id.source() == Source::Fetch || summary.end <= self.first)
            && file_bytes == u64::from(summary.len) + HEADER_BYTES as u64
        {
            return Ok(self.adopt(id, summary, file_bytes + index_bytes));
        }

        let bytes = id.read(&*self.volume)?;
        let scan = Scan::of(id, &bytes);
        if id.source() == Source::Store {
            self.load_messages(&scan, &bytes, messages)?;
            self.end = self.end.max(summary.as_ref().map_or(0, |summary| summary.end));
        }

        let name = id.name();
        if scan.is_damaged || summary.as_ref().is_some_and(|summary| summary.len != scan.len) {
            tracing::error!("{name} of the history is damaged or incomplete");
        } else if let Some(summary) = &summary {
            return Ok(self.adopt(id, summary, file_bytes + index_bytes));
        } else if scan.is_torn {
            tracing::warn!("{name} of the history ends in an unfinished write, or was cut short");
        }

        // Sealing it writes an index of what is left.
        let index = scan.index(&bytes);
        let segment = self.adopt(id, &index.summary(id), file_bytes);
        let writer = Some(Writer::recovered(id, index.len, index.end, file_bytes));
        self.reader.insert(id, Some(index));
        Ok(Segment { writer, ..segment })
    }

    fn adopt(&mut self, id: SegmentId, summary: &Summary, bytes: u64) -> Segment {
        let mut segment = Segment { bytes, ..Segment::default() };
        segment.add(id, &summary.runs, summary.end);
        self.changes.runs.extend(summary.runs.moved_to(id.0));
        self.reader.insert(id, None);
        segment
    }

    fn load_messages(
        &self,
        scan: &Scan,
        bytes: &[u8],
        messages: &mut Indexed,
    ) -> Result<(), ErrorCause> {
        for frame in &scan.frames {
            let body = &bytes[frame.body.clone()];
            let indexed = (frame.header.first..).zip(unpack(body));
            for (index, message) in indexed.filter(|(index, _)| *index >= self.first) {
                // A backup was restored over a directory that had gone on from an earlier state.
                if messages.last().is_some_and(|(last, _)| index <= *last) {
                    return Err(ErrorCause::corrupt(format!(
                        "the history has message {index} twice"
                    )));
                }
                messages.push((index, body[message].to_vec()));
            }
        }
        Ok(())
    }
}
