//! What it means that a node has reached a limit, and whether anything needs doing.

/// The explanation of one `limit_…` counter. Not a stable API.
#[derive(Clone, Copy, Debug)]
pub struct LimitAdvice {
    /// What the node has done at the limit.
    pub meaning: &'static str,
    /// What an operator should do, which is often nothing.
    pub action: &'static str,
}

impl LimitAdvice {
    /// Explains the counter of this name. Returns `None` for one that only another release has.
    #[must_use]
    pub fn of(counter: &str) -> Option<Self> {
        let (meaning, action) = match counter.strip_prefix("limit_")? {
            "messages_evicted" => (
                "the retention is full, so the oldest messages make room",
                "none; raise --limit messages-max only if followers report gaps",
            ),
            "bytes_evicted" => (
                "the retention is full, so the oldest messages make room",
                "none; raise --limit retained-bytes-max only if followers report gaps",
            ),
            "in_flight_held_up" => (
                "a sender waited for acknowledgements, which is normal in a fast stream",
                "none; if senders are too slow, gossip status names any slow peer",
            ),
            "in_flight_evicted" => (
                "a message was evicted before a neighbour acknowledged it, which may leave a gap there",
                "check that neighbour and its link, or raise --limit messages-max and retained-bytes-max",
            ),
            "text_refused" => (
                "a message was too long, and its sender got an error",
                "split it, or raise --limit text-bytes-max on all nodes",
            ),
            "paths_dropped" => (
                "some paths of a message were not recorded; delivery is not affected",
                "none; raise --limit paths-max to see them all",
            ),
            "paths_cut" => (
                "a long path was recorded without its middle; delivery is not affected",
                "none; raise --limit path-nodes-max to see whole paths",
            ),
            "ranges_refused" => (
                "offers of missing messages had to wait",
                "none; raise --limit id-ranges-max if catching up is slow",
            ),
            "neighbours_refused" => (
                "a link was refused, because the node has too many",
                "raise --limit neighbours-max if the node needs that link",
            ),
            "repair_replies_cut" => (
                "a peer asked for more than is sent at once; with repair on, it gets the rest later",
                "none; if that is too slow, raise --limit repair-replies-max, or repair-reply-bytes-max for a pull",
            ),
            "sessions_refused" => (
                "a handshake was refused, and the peer will try again",
                "none, unless it lasts: look for a peer that keeps restarting, or raise --limit contacts-max",
            ),
            "waiting_dropped" => (
                "frames were dropped while a handshake was pending; with repair on, no message is lost",
                "none, unless it lasts: check the link to that peer",
            ),
            "control_dropped" => (
                "a burst of control frames or of a strategy's actions was cut short; with repair on, no message is lost",
                "none, unless it lasts: check whether the node is overloaded",
            ),
            "contacts_dropped" => (
                "the node forgot a peer that is not a neighbour, which is normal in a large network",
                "none",
            ),
            "delayed_dropped" => (
                "an injected delay held too many datagrams, so further ones were lost",
                "raise --limit delayed-datagrams-max if the fault should lose none",
            ),
            "aggregations_refused" => (
                "too many aggregations ran at once, so the node took no part in one",
                "run fewer at once, or raise --limit aggregations-max",
            ),
            "connections_refused" => (
                "the control port was full, so a command had to retry",
                "run fewer commands at once, or raise --limit control-connections-max",
            ),
            _ => return None,
        };
        Some(Self { meaning, action })
    }
}

#[cfg(test)]
mod tests {
    use gossip_protocol::Counters;

    use super::*;

    #[test]
    fn every_limit_is_explained() {
        let names = Counters::default().list().into_iter().map(|(name, _)| name);
        let limits = Vec::from_iter(names.filter(|name| name.starts_with("limit_")));

        assert!(limits.contains(&"limit_messages_evicted"));
        for name in limits {
            assert!(LimitAdvice::of(name).is_some(), "{name}");
        }
    }
}
