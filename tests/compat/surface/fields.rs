//! The paths and types in JSON documents, and which changes to them break a reader.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

/// Maps a path such as `$.nodes[].pid` to the types seen there, separated by spaces. A null and
/// the items of an empty array have a path but no type.
#[derive(Default, Serialize, Deserialize)]
pub(super) struct Fields(BTreeMap<String, String>);

impl Fields {
    /// Records the paths and types in a document.
    pub(super) fn add(&mut self, document: &Value) {
        self.visit("$", document);
    }

    /// Describes each recorded path that `now` lacks, or has with a new type.
    pub(super) fn breaking_changes(&self, now: &Self) -> impl Iterator<Item = String> {
        self.0.iter().filter_map(|(path, old_types)| {
            if let Some(types) = now.0.get(path) {
                // A path that had no type may take any.
                if old_types.is_empty() {
                    return None;
                }
                let new_type = types.split_whitespace().find(|name| !old_types.contains(name))?;
                return Some(format!("{path} is {new_type}, was {old_types}"));
            }
            // The path is missing. Report it only if its parent still has a type. Otherwise the
            // parent is either missing too, and is reported instead, or is null or an item of an
            // empty array, which says nothing about its fields.
            let parent = path.strip_suffix("[]").or_else(|| Some(path.rsplit_once('.')?.0))?;
            let parent_has_type = now.0.get(parent).is_some_and(|types| !types.is_empty());
            parent_has_type.then(|| format!("{path} is missing"))
        })
    }

    /// Keeps the paths that `other` has too, with the types of both.
    pub(super) fn intersect(&mut self, other: &Self) {
        self.0.retain(|path, types| {
            let Some(other_types) = other.0.get(path) else { return false };
            merge_types(types, other_types);
            true
        });
    }

    /// Records the type of `value` at `path`, and recursively the types of its contents.
    fn visit(&mut self, path: &str, value: &Value) {
        let type_name = match value {
            Value::Null => "",
            Value::Bool(_) => "boolean",
            Value::Number(_) => "number",
            Value::String(_) => "string",
            Value::Array(items) => {
                let path = format!("{path}[]");
                items.iter().for_each(|item| self.visit(&path, item));
                self.0.entry(path).or_default();
                "array"
            }
            Value::Object(fields) => {
                fields.iter().for_each(|(key, item)| self.visit(&format!("{path}.{key}"), item));
                "object"
            }
        };
        merge_types(self.0.entry(path.to_owned()).or_default(), type_name);
    }
}

/// Adds the types in `more` to `types`. Both are lists separated by spaces.
fn merge_types(types: &mut String, more: &str) {
    let all: BTreeSet<_> = types.split_whitespace().chain(more.split_whitespace()).collect();
    *types = Vec::from_iter(all).join(" ");
}

/// The breaking changes from one document to another.
fn compare(was: Value, now: Value) -> Vec<String> {
    let (mut old, mut new) = (Fields::default(), Fields::default());
    old.add(&was);
    new.add(&now);
    old.breaking_changes(&new).collect()
}

#[test]
fn detects_removed_and_retyped_fields() {
    let was = json!({"a": {"b": 1}, "c": [{"d": 1, "e": null}]});
    let now = json!({"c": [{"d": 1}, {"d": "1"}]});
    let expected = ["$.a is missing", "$.c[].d is string, was number", "$.c[].e is missing"];
    assert_eq!(compare(was, now), expected);
}

#[test]
fn additions_and_nulls_are_compatible() {
    let was = json!({"a": {"b": 1}, "c": [{"d": 1}], "e": null});
    let now = json!({"a": null, "c": [], "e": 1, "f": true});
    assert_eq!(compare(was, now), [""; 0]);
}
