//! Compares the JSON Schema and the OpenAPI document with those of the last release. They also describe
//! the fields, parameters and statuses that no step of the script produces.

use std::fs;
use std::path::Path;

use serde_json::{Value, json};

use super::releases;
use crate::harness::Lab;

/// The documents of this build, by file name. The script must have run in `lab`.
fn documents(lab: &Lab) -> [(&'static str, Value); 2] {
    [
        ("json.schema.json", gossip::internals::json_schema()),
        ("openapi.json", read(&lab.directory().join("openapi.json"))),
    ]
}

pub(super) fn record(lab: &Lab, directory: &Path) {
    for (name, mut document) in documents(lab) {
        remove_prose(&mut document);
        fs::write(directory.join(name), format!("{document}\n")).unwrap();
    }
}

/// Lists what this build's documents lack.
pub(super) fn breaking_changes(lab: &Lab) -> Vec<String> {
    let compare = |(name, now)| changes(name, &read(&releases().join(name)), &now);
    documents(lab).into_iter().flat_map(compare).collect()
}

fn read(path: &Path) -> Value {
    serde_json::from_slice(&fs::read(path).unwrap()).unwrap()
}

/// Removes the texts that may change. A property with such a name is an object, and stays.
fn remove_prose(value: &mut Value) {
    const PROSE: [&str; 4] = ["description", "summary", "title", "version"];
    match value {
        Value::Object(fields) => {
            fields.retain(|key, field| !(field.is_string() && PROSE.contains(&key.as_str())));
            fields.values_mut().for_each(remove_prose);
        }
        Value::Array(items) => items.iter_mut().for_each(remove_prose),
        _ => {}
    }
}

/// Lists the parts of `was` that are not in `now`. An array's items may come in any order.
fn changes(path: &str, was: &Value, now: &Value) -> Vec<String> {
    match (was, now) {
        (Value::Object(fields), Value::Object(_)) => fields
            .iter()
            .flat_map(|(key, field)| changes(&format!("{path}/{key}"), field, &now[key]))
            .collect(),
        // A list of types must not grow.
        (Value::Array(old_items), Value::Array(new_items)) if !path.ends_with("/type") => old_items
            .iter()
            .filter(|old| !new_items.iter().any(|new| changes(path, old, new).is_empty()))
            .map(|old| format!("{path} lacks {old}"))
            .collect(),
        _ if was == now => Vec::new(),
        _ => vec![format!("{path} is {now}, was {was}")],
    }
}

#[test]
fn only_additions_are_compatible() {
    let small = json!({"oneOf": [{"a": 1}]});
    let large = json!({"oneOf": [2, {"a": 1, "b": 1}], "c": 1});
    assert_eq!(changes("", &small, &large), [""; 0]);
    assert_eq!(changes("", &large, &small).len(), 3);
    let retyped = changes("", &json!({"type": ["null"]}), &json!({"type": ["null", "string"]}));
    assert_eq!(retyped.len(), 1);
}
