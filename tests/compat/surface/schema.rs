//! Compares the JSON Schema and the OpenAPI document with those of a release. They also describe
//! the fields, parameters and statuses that no step of the script produces.

use std::fs;
use std::path::Path;

use serde_json::{Value, json};

use crate::harness::Lab;

/// The documents of this build, by file name. The script must have run in `lab`.
fn documents(lab: &Lab) -> [(&'static str, Value); 2] {
    [
        ("json.schema.json", gossip::cli::json_schema()),
        ("openapi.json", read(&lab.directory().join("openapi.json"))),
    ]
}

pub(super) fn record(lab: &Lab, release: &Path) {
    for (name, mut document) in documents(lab) {
        remove_prose(&mut document);
        fs::write(release.join(name), format!("{document}\n")).unwrap();
    }
}

/// Lists what this build's documents lack. Releases up to 0.1.2 recorded none.
pub(super) fn breaking_changes(lab: &Lab, release: &Path) -> Vec<String> {
    if !release.join("openapi.json").exists() {
        return Vec::new();
    }
    let compare = |(name, now)| changes(name, &narrow_tags(read(&release.join(name))), &now);
    documents(lab).into_iter().flat_map(compare).collect()
}

/// Release 0.1.3 described the answer of `PATCH /v1/tags` as that of any of eight commands. This
/// leaves the one that the route returned.
fn narrow_tags(mut document: Value) -> Value {
    if let Some(Value::Object(answer)) = document.pointer_mut("/components/schemas/NodeChanged")
        && let Some(Value::Array(variants)) = answer.remove("anyOf")
    {
        let tags = variants.iter().find_map(|variant| variant["properties"].get("tags"));
        answer["properties"]["tags"] = tags.unwrap().clone();
        answer["required"].as_array_mut().unwrap().push("tags".into());
    }
    document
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
