//! A node's limit on messages, and the advice for exceeding it.

use gossip_node::control::{Request, Response};
use gossip_protocol::{Limits, MESSAGE_BYTES_MAX, NodeId};

use crate::cli::Error;
use crate::network::Client;

/// What one node accepts.
#[derive(Debug)]
pub(super) struct Limit {
    node: NodeId,
    pub(super) limits: Limits,
}

impl Limit {
    pub(super) fn of(client: &mut Client, node: NodeId) -> Result<Self, Error> {
        let answer =
            client.ask(&Request::Status).map_err(|error| Error::no_answer(node, &error))?;
        let Response::Status(status) = answer else {
            return Err(Error::unexpected_response(node));
        };
        Ok(Self { node, limits: status.limits })
    }

    pub(super) fn bytes_max(&self) -> usize {
        self.limits.message_bytes_max()
    }

    /// The error for a payload of `bytes` that is too long.
    pub(super) fn refusal(&self, what: &str, bytes: u64) -> Error {
        let why = format!("it is {bytes} bytes long, but the limit is {}", self.bytes_max());
        self.error(what, why, bytes)
    }

    /// The error for a payload that was read only until it exceeded the limit.
    pub(super) fn open_ended_refusal(&self, what: &str) -> Error {
        let why = format!("it is longer than the limit of {} bytes", self.bytes_max());
        self.error(what, why, MESSAGE_BYTES_MAX as u64)
    }

    fn error(&self, what: &str, why: String, needed: u64) -> Error {
        let what = format!("node {} did not accept {what}", self.node);
        let most = self.bytes_max();
        if needed > MESSAGE_BYTES_MAX as u64 || needed <= most as u64 {
            let next = format!(
                "split it into messages of up to {most} bytes; `--limit text-bytes-max` allows \
                 at most {MESSAGE_BYTES_MAX} (16 MiB)"
            );
            return Error::failed(what, why, next);
        }

        let mut raised = self.limits.clone();
        raised.text_bytes_max = raised.text_bytes_max.max(needed as usize);
        let mut options = Vec::new();
        if raised.text_bytes_max > self.limits.text_bytes_max {
            options.push(format!("--limit text-bytes-max={needed}"));
        }
        if (raised.message_bytes_max() as u64) < needed {
            options.push(format!("--limit retained-bytes-max={}", needed * Limits::SHARES as u64));
        }

        let options = options.join(" ");
        Error::failed(what, why, format!("split it, or start all nodes with `{options}`"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_advice_names_each_limit_that_must_be_raised() {
        let advice = |retained_bytes_max, bytes| {
            let limits = Limits { retained_bytes_max, ..Limits::default() };
            Limit { node: NodeId(1), limits }.refusal("it", bytes).to_string()
        };
        assert!(advice(128 << 20, 5_000_000).ends_with("`--limit text-bytes-max=5000000`"));
        assert!(advice(4 << 20, 2_000_000).ends_with("`--limit retained-bytes-max=32000000`"));
        let both = "`--limit text-bytes-max=5000000 --limit retained-bytes-max=80000000`";
        assert!(advice(4 << 20, 5_000_000).ends_with(both));
        assert!(!advice(64 << 20, 17 << 20).contains("start all nodes"));
    }
}
