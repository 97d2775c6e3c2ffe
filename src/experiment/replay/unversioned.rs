//! Reads the output of `trace-message --json` as release d697a66 wrote it.

use serde_json::{Value, json};

/// Parses a trace file of d697a66 and adds the fields that `simulate --replay` needs.
///
/// Returns `None` for a file of a later release, and fails on a JSON syntax error. Values of the
/// wrong type are left for the caller to report.
pub(super) fn upgrade(text: &str) -> serde_json::Result<Option<Value>> {
    let mut document: Value = serde_json::from_str(text)?;
    // Every later release writes a format version.
    if document.get("format").is_some() {
        return Ok(None);
    }

    for trace in objects(&mut document, "traces") {
        let origin = trace["origin"].clone();
        for node in objects(trace, "nodes").filter(|node| node.get("has").is_none()) {
            node["has"] = json!(has_message(node, &origin));
        }
        for link in objects(trace, "links") {
            if let (Some(u), Some(v)) = (link.get("u"), link.get("v")) {
                link["nodes"] = json!([u, v]);
            }
        }
    }

    Ok(Some(document))
}

/// d697a66 left ended nodes out of the coverage, except for the origin. They become `no`, which a
/// replay also leaves out, so that it reports the coverage that the file records.
fn has_message(node: &Value, origin: &Value) -> &'static str {
    if node["receipt"].is_object() || node["node"] == *origin {
        return "yes";
    }
    match node["lacks"].as_str() {
        Some("cut_off" | "unlinked" | "not_yet" | "down" | "removed") => "no",
        _ => "unknown",
    }
}

fn objects<'a>(parent: &'a mut Value, key: &str) -> impl Iterator<Item = &'a mut Value> {
    let items = parent.get_mut(key).and_then(Value::as_array_mut);
    items.into_iter().flatten().filter(|item| item.is_object())
}
