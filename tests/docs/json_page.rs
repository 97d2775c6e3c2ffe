//! Generates `docs/reference/json.md` and `docs/reference/json.schema.json`, and checks the schema's conventions.
//!
//! Both are derived from the program's JSON Schema. Its top-level `anyOf` lists the documents that
//! commands print, and `$defs` has the named types. A Rust enum appears as a list of alternatives,
//! in which a `const` field is the tag that identifies the variant.

use std::collections::{BTreeMap, BTreeSet};

use gossip::internals::json_schema;
use serde_json::{Value, json};

use crate::generated;

/// The keys and values of an object, or nothing if the value is not an object.
fn entries(object: &Value) -> impl Iterator<Item = (&String, &Value)> {
    object.as_object().into_iter().flatten()
}

/// The schemas in `anyOf` and `oneOf`.
fn alternatives(schema: &Value) -> impl Iterator<Item = &Value> {
    ["anyOf", "oneOf"].into_iter().filter_map(|key| schema[key].as_array()).flatten()
}

/// The name of the type that a schema refers to.
fn ref_name(schema: &Value) -> Option<&str> {
    schema["$ref"].as_str()?.rsplit('/').next()
}

/// The names in a schema's `type`, which is either one name or a list of names.
fn types(schema: &Value) -> impl Iterator<Item = &str> {
    let several = schema["type"].as_array().into_iter().flatten();
    several.chain([&schema["type"]]).filter_map(Value::as_str)
}

fn description(schema: &Value) -> &str {
    schema["description"].as_str().unwrap_or_default()
}

#[test]
fn json_docs_are_up_to_date() {
    let schema = json_schema();
    let document_row = |document: &Value| {
        format!("| {} | `{}` |\n", document["title"].as_str().unwrap(), ref_name(document).unwrap())
    };
    let rows: String = alternatives(&schema).map(document_row).collect();
    let head = "\n## Documents\n\n| Command | Prints |\n|---|---|";
    generated::assert_up_to_date("docs/reference/json.md", &format!("{head}\n{rows}"));

    // One line per type keeps the file short, and a diff still shows which type changed.
    let schema_line = |(name, value): (&String, &Value)| format!("\"{name}\": {value}");
    let head: Vec<String> =
        entries(&schema).filter(|(name, _)| *name != "$defs").map(schema_line).collect();
    let types: Vec<String> = entries(&schema["$defs"]).map(schema_line).collect();
    let text = format!("{{\n{},\n\"$defs\": {{\n{}\n}}\n}}\n", head.join(",\n"), types.join(",\n"));
    generated::assert_up_to_date("docs/reference/json.schema.json", &text);
}

/// The JSON type of a field's non-null values. It follows references, counts integers as numbers,
/// and takes the first of several alternatives.
fn json_type<'a>(definitions: &'a Value, schema: &'a Value) -> &'a str {
    match (ref_name(schema), types(schema).next()) {
        (Some(name), _) => json_type(definitions, &definitions[name]),
        (_, Some("integer")) => "number",
        (_, Some(name)) => name,
        _ => json_type(definitions, alternatives(schema).next().unwrap()),
    }
}

/// A field name must have the same JSON type wherever it occurs.
#[test]
fn field_names_have_one_type() {
    let definitions = &json_schema()["$defs"];
    let mut types_by_field: BTreeMap<&str, BTreeSet<&str>> = BTreeMap::new();
    // `docs/reference/json.md` exempts these two types, whose keys name metrics and parameters.
    let exempt = ["Figures", "Topology"];
    for (_, schema) in entries(definitions).filter(|(name, _)| !exempt.contains(&name.as_str())) {
        let variants = alternatives(schema).chain([schema]);
        let fields = variants.flat_map(|variant| entries(&variant["properties"]));
        for (field_name, field) in fields {
            types_by_field.entry(field_name).or_default().insert(json_type(definitions, field));
        }
    }
    // The search must have found the fields. No type may declare `format`, which every document has
    // for its format version.
    assert!(types_by_field.len() > 200 && !types_by_field.contains_key("format"));
    types_by_field.retain(|_, kinds| kinds.len() > 1);
    assert!(types_by_field.is_empty(), "{types_by_field:?}");
}

/// Returns the path of every field in `schema` that lacks a description.
fn undescribed(path: &str, schema: &Value) -> Vec<String> {
    let mut found = Vec::new();
    for (name, field) in entries(&schema["properties"]) {
        let path = format!("{path}.{name}");
        // The tag of an enum variant is explained by the variant's description.
        let is_described_tag = field.get("const").is_some() && !description(schema).is_empty();
        found.extend(undescribed(&path, field));
        if description(field).is_empty() && !is_described_tag {
            found.push(path);
        }
    }
    // Also search the schemas that are nested in this one.
    let lists = ["allOf", "prefixItems"].into_iter().filter_map(|key| schema[key].as_array());
    let inline = ["items", "additionalProperties"].into_iter().filter_map(|key| schema.get(key));
    for child in alternatives(schema).chain(lists.flatten()).chain(inline) {
        found.extend(undescribed(path, child));
    }
    found
}

#[test]
fn every_field_has_a_description() {
    let schema = json_schema();
    let mut missing = undescribed("", &schema);
    missing.extend(entries(&schema["$defs"]).flat_map(|(name, schema)| undescribed(name, schema)));
    assert!(missing.is_empty(), "these fields need a doc comment: {missing:#?}");
}

#[test]
fn finds_missing_descriptions() {
    let schema = json!({
        "properties": { "a": { "description": "Described." }, "b": {} },
        "oneOf": [{ "description": "Variant.", "properties": { "tag": { "const": 1 }, "c": {} } }],
    });
    assert_eq!(undescribed("T", &schema), ["T.b", "T.c"]);
}
