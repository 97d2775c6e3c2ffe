//! Generates the OpenAPI document from the routes and their types.

use schemars::SchemaGenerator;
use schemars::generate::SchemaSettings;
use serde_json::{Value, json};

use super::route::{self, Content, Route};
use crate::api;

const FAILURES: [(&str, &str); 5] = [
    ("401", "The token is missing or wrong."),
    ("4XX", "The request is invalid or exceeds a limit. Nothing was sent."),
    ("503", "The node is stopping, held up, not caught up or short of members. Nothing was sent."),
    ("504", "A message was sent or may have been. `message_ids` has its id, if that is known."),
    ("507", "The node cannot write to its data directory. Nothing was sent."),
];

pub(super) fn document(routes: &[Route]) -> Value {
    let settings = SchemaSettings::draft2020_12()
        .with(|it| it.definitions_path = "/components/schemas".into());
    // A cursor is both, and is described as an input, which may leave out what is null.
    let mut inputs = settings.clone().into_generator();
    let mut outputs = settings.for_serialize().into_generator();

    let mut paths = json!({});
    let failure = content(&[route::json::<api::Failure>()], &mut outputs);
    for route in routes {
        let parameters = Value::from_iter(route.parameters.iter().map(|(it, text)| {
            json!({ "name": it.name, "in": "query", "description": text, "schema": (it.schema)() })
        }));
        let success = content(route.returns, &mut outputs);
        let mut operation = json!({
            "operationId": route.name,
            "summary": route.summary,
            "parameters": parameters,
            "responses": { "200": { "description": "Success.", "content": success } },
        });

        for (status, text) in FAILURES {
            operation["responses"][status] = json!({ "description": text, "content": failure });
        }
        if let Some((body, text)) = route.partial {
            let body = content(&[body], &mut outputs);
            operation["responses"]["504"] = json!({ "description": text, "content": body });
        }
        if let Some((body, is_required)) = route.takes {
            let body = content(&[body], &mut inputs);
            operation["requestBody"] = json!({ "required": is_required, "content": body });
        }
        paths[route.path][route.method.to_lowercase()] = operation;
    }

    let mut schemas = outputs.take_definitions(true);
    schemas.extend(inputs.take_definitions(true));
    schemas.values_mut().for_each(flatten_enum);
    json!({
        "openapi": "3.1.0",
        "info": { "title": "gossip", "version": env!("CARGO_PKG_VERSION") },
        "security": [{ "token": [] }],
        "paths": paths,
        "components": {
            "securitySchemes": { "token": { "type": "http", "scheme": "bearer" } },
            "schemas": schemas,
        },
    })
}

/// Turns a choice of constant strings into an `enum`. Generated clients accept only the first of such a choice.
fn flatten_enum(schema: &mut Value) {
    let Some(variants) = schema["oneOf"].as_array() else { return };
    let words: Option<Vec<_>> = variants.iter().map(|variant| variant["const"].as_str()).collect();
    let Some(words) = words else { return };

    let text = |schema: &Value| schema["description"].as_str().unwrap_or_default().to_owned();
    let meanings =
        words.iter().zip(variants).map(|(word, it)| format!("\n- `{word}`: {}", text(it)));
    let description = format!("{}\n{}", text(schema), String::from_iter(meanings));
    *schema = json!({ "type": "string", "enum": words, "description": description });
}

fn content(all: &[Content], generator: &mut SchemaGenerator) -> Value {
    all.iter().map(|(name, schema)| (*name, json!({ "schema": schema(generator) }))).collect()
}
