//! A question in the terms of the index.

use std::ops::Range;

use tidings_filter::{Attribute, Condition, Expression, FieldCondition, Filter, GroupField};
use tidings_rules::Rules;

use super::shapes::Shape;
use crate::question::Question;

/// The conditions of a question.
#[derive(Clone)]
pub(crate) struct Plan<'a> {
    pub(super) filter: &'a Filter,
    /// On namespace, topic and keys.
    pub(super) address: Condition,
    /// On everything else. It must not be applied to events that the caller may not see.
    pub(super) content: Condition,
    /// Replaces `content` where the index decides that events match, if the caller checks the rest of it.
    pub(super) decisive_content: Option<Condition>,
    /// What single fields decide of the expression, and the condition on the content without the expression.
    pub(super) by_fields: Option<(FieldCondition<'a>, Condition)>,
    /// The range of `Time`, in microseconds since 1970.
    pub(super) micros: Range<i64>,
    /// Whether the keys in `content` include those of relations, which rules give.
    pub(crate) has_relations: bool,
    /// Whether the caller uses the severities, nodes, subjects or changes that the index has for certain matches.
    pub(crate) uses_derived_values: bool,
}

/// Whether events match. Bit 0 means that they can, and bit 32 that they do.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[repr(u64)]
pub(super) enum Match {
    No = 0,
    Maybe = 1,
    Yes = 0x1_0000_0001,
}

impl From<bool> for Match {
    fn from(is_met: bool) -> Match {
        if is_met { Match::Yes } else { Match::No }
    }
}

impl<'a> Plan<'a> {
    pub(crate) fn new(question: &'a Question) -> Plan<'a> {
        Plan {
            filter: &question.filter,
            address: question.filter.address_condition(),
            content: question.filter.content_condition(),
            decisive_content: None,
            by_fields: (question
                .filter
                .expression()
                .and_then(Expression::field_condition))
            .map(|it| {
                (
                    it,
                    question
                        .filter
                        .clone()
                        .without_expression()
                        .content_condition(),
                )
            }),
            micros: question.micros(),
            has_relations: false,
            uses_derived_values: false,
        }
    }

    /// Adds a condition on the content.
    pub(crate) fn require(&mut self, condition: Condition) {
        let content = std::mem::replace(&mut self.content, Condition::Unknown);
        self.content = Condition::All(vec![content, condition]);
    }

    /// Lets events count as certain matches whatever their values of these fields. The filter's values of them still rule
    /// out events by keys and words.
    pub(crate) fn leave_values_to_caller(&mut self, fields: &[&GroupField]) {
        let values = self.filter.values();
        if fields.iter().any(|it| values.has(it)) {
            let others = (fields.iter()).fold(values.clone(), |rest, it| rest.without(it));
            let filter = self.filter.clone().with_values(others);
            self.decisive_content = Some(filter.content_condition());
            if let Some((_, others)) = &mut self.by_fields {
                *others = filter.without_expression().content_condition();
            }
        }
    }

    pub(crate) fn rules(&self) -> &Rules {
        self.filter.rules()
    }

    /// Whether events from this range of microseconds, which includes its end, can have the question's times.
    pub(crate) fn overlaps(&self, (earliest, latest): (i64, i64)) -> bool {
        latest >= self.micros.start && earliest < self.micros.end
    }

    /// Whether the conditions, apart from the times, rule out nothing.
    pub(crate) fn has_everything(&self) -> bool {
        self.filter.is_everything() && !needs_postings(&self.content)
    }

    /// Whether the caller may see the events of this shape's topic and namespace.
    pub(super) fn visibility(&self, shape: &Shape) -> Match {
        let is_shown = self.filter.shows_topic(&shape.namespace, &shape.topic);
        is_shown.map_or(Match::Maybe, Match::from)
    }
}

/// Whether the events of a shape meet a condition. `is_current` is false if their rules have changed since the index
/// was built.
pub(super) fn shape_match(condition: &Condition, shape: &Shape, is_current: bool) -> Match {
    let text_of = |attribute: &Attribute| match attribute {
        Attribute::Namespace => Some(&shape.namespace),
        Attribute::Topic => Some(&shape.topic),
        Attribute::Type => Some(&shape.r#type),
        Attribute::Source => Some(&shape.source),
        Attribute::Node => None,
    };
    match condition {
        Condition::All(all) => (all
            .iter()
            .map(|it| shape_match(it, shape, is_current))
            .min())
        .unwrap_or(Match::Yes),
        Condition::Any(any) => (any
            .iter()
            .map(|it| shape_match(it, shape, is_current))
            .max())
        .unwrap_or(Match::No),
        Condition::Not(condition) => match shape_match(condition, shape, is_current) {
            Match::No => Match::Yes,
            Match::Maybe => Match::Maybe,
            Match::Yes => Match::No,
        },
        Condition::Is(attribute, text) => {
            text_of(attribute).map_or(Match::Maybe, |it| Match::from(it == text))
        }
        Condition::Contains(attribute, needle) => {
            text_of(attribute).map_or(Match::Maybe, |it| Match::from(needle.is_in(it)))
        }
        Condition::AtLeast(_) | Condition::IsChange if !is_current => Match::Maybe,
        Condition::AtLeast(severity) => Match::from(shape.severity() >= *severity),
        Condition::IsChange => Match::from(shape.is_change()),
        Condition::Unknown | Condition::Key(_) | Condition::Text(_) => Match::Maybe,
    }
}

/// Whether keys or dictionaries can rule out events that their shape does not.
pub(super) fn needs_postings(condition: &Condition) -> bool {
    match condition {
        Condition::All(conditions) | Condition::Any(conditions) => {
            conditions.iter().any(needs_postings)
        }
        Condition::Key(_) | Condition::Text(_) => true,
        Condition::Is(attribute, _) | Condition::Contains(attribute, _) => {
            *attribute == Attribute::Node
        }
        _ => false,
    }
}
