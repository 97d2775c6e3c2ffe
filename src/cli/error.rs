//! The error shown to users: what happened, why, and what to do next.
//!
//! Each layer has its own error type. This module converts them, by type, into those three lines.

use std::io;
use std::net::SocketAddr;
use std::path::Path;
use std::process::ExitCode;

use gossip_node::control::client;
use gossip_node::runtime;
use gossip_protocol::{MessageId, NodeId, Refused};

use super::args::network_choice;
use super::{output, render};
use crate::api;
use crate::platform::tool;

mod network;
mod topology;
mod usage;

/// A command's error: what happened, why, what to do next, and the exit code.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
#[error("error: {}\n{}  next: {}", line(.what), self.why_line(), line(.next))]
pub(crate) struct Error {
    kind: Kind,
    what: String,
    why: String,
    /// Whether `why` only restates `what`. JSON has it even then.
    is_obvious: bool,
    next: String,
    /// The messages that may have spread despite the error.
    message_ids: Vec<MessageId>,
}

/// The kind of error. The discriminant is the exit code.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Kind {
    /// The reader closed stdout (`| head`), which is not a failure.
    ReaderLeft = 0,
    /// The arguments were valid, but the operation failed.
    Failed = 1,
    /// The arguments were invalid.
    Usage = 2,
}

impl Error {
    /// Creates an error for a failed operation (exit code 1).
    pub(crate) fn failed(
        what: impl Into<String>,
        why: impl Into<String>,
        next: impl Into<String>,
    ) -> Self {
        let what = what.into();
        let why = why.into();
        let next = next.into();
        Self { kind: Kind::Failed, what, why, is_obvious: false, next, message_ids: Vec::new() }
    }

    /// Creates a usage error (exit code 2).
    pub(super) fn usage(
        what: impl Into<String>,
        why: impl Into<String>,
        next: impl Into<String>,
    ) -> Self {
        Self { kind: Kind::Usage, ..Self::failed(what, why, next) }
    }

    /// Creates an error that prints nothing, because a child process that exited with `code` has.
    pub(super) fn printed_by_child(code: i32) -> Self {
        let kind = if code == Kind::Usage as i32 { Kind::Usage } else { Kind::Failed };
        Self { kind, ..Self::failed("", "", "") }
    }

    /// Omits the reason from the text, because it would repeat the error.
    pub(super) fn obvious(self) -> Self {
        Self { is_obvious: true, ..self }
    }

    fn why_line(&self) -> String {
        if self.is_obvious { String::new() } else { format!("  why:  {}\n", line(&self.why)) }
    }

    /// Replaces the advice of a usage error.
    pub(super) fn with_usage_advice(self, next: String) -> Self {
        if self.kind == Kind::Usage { Self { next, ..self } } else { self }
    }

    /// Records the messages that may have spread despite the error.
    pub(super) fn with_message_ids(self, ids: &[MessageId]) -> Self {
        Self { message_ids: ids.to_vec(), ..self }
    }

    /// Says that these messages were sent, although their ids could not be printed.
    pub(super) fn after_sending(self, ids: &[MessageId]) -> Self {
        self.with_outcome(ids, "sent")
    }

    /// Says that these messages may or may not be safe.
    pub(super) fn with_unconfirmed(self, ids: &[MessageId]) -> Self {
        self.with_outcome(ids, "accepted but not confirmed")
    }

    fn with_outcome(self, ids: &[MessageId], outcome: &str) -> Self {
        let subject = match ids {
            [] => return self,
            [id] => format!("message {id} was"),
            [first, .., last] => {
                format!("{} messages (first {first}, last {last}) were", ids.len())
            }
        };
        Self { why: format!("{}; {subject} {outcome}", self.why), ..self }.with_message_ids(ids)
    }

    /// Says that `what` may have been sent, because the node's response to it is missing.
    pub(super) fn maybe_sent(self, what: &str) -> Self {
        let why = format!("{}; {what} may have been sent", self.why);
        Self { why, next: format!("{}; resending may make a duplicate", self.next), ..self }
    }

    /// Adds `--network` to the suggested commands, so that they work as printed.
    pub(super) fn with_network_in_advice(mut self, network: &str) -> Self {
        self.next = advice_on(&self.next, network);
        self
    }

    /// Writes the error to stderr with control characters escaped: as JSON if `is_for_program` is
    /// true, and otherwise as text.
    pub(crate) fn print(&self, is_for_program: bool) {
        match self.kind {
            Kind::ReaderLeft => {}
            _ if self.what.is_empty() => {}
            _ if is_for_program => output::error_document(&self.document()),
            _ => output::error(&self.to_string()),
        }
    }

    pub(super) fn document(&self) -> api::Failure {
        api::Failure {
            error: self.what.clone(),
            why: self.why.clone(),
            next: self.next.clone(),
            exit_code: self.kind as u8,
            message_ids: self.message_ids.iter().map(ToString::to_string).collect(),
        }
    }

    /// Returns 1 for a failure, 2 for a usage error, and 0 if the reader closed stdout.
    pub(crate) fn exit_code(&self) -> ExitCode {
        ExitCode::from(self.kind as u8)
    }

    /// Returns what happened and why, on one line.
    pub(super) fn on_one_line(&self) -> String {
        format!("{}: {}", self.what, self.why)
    }

    /// Whether the reader closed stdout.
    pub(super) fn is_stdout_closed(&self) -> bool {
        self.kind == Kind::ReaderLeft
    }

    /// Writing to stdout failed.
    pub(super) fn output(error: &io::Error) -> Self {
        let left = error.kind() == io::ErrorKind::BrokenPipe;
        Self {
            kind: if left { Kind::ReaderLeft } else { Kind::Failed },
            what: "cannot write the result".into(),
            why: reason(error),
            is_obvious: false,
            next: "check where stdout is redirected, and that there is free space".into(),
            message_ids: Vec::new(),
        }
    }

    /// An operation on a file named on the command line failed.
    pub(super) fn file(action: &str, path: &Path, error: &io::Error) -> Self {
        Self::failed(
            format!("cannot {action} {}", path.display()),
            reason(error),
            free_space_or(
                error,
                "or use a file on another disk",
                match error.kind() {
                    io::ErrorKind::FileTooLarge => "use a smaller file",
                    _ => "check the path and its permissions, or use another one",
                },
            ),
        )
    }

    /// A node rejected a message.
    pub(super) fn refused(node: NodeId, refused: &Refused) -> Self {
        let (kind, next): (_, String) = match refused {
            Refused::Empty => (Kind::Usage, "send at least one character".into()),
            Refused::TooLong { bytes_max, .. } => (
                Kind::Failed,
                format!("shorten it to {bytes_max} bytes, or split it into several messages"),
            ),
            Refused::Relays { .. } => (Kind::Usage, "use another value for --relays".into()),
            // The node has already waited for space before it reports this.
            Refused::Full => (Kind::Failed, "send it again in a moment".into()),
            Refused::ReservedTopic => (Kind::Usage, "choose another topic".into()),
            Refused::Leaving => (Kind::Failed, "send it from another node".into()),
        };
        let what = match refused {
            // This is detected before any node is contacted.
            Refused::Empty => "cannot send an empty message".into(),
            _ => format!("node {node} did not accept the message"),
        };
        Self { kind, ..Self::failed(what, refused.to_string(), next) }
    }

    /// A request to a node's control port failed.
    pub(super) fn no_answer(node: NodeId, error: &client::Error) -> Self {
        use client::Error as E;
        let why = match error {
            E::TimedOut(addr, after) => {
                let after = render::time::span(*after);
                format!(
                    "its control port {addr} timed out after {after}; the node may be paused or overloaded"
                )
            }
            E::Io(addr, error) if is_loopback_down(addr, error) => {
                format!("the loopback interface is down, so {addr} is unreachable")
            }
            E::Io(addr, error) => format!("the connection to {addr} failed: {}", reason(error)),
            error => error.to_string(),
        };

        let others = "`gossip show-network` shows which nodes are up";
        let again = format!("try again; {others}");
        let (what, next) = match error {
            E::Refused(_) | E::Closed(_) | E::NotLetIn(_) => {
                (format!("node {node} did not answer"), others)
            }
            E::Io(addr, error) if is_loopback_down(addr, error) => (
                format!("node {node} did not answer"),
                concat!("run `", tool!(enable_loopback), "` as root, then try again"),
            ),
            E::TimedOut(..) | E::Io(..) => (format!("node {node} did not answer"), &*again),
            E::Rubbish(_) => (
                format!("node {node} sent an invalid response"),
                concat!(
                    "check which program uses that port (`",
                    tool!(list_tcp_ports),
                    "`); if it took a dead node's port, run `gossip stop-network` and start again \
                     with another --ports-origin"
                ),
            ),
            E::NotAllowed(_) => (
                format!("node {node} rejected the control token"),
                "`gossip list-networks` shows the networks and their ports",
            ),
            E::OtherVersion(..) | E::Outdated(_) => {
                (format!("node {node} runs an incompatible version"), RESTART_NETWORK)
            }
            E::Busy(_) => (format!("node {node} is busy"), "try again in a moment"),
            E::TooLong => {
                (format!("the request to node {node} is too large"), "send less data at a time")
            }
        };

        Self::failed(what, why, next)
    }

    /// Fails if any node did not acknowledge a change sent to all nodes.
    pub(super) fn unless_all_acknowledged(unresponsive: &[NodeId]) -> Result<(), Self> {
        if unresponsive.is_empty() {
            return Ok(());
        }
        Err(Self::failed(
            format!("{} did not acknowledge the change", render::nodes_text(unresponsive)),
            "the process exists but did not respond; all other nodes applied the change",
            "`gossip show-network` shows the state of each node",
        ))
    }

    /// A required thread could not be spawned.
    pub(super) fn no_thread(what: &str, error: &io::Error) -> Self {
        let why = format!("cannot spawn a thread: {error}");
        Self::failed(what, why, "raise `ulimit -u`")
    }

    /// Information about this process could not be read.
    pub(super) fn no_process_info(what: &str, error: &io::Error) -> Self {
        let why = format!("cannot read information about this process: {error}");
        let next = if cfg!(target_os = "linux") {
            "check that /proc is mounted"
        } else {
            "run it outside any sandbox"
        };
        Self::failed(what, why, next)
    }

    /// A node's response does not match the request.
    pub(super) fn unexpected_response(node: NodeId) -> Self {
        Self::failed(
            format!("node {node} sent an unexpected response"),
            "the node and this program are different versions",
            RESTART_NETWORK,
        )
    }
}

impl From<runtime::Error> for Error {
    fn from(error: runtime::Error) -> Self {
        use runtime::Error as E;
        let why = match &error {
            E::Io(action, error) => format!("cannot {action}: {}", reason(error)),
            error => error.to_string(),
        };
        let (what, next) = match error {
            E::PortTaken(_) => (
                "cannot start the node",
                concat!(
                    "choose another port; `",
                    tool!(list_ports),
                    "` shows which program uses it"
                ),
            ),
            E::ControlPortTaken(addr) if cfg!(target_os = "macos") && addr.port() == 7000 => (
                "cannot start the node",
                "choose another port with --listen, or turn off AirPlay Receiver, which uses this one",
            ),
            E::ControlPortTaken(_) => (
                "cannot start the node",
                concat!(
                    "choose another port with --listen: the control port has the same number; `",
                    tool!(list_tcp_ports),
                    "` shows which program uses it"
                ),
            ),
            E::NoAddress(_) => (
                "cannot start the node",
                concat!(
                    "`",
                    tool!(list_addresses),
                    "` lists this host's addresses; --listen 0.0.0.0:PORT listens on all of them"
                ),
            ),
            E::NotConfirmed => ("the node stopped", "start the network again"),
            E::NumberTaken(_) => {
                ("the node stopped", "use another node number, or stop the other node first")
            }
            E::Io(..) => ("the node cannot run", "fix the cause and run it again"),
        };
        Self::failed(what, why, next)
    }
}

/// Adds `--network` to each `gossip` command quoted in `advice` that needs it.
pub(super) fn advice_on(advice: &str, network: &str) -> String {
    if network == network_choice::DEFAULT {
        return advice.to_owned();
    }
    let complete = ["--network", "--help", "gossip help", "list-networks"];
    let parts = super::render::shell::split_at_commands(advice).map(|part| {
        let needs_option =
            part.starts_with("gossip ") && !complete.iter().any(|word| part.contains(word));
        if needs_option { format!("{part} --network {network}") } else { part.to_owned() }
    });
    parts.collect::<Vec<_>>().join("`")
}

/// Explains why a node cannot bind to `addr`.
pub(super) fn not_listening(addr: SocketAddr, error: &io::Error) -> String {
    format!("cannot bind to {addr}: {}", reason(error))
}

/// Whether `error` means that the loopback interface is down.
fn is_loopback_down(addr: &SocketAddr, error: &io::Error) -> bool {
    addr.ip().is_loopback() && error.kind() == io::ErrorKind::NetworkUnreachable
}

/// The advice for a node of a different version.
const RESTART_NETWORK: &str =
    "stop the network with the program that started it, then start it again";

/// Returns the advice for a file error: free up space if the disk is full, or else `otherwise`.
fn free_space_or(error: &io::Error, elsewhere: &str, otherwise: &str) -> String {
    match error.kind() {
        io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded => {
            format!("free up disk space, {elsewhere}")
        }
        _ => otherwise.into(),
    }
}

/// Escapes newlines, so that a file name cannot forge a line of the error.
fn line(text: &str) -> String {
    text.replace('\n', "\\n")
}

/// Formats an I/O error. An OS error is shown in lower case and without its number.
pub(super) fn reason(error: &io::Error) -> String {
    let text = error.to_string();
    match error.raw_os_error() {
        Some(code) => text.trim_end_matches(&format!(" (os error {code})")).to_lowercase(),
        None => text,
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    #[test]
    fn error_has_what_why_and_next() {
        let addr = "127.0.0.1:7007".parse().unwrap();
        let error = Error::no_answer(NodeId(7), &client::Error::Refused(addr));
        let Error { what, why, next, .. } = &error;
        assert_eq!(error.to_string(), format!("error: {what}\n  why:  {why}\n  next: {next}"));
        assert!(what.contains("node 7"), "{error}");
        assert!(why.contains("listening") && why.contains("127.0.0.1:7007"), "{error}");
        assert!(next.contains("`gossip show-network`"), "{error}");
        assert_eq!(error.exit_code(), ExitCode::FAILURE);
    }

    #[test]
    fn errors_contain_no_debug_output() {
        let addr = "127.0.0.1:7007".parse().unwrap();
        let io = || io::Error::from_raw_os_error(13);
        let errors = [
            Error::no_answer(NodeId(7), &client::Error::TimedOut(addr, Duration::from_secs(2))),
            Error::no_answer(NodeId(7), &client::Error::Rubbish(addr)),
            Error::no_answer(NodeId(7), &client::Error::NotAllowed(addr)),
            Error::no_answer(NodeId(7), &client::Error::OtherVersion(addr, 2)),
            Error::no_answer(NodeId(7), &client::Error::Busy(addr)),
            Error::no_answer(NodeId(7), &client::Error::Closed(addr)),
            Error::no_answer(NodeId(7), &client::Error::TooLong),
            Error::no_answer(NodeId(7), &client::Error::Io(addr, io())),
            Error::no_answer(
                NodeId(7),
                &client::Error::Io(addr, io::ErrorKind::NetworkUnreachable.into()),
            ),
            Error::refused(NodeId(7), &Refused::TooLong { bytes: 9, bytes_max: 8 }),
            Error::file("read", Path::new("key"), &io()),
            Error::file("read", Path::new("key\nerror: all is lost"), &io()),
            Error::unless_all_acknowledged(&[NodeId(7)]).unwrap_err(),
            Error::unless_all_acknowledged(&[NodeId(7), NodeId(8)]).unwrap_err(),
            runtime::Error::PortTaken(addr).into(),
            runtime::Error::ControlPortTaken(addr).into(),
            runtime::Error::NoAddress(addr.ip()).into(),
            runtime::Error::NumberTaken(addr).into(),
            runtime::Error::Io("open a socket", io()).into(),
        ];
        for error in errors {
            let text = error.to_string();
            assert!(!text.contains("os error") && !text.contains(" { "), "{text}");
            assert_eq!(text.lines().count(), 3, "{text}");
        }
    }

    #[test]
    fn closed_stdout_is_not_a_failure() {
        let error = Error::output(&io::Error::from(io::ErrorKind::BrokenPipe));
        assert!(error.is_stdout_closed());
        assert_eq!(error.exit_code(), ExitCode::SUCCESS);
    }
}
