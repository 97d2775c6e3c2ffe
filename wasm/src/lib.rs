//! Exports [`Playground::answer`] to JavaScript.
//!
//! The caller writes a request to the address that [`buffer`] returns and calls [`answer`]. The
//! answer is then at the address that `buffer` returns for its length.

use std::cell::RefCell;

use gossip_sim::playground::Playground;

thread_local! {
    static BUFFER: RefCell<Vec<u8>> = const { RefCell::new(Vec::new()) };
    static PLAYGROUND: RefCell<Playground> = RefCell::default();
}

/// Resizes the buffer, keeping its contents, and returns its address.
#[unsafe(no_mangle)]
pub extern "C" fn buffer(length: usize) -> *mut u8 {
    BUFFER.with_borrow_mut(|buffer| {
        buffer.resize(length, 0);
        buffer.as_mut_ptr()
    })
}

/// Replaces the request in the buffer with its answer, and returns the length.
#[unsafe(no_mangle)]
pub extern "C" fn answer() -> usize {
    BUFFER.with_borrow_mut(|buffer| {
        *buffer = PLAYGROUND.with_borrow_mut(|playground| playground.answer(buffer)).into_bytes();
        buffer.len()
    })
}
