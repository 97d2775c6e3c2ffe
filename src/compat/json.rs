//! The JSON fields of release d697a66 that were renamed or dropped later.
//!
//! The table in [`fields`] drives both hooks: [`add_fields`] for a printed document and
//! [`add_to_schema`] for the schema. Two values cannot be derived from the current fields, so their
//! documents embed [`SimulationFields`] and [`TraceFields`].

use serde_json::{Value, json};

mod computed;
mod fields;

pub(crate) use computed::{SimulationFields, TraceFields};
use fields::{Field, OBJECTS, Source};

/// Adds the deprecated fields to a document, given the name of its type in the schema.
pub(crate) fn add_fields(name: &str, document: &mut Value) {
    for object in OBJECTS {
        for (_, path) in object.locations.iter().filter(|(document, _)| *document == name) {
            visit(document, path, &|value| {
                object.fields.iter().for_each(|field| add_field(field, value));
                if let Some(compute) = object.compute {
                    compute(value);
                }
            });
        }
    }
}

/// Calls `apply` on each object at a dotted path. An array stands for all of its items.
fn visit(value: &mut Value, path: &str, apply: &impl Fn(&mut Value)) {
    match value {
        Value::Array(items) => items.iter_mut().for_each(|item| visit(item, path, apply)),
        Value::Object(_) if path.is_empty() => apply(value),
        _ => {
            let (key, rest) = path.split_once('.').unwrap_or((path, ""));
            if let Some(child) = value.get_mut(key) {
                visit(child, rest, apply);
            }
        }
    }
}

fn add_field(field: &Field, object: &mut Value) {
    // An enum variant that lacks the successor never had the old field either.
    let Some(successor) = object.get(field.successor) else { return };
    object[field.name] = match field.source {
        Source::Renamed => successor.clone(),
        Source::Converted { convert, .. } => convert(successor),
        Source::Computed { .. } => return,
    };
}

/// Declares the deprecated fields. They are optional, so output stored by 577b404 stays valid.
pub(crate) fn add_to_schema(schema: &mut Value) {
    for object in OBJECTS {
        for variants in ["properties", "anyOf.properties", "oneOf.properties"] {
            visit(&mut schema["$defs"][object.name], variants, &|properties| {
                object.fields.iter().for_each(|field| declare(field, properties));
            });
        }
    }
}

fn declare(field: &Field, properties: &mut Value) {
    let (mut schema, meaning) = match (&field.source, properties.get(field.successor)) {
        (Source::Renamed, None) => return,
        (Source::Renamed, Some(successor)) => (successor.clone(), ""),
        (Source::Converted { schema, meaning, .. } | Source::Computed { schema, meaning }, _) => {
            (schema(), *meaning)
        }
    };
    let description = format!("Deprecated: use `{}`. {meaning}", field.successor);
    schema["description"] = json!(description.trim_end());
    schema["deprecated"] = json!(true);
    properties[field.name] = schema;
}
