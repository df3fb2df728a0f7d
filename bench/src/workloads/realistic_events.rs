//! Events of a cluster for the publishers, prepared in advance because the load generator has little time.

use std::collections::BTreeMap;
use std::path::Path;

use anyhow::{Context, Result, ensure};
use serde_json::value::RawValue;

use crate::history::events::Events;

/// The fields of a JSON object.
type Fields<'a> = BTreeMap<&'a str, &'a RawValue>;

/// tidings stores an event with one of these fields only once, however often it is sent.
const IDENTIFYING_FIELDS: [&str; 2] = ["Id", "ReportKey"];

/// Single events as JSON, which the publishers send in turn.
pub struct RealisticEvents(Vec<String>);

impl RealisticEvents {
    /// Reads the first `count` events of a file with lines for `POST /v1/events`. Invents them if there is no file.
    ///
    /// # Errors
    ///
    /// The file cannot be read, has an invalid line, or has fewer events.
    pub fn load(file: Option<&Path>, count: usize) -> Result<Self> {
        let source = match file {
            Some(path) => Events::File(path.to_owned()),
            None => Events::Invented(count as u64),
        };
        let mut events = Vec::with_capacity(count);
        for (line, number) in source.lines()?.zip(1..) {
            push_events(line?.trim_end(), &mut events)
                .with_context(|| format!("read line {number} of the events"))?;
            if events.len() >= count {
                break;
            }
        }
        ensure!(
            events.len() >= count,
            "the file has {} events, and a compressor would profit from their repetition: provide at least {count}",
            events.len()
        );
        Ok(Self(events))
    }

    /// The event with this sequence number.
    pub fn get(&self, sequence: u64) -> &[u8] {
        self.0[(sequence % self.0.len() as u64) as usize].as_bytes()
    }

    /// The average size of an event.
    pub fn average_bytes(&self) -> usize {
        self.0.iter().map(String::len).sum::<usize>() / self.0.len()
    }
}

/// Appends the events of a line, without the fields by which tidings recognises a repeated event.
fn push_events(json: &str, events: &mut Vec<String>) -> Result<()> {
    let mut fields: Fields<'_> = serde_json::from_str(json)?;
    if let Some(list) = fields.get("Events") {
        let list: Vec<&RawValue> = serde_json::from_str(list.get())?;
        return list.iter().try_for_each(|it| push_events(it.get(), events));
    }
    let before = fields.len();
    fields.retain(|name, _| !IDENTIFYING_FIELDS.contains(name));
    events.push(match fields.len() == before {
        true => json.to_owned(),
        false => serde_json::to_string(&fields)?,
    });
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn transactions_become_single_events_without_ids() {
        let mut events = Vec::new();
        let line = r#"{"Events":[{"Topic":"A","Id":"1","Payload":{"Z":1,"Id":2}},{"Type":"b","Topic":"B"}]}"#;
        push_events(line, &mut events).unwrap();
        let expected = [
            r#"{"Payload":{"Z":1,"Id":2},"Topic":"A"}"#,
            r#"{"Type":"b","Topic":"B"}"#,
        ];
        assert_eq!(events, expected);
    }

    #[test]
    fn invented_events_repeat_only_after_all_others() {
        let events = RealisticEvents::load(None, 50).unwrap();
        assert!((1..50).all(|sequence| events.get(sequence) != events.get(0)));
        assert_eq!(events.get(events.0.len() as u64), events.get(0));
    }
}
