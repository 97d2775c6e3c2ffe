//! Where a subscription ends: the value of `--until`, and of `until=` over HTTP.

use gossip_node::runtime::clock;
use gossip_protocol::EndAt;

use super::beginning::{self, ParseError};

/// Parses `now`, a time of `--from` even if it is in the future, or a delay such as `+10min`.
pub(crate) fn parse(text: &str) -> Result<EndAt, String> {
    if text == "now" {
        return Ok(EndAt::Now);
    }
    if let Some(delay) = text.strip_prefix('+').and_then(beginning::length) {
        return Ok(EndAt::Time(clock::now().wall + delay));
    }

    beginning::past_or_future(text).map(EndAt::Time).map_err(|error| match error {
        ParseError::Syntax => "expected now, or a time such as 2h (ago), +10min, \
                               '2027-01-08 14:30', 2027-01-08T13:30:00Z or @1799415000"
            .into(),
        error => error.to_string(),
    })
}

#[cfg(test)]
mod tests {
    use gossip_protocol::Wall;

    use super::*;

    #[test]
    fn an_end_may_be_in_the_future() {
        let is_ahead = |text| matches!(parse(text), Ok(EndAt::Time(it)) if it > clock::now().wall);
        assert!(is_ahead("+1h30m") && is_ahead("2200-01-01T00:00:00Z"));
        assert!(!is_ahead("1h") && !is_ahead("-1h"));
        assert_eq!(parse("@5"), Ok(EndAt::Time(Wall(5_000_000_000))));
        assert_eq!(parse("now"), Ok(EndAt::Now));

        for text in ["", "+", "+-1h", "+1h ago", "start", "retained", "5"] {
            assert!(parse(text).is_err(), "{text}");
        }
    }
}
