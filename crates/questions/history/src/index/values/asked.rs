//! The fields of the payload by which questions have counted recently.

use std::time::{Duration, Instant};

use tidings_filter::GroupField;

/// The web page has up to eight facets of such fields.
const ASKED_FIELDS_MAX: usize = 16;
/// A field is forgotten this long after its last question.
const ASKED_TIME: Duration = Duration::from_secs(3_600);

/// The most recently asked field comes last.
#[derive(Default)]
pub(in crate::index) struct AskedFields {
    fields: Vec<AskedField>,
    next_id: u64,
}

struct AskedField {
    /// A field that was forgotten gets a new one.
    id: u64,
    field: GroupField,
    time: Instant,
}

impl AskedFields {
    pub(in crate::index) fn record(&mut self, field: &GroupField) {
        let known = self.fields.iter().position(|it| it.field == *field);
        let id = known.map_or(self.next_id, |at| self.fields.remove(at).id);
        self.next_id += 1;
        if self.fields.len() == ASKED_FIELDS_MAX {
            self.fields.remove(0);
        }
        let (field, time) = (field.clone(), Instant::now());
        self.fields.push(AskedField { id, field, time });
    }

    /// The fields with their IDs.
    pub(in crate::index) fn current(&mut self) -> Vec<(u64, GroupField)> {
        self.fields.retain(|it| it.time.elapsed() < ASKED_TIME);
        let fields = self.fields.iter();
        fields.map(|it| (it.id, it.field.clone())).collect()
    }

    pub(in crate::index) fn clear(&mut self) {
        self.fields.clear();
    }
}
