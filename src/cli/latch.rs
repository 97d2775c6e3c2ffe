//! A flag that a thread can wait for together with file descriptors.

use std::io::{self, PipeReader, PipeWriter};
use std::os::fd::{AsFd, BorrowedFd};
use std::sync::{Arc, Mutex, PoisonError};

/// Its descriptor is readable once it is set. Clones share the flag.
#[derive(Clone, Debug)]
pub(crate) struct Latch(Arc<(PipeReader, Mutex<Option<PipeWriter>>)>);

impl Latch {
    pub(crate) fn new() -> io::Result<Self> {
        let (reader, writer) = io::pipe()?;
        Ok(Self(Arc::new((reader, Mutex::new(Some(writer))))))
    }

    pub(crate) fn set(&self) {
        let (_, writer) = &*self.0;
        *writer.lock().unwrap_or_else(PoisonError::into_inner) = None;
    }
}

impl AsFd for Latch {
    fn as_fd(&self) -> BorrowedFd<'_> {
        let (reader, _) = &*self.0;
        reader.as_fd()
    }
}
