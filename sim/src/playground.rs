//! The playground's engine, which turns a run into the events that the page draws. Not a stable
//! API.
//!
//! The playground is a web page that animates a network. Both the `gossip` program and the
//! WebAssembly build pass the page's JSON requests to [`Playground`]. Each request carries its
//! whole [`Run`], so the answer depends on nothing else. Simulations are cached only so that a
//! request can continue where the previous one ended. Any other request replays its run from the
//! start.

use std::collections::VecDeque;

use gossip_protocol::{StrategyChoice, strategy};
use serde::{Deserialize, Serialize};
use serde_json::json;

use crate::simulator::Violation;
use crate::simulator::experiment::script::ScriptError;
use crate::topology::{self, kind};

mod beliefs;
pub mod event;
mod experiment_file;
mod playback;
mod run;
mod shell_script;
#[cfg(test)]
mod tests;

use playback::Playback;
pub use run::{LINKS_MAX, NODES_MAX, Run, TopologyFile};

/// The longest request, in bytes.
pub const REQUEST_BYTES_MAX: usize = 1 << 20;
/// The most simulated time in one request, in microseconds.
const WINDOW_US_MAX: u64 = 10_000_000;
/// The simulations that are kept: enough for two pages with two panes each.
const PLAYBACKS_MAX: usize = 4;

/// Answers the page's requests.
#[derive(Debug)]
pub struct Playground {
    /// The run that a page starts with, unless its URL contains a run.
    first: Run,
    /// The cached simulations, most recently used first.
    playbacks: VecDeque<Playback>,
}

#[derive(Deserialize)]
#[serde(tag = "ask", rename_all = "kebab-case", deny_unknown_fields)]
enum Request {
    /// Asks for the initial run and for what the engine supports: strategies, topologies and
    /// rewinding.
    Hello {},
    /// Validates a run, and returns it with its defaults, layout, command and predicted coverage.
    Open { run: Run },
    /// Returns the events after `after` (or from the start) and up to `until`, in microseconds.
    Events { run: Run, after: Option<u64>, until: u64 },
    /// Returns the run as an experiment file.
    Experiment { run: Run },
    /// Returns the run as a shell script, given the time from which it is quiet.
    #[serde(rename_all = "kebab-case")]
    Script { run: Run, until_ms: u32 },
}

/// Why a request is refused.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// It exceeds [`REQUEST_BYTES_MAX`].
    #[error("the run is larger than {REQUEST_BYTES_MAX} bytes")]
    TooLarge,
    /// It is not the JSON that was expected.
    #[error("invalid value: {0}")]
    Json(#[from] serde_json::Error),
    /// A field is out of range.
    #[error("{0}")]
    Invalid(String),
    /// The graph cannot be built.
    #[error("cannot build the topology: {0}")]
    Topology(#[from] topology::Error),
    /// The actions are invalid.
    #[error(transparent)]
    Script(#[from] ScriptError),
    /// The protocol has a bug.
    #[error("the protocol broke an invariant, which is a bug: {0}")]
    Violation(#[from] Violation),
}

impl Default for Playground {
    fn default() -> Self {
        Self { first: Run::introductory(), playbacks: VecDeque::new() }
    }
}

impl Playground {
    /// Creates a playground whose pages start with `first`.
    ///
    /// # Errors
    ///
    /// Fails if the run is invalid or exceeds a limit.
    pub fn new(first: Run) -> Result<Self, Error> {
        first.graph()?;
        Ok(Self { first, playbacks: VecDeque::new() })
    }

    /// Answers a request. The answer is a JSON object, whose only key is `error` if it failed.
    pub fn answer(&mut self, request: &[u8]) -> String {
        self.try_answer(request).unwrap_or_else(|it| json!({ "error": it.to_string() }).to_string())
    }

    fn try_answer(&mut self, request: &[u8]) -> Result<String, Error> {
        if request.len() > REQUEST_BYTES_MAX {
            return Err(Error::TooLarge);
        }

        let answer = match serde_json::from_slice(request)? {
            Request::Hello {} => json!({
                "canRewind": true,
                "run": self.first,
                "strategies": strategy_names(),
                "forms": strategy_forms(),
                "topologies": kind::ALL.iter().map(|entry| entry.name).collect::<Vec<_>>(),
            }),
            Request::Open { run } => {
                let run = run.upgraded()?;
                let graph = run.graph()?;
                let theory = run.predicted_coverage(&graph)?;
                json!({
                    "layout": run.layout(&graph),
                    "command": run.with_rounds()?.command(),
                    "theory": theory.map(|it| json!({ "coverage": it.value, "source": it.source })),
                    "run": run,
                })
            }
            Request::Events { run, after, until } => {
                return self.events(run.upgraded()?.with_rounds()?, after, until);
            }
            Request::Experiment { run } => {
                json!({ "text": experiment_file::text(&run.upgraded()?.with_rounds()?)? })
            }
            Request::Script { run, until_ms } => {
                json!({ "text": shell_script::text(&run.upgraded()?.with_rounds()?, until_ms)? })
            }
        };
        Ok(answer.to_string())
    }

    fn events(&mut self, run: Run, after: Option<u64>, until: u64) -> Result<String, Error> {
        if until.checked_sub(after.unwrap_or(0)).is_none_or(|window| window > WINDOW_US_MAX) {
            return Err(Error::Invalid("invalid period of events".into()));
        }
        let kept = self.playbacks.iter().position(|it| it.continues(&run, after));
        let mut playback = match kept.and_then(|index| self.playbacks.remove(index)) {
            Some(playback) => playback,
            None => Playback::replayed(run, after)?,
        };
        let batch = serde_json::to_string(&playback.play(until)?)?;
        self.playbacks.push_front(playback);
        self.playbacks.truncate(PLAYBACKS_MAX);
        Ok(batch)
    }
}

/// Each strategy's name, summary and parameters, from which the page builds its controls.
#[doc(hidden)]
#[must_use]
pub fn strategy_forms() -> impl Serialize {
    let form = |it: StrategyChoice| {
        let name = it.name();
        let summary = it.summary();
        let fields = it.fields();
        json!({ "name": name, "summary": summary, "fields": fields })
    };
    strategy::all().map(form).collect::<Vec<_>>()
}

/// The names of the strategies that this program has.
#[must_use]
pub fn strategy_names() -> Vec<&'static str> {
    strategy::all().map(|choice| choice.name()).collect()
}
