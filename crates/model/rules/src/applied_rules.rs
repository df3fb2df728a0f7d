//! The rules of one event, and their results for it.

use std::borrow::Cow;
use std::cell::OnceCell;

use tidings_encoding::{Description, RolloutStep, Severity};

use crate::built_in::BuiltIn;
use crate::default_sentence::DefaultSentence;
use crate::facts::Facts;
use crate::json_value::FieldCache;
use crate::object_status::ObjectStatus;
use crate::relation::Relation;
use crate::rule::Rule;
use crate::sentence::Summary;

/// The rules of a registered type, a source, a type, a topic, its prefix and all events, in the order in which they apply.
pub(crate) type RuleChain<'a> = [Option<&'a Rule>; 6];

/// An event with its rules. It remembers where the fields of the event's object are, so several results cost little more
/// than one.
pub struct AppliedRules<'a> {
    built_in: &'static BuiltIn,
    chain: RuleChain<'a>,
    event: Facts<'a>,
    fields: FieldCache<'a>,
    /// Results that are often needed twice.
    node: OnceCell<Cow<'a, str>>,
    subject: OnceCell<Cow<'a, str>>,
    status: OnceCell<Option<ObjectStatus<'a>>>,
}

impl<'a> AppliedRules<'a> {
    pub(crate) fn new(
        built_in: &'static BuiltIn,
        chain: RuleChain<'a>,
        event: Facts<'a>,
    ) -> AppliedRules<'a> {
        AppliedRules {
            built_in,
            chain,
            event,
            fields: FieldCache::default(),
            node: OnceCell::new(),
            subject: OnceCell::new(),
            status: OnceCell::new(),
        }
    }

    /// See [`Rules::severity`](crate::Rules::severity).
    pub fn severity(&self) -> Severity {
        let stated = self.event.stated_severity();
        (stated.or_else(|| self.first(Rule::severity))).unwrap_or_default()
    }

    /// See [`Rules::is_change`](crate::Rules::is_change).
    pub fn is_change(&self) -> bool {
        self.first(Rule::is_change) == Some(true)
    }

    /// See [`Rules::node`](crate::Rules::node).
    pub fn node(&self) -> Cow<'a, str> {
        let sender = || {
            let mut copied = self.built_in.copied.iter();
            match copied.any(|(source, _)| *source == self.event.source) {
                true => Cow::Borrowed(""),
                false => self.event.node.clone(),
            }
        };
        let node = || self.first(Rule::node).unwrap_or_else(sender);
        self.node.get_or_init(node).clone()
    }

    /// See [`Rules::subject`](crate::Rules::subject).
    pub fn subject(&self) -> Cow<'a, str> {
        let subject = || (self.first(Rule::subject)).unwrap_or_else(|| self.event.key());
        self.subject.get_or_init(subject).clone()
    }

    /// See [`Rules::status`](crate::Rules::status).
    pub fn status(&self) -> Option<ObjectStatus<'a>> {
        self.status.get_or_init(|| self.first(Rule::status)).clone()
    }

    /// See [`Rules::relations`](crate::Rules::relations).
    pub fn relations(&self) -> Vec<Relation<'a>> {
        let mut relations = (self.rules()).map(|rule| rule.relations(&self.event, &self.fields));
        relations.find(|it| !it.is_empty()).unwrap_or_default()
    }

    /// See [`Rules::summary`](crate::Rules::summary).
    pub fn summary(&self) -> Option<Summary> {
        let (title, details) = self.first(Rule::sentence)?;
        Some(Summary {
            title,
            details,
            node: self.node().into_owned(),
        })
    }

    /// The sentence that the event has unless it has a [`summary`](Self::summary).
    pub(crate) fn default_sentence(&self) -> Option<DefaultSentence<'a>> {
        DefaultSentence::of(&self.event, || self.subject())
    }

    pub(crate) fn rollout_step(&self) -> Option<RolloutStep> {
        let mut rules = self.built_in.rollouts.iter();
        rules.find_map(|rule| rule.step(&self.event))
    }

    pub(crate) fn description(&self) -> Description {
        let mut output = self.rules().map(|rule| rule.output(&self.event));
        let mut description = Description::default();
        description.is_change = self.is_change();
        description.output = output.find(|it| !it.is_empty()).unwrap_or_default();
        if let Some(summary) = self.summary() {
            description.sentence = summary.to_string();
            description.title = summary.title;
            description.details = summary.details;
            description.node = summary.node;
        } else {
            description.node = self.node().into_owned();
            if let Some(sentence) = self.default_sentence() {
                description.sentence = sentence.to_string();
                description.details = vec![sentence.message()];
                description.title = sentence.title;
            }
        }
        description.severity = self.severity();
        description.subject = self.subject().into_owned();
        description.rollout = self.rollout_step();
        description
    }

    fn rules(&self) -> impl Iterator<Item = &'a Rule> {
        self.chain.iter().flatten().copied()
    }

    /// The result of the first rule that has one.
    fn first<T>(
        &self,
        result_of: impl Fn(&'a Rule, &Facts<'a>, &FieldCache<'a>) -> Option<T>,
    ) -> Option<T> {
        (self.rules()).find_map(|rule| result_of(rule, &self.event, &self.fields))
    }
}
