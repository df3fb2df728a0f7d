//! The rules of registered types, parsed once for each change.

use std::collections::BTreeMap;
use std::sync::Arc;

use parking_lot::RwLock;
use serde_json::Value;
use tidings_event::{CurrentRules, Rule, Rules};
use tidings_timeline::{RecordKind, StateView};
use tracing::warn;

use crate::registered_type::{
    RULES_NAME_PREFIX, RegisteredType, registered_type_records, type_record_name,
};

/// The current rules. Cheap to read; only those of changed types are parsed again.
#[derive(Debug, Default)]
pub struct RuleCache {
    current: RwLock<Current>,
}

#[derive(Debug, Default)]
struct Current {
    /// The records of types and of their rules at the last look.
    records: [RecordKind; 2],
    /// By JSON text; `None` if this version cannot parse it.
    parsed: BTreeMap<Vec<u8>, Option<Arc<Rule>>>,
    rules: Rules,
}

impl RuleCache {
    /// The built-in rules, and those of the types that are registered in this state.
    pub fn for_state(&self, view: &StateView) -> Rules {
        let records = [
            registered_type_records(view),
            view.record_kind(RULES_NAME_PREFIX),
        ];
        let current = self.current.read();
        if current.records == records {
            return current.rules.clone();
        }
        drop(current);
        let mut current = self.current.write();
        if current.records != records {
            current.replace(
                view.records(RULES_NAME_PREFIX)
                    .filter_map(|(name, record)| {
                        let (topic, r#type) = name[RULES_NAME_PREFIX.len()..].split_once(':')?;
                        // A server of an earlier version removes a type without its rules.
                        view.record(&type_record_name(topic, r#type))?;
                        Some((topic, r#type, record.value.to_vec()))
                    }),
            );
            current.records = records;
        }
        current.rules.clone()
    }

    /// Replaces the types, for agents that get them from a server because they have no state.
    pub fn update(&self, types: &[RegisteredType]) {
        let types = types.iter().filter(|it| !it.rules.is_null());
        let rules = types.map(|it| (&*it.topic, &*it.r#type, it.rules.to_string().into_bytes()));
        self.current.write().replace(rules);
    }
}

/// The rules of the last [`update`](RuleCache::update).
impl CurrentRules for RuleCache {
    fn current(&self) -> Rules {
        self.current.read().rules.clone()
    }
}

impl Current {
    /// Replaces the rules with these: topic, type and JSON text.
    fn replace<'a>(&mut self, rules: impl Iterator<Item = (&'a str, &'a str, Vec<u8>)>) {
        let before = std::mem::take(&mut self.parsed);
        let rules = rules.filter_map(|(topic, r#type, json)| {
            let known = before.get(&json).cloned();
            let rule = known.unwrap_or_else(|| parse(topic, r#type, &json));
            self.parsed.insert(json, rule.clone());
            Some((topic.to_owned(), r#type.to_owned(), rule?))
        });
        self.rules = Rules::with_registered(rules);
    }
}

fn parse(topic: &str, r#type: &str, json: &[u8]) -> Option<Arc<Rule>> {
    let rule = Rule::parse(&serde_json::from_slice::<Value>(json).unwrap_or_default());
    if let Err(error) = &rule {
        // A server of another version accepted them.
        warn!(topic, r#type, reason = %error, "ignored the rules of an event type");
    }
    rule.ok().map(Arc::new)
}

#[cfg(test)]
mod tests {
    use serde_json::json;
    use tidings_event::{Severity, Timestamp};
    use tidings_timeline::{Batch, CommandGroup, RecordChange, Settings, StateMachine};

    use super::*;
    use crate::rules_record_name;

    #[test]
    fn rules_apply_while_their_type_is_registered() {
        let mut machine = StateMachine::new(Settings::default());
        let cache = RuleCache::default();
        let mut severity_after = |name: &str, value: Option<&[u8]>| {
            let mut group = CommandGroup::new();
            let change = RecordChange { name, cas: None };
            group.change_record(change, value).unwrap();
            let batch = Batch {
                time: Timestamp::from_unix_micros(1),
                groups: vec![group.into_bytes()],
            };
            machine.apply(&batch).unwrap();
            let rules = cache.for_state(&machine.view());
            rules.fixed_severity("Backup", "Failed").unwrap()
        };
        let registered = json!({ "Rules": { "severity": "error" } });
        let registered: RegisteredType = serde_json::from_value(registered).unwrap();
        let record = registered.to_record().unwrap();
        // The fields that earlier versions accept.
        let fields = r#"{"Topic":"","Type":"","Means":"","Schema":null,"Check":false}"#;
        assert_eq!(record, fields.as_bytes());
        let of_type = type_record_name("Backup", "Failed");
        let of_rules = rules_record_name("Backup", "Failed");
        let rules = registered.to_rules_record().unwrap();
        for (name, value, expected) in [
            (&of_type, Some(&record[..]), Severity::Info),
            (&of_rules, rules.as_deref(), Severity::Error),
            (&of_rules, Some(br#"{"future":1}"#), Severity::Info),
            (
                &of_rules,
                Some(br#"{"severity":"warn"}"#),
                Severity::Warning,
            ),
            (&of_type, None, Severity::Info),
        ] {
            assert_eq!(severity_after(name, value), expected);
        }
    }
}
