//! Readers that have an end.

use gossip_protocol::{EndAt, StartAt, Topic};

use super::Handle;
use crate::error::Error;
use crate::reader::Reader;
use crate::runtime::clock;
use crate::runtime::readers::StoreReader;

impl Handle {
    /// Like [`Handle::reader`], but the reader returns `None` once it has read everything up to `end`.
    /// It does so too if the node stops, so check [`Reader::is_complete`] afterwards.
    ///
    /// The end waits, without a limit, until the node has caught up and fetched its history.
    ///
    /// # Errors
    ///
    /// The same as [`Handle::subscribe`], and [`Error::InvalidEnd`] for retained values, for a time
    /// before the start, and for a time after a cursor.
    pub fn reader_until(
        &self,
        topic: Option<&str>,
        start: StartAt,
        end: EndAt,
    ) -> Result<Reader, Error> {
        self.open_until(topic.map(str::parse).transpose()?, start, end, |_| {})
    }

    /// Like [`Handle::reader_until`], for the topics that begin with `prefix`.
    ///
    /// # Errors
    ///
    /// The same as [`Handle::reader_until`].
    pub fn prefix_reader_until(
        &self,
        prefix: &str,
        start: StartAt,
        end: EndAt,
    ) -> Result<Reader, Error> {
        self.open_until(Some(prefix.parse()?), start, end, StoreReader::match_prefix)
    }

    fn open_until(
        &self,
        topic: Option<Topic>,
        start: StartAt,
        end: EndAt,
        prepare: fn(&mut StoreReader),
    ) -> Result<Reader, Error> {
        check_end(&start, end).map_err(Error::InvalidEnd)?;

        let queue = &self.shared.queue;
        let mut store =
            queue.block(|caller| StoreReader::new(caller, queue, topic, start, None))?;
        prepare(&mut store);
        store.end_at(end);
        Ok(queue.block(|caller| Reader::new(caller, store))?)
    }
}

/// Returns why a subscription from `start` cannot have this end. Not a stable API.
#[doc(hidden)]
pub fn check_end(start: &StartAt, end: EndAt) -> Result<(), &'static str> {
    match (start, end) {
        (StartAt::Retained, _) => Err("retained values have no end"),
        (StartAt::Cursor(_), EndAt::Time(_)) => {
            Err("a cursor would pass the messages after that time, so it can only end now")
        }
        (StartAt::Time(start), EndAt::Time(end)) if end < *start => {
            Err("the end is before the beginning")
        }
        (StartAt::Now, EndAt::Time(end)) if end < clock::now().wall => {
            Err("the end is before the beginning")
        }
        _ => Ok(()),
    }
}
