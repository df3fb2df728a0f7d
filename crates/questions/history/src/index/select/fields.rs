//! Applies the tests of an expression once to each distinct value of a field.

use fixedbitset::FixedBitSet;
use tidings_encoding::string_of;
use tidings_filter::{FieldCondition, GroupField, TextTest};

use super::{Selection, Selector};
use crate::index::part::Unusable;
use crate::index::plan::Match;
use crate::index::shapes::Shape;
use crate::index::values::FieldValues;

/// Reading fewer events costs less than loading a column.
const LOADING_EVENTS_MIN: usize = 16;

impl Selector<'_> {
    /// Rules out the uncertain events that fail the expression, and makes those certain that pass it and all else.
    pub(super) fn decide_by_fields(&self, selection: &mut Selection) -> Result<(), Unusable> {
        let Some((condition, others)) = &self.plan.by_fields else {
            return Ok(());
        };
        if selection.uncertain.is_clear() {
            return Ok(());
        }
        let mut visible = selection.uncertain.clone();
        visible.difference_with(&self.partly_hidden(&visible)?);
        let (mut possible, passed) = self.decide(condition, &visible)?;
        possible.difference_with(&passed);
        let passed = self.divide(&passed, others)?;
        selection.uncertain.difference_with(&visible);
        selection.uncertain.union_with(&possible);
        selection.uncertain.union_with(&passed.uncertain);
        selection.certain.union_with(&passed.certain);
        Ok(())
    }

    /// Those of `events` that can meet a condition, and those of them that do.
    fn decide(
        &self,
        condition: &FieldCondition<'_>,
        events: &FixedBitSet,
    ) -> Result<(FixedBitSet, FixedBitSet), Unusable> {
        let (mut possible, mut certain) = (events.clone(), events.clone());
        match condition {
            FieldCondition::All(parts) => {
                for part in parts {
                    let (may_pass, passes) = self.decide(part, &possible)?;
                    possible = may_pass;
                    certain.intersect_with(&passes);
                }
            }
            FieldCondition::Any(parts) => {
                possible.clear();
                certain.clear();
                for part in parts {
                    let (may_pass, passes) = self.decide(part, events)?;
                    possible.union_with(&may_pass);
                    certain.union_with(&passes);
                }
            }
            FieldCondition::Test(field, test) => {
                self.restrict_by_test(field, test, &mut possible, &mut certain)?;
            }
            FieldCondition::Unknown => certain.clear(),
        }
        Ok((possible, certain))
    }

    fn restrict_by_test(
        &self,
        field: &GroupField,
        test: &TextTest<'_>,
        possible: &mut FixedBitSet,
        certain: &mut FixedBitSet,
    ) -> Result<(), Unusable> {
        if Shape::has(field) {
            let match_of = |shape: &Shape| Match::from(test.accepts(shape.text_of(field)));
            return self.restrict_by_shape(possible, certain, match_of);
        }
        if possible.count_ones(..) < LOADING_EVENTS_MIN {
            certain.clear();
            return Ok(());
        }
        let values = FieldValues::new(self.part, field, self.plan, possible)?;
        values.retain(possible, |json| {
            let text = str::from_utf8(json).ok().and_then(string_of);
            text.is_some_and(|it| test.accepts(&it))
        });
        certain.intersect_with(possible);
        certain.difference_with(&values.unknown_of(possible));
        Ok(())
    }
}
