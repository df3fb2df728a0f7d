//! Checks responses against the OpenAPI description. The tests of the real agent use this file too.

use std::collections::HashMap;
use std::sync::{Arc, Mutex};

use jsonschema::Validator;
use serde_json::{Map, Value, json};

/// The description of an API.
pub struct DescribedApi {
    description: Value,
    /// By the JSON pointer of the described content.
    validators: Mutex<HashMap<String, Arc<Validator>>>,
}

/// A response to check.
pub struct Answer<'a> {
    pub method: &'a str,
    /// Path and query string.
    pub target: &'a str,
    pub status: u16,
    pub content_type: Option<&'a str>,
    pub body: &'a [u8],
}

impl DescribedApi {
    pub fn new(mut description: Value) -> DescribedApi {
        forbid_other_properties(&mut description);
        // Clients must accept unknown codes, but this version sends only those that it lists.
        let codes = &mut description["components"]["schemas"]["ErrorCode"];
        let known = codes["x-codes"].as_array().unwrap().iter();
        codes["enum"] = known.map(|known| known["code"].clone()).collect();
        DescribedApi {
            description,
            validators: Mutex::default(),
        }
    }

    /// Checks status, content type and body. Ignores requests that match no described operation.
    ///
    /// # Errors
    /// What the description lacks, or what contradicts it.
    pub fn check(&self, answer: &Answer<'_>) -> Result<(), String> {
        let method = match answer.method {
            "HEAD" => String::from("get"),
            method => method.to_ascii_lowercase(),
        };
        let Some(path) = self.find_path(answer.target) else {
            return Ok(());
        };
        let operation = &self.description["paths"][path][&method];
        // The HTTP library rejects a too large head before there is an operation.
        if operation.is_null() || answer.status == 431 {
            return Ok(());
        }
        let status = answer.status.to_string();
        let fault = |what: String| format!("{method} {path} ({}): {what}", answer.target);
        let content = match &operation["responses"][&status] {
            Value::Null => return Err(fault(format!("status {status} is not described"))),
            response => &response["content"],
        };
        let kind = answer.content_type.unwrap_or_default();
        let kind = kind.split(';').next().unwrap_or_default();
        if answer.method == "HEAD" || (content.is_null() && answer.body.is_empty()) {
            return Ok(());
        }
        let Some(schema) = content[kind].get("schema") else {
            return Err(fault(format!(
                "{status} with the type {kind:?} is not described"
            )));
        };
        // A stream and an NDJSON response are described by their lines.
        let is_lines = kind == "application/x-ndjson" || path == "/v1/event/stream";
        let bodies: Vec<Value> = match kind {
            "application/json" | "application/x-ndjson" => {
                let parsed = serde_json::Deserializer::from_slice(answer.body).into_iter();
                parsed
                    .collect::<Result<_, _>>()
                    .map_err(|error| fault(format!("the body is not JSON: {error}")))?
            }
            _ => vec![String::from_utf8_lossy(answer.body).into()],
        };
        if !is_lines && bodies.len() != 1 {
            return Err(fault(format!("the body has {} JSON values", bodies.len())));
        }
        let name = format!("{method} {path} {status} {kind}");
        let validator = self.validator(name, schema);
        for body in &bodies {
            if let Some(error) = validator.iter_errors(body).next() {
                let at = error.instance_path();
                return Err(fault(format!("{status} at {at:?}: {error}\n{body}")));
            }
        }
        Ok(())
    }

    /// The described path that matches a request. One without parameters takes precedence.
    pub fn find_path(&self, target: &str) -> Option<&str> {
        let target = target.split('?').next().unwrap_or_default();
        let paths = self.description["paths"].as_object()?;
        let matching = paths.keys().filter(|path| matches_path(path, target));
        matching
            .min_by_key(|path| path.matches('{').count())
            .map(String::as_str)
    }

    fn validator(&self, name: String, schema: &Value) -> Arc<Validator> {
        let mut validators = self.validators.lock().unwrap();
        let validator = validators.entry(name).or_insert_with(|| {
            let schema = json!({ "allOf": [schema], "components": self.description["components"] });
            Arc::new(jsonschema::validator_for(&schema).unwrap())
        });
        Arc::clone(validator)
    }
}

/// Whether the path of a request matches a described path. The last parameter may have slashes if it is a key.
fn matches_path(described: &str, path: &str) -> bool {
    let (described, path): (Vec<&str>, Vec<&str>) =
        (described.split('/').collect(), path.split('/').collect());
    let is_open = described.last() == Some(&"{key}") && path.len() > described.len();
    (is_open || described.len() == path.len())
        && described.iter().zip(&path).all(|(described, part)| {
            described == part || (described.starts_with('{') && !part.is_empty())
        })
}

/// Makes every schema that lists properties reject others, so that a test fails if a response has a field that is not
/// described.
fn forbid_other_properties(schema: &mut Value) {
    match schema {
        Value::Object(object) => {
            if object.get("properties").is_some_and(is_properties) {
                object
                    .entry("additionalProperties")
                    .or_insert(Value::Bool(false));
            }
            object.values_mut().for_each(forbid_other_properties);
        }
        Value::Array(values) => values.iter_mut().for_each(forbid_other_properties),
        _ => {}
    }
}

/// Whether this is the keyword `properties`, and not a property of that name.
fn is_properties(value: &Value) -> bool {
    let properties = value.as_object().map(Map::values);
    properties.is_some_and(|mut properties| properties.all(|one| one.is_object()))
}
