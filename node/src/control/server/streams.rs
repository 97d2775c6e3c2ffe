//! The connections that have become a subscription to messages, or a stream of events.

use std::io;
use std::time::Duration;

use crossbeam_channel::RecvTimeoutError;
use gossip_protocol::codec;

use super::SUBSCRIBER_TIMEOUT;
use crate::control::channel::Channel;
use crate::control::fields::Fields;
use crate::control::wire::{
    BATCH, Call, Excerpt, FollowOptions, READ_WAIT, Reply, Response, names,
};
use crate::control::{RESPONSE_BYTES_MAX, frame};
use crate::raw_batch::RawBatch;
use crate::runtime::readers::{ItemFormat, StoreReader};
use crate::runtime::{Events, Notification, clock};

/// How long the consumer of a subscription may stall before it is disconnected.
const FOLLOWER_TIMEOUT: Duration = Duration::from_hours(30 * 24);

/// The interval between keep-alives on an idle subscription.
const KEEP_ALIVE: Duration = Duration::from_secs(5);
/// The approximate size limit of a batch of events.
const BATCH_BYTES_MAX: usize = 64 << 10;
/// The estimated size of an event without its payload.
const EVENT_BYTES: usize = 64;
/// How long to accumulate events between batches.
const BATCH_PAUSE: Duration = Duration::from_millis(100);
/// The highest nice value.
#[cfg(target_os = "linux")]
const LOWEST_PRIORITY: i32 = 19;

/// Answers each request for a batch. The client sets the pace, so nothing queues up.
pub(super) fn follow(
    stream: &mut Channel,
    mut reader: StoreReader,
    options: &FollowOptions,
) -> io::Result<()> {
    reader.reports_unknown = options.reports_unknown;
    if options.is_prefix {
        reader.match_prefix();
    }
    if let Some(end) = options.end {
        reader.end_at(end);
    }
    if options.is_worker {
        reader.remote().unlist();
    }
    if options.is_patient {
        reader.report_skips_rarely();
    }
    if options.reports_connectivity {
        reader.remote().report_connectivity();
    }

    stream.socket.set_read_timeout(Some(FOLLOWER_TIMEOUT))?;
    frame::write(stream, &Reply::Proceed)?;

    // The first batch does not wait, because the client needs it to save its position.
    let mut start = reader.take_start().map(RawBatch::from);
    let began = clock::monotonic();
    loop {
        match frame::read(stream)? {
            Call::Read => {
                // Only an answer shows that the client has gone, and a brief one must not linger.
                let wait = clock::monotonic().since(began).clamp(READ_WAIT, options.read_wait());
                let read = || reader.read_raw(wait, ItemFormat::Encoded, None);
                let Some(batch) = start.take().or_else(read) else { return Ok(()) };
                write_batch(stream, batch)?;
            }
            Call::Named { name, fields } if name == names::UNHANDLED => {
                reader.remote().set_unhandled(fields.decode().unwrap_or_default());
            }
            _ => return Ok(()),
        }
    }
}

fn write_batch(stream: &mut Channel, raw: RawBatch) -> io::Result<()> {
    let RawBatch { encoded_items, batch, .. } = raw;
    if batch.connectivity.is_some() {
        frame::write(stream, &Reply::Named(Some(Fields::of(&batch.connectivity))))?;
    }
    if let Some(unknown) = &batch.unknown {
        let report = Reply::Named(Some(Fields::of(unknown)));
        frame::write_up_to(stream, &[report], RESPONSE_BYTES_MAX)?;
    }

    if encoded_items.is_empty() {
        return frame::write_up_to(stream, &[Reply::Batch(batch)], RESPONSE_BYTES_MAX);
    }
    // The same `Reply::Batch`, built around the items that are already encoded.
    let parts = [&[BATCH], &encoded_items[..], &codec::encode(&batch.skipped)];
    frame::write_parts(stream, &parts, RESPONSE_BYTES_MAX)
}

/// Writes events in batches, until the client hangs up or the node stops.
pub(super) fn subscribe(stream: &mut Channel, events: &Events) -> io::Result<()> {
    // This confirms the subscription, and later serves as a keep-alive.
    let done = Reply::Excerpt(Excerpt::of(Response::Done));
    stream.socket.set_write_timeout(Some(SUBSCRIBER_TIMEOUT))?;
    frame::write(stream, &done)?;

    lower_priority();
    loop {
        let mut batch = match events.wait(KEEP_ALIVE) {
            Ok(notification) => vec![to_reply(notification)],
            Err(RecvTimeoutError::Timeout) => vec![done.clone()],
            Err(RecvTimeoutError::Disconnected) => return Ok(()),
        };

        let mut bytes = 0;
        while bytes < BATCH_BYTES_MAX
            && let Some(notification) = events.take()
        {
            bytes += notification.payload_bytes() + EVENT_BYTES;
            batch.push(to_reply(notification));
        }

        frame::write_all(stream, &batch)?;
        // Pausing makes batches larger and saves the socket loop a wake-up per event.
        if bytes < BATCH_BYTES_MAX {
            events.pause(BATCH_PAUSE);
        }
    }
}

fn to_reply(notification: Notification) -> Reply {
    let Notification { at, event, full_bytes, gap, lost } = notification;
    let response = match event {
        Some(event) => Response::Event { at: at.0, event, lost },
        None if lost == 0 => Response::Done,
        None => Response::Lost(lost),
    };
    let payload_bytes = if full_bytes > 0 { vec![full_bytes as u64] } else { Vec::new() };
    Reply::Excerpt(Excerpt { response, payload_bytes, gap: gap.map(|gap| (at, gap)) })
}

/// Lowers this thread's priority, so that a busy machine drops events rather than slowing the
/// network.
fn lower_priority() {
    // Linux sets the priority per thread. Elsewhere this would affect the whole process.
    #[cfg(target_os = "linux")]
    let _ = rustix::process::setpriority_process(None, LOWEST_PRIORITY);
}
