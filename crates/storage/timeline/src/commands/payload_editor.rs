use std::fmt;
use std::sync::Arc;

use serde_json::value::RawValue;
use tidings_encoding::{EventError, NewEvent};

type Edit = dyn Fn(&NewEvent<'_>) -> Option<String> + Send + Sync;

/// Replaces payloads before they become commands, such as to hide secrets. The default replaces none.
#[derive(Clone, Default)]
pub struct PayloadEditor(Option<Arc<Edit>>);

impl PayloadEditor {
    /// `edit` returns the JSON that replaces an event's payload, or `None` to keep it.
    pub fn new(
        edit: impl Fn(&NewEvent<'_>) -> Option<String> + Send + Sync + 'static,
    ) -> PayloadEditor {
        PayloadEditor(Some(Arc::new(edit)))
    }

    /// The same editor for the events of one topic only.
    pub fn only_for_topic(&self, topic: &'static str) -> PayloadEditor {
        let Some(edit) = self.0.clone() else {
            return PayloadEditor::default();
        };
        PayloadEditor::new(move |event| (event.topic == topic).then(|| edit(event))?)
    }

    /// Whether it may replace a payload.
    pub(crate) fn is_set(&self) -> bool {
        self.0.is_some()
    }

    /// The event with its new payload. `None` if that is unchanged.
    pub(crate) fn edit<'a>(
        &self,
        event: &NewEvent<'a>,
    ) -> Result<Option<NewEvent<'a>>, EventError> {
        let Some(json) = self.0.as_ref().and_then(|edit| edit(event)) else {
            return Ok(None);
        };
        let payload = RawValue::from_string(json).map_err(|error| EventError::Malformed {
            what: "payload",
            detail: error.to_string(),
        })?;
        Ok(Some(NewEvent {
            payload: payload.into(),
            ..event.clone()
        }))
    }
}

impl fmt::Debug for PayloadEditor {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("PayloadEditor")
            .field(&self.is_set())
            .finish()
    }
}
