//! Generates `docs/json.md` and `docs/json.schema.json`, and checks the schema's conventions.
//!
//! Both are derived from the program's JSON Schema. Its top-level `anyOf` lists the documents that
//! commands print, and `$defs` has the named types. A Rust enum appears as a list of alternatives,
//! in which a `const` field is the tag that identifies the variant.

use std::collections::{BTreeMap, BTreeSet};

use gossip::cli::json_schema;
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

fn is_deprecated(field: &Value) -> bool {
    field["deprecated"] == true
}

/// Describes a type in words, such as `list of integer or null`.
fn describe_type(schema: &Value) -> String {
    if let Some(name) = ref_name(schema) {
        return format!("[{name}](#{})", name.to_lowercase());
    }
    if let Some(only) = schema.get("const") {
        return format!("`{only}`");
    }
    // Describes the items of a list or map. Parentheses distinguish `list of (integer or null)`
    // from `list of integer or null`.
    let describe_nested = |schema: &Value| match describe_type(schema) {
        text if text.contains(" or ") && !text.starts_with("list of (") => {
            format!("({text})")
        }
        text => text,
    };
    let describe_named = |name: &str| match (name, schema.get("prefixItems")) {
        ("array", Some(items)) => format!("pair of {}", describe_nested(&items[0])),
        ("array", None) => format!("list of {}", describe_nested(&schema["items"])),
        ("object", _) => format!("{} by name", describe_nested(&schema["additionalProperties"])),
        _ => name.to_owned(),
    };
    types(schema)
        .map(describe_named)
        .chain(alternatives(schema).map(describe_type))
        .collect::<Vec<_>>()
        .join(" or ")
}

/// The first paragraph of a description, without rustdoc syntax.
fn description(schema: &Value) -> String {
    let text = schema["description"].as_str().unwrap_or_default().split("\n\n").next().unwrap();
    let replacements = [
        ("\n", " "),
        ("`None`", "`null`"),
        ("(super::file)", ""),
        ("[`", "`"),
        ("`]", "`"),
        ("|", "\\|"),
    ];
    replacements.iter().fold(text.to_owned(), |text, (from, to)| text.replace(from, to))
}

/// The Markdown section for one named type. It has a table of fields for a struct and a table of
/// alternatives for an enum. A type with neither is described in one line.
fn section((name, schema): (&String, &Value)) -> String {
    let field_row = |(name, field): (&String, &Value)| {
        let is_required =
            schema["required"].as_array().is_some_and(|all| all.iter().any(|it| it == name));
        let optional_mark = if is_required || is_deprecated(field) { "" } else { " (optional)" };
        format!("| `{name}`{optional_mark} | {} | {} |\n", describe_type(field), description(field))
    };
    let alternative_row = |alternative: &Value| {
        let mut fields: Vec<_> = entries(&alternative["properties"]).collect();
        // List the tag, which is the constant field, first.
        fields.sort_by_key(|(_, field)| field.get("const").is_none());
        let fields = fields.iter().map(|(name, field)| {
            let note = match description(field).trim_end_matches('.') {
                "" => String::new(),
                text => format!(" ({text})"),
            };
            format!("`{name}`: {}{note}", describe_type(field))
        });
        // An alternative without fields is a constant, such as a string.
        let parts: Vec<String> =
            fields.chain(alternative.get("const").map(|_| describe_type(alternative))).collect();
        format!("| {} | {} |\n", parts.join("<br>"), description(alternative))
    };
    let tables: [(&str, String); 2] = [
        (
            "| Field | Type | Meaning |\n|---|---|---|",
            entries(&schema["properties"]).map(field_row).collect(),
        ),
        ("| One of | Meaning |\n|---|---|", alternatives(schema).map(alternative_row).collect()),
    ];
    let tables = tables.iter().filter(|(_, rows)| !rows.is_empty());
    let tables: String = tables.map(|(head, rows)| format!("\n{head}\n{rows}")).collect();
    let body =
        if tables.is_empty() { format!("Type: {}.\n", describe_type(schema)) } else { tables };
    format!("\n### {name}\n\n{}\n{body}", description(schema))
}

#[test]
fn json_docs_are_up_to_date() {
    let schema = json_schema();
    let document_row = |document: &Value| {
        format!("| {} | {} |\n", document["title"].as_str().unwrap(), describe_type(document))
    };
    let rows: String = alternatives(&schema).map(document_row).collect();
    let sections: String = entries(&schema["$defs"]).map(section).collect();
    let head = "\n## Documents\n\n| Command | Prints |\n|---|---|";
    generated::assert_up_to_date("docs/json.md", &format!("{head}\n{rows}\n## Types\n{sections}"));

    // One line per type keeps the file short, and a diff still shows which type changed.
    let schema_line = |(name, value): (&String, &Value)| format!("\"{name}\": {value}");
    let head: Vec<String> =
        entries(&schema).filter(|(name, _)| *name != "$defs").map(schema_line).collect();
    let types: Vec<String> = entries(&schema["$defs"]).map(schema_line).collect();
    let text = format!("{{\n{},\n\"$defs\": {{\n{}\n}}\n}}\n", head.join(",\n"), types.join(",\n"));
    generated::assert_up_to_date("docs/json.schema.json", &text);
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

/// A field name must have the same JSON type wherever it occurs, unless the field is deprecated.
#[test]
fn field_names_have_one_type() {
    let definitions = &json_schema()["$defs"];
    let mut types_by_field: BTreeMap<&str, BTreeSet<&str>> = BTreeMap::new();
    // `docs/json.md` exempts these two types, whose keys name metrics and parameters.
    let exempt = ["Figures", "Topology"];
    for (_, schema) in entries(definitions).filter(|(name, _)| !exempt.contains(&name.as_str())) {
        let variants = alternatives(schema).chain([schema]);
        let fields = variants.flat_map(|variant| entries(&variant["properties"]));
        for (field_name, field) in fields.filter(|(_, field)| !is_deprecated(field)) {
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
