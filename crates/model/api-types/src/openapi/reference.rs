//! Renders the OpenAPI document as a Markdown page.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::Value;
use tidings_text::markdown_tables::{Row, SharedTables, anchor, table};

const INTRODUCTION: &str = "\
# HTTP reference

<!-- Generated from the types in tidings-api-types. To update it: cargo xtask generate -->

This page has the same content as `GET /v1/openapi.json`. [HTTP API](http-api.md) explains the concepts.

[Routes](#routes) · [Common parameters](#common-parameters) · [Shared responses](#shared-responses) · [Response headers](#response-headers) · [Types](#types) · [Error codes](#error-codes)

";
/// An error that more operations have is listed once, instead of with each of them.
const ERROR_REPEATS_MAX: usize = 12;

const FIELD_COLUMNS: &[&str] = &["field", "type", "meaning"];

/// The text of `docs/reference/http-reference.md`.
pub(crate) fn render(document: &Value) -> String {
    let operations: Vec<(String, &Value)> = entries(&document["paths"])
        .flat_map(|(path, methods)| {
            entries(methods).map(move |(method, operation)| {
                (format!("{} {path}", method.to_uppercase()), operation)
            })
        })
        .collect();
    let mut shared = BTreeMap::<(&str, String), usize>::new();
    let mut headers = BTreeSet::new();
    for (status, response) in operations
        .iter()
        .flat_map(|(_, it)| entries(&it["responses"]))
    {
        if status.starts_with(['4', '5']) {
            *shared.entry((status, description(response))).or_default() += 1;
        }
        headers.extend(entries(&response["headers"]).map(|(name, it)| (name, description(it))));
    }
    shared.retain(|_, count| *count > ERROR_REPEATS_MAX);

    let rows = operations
        .iter()
        .map(|(route, it)| (route.clone(), parameter_rows(it)));
    let columns = &["parameter", "in", "type", "meaning"];
    let parameters =
        SharedTables::new("Parameter", columns, rows.collect(), |row| row[1] != "path");
    let rows = operations.iter().map(|(route, operation)| {
        let own = entries(&operation["responses"])
            .filter(|(status, response)| !shared.contains_key(&(*status, description(response))));
        let rows: Vec<Row> = own.map(|(status, it)| response_row(status, it)).collect();
        (route.clone(), rows)
    });
    let columns = &["status", "body", "meaning"];
    let responses = SharedTables::new("Error", columns, rows.collect(), |row| {
        row[0].starts_with(['4', '5'])
    });

    let mut page = format!("{INTRODUCTION}## Routes\n\n");
    let overview = operations.iter().map(|(route, operation)| {
        let link = format!("[`{route}`](#{})", anchor(route));
        vec![link, markdown(&operation["summary"])]
    });
    page += &table(&["route", "purpose"], &overview.collect::<Vec<_>>());
    for (route, operation) in &operations {
        page += &format!("### `{route}`\n\n");
        page += &paragraph(&markdown(&operation["summary"]));
        page += &paragraph(&description(operation));
        page += &parameters.section(route);
        if let Some(body) = operation.get("requestBody") {
            page += &format!("Body: {}.\n\n{}", content_types(body), unnamed_types(body));
        }
        page += &responses.section(route);
        page.extend(entries(&operation["responses"]).map(|(_, it)| unnamed_types(it)));
    }

    page += "## Common parameters\n\nSeveral routes have these parameters. Each route links to those that it accepts.\n\n";
    page += &parameters.common();
    page += "## Shared responses\n\nMany routes can also have the errors of the first table. The errors below it apply to the routes that link to them.\n\n";
    let rows = shared
        .into_keys()
        .map(|(status, text)| vec![status.to_owned(), text]);
    page += &table(&["status", "meaning"], &rows.collect::<Vec<_>>());
    page += &responses.common();
    page += "## Response headers\n\n";
    let rows = headers
        .into_iter()
        .map(|(name, text)| vec![format!("`{name}`"), text]);
    page += &table(&["header", "meaning"], &rows.collect::<Vec<_>>());

    page += "## Types\n\n";
    let schemas = &document["components"]["schemas"];
    let rows = entries(schemas).map(|(name, it)| (name.to_owned(), field_rows(it)));
    let fields = SharedTables::new("Field", FIELD_COLUMNS, rows.collect(), |_| true);
    for (name, schema) in entries(schemas) {
        page += &format!("### `{name}`\n\n{}", paragraph(&description(schema)));
        page += &match fields.section(name) {
            fields if fields.is_empty() => format!("Value: {}.\n\n", type_name(schema)),
            fields => fields,
        };
        let variants = alternatives(schema).filter(|it| it.get("description").is_some());
        let rows = variants.map(|it| vec![type_name(it), description(it)]);
        page += &table(&["value", "meaning"], &rows.collect::<Vec<_>>());
    }

    page += &fields.common();

    page += "## Error codes\n\nA code that ends in `_invalid` names the parameter or object that is invalid.\n\n";
    let rows = items(&schemas["ErrorCode"]["x-codes"]).map(|it| {
        vec![
            literal(&it["code"]),
            it["status"].to_string(),
            description(it),
        ]
    });
    page += &table(&["code", "status", "meaning"], &rows.collect::<Vec<_>>());
    format!("{}\n", page.trim_end())
}

fn parameter_rows(operation: &Value) -> Vec<Row> {
    let rows = items(&operation["parameters"]).map(|parameter| {
        let schema = &parameter["schema"];
        vec![
            literal(&parameter["name"]),
            markdown(&parameter["in"]),
            type_name(schema),
            meaning(description(parameter), schema),
        ]
    });
    rows.collect()
}

fn response_row(status: &str, response: &Value) -> Row {
    let mut text = description(response);
    let headers = entries(&response["headers"]).map(|(name, _)| format!("`{name}`"));
    let headers = headers.collect::<Vec<_>>().join(", ");
    if !headers.is_empty() {
        text += &format!(" [Headers](#response-headers): {headers}.");
    }
    vec![status.to_owned(), content_types(response), text]
}

/// The fields of a body whose type has no name, with a table for each content type.
fn unnamed_types(body: &Value) -> String {
    let schemas = entries(&body["content"]).map(|(_, it)| &it["schema"]);
    schemas
        .map(|it| table(FIELD_COLUMNS, &field_rows(it)))
        .collect()
}

fn content_types(body: &Value) -> String {
    let types = entries(&body["content"]).map(|(media_type, content)| match media_type {
        "application/json" => type_name(&content["schema"]),
        other => format!("{} as `{other}`", type_name(&content["schema"])),
    });
    types.collect::<Vec<_>>().join("; ")
}

fn field_rows(schema: &Value) -> Vec<Row> {
    let mut rows = Vec::new();
    add_fields(schema, "", &mut rows);
    rows
}

/// Adds a row for each field, and for the fields of nested objects whose type has no name.
fn add_fields(schema: &Value, prefix: &str, rows: &mut Vec<Row>) {
    for (name, field) in entries(&schema["properties"]) {
        let is_required = items(&schema["required"]).any(|it| it == name);
        let optional = if is_required { "" } else { ", optional" };
        rows.push(vec![
            format!("`{prefix}{name}`"),
            type_name(field) + optional,
            meaning(description(field), field),
        ]);
        add_fields(field, &format!("{prefix}{name}."), rows);
    }
    for part in alternatives(schema).chain(schema.get("items")) {
        add_fields(part, prefix, rows);
    }
}

fn type_name(schema: &Value) -> String {
    if let Some((_, name)) = schema["$ref"].as_str().and_then(|it| it.rsplit_once('/')) {
        return format!("[{name}](#{})", anchor(name));
    }
    let values = items(&schema["enum"])
        .chain(schema.get("const"))
        .map(literal);
    let mut names: Vec<String> = values.chain(alternatives(schema).map(type_name)).collect();
    if names.is_empty() {
        let values = &schema["additionalProperties"];
        let types = items(&schema["type"]).chain([&schema["type"]]);
        names.extend(types.filter_map(Value::as_str).map(|name| match name {
            "array" => format!("list of {}", type_name(&schema["items"])),
            "object" if values.is_object() => format!("map of {}", type_name(values)),
            "string" if schema["format"] == "date-time" => "time".to_owned(),
            other => other.to_owned(),
        }));
    }
    names.dedup();
    match names.is_empty() {
        true => "any JSON".to_owned(),
        false => names.join(" or "),
    }
}

/// A description, followed by the default and the limits of a schema.
fn meaning(mut text: String, schema: &Value) -> String {
    for (key, label) in [
        ("default", "Default"),
        ("maximum", "Maximum"),
        ("maxLength", "Maximum length"),
    ] {
        if let Some(value) = schema.get(key).filter(|it| !it.is_null() && **it != "") {
            text += &format!(" {label}: {}.", literal(value));
        }
    }
    text.trim().to_owned()
}

fn alternatives(schema: &Value) -> impl Iterator<Item = &Value> {
    items(&schema["oneOf"]).chain(items(&schema["anyOf"]))
}

/// The entries of an object; none for any other value.
fn entries(value: &Value) -> impl Iterator<Item = (&str, &Value)> {
    let entries = value.as_object().into_iter().flatten();
    entries.map(|(name, value)| (name.as_str(), value))
}

/// The items of an array; none for any other value.
fn items(value: &Value) -> impl Iterator<Item = &Value> {
    value.as_array().into_iter().flatten()
}

fn description(value: &Value) -> String {
    markdown(&value["description"])
}

/// Escapes the characters of a text that would be markup, except within backticks.
fn markdown(text: &Value) -> String {
    let parts = text.as_str().unwrap_or_default().split('`').enumerate();
    let parts = parts.map(|(number, part)| match number % 2 {
        0 => part.replace('*', "\\*").replace('<', "\\<"),
        _ => part.to_owned(),
    });
    parts.collect::<Vec<_>>().join("`")
}

fn literal(value: &Value) -> String {
    match value {
        Value::String(text) => format!("`{text}`"),
        other => format!("`{other}`"),
    }
}

fn paragraph(text: &str) -> String {
    match text {
        "" => String::new(),
        text => format!("{text}\n\n"),
    }
}

#[test]
fn page_has_parameters_fields_and_codes() {
    let page = render(&serde_json::json!({
        "paths": { "/v1/things/{name}": { "get": {
            "summary": "Get a thing.",
            "parameters": [{
                "name": "topic", "in": "query", "description": "A or * | `*`.",
                "schema": { "type": "integer", "default": 7, "maximum": 9 },
            }],
            "responses": { "200": {
                "description": "Success.",
                "headers": { "X-Age": { "description": "Its age." } },
                "content": { "application/json": { "schema": { "$ref": "#/components/schemas/Thing" } } },
            } },
        } } },
        "components": { "schemas": {
            "Thing": { "required": ["Parts"], "properties": { "Parts": { "type": "array", "items": {
                "type": "object", "properties": { "Size": { "type": ["integer", "null"], "description": "Bytes." } },
            } } } },
            "ErrorCode": { "type": "string", "x-codes": [{ "code": "no_thing", "status": 404, "description": "Gone." }] },
        } },
    }));
    for line in [
        "| [`GET /v1/things/{name}`](#get-v1thingsname) | Get a thing. |",
        "| `topic` | query | integer | A or \\* \\| `*`. Default: `7`. Maximum: `9`. |",
        "| 200 | [Thing](#thing) | Success. [Headers](#response-headers): `X-Age`. |",
        "| `X-Age` | Its age. |",
        "| `Parts` | list of object |  |",
        "| `Parts.Size` | integer or null, optional | Bytes. |",
        "| `no_thing` | 404 | Gone. |",
    ] {
        assert!(page.lines().any(|it| it == line), "{line}\n{page}");
    }
}
