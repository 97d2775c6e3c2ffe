//! Writes a run as an experiment file for `gossip run-experiment`.

use serde_json::{Value, json};

use super::{Error, Run};
use crate::simulator::experiment::script;

/// How long the experiment may continue after its last action, in milliseconds.
const SETTLE_MS: u32 = 60_000;

/// Returns the TOML text.
pub(super) fn text(run: &Run) -> Result<String, Error> {
    // Building the graph validates the run.
    run.graph()?;
    let has_messages = script::message_count(&run.actions) > 0;
    let Some(last) = run.actions.last().filter(|_| has_messages) else {
        return Err(Error::Invalid("send a message first; an experiment measures them".into()));
    };

    let mut keys = vec![
        ("title", json!("Playground run")),
        ("topology", json!(run.topology_text())),
        ("num-nodes", json!(run.nodes)),
        ("delay", json!(format!("{}ms", run.delay_ms))),
    ];
    keys.extend(run.options().into_iter().map(|(name, value)| (name, json!(value))));
    // Stated even if it is the default, so that the file does not depend on that.
    keys.extend(run.healing.then(|| ("overlay", json!("healing"))));
    keys.extend([
        ("time-limit", json!(format!("{}ms", last.at_ms + SETTLE_MS))),
        ("seed", json!(run.seed()?)),
        ("seeds", json!(1)),
    ]);

    let mut text: String = keys.iter().map(|(key, value)| line(key, value)).collect();
    for step in &run.actions {
        text += "\n[[actions]]\n";
        let fields = serde_json::to_value(step)?;
        text.extend(fields.as_object().into_iter().flatten().map(|(key, value)| line(key, value)));
    }
    Ok(text)
}

/// Formats one TOML line. JSON's numbers, strings and lists are valid TOML, except that TOML
/// requires the DEL character to be escaped.
fn line(key: &str, value: &Value) -> String {
    format!("{key} = {}\n", value.to_string().replace('\u{7f}', r"\u007f"))
}
