//! The OpenAPI 3.1 description of the HTTP API.
//!
//! Each submodule describes the routes of one subject and their schemas; `operation` has the parts that
//! they share, and `common` adds what applies to many routes.

mod access;
mod applications;
mod catalog;
mod common;
mod counters;
mod events;
mod gluster;
mod history;
mod moments;
mod nomad;
mod operation;
mod pool;
mod servers;
mod snapshot;
mod state;
mod status;
mod webhooks;

use serde_json::{Value, json};

/// The description of every route, as `/v1/openapi.json` returns it.
pub fn openapi() -> Value {
    let mut description = describe();
    let paths = description["paths"].as_object_mut().into_iter().flatten();
    for (path, methods) in paths {
        for (method, operation) in methods.as_object_mut().into_iter().flatten() {
            common::complete(path, method, operation);
        }
    }
    description
}

fn describe() -> Value {
    json!({
        "openapi": "3.1.0",
        "info": {
            "title": "tidings",
            "version": env!("CARGO_PKG_VERSION"),
            "description": "One ordered, durable, replayable timeline of cluster events.",
            "license": { "name": "MIT OR Apache-2.0" },
        },
        "security": [{ "NomadToken": [] }, { "Bearer": [] }],
        "paths": merged([
            events::paths(),
            history::paths(),
            moments::paths(),
            state::paths(),
            nomad::paths(),
            pool::paths(),
            gluster::paths(),
            catalog::paths(),
            webhooks::paths(),
            counters::paths(),
            servers::paths(),
            snapshot::paths(),
            applications::paths(),
            access::paths(),
            status::paths(),
        ]),
        "components": {
            "securitySchemes": {
                "NomadToken": { "type": "apiKey", "in": "header", "name": "X-Nomad-Token" },
                "Bearer": { "type": "http", "scheme": "bearer" },
            },
            "schemas": merged([
                operation::schemas(),
                events::schemas(),
                history::schemas(),
                moments::schemas(),
                state::schemas(),
                pool::schemas(),
                gluster::schemas(),
                catalog::schemas(),
                webhooks::schemas(),
                counters::schemas(),
                servers::schemas(),
                snapshot::schemas(),
                applications::schemas(),
                access::schemas(),
                status::schemas(),
            ]),
        },
    })
}

/// One object with the properties of all `objects`.
fn merged(objects: impl IntoIterator<Item = Value>) -> Value {
    let objects = objects.into_iter().filter_map(|object| match object {
        Value::Object(properties) => Some(properties),
        _ => None,
    });
    Value::Object(objects.flatten().collect())
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn references_resolve_and_operations_are_complete() {
        let description = openapi();
        let schemas = description["components"]["schemas"]
            .as_object()
            .unwrap()
            .clone();
        let text = description.to_string();
        for reference in text.split("\"#/components/schemas/").skip(1) {
            let name = reference.split('"').next().unwrap();
            assert!(schemas.contains_key(name), "{name}");
        }
        let mut ids = BTreeSet::new();
        for (path, methods) in description["paths"].as_object().unwrap() {
            for (method, operation) in methods.as_object().unwrap() {
                assert!(ids.insert(operation["operationId"].as_str().unwrap().to_owned()));
                assert!(operation["summary"].is_string(), "{method} {path}");
                let responses = operation["responses"].as_object().unwrap();
                assert!(
                    responses
                        .keys()
                        .any(|status| status.starts_with(['1', '2']))
                );
                let described: BTreeSet<&str> = operation["parameters"]
                    .as_array()
                    .into_iter()
                    .flatten()
                    .filter(|parameter| parameter["in"] == "path")
                    .map(|parameter| parameter["name"].as_str().unwrap())
                    .collect();
                let in_path: BTreeSet<&str> = path
                    .split('/')
                    .filter_map(|part| part.strip_prefix('{')?.strip_suffix('}'))
                    .collect();
                assert_eq!(described, in_path, "{method} {path}");
            }
        }
    }
}
