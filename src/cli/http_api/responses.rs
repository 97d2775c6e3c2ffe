//! Counts the API's responses for `/metrics`, and warns about refusals.
//!
//! A log shipper may drop a refused batch in silence, so the node has to show it.

use std::collections::BTreeMap;
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use gossip_node::http::{Rejection, Request};
use gossip_node::runtime::clock;
use gossip_protocol::{Monotonic, NodeId};

use super::reply::{OK, Refusal, Reply, Status};

const SERIES: &str = "gossip_api_responses_total";
/// How often one route and status is logged.
const WARNING_INTERVAL: Duration = Duration::from_secs(60);

/// A process serves one API, and its metrics endpoint starts first.
static RESPONSES: Mutex<BTreeMap<Kind, Tally>> = Mutex::new(BTreeMap::new());

/// The method and path of a route.
type RouteName = (&'static str, &'static str);

/// The labels of a series. They never come from a request, which bounds their number.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Kind {
    route: RouteName,
    status: u16,
}

#[derive(Default)]
struct Tally {
    count: u64,
    /// The time of the last warning, and the count at that time.
    warned: Option<(Monotonic, u64)>,
}

/// Records the response that `answer` stands for.
pub(super) fn record(request: &Request, answer: &Result<Reply, Refusal>) {
    let route = match super::find_route(request) {
        Some(route) => (route.method, route.path),
        None => unknown_route(request.method == "POST"),
    };
    match answer {
        Ok(Reply::Partial { cause, .. }) => {
            add(route, Status::UNCERTAIN.line, || {
                format!("only a part of the batch is confirmed: {cause}")
            });
        }
        // A response that has begun keeps its status, even if it breaks off.
        Err(Refusal(status, error)) if !request.has_responded() => add(route, status.line, || {
            let failure = error.document();
            format!("{}: {}", failure.error, failure.why)
        }),
        _ => add(route, OK, String::new),
    }
}

/// Records a refusal by the server itself, which knows no route.
pub(super) fn record_rejection(Rejection { status, why, is_post }: Rejection<'_>) {
    add(unknown_route(is_post), status, || why.into());
}

/// Stands for the requests without a known route. Posts count apart, because each may lose messages.
fn unknown_route(is_post: bool) -> RouteName {
    (if is_post { "POST" } else { "other" }, "other")
}

/// The counts in the Prometheus text format.
pub(crate) fn series(node: NodeId) -> String {
    let mut text = format!(
        "# HELP {SERIES} Responses of the HTTP API, by route and status.\n# TYPE {SERIES} counter\n"
    );
    for (kind, tally) in RESPONSES.lock().unwrap_or_else(PoisonError::into_inner).iter() {
        let Kind { route: (method, path), status } = kind;
        let labels = format!(r#"node="{node}",method="{method}",route="{path}",status="{status}""#);
        text += &format!("{SERIES}{{{labels}}} {}\n", tally.count);
    }
    text
}

fn add(route: RouteName, status_line: &str, cause: impl FnOnce() -> String) {
    let status = status_line[..3].parse().expect("a status line begins with its code");
    let kind = Kind { route, status };

    let mut responses = RESPONSES.lock().unwrap_or_else(PoisonError::into_inner);
    let tally = responses.entry(kind).or_default();
    tally.count += 1;
    if status < 400 {
        return;
    }
    let Some(count) = tally.take_unreported(clock::monotonic()) else { return };
    drop(responses);

    // The errors with these statuses may quote the request, and so a token or a payload.
    let cause = match status {
        400 | 422 => "the request, a parameter or the body is invalid".into(),
        404 => "there is no such route".into(),
        _ => cause(),
    };
    let (method, route) = route;
    tracing::warn!(method, route, status, count, "an API request failed: {cause}");
}

impl Tally {
    /// If a warning is due, returns the number of responses since the last one.
    fn take_unreported(&mut self, now: Monotonic) -> Option<u64> {
        let reported = match self.warned {
            Some((at, _)) if now < at + WARNING_INTERVAL => return None,
            Some((_, count)) => count,
            None => 0,
        };
        self.warned = Some((now, self.count));
        Some(self.count - reported)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_warning_covers_the_responses_since_the_last() {
        let mut tally = Tally::default();
        let warnings = [0, 1, 59, 60, 61, 500].map(|seconds| {
            tally.count += 1;
            tally.take_unreported(Monotonic(0) + Duration::from_secs(seconds))
        });
        assert_eq!(warnings, [Some(1), None, None, Some(3), None, Some(2)]);
    }
}
