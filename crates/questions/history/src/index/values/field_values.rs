//! Uses and extends the column of one field.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use fixedbitset::FixedBitSet;
use tidings_encoding::EventView;
use tidings_filter::{Condition, GroupField, Needle};
use tidings_rules::Rules;
use xxhash_rust::xxh3::xxh3_64;

use super::column::ValueColumn;
use super::stored;
use super::texts::Numbering;
use crate::index::cache::Key;
use crate::index::part::Unusable;
use crate::index::plan::Plan;
use crate::index::reader::PartReader;

/// One question's view of a column. It copies the column before it adds the first value.
pub(crate) struct FieldValues<'a> {
    part: &'a PartReader<'a>,
    key: Key,
    column: Arc<ValueColumn>,
    /// Knows only the values that this question has read, so its time does not depend on those of hidden events.
    numbering: Numbering,
    is_changed: bool,
    /// A buffer for one value.
    json: Vec<u8>,
}

impl<'a> FieldValues<'a> {
    /// Takes the column from the cache, and adds what the index knows about `events`. The caller of `plan` must be
    /// permitted to see their topics entirely, and they must have its address.
    pub(crate) fn new(
        part: &'a PartReader<'a>,
        field: &GroupField,
        plan: &Plan<'_>,
        events: &FixedBitSet,
    ) -> Result<FieldValues<'a>, Unusable> {
        // Other fields are cheap to load again, and subjects change with the rules.
        let owner = match field {
            GroupField::Payload(_) => part.part.origin.load(Ordering::Relaxed),
            _ => part.part.id,
        };
        let key = Key::Values(owner, xxh3_64(field.to_string().as_bytes()));
        let cached = (part.cache.get::<ValueColumn>(key)).filter(|it| it.field == *field);
        let empty = || Arc::new(ValueColumn::new(field.clone()));
        let mut values = FieldValues {
            part,
            key,
            column: cached.unwrap_or_else(empty),
            numbering: Numbering::default(),
            is_changed: false,
            json: Vec::new(),
        };
        let unknown = values.unknown_of(events);
        if !unknown.is_clear() {
            values.add_stored(&unknown)?;
            values.add_absent(plan, unknown)?;
            values.save();
        }
        Ok(values)
    }

    pub(crate) fn field(&self) -> &GroupField {
        &self.column.field
    }

    /// Those of `events` that have to be read.
    pub(crate) fn unknown_of(&self, events: &FixedBitSet) -> FixedBitSet {
        let mut unknown = events.clone();
        unknown.difference_with(&self.column.known);
        unknown
    }

    /// The number of each known event's value. Equal values can have different numbers.
    pub(crate) fn numbers(&self) -> &[u16] {
        &self.column.numbers
    }

    /// All numbers are below this.
    pub(crate) fn number_end(&self) -> usize {
        self.column.values.len()
    }

    /// The value of a known event, as [`GroupField::push_value`] writes it.
    pub(crate) fn json_of(&self, event: usize) -> &[u8] {
        self.column.values.get(self.column.numbers[event])
    }

    pub(in crate::index) fn memory_bytes(&self) -> u64 {
        self.column.memory_bytes()
    }

    /// Removes the known events whose value is not accepted. It looks at no value of other events.
    pub(crate) fn retain(&self, events: &mut FixedBitSet, accepts: impl Fn(&[u8]) -> bool) {
        let mut verdicts = vec![None; self.number_end()];
        let mut known = events.clone();
        known.intersect_with(&self.column.known);
        for event in known.ones() {
            let verdict = &mut verdicts[usize::from(self.column.numbers[event])];
            let is_accepted = *verdict.get_or_insert_with(|| accepts(self.json_of(event)));
            events.set(event, is_accepted);
        }
    }

    /// Records the value of the event with this number. Returns false if the column has no room for it. A subject must
    /// come from the rules that the part has for the event.
    pub(crate) fn learn(&mut self, number: usize, event: &EventView<'_>, rules: &Rules) -> bool {
        if self.column.known.contains(number) {
            return true;
        }
        let column = editable(&mut self.column, self.part);
        self.json.clear();
        column.field.push_value(event, rules, &mut self.json);
        let Some(value) = self.numbering.number_of(&self.json, &mut column.values) else {
            return false;
        };
        column.set(number, value);
        self.is_changed = true;
        true
    }

    /// Leaves the column to later questions, unless another question has left a fuller one meanwhile.
    pub(crate) fn save(&mut self) {
        if !std::mem::take(&mut self.is_changed) {
            return;
        }
        let (part, known) = (self.part, |it: &ValueColumn| it.known.count_ones(..));
        let cached = part.cache.get::<ValueColumn>(self.key);
        if cached.is_none_or(|it| known(&it) <= known(&self.column)) {
            (part.cache).insert(self.key, Arc::clone(&self.column) as _, self.memory_bytes());
        }
        // The erasure may have emptied the cache already.
        if part.part.precedes_erasure(part.history) {
            part.cache.remove(self.key);
        }
    }

    /// Loads the topics of these events, if the index has a section for the field.
    fn add_stored(&mut self, events: &FixedBitSet) -> Result<(), Unusable> {
        let Some(section) = stored::section_of(self.part, self.field()) else {
            return Ok(());
        };
        let topics = stored::missing_topics(self.part, events, &self.column)?;
        if !topics.is_clear() {
            stored::load(
                self.part,
                section,
                &topics,
                editable(&mut self.column, self.part),
            )?;
            self.is_changed = true;
        }
        Ok(())
    }

    /// Records `null` for those of `events` that cannot have a field of the payload.
    fn add_absent(&mut self, plan: &Plan<'_>, mut events: FixedBitSet) -> Result<(), Unusable> {
        let Some(presence) = presence_of(self.field()) else {
            return Ok(());
        };
        events.difference_with(&self.part.possible_among(plan, &presence, &events)?);
        if events.is_clear() {
            return Ok(());
        }
        let column = editable(&mut self.column, self.part);
        if let Some(null) = self.numbering.number_of(b"null", &mut column.values) {
            events.ones().for_each(|event| column.set(event, null));
            self.is_changed = true;
        }
        Ok(())
    }
}

fn editable<'a>(column: &'a mut Arc<ValueColumn>, part: &PartReader<'_>) -> &'a mut ValueColumn {
    let column = Arc::make_mut(column);
    column.grow(part.events());
    column
}

/// What an event needs to have a field of the payload: the names with which its path begins. `None` for other fields.
fn presence_of(field: &GroupField) -> Option<Condition> {
    let GroupField::Payload(path) = field else {
        return None;
    };
    let path = path.to_string();
    let names = path.split('[').next()?.split('.').skip(1);
    Some(Condition::All(
        names.map(|it| Condition::Text(Needle::whole(it))).collect(),
    ))
}
