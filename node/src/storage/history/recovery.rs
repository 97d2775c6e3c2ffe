//! Opens a history without changing it.
//!
//! A start reads the summary of each segment. It verifies only the segments that were not sealed, and those
//! with messages for the node's store. Damage to those messages is an error. Any other leaves a hole, which
//! other nodes can fill.

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;

use gossip_protocol::history::unpack;

use super::index::{Scan, Summary};
use super::segment::Writer;
use super::{History, Segment, SegmentId, Source};
use crate::storage::error::ErrorCause;
use crate::storage::volume::Volume;

impl History {
    /// Also returns the store's messages from the start of `stored` on, of which there must be at least those.
    pub(in crate::storage) fn open(
        volume: Arc<dyn Volume>,
        stored: Range<u64>,
    ) -> Result<(Self, Vec<Vec<u8>>), ErrorCause> {
        let files = BTreeMap::from_iter(volume.list()?);
        let mut history = Self::empty(volume, stored.start);
        let mut messages = Vec::new();
        let mut end = stored.end;

        for (name, &file_bytes) in &files {
            match SegmentId::of_file(name) {
                Some(id) if *name == id.name() => {
                    let index_bytes = files.get(&id.index_name()).copied().unwrap_or(0);
                    let segment = history.recover(id, file_bytes, index_bytes, &mut messages)?;
                    end = end.max(segment.end);
                    history.segments.insert(id, segment);
                }
                Some(id) if !files.contains_key(&id.name()) => history.litter.push(name.clone()),
                _ => {}
            }
        }

        history.last = history.segments.keys().next_back().copied();
        if history.end < end {
            return Err(missing(history.end));
        }
        Ok((history, messages))
    }

    fn recover(
        &mut self,
        id: SegmentId,
        file_bytes: u64,
        index_bytes: u64,
        messages: &mut Vec<Vec<u8>>,
    ) -> Result<Segment, ErrorCause> {
        let summary = Summary::load(&*self.volume, id);
        if let Some(summary) = &summary
            && (id.source() == Source::Fetch || summary.end <= self.first)
        {
            return Ok(self.adopt(id, summary, file_bytes + index_bytes));
        }

        let bytes = id.read(&*self.volume)?;
        let scan = Scan::of(id, &bytes);
        if id.source() == Source::Store {
            self.load_messages(&scan, &bytes, messages)?;
        }
        if scan.is_damaged {
            tracing::error!("{} of the history is damaged", id.name());
        }
        if let Some(summary) = &summary {
            return Ok(self.adopt(id, summary, file_bytes + index_bytes));
        }

        if scan.is_torn {
            tracing::warn!("discarding a write that had not finished, at the end of {}", id.name());
        }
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
        &mut self,
        scan: &Scan,
        bytes: &[u8],
        messages: &mut Vec<Vec<u8>>,
    ) -> Result<(), ErrorCause> {
        for frame in &scan.frames {
            let body = &bytes[frame.body.clone()];
            for (index, message) in (frame.header.first..).zip(unpack(body)) {
                if index == self.end {
                    messages.push(body[message].to_vec());
                    self.end += 1;
                } else if index >= self.first {
                    return Err(missing(self.end));
                }
            }
        }
        Ok(())
    }
}

fn missing(index: u64) -> ErrorCause {
    ErrorCause::corrupt(format!("message {index} of the history is damaged or missing"))
}
