//! Derives the OpenAPI document, and compares it and its Markdown page with the committed files.

use std::collections::BTreeSet;
use std::{env, fs};

use serde_json::Value;
use tidings_text::markdown_tables::repeated_percent;

use crate::openapi::{Api, reference};

fn document() -> Value {
    let mut api = Api::default();
    for describe in [
        crate::access::describe,
        crate::catalog::describe,
        crate::cluster::describe,
        crate::counters::describe,
        crate::deliveries::describe,
        crate::erasures::describe,
        crate::events::describe,
        crate::gluster::describe,
        crate::history::describe,
        crate::inboxes::describe,
        crate::incidents::describe,
        crate::nomad::describe,
        crate::pool::describe,
        crate::reporters::describe,
        crate::state::describe,
        crate::status::describe,
        crate::webhooks::describe,
    ] {
        describe(&mut api);
    }
    api.into_document()
}

#[test]
fn committed_files_match_the_types() {
    let document = document();
    for (file, derived) in [
        ("openapi.json", format!("{document:#}\n")),
        (
            "../../../docs/reference/http-reference.md",
            reference::render(&document),
        ),
    ] {
        let path = format!("{}/{file}", env!("CARGO_MANIFEST_DIR"));
        // Writing an unchanged `openapi.json` would make cargo compile nearly all crates again.
        let is_current = fs::read_to_string(&path).is_ok_and(|text| text == derived);
        if !is_current && env::var_os("TIDINGS_WRITE_REFERENCE").is_some() {
            fs::write(&path, &derived).unwrap();
        }
        assert!(
            fs::read_to_string(path).unwrap() == derived,
            "{file} is outdated: run `cargo xtask generate`"
        );
    }
}

#[test]
fn page_explains_shared_parameters_and_errors_once() {
    let page = reference::render(&document());
    for text in [
        "The time zone of times without one",
        "There is no such inbox (no_inbox), or no such delivery",
    ] {
        assert_eq!(page.matches(text).count(), 1, "{text}");
    }
    // Parameters in the path, successful responses and very short rows repeat.
    let percent = repeated_percent(&page);
    assert!(percent < 8, "{percent} % of the words are in repeated rows");
}

#[test]
fn references_resolve_and_operations_are_complete() {
    let document = document();
    let schemas = document["components"]["schemas"].as_object().unwrap();
    let text = document.to_string();
    for reference in text.split("\"#/components/schemas/").skip(1) {
        let name = reference.split('"').next().unwrap();
        assert!(schemas.contains_key(name), "{name}");
    }
    for name in schemas.keys() {
        assert!(
            !name.ends_with(char::is_numeric),
            "two types have one name: {name}"
        );
    }
    let mut ids = BTreeSet::new();
    for (path, methods) in document["paths"].as_object().unwrap() {
        for (method, operation) in methods.as_object().unwrap() {
            assert!(ids.insert(operation["operationId"].as_str().unwrap()));
            assert!(operation["summary"].is_string(), "{method} {path}");
            let mut statuses = operation["responses"].as_object().unwrap().keys();
            assert!(
                statuses.any(|status| status.starts_with(['1', '2'])),
                "{method} {path}"
            );
            let described: BTreeSet<&str> =
                (operation["parameters"].as_array().into_iter().flatten())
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
