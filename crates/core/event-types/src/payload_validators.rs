//! Validates payloads against the schemas of their event types.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;

use jsonschema::Validator;
use parking_lot::RwLock;
use serde_json::Value;
use thiserror::Error;
use tidings_event::NewEvent;
use tidings_timeline::{RecordKind, StateView};
use tracing::warn;

use crate::registered_type::{
    RegisteredType, TypeRecord, place_or_root, registered_type_records, type_records,
};

/// Maximum length of a problem's description in characters. It may contain the whole payload.
const PROBLEM_CHARS_MAX: usize = 300;

/// The current validators. Cheap to read; only those of changed types are compiled again.
#[derive(Debug, Default)]
pub struct PayloadValidatorCache {
    current: RwLock<Current>,
}

#[derive(Debug, Default)]
struct Current {
    /// The types in the state at the last look.
    types: RecordKind,
    /// The types of an agent without a state.
    fetched: Vec<RegisteredType>,
    validators: Arc<PayloadValidators>,
}

/// Validators by topic and type.
#[derive(Default)]
pub struct PayloadValidators(BTreeMap<String, BTreeMap<String, TypeValidator>>);

/// The validator of a type; `None` if its payloads are not validated.
struct TypeValidator {
    /// Version of the type's record; 0 if the type was fetched.
    version: u64,
    validator: Option<Arc<Validator>>,
}

/// The payload of an event does not match its registered schema.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[error(
    "the payload of {topic} {type} does not match its registered schema: {problem}, at {place}; run tidings catalog {type} to see the schema"
)]
pub struct InvalidPayload {
    /// Topic of the event.
    pub topic: String,
    /// Type of the event.
    pub r#type: String,
    /// Position in the payload: a JSON Pointer, or `the root`.
    pub place: String,
    /// What is wrong there.
    pub problem: String,
}

impl PayloadValidatorCache {
    /// The validators for the types registered in this state.
    pub fn for_state(&self, view: &StateView) -> Arc<PayloadValidators> {
        let types = registered_type_records(view);
        let current = self.current.read();
        if current.types == types {
            return Arc::clone(&current.validators);
        }
        drop(current);
        let mut current = self.current.write();
        if current.types != types {
            current.validators = Arc::new(current.validators.updated(view));
            current.types = types;
        }
        Arc::clone(&current.validators)
    }

    /// The latest validators.
    pub fn latest(&self) -> Arc<PayloadValidators> {
        Arc::clone(&self.current.read().validators)
    }

    /// Replaces the types, for agents that get them from a server because they have no state.
    pub fn update(&self, types: Vec<RegisteredType>) {
        if self.current.read().fetched == types {
            return;
        }
        let validators = Arc::new(PayloadValidators::of(types.clone()));
        let mut current = self.current.write();
        current.fetched = types;
        current.validators = validators;
    }
}

impl PayloadValidators {
    fn of(types: impl IntoIterator<Item = RegisteredType>) -> PayloadValidators {
        let mut validators = PayloadValidators::default();
        for registered in types {
            let validator = TypeValidator {
                version: 0,
                validator: compile(&registered),
            };
            validators.insert(registered.topic, registered.r#type, validator);
        }
        validators
    }

    /// The validators for this state. Those of unchanged types are kept.
    fn updated(&self, view: &StateView) -> PayloadValidators {
        let mut validators = PayloadValidators::default();
        for TypeRecord {
            topic,
            r#type,
            record,
        } in type_records(view)
        {
            let before = self.0.get(topic).and_then(|types| types.get(r#type));
            let validator = match before {
                Some(before) if before.version == record.version => before.validator.clone(),
                // A type that a newer version stored in another format is not validated.
                _ => serde_json::from_slice(&record.value)
                    .ok()
                    .and_then(|registered| compile(&registered)),
            };
            let version = record.version;
            let validator = TypeValidator { version, validator };
            validators.insert(topic.to_owned(), r#type.to_owned(), validator);
        }
        validators
    }

    fn insert(&mut self, topic: String, r#type: String, validator: TypeValidator) {
        self.0.entry(topic).or_default().insert(r#type, validator);
    }

    /// Whether no type is registered.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Validates the events of a transaction.
    ///
    /// # Errors
    /// The first event whose payload does not match its schema.
    pub fn check(&self, events: &[NewEvent<'_>]) -> Result<(), InvalidPayload> {
        if self.is_empty() {
            return Ok(());
        }
        events.iter().try_for_each(|event| self.check_one(event))
    }

    fn check_one(&self, event: &NewEvent<'_>) -> Result<(), InvalidPayload> {
        let of_topic = self.0.get(&*event.topic);
        let of_type = of_topic.and_then(|types| types.get(&*event.r#type));
        let Some(validator) = of_type.and_then(|of_type| of_type.validator.as_ref()) else {
            return Ok(());
        };
        let invalid_payload = |place, problem: String| InvalidPayload {
            topic: event.topic.clone().into_owned(),
            r#type: event.r#type.clone().into_owned(),
            place,
            problem: problem.chars().take(PROBLEM_CHARS_MAX).collect(),
        };
        let payload: Value = serde_json::from_str(event.payload.get())
            .map_err(|error| invalid_payload(place_or_root(""), error.to_string()))?;
        validator.validate(&payload).map_err(|error| {
            invalid_payload(
                place_or_root(error.instance_path().as_str()),
                error.to_string(),
            )
        })
    }
}

/// Compiles the validator of a type, if its payloads are validated.
fn compile(registered: &RegisteredType) -> Option<Arc<Validator>> {
    if !registered.check {
        return None;
    }
    let validator = registered.validator().unwrap_or_else(|error| {
        // A server of another version accepted this schema.
        warn!(
            topic = registered.topic,
            r#type = registered.r#type,
            reason = %error,
            "cannot compile the schema of an event type; its payloads are not validated"
        );
        None
    });
    validator.map(Arc::new)
}

impl fmt::Debug for PayloadValidators {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let types = self.0.iter().map(|(topic, types)| (topic, types.keys()));
        f.debug_map().entries(types).finish()
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;
    use tidings_event::Timestamp;
    use tidings_timeline::{Batch, CommandGroup, RecordChange, Settings, StateMachine};

    use super::*;
    use crate::type_record_name;

    fn registered(schema: Value, check: bool) -> RegisteredType {
        RegisteredType {
            topic: "Backup".to_owned(),
            r#type: "Done".to_owned(),
            means: String::new(),
            schema,
            check,
            rules: Value::Null,
        }
    }

    fn write(machine: &mut StateMachine, name: &str, value: Option<&[u8]>) {
        let mut group = CommandGroup::new();
        let change = RecordChange { name, cas: None };
        group.change_record(change, value).unwrap();
        let batch = Batch {
            time: Timestamp::from_unix_micros(1),
            groups: vec![group.into_bytes()],
        };
        machine.apply(&batch).unwrap();
    }

    fn event(payload: &str) -> Vec<u8> {
        format!(r#"{{"Topic":"Backup","Type":"Done","Payload":{payload}}}"#).into_bytes()
    }

    #[test]
    fn invalid_payloads_are_rejected_with_place_and_reason() {
        let schema = json!({
            "type": "object",
            "required": ["db"],
            "properties": { "db": { "type": "string" }, "sizes": { "items": { "minimum": 1 } } },
        });
        let validators = PayloadValidators::of([registered(schema, true)]);
        let check = |payload: &str| {
            let event = event(payload);
            validators.check(&[NewEvent::parse(&event).unwrap()])
        };
        check(r#"{"db":"orders","sizes":[7],"more":1}"#).unwrap();
        for (payload, place, problem) in [
            (
                r#"{"db":"orders","sizes":[7,0]}"#,
                "/sizes/1",
                "0 is less than the minimum of 1",
            ),
            (r#"{"db":7}"#, "/db", "7 is not of type \"string\""),
            ("{}", "the root", "\"db\" is a required property"),
            ("null", "the root", "null is not of type \"object\""),
        ] {
            let invalid_payload = check(payload).unwrap_err();
            assert_eq!(
                (&*invalid_payload.place, &*invalid_payload.problem),
                (place, problem)
            );
        }
        let long = format!(r#"{{"db":["{}"]}}"#, "x".repeat(10_000));
        assert!(check(&long).unwrap_err().problem.len() <= PROBLEM_CHARS_MAX);
    }

    #[test]
    fn validators_follow_changes_of_the_state() {
        let mut machine = StateMachine::new(Settings::default());
        let validators = PayloadValidatorCache::default();
        let wrong = event("null");
        let wrong = [NewEvent::parse(&wrong).unwrap()];
        let is_rejected = |machine: &StateMachine| {
            let now = validators.for_state(&machine.view());
            now.check(&wrong).is_err()
        };
        assert!(!is_rejected(&machine));
        let schema = json!({ "type": "object" });
        let name = type_record_name("Backup", "Done");
        for (check, rejected) in [(false, false), (true, true)] {
            let record = registered(schema.clone(), check).to_record().unwrap();
            write(&mut machine, &name, Some(&record));
            assert_eq!(is_rejected(&machine), rejected);
        }
        // Only a change of this type compiles its validator again.
        let compiled = |validators: &PayloadValidators| {
            Arc::clone(validators.0["Backup"]["Done"].validator.as_ref().unwrap())
        };
        let first = compiled(&validators.latest());
        let other = registered(schema.clone(), true).to_record().unwrap();
        write(
            &mut machine,
            &type_record_name("Backup", "Begun"),
            Some(&other),
        );
        assert!(is_rejected(&machine));
        assert!(Arc::ptr_eq(&first, &compiled(&validators.latest())));
        let before = validators.latest();
        write(&mut machine, "webhook/a", Some(b"x"));
        assert!(is_rejected(&machine) && Arc::ptr_eq(&before, &validators.latest()));
        write(&mut machine, &name, None);
        assert!(!is_rejected(&machine));
    }

    #[test]
    fn self_referencing_schemas_do_not_panic() {
        for schema in [
            json!({ "$ref": "#" }),
            json!({ "allOf": [{ "$ref": "#" }] }),
            json!({ "$defs": { "a": { "$ref": "#/$defs/b" }, "b": { "$ref": "#/$defs/a" } }, "$ref": "#/$defs/a" }),
            json!({ "not": { "$ref": "#" } }),
        ] {
            let registered = registered(schema, true);
            if registered.to_record().is_ok() {
                let payload = event("{}");
                let _ = PayloadValidators::of([registered])
                    .check(&[NewEvent::parse(&payload).unwrap()]);
            }
        }
    }
}
