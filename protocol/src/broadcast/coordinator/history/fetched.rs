//! Decodes the pages that have arrived from another history.

use crate::broadcast::history::{Saved, pack, unpack};
use crate::datagram::annotation::Annotation;
use crate::datagram::codec;
use crate::datagram::frame::Rumor;
use crate::datagram::history::{Catalogue, PageHeader};
use crate::effects::Effects;
use crate::ids::MessageId;
use crate::ids::set::IdRange;
use crate::time::Wall;

#[derive(Debug)]
pub(super) struct Page {
    pub(super) header: PageHeader,
    bytes: Vec<u8>,
    /// Where the body begins.
    start: usize,
}

impl Page {
    /// A page with an invalid header is empty, and ends its stream.
    pub(super) fn new(bytes: Vec<u8>) -> Self {
        let invalid = (PageHeader { is_last: true, wall: Wall(0) }, bytes.len());
        let (header, start) = codec::decode_prefix(&bytes).unwrap_or(invalid);
        Self { header, bytes, start }
    }

    pub(super) fn body(&self) -> &[u8] {
        &self.bytes[self.start..]
    }

    /// Returns its valid ranges, if it is the page of a catalogue.
    pub(super) fn catalogue(&self) -> Catalogue {
        let mut catalogue: Catalogue = codec::decode(self.body()).unwrap_or_default();
        catalogue.ranges.retain(|(ids, _)| ids.last().is_some());
        catalogue
    }
}

/// Messages from another history, which the driver has to add to its own. Not a stable API.
#[derive(Debug)]
pub struct Fetched {
    page: Page,
    received_at: Wall,
    requested: Vec<IdRange>,
    payload_bytes_max: usize,
}

impl Fetched {
    pub(super) fn new(fx: &Effects, page: Page, requested: &[IdRange]) -> Self {
        Self {
            page,
            received_at: fx.wall,
            requested: requested.to_vec(),
            payload_bytes_max: fx.config.limits.message_bytes_max(),
        }
    }

    /// Returns the messages of these pages, packed as they are to be saved.
    #[must_use]
    pub fn pack(pages: Vec<Self>) -> Vec<u8> {
        // The allocator keeps what a growing buffer leaves behind. The eighth is for the ages.
        let bytes: usize = pages.iter().map(|it| it.page.body().len()).sum();
        let mut packed = Vec::with_capacity(bytes + bytes / 8);
        pages.into_iter().for_each(|page| page.pack_into(&mut packed));
        packed
    }

    /// Iterates over the messages that exceed this node's limit, and so are not saved.
    pub(super) fn oversize(&self) -> impl Iterator<Item = MessageId> {
        let messages = (self.page.body().len() > self.payload_bytes_max).then(|| self.messages());
        messages.into_iter().flatten().filter(|it| !self.fits(it)).map(|message| message.rumor.id)
    }

    fn pack_into(&self, to: &mut Vec<u8>) {
        for message in self.messages().filter(|message| self.fits(message)) {
            // Only the age can be compared between hosts. The path is of no use here.
            let annotation = message.rumor.annotation;
            let aged = Annotation::with_age(annotation, message.age(self.page.header.wall));
            let annotation = aged.as_deref().unwrap_or(annotation);
            let rumor = Rumor { annotation, hops: 0, path: &[], ..message.rumor };
            pack(to, |to| Saved { rumor, received_at: self.received_at, flags: 0 }.encode(to));
        }
    }

    /// Iterates over the valid messages that were requested.
    fn messages(&self) -> impl Iterator<Item = Saved<'_>> {
        let body = self.page.body();
        let messages = unpack(body).filter_map(|range| Saved::decode(&body[range]));
        messages
            .filter(|it| self.requested.iter().any(|ids| ids.overlaps(IdRange::one(it.rumor.id))))
    }

    fn fits(&self, message: &Saved<'_>) -> bool {
        message.rumor.payload.len() <= self.payload_bytes_max
    }
}
