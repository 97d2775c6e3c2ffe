//! A publisher or consumer that only counts its acknowledgements or messages, so that one thread
//! drives all clients of a system at little cost.

use std::fs::File;
use std::io::{BufRead, ErrorKind, Read, Write};
use std::net::TcpStream;
use std::os::fd::OwnedFd;
use std::process::Child;
use std::time::Duration;

use gossip_node::runtime::clock;
use gossip_protocol::Monotonic;
use rustix::event::{PollFd, PollFlags, Timespec, poll};

use crate::report::Outcome;

const BUFFER_BYTES: usize = 1 << 20;
const POLL_INTERVAL: Timespec = Timespec { tv_sec: 0, tv_nsec: 1_000_000 };

pub(crate) enum Protocol {
    /// A `gossip` command, which takes and prints one line for each message.
    Lines,
    /// The HTTP API. Each request begins with these lines.
    Http { head: String },
    /// A response of the HTTP API that streams JSON lines.
    HttpStream,
    /// A NATS connection that has subscribed to this subject.
    Nats { inbox: String },
}

pub(crate) struct Client {
    protocol: Protocol,
    input: File,
    output: File,
    /// Its first `unparsed` bytes are the start of an incomplete frame.
    buffer: Vec<u8>,
    unparsed: usize,
    unsent: Vec<u8>,
    pub(crate) count: usize,
    pub(crate) counted_at: Monotonic,
    pub(crate) longest_pause: Duration,
}

impl Client {
    pub(crate) fn of_socket(socket: TcpStream, protocol: Protocol) -> Outcome<Self> {
        socket.set_nodelay(true)?;
        Self::new(socket.try_clone()?.into(), socket.into(), protocol)
    }

    pub(crate) fn of_command(child: &mut Child) -> Outcome<Self> {
        let input = child.stdout.take().ok_or("stdout is not piped")?;
        let output = child.stdin.take().ok_or("stdin is not piped")?;
        Self::new(input.into(), output.into(), Protocol::Lines)
    }

    fn new(input: OwnedFd, output: OwnedFd, protocol: Protocol) -> Outcome<Self> {
        rustix::io::ioctl_fionbio(&output, true)?;
        Ok(Self {
            protocol,
            input: input.into(),
            output: output.into(),
            buffer: vec![0; BUFFER_BYTES],
            unparsed: 0,
            unsent: Vec::new(),
            count: 0,
            counted_at: clock::monotonic(),
            longest_pause: Duration::ZERO,
        })
    }

    /// Returns the bytes that publish a payload.
    pub(crate) fn frame(&self, payload: &str) -> String {
        let bytes = payload.len();
        match &self.protocol {
            Protocol::Lines | Protocol::HttpStream => format!("{payload}\n"),
            Protocol::Http { head } => format!("{head}Content-Length: {bytes}\r\n\r\n{payload}"),
            Protocol::Nats { inbox } => format!("PUB t {inbox} {bytes}\r\n{payload}\r\n"),
        }
    }

    /// Queues a frame, unless much is unsent. Returns whether it did.
    pub(crate) fn offer(&mut self, frame: &str) -> bool {
        let has_room = self.unsent.len() < BUFFER_BYTES / 8;
        if has_room {
            self.unsent.extend_from_slice(frame.as_bytes());
        }
        has_room
    }

    fn write(&mut self) -> Outcome<()> {
        match self.output.write(&self.unsent) {
            Ok(written) => drop(self.unsent.drain(..written)),
            Err(error) if error.kind() == ErrorKind::WouldBlock => {}
            Err(error) => return Err(error.into()),
        }
        Ok(())
    }

    fn read(&mut self) -> Outcome<()> {
        let end = self.unparsed + self.input.read(&mut self.buffer[self.unparsed..])?;
        if end == self.unparsed {
            return Err("a client was disconnected".into());
        }

        let before = self.count;
        let mut rest = &self.buffer[..end];
        while let Some(frame) = self.protocol.parse(rest) {
            self.count += usize::from(frame.counts);
            self.unsent.extend_from_slice(frame.answer.as_bytes());
            rest = &rest[frame.bytes..];
        }
        self.unparsed = rest.len();
        self.buffer.copy_within(end - self.unparsed..end, 0);

        if self.count > before {
            let now = clock::monotonic();
            self.longest_pause = self.longest_pause.max(now.since(self.counted_at));
            self.counted_at = now;
        }
        Ok(())
    }
}

/// Waits briefly, and lets each client read and write what it can.
pub(crate) fn exchange(clients: &mut [Client]) -> Outcome<()> {
    let mut polled = Vec::new();
    for client in &*clients {
        let writes = if client.unsent.is_empty() { PollFlags::empty() } else { PollFlags::OUT };
        polled.push(PollFd::new(&client.input, PollFlags::IN));
        polled.push(PollFd::new(&client.output, writes));
    }
    rustix::io::retry_on_intr(|| poll(&mut polled, Some(&POLL_INTERVAL)))?;

    let is_ready: Vec<bool> = polled.iter().map(|fd| !fd.revents().is_empty()).collect();
    for (client, is_ready) in clients.iter_mut().zip(is_ready.chunks(2)) {
        if is_ready[0] {
            client.read()?;
        }
        if is_ready[1] {
            client.write()?;
        }
    }
    Ok(())
}

/// What a client has received.
struct Frame {
    bytes: usize,
    /// Whether it is a message or a positive acknowledgement.
    counts: bool,
    answer: String,
}

impl Protocol {
    /// Returns the first frame, if it is complete.
    fn parse(&self, input: &[u8]) -> Option<Frame> {
        let mut rest = input;
        let line = &input[..rest.skip_until(b'\n').ok()?];
        line.strip_suffix(b"\n")?;

        let counts = match self {
            Self::Lines => true,
            Self::Http { .. } => line.ends_with(b"HTTP/1.1 200 OK\r\n"),
            // The headers and the sizes of the chunks end with CRLF.
            Self::HttpStream => line.ends_with(b"}\n"),
            Self::Nats { .. } => return parse_nats(str::from_utf8(line).ok()?, rest),
        };
        Some(Frame { bytes: line.len(), counts, answer: String::new() })
    }
}

fn parse_nats(line: &str, rest: &[u8]) -> Option<Frame> {
    let is_message = line.starts_with("MSG ");
    if !is_message && !line.starts_with("HMSG ") {
        let answer = if line.starts_with("PING") { "PONG\r\n" } else { "" };
        return Some(Frame { bytes: line.len(), counts: false, answer: answer.into() });
    }

    let length: usize = line.trim_end().rsplit_once(' ')?.1.parse().ok()?;
    let body = rest.get(..length + "\r\n".len())?;
    let bytes = line.len() + body.len();
    if is_message {
        let counts = !body.starts_with(b"{\"error\"");
        return Some(Frame { bytes, counts, answer: String::new() });
    }

    // A status. JetStream's flow control names a subject on which it awaits an answer.
    let mut words = line.split(' ').chain(str::from_utf8(body).ok()?.split_whitespace());
    let subject = words.find(|word| word.starts_with("$JS.FC."));
    let answer = subject.map(|subject| format!("PUB {subject} 0\r\n\r\n")).unwrap_or_default();
    Some(Frame { bytes, counts: false, answer })
}
