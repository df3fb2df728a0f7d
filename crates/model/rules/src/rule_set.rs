//! All rules of a timeline, and what they derive from its events.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;

use tidings_encoding::{
    Description, EventView, FrameError, FrameWalk, RolloutStep, Severity, is_plain,
};
use xxhash_rust::xxh3::xxh3_64_with_seed;

use crate::applied_rules::{AppliedRules, RuleChain};
use crate::built_in::{BuiltIn, RuleFiles};
use crate::default_sentence::DefaultSentence;
use crate::facts::{ACTIONS, Facts, may_state_severity};
use crate::links::link_template::{DerivedField, LinkTemplate};
use crate::object_status::ObjectStatus;
use crate::object_traits::ObjectTraits;
use crate::relation::Relation;
use crate::rule::Rule;
use crate::sentence::Summary;

/// Size of a typical `Summary`, for which buffers reserve memory.
const SUMMARY_BYTES: usize = 512;

/// Maximum number of texts that [`Rules::markers_of_word`] returns.
const MARKERS_MAX: usize = 8;

static NO_FILES: RuleFiles = RuleFiles::new(&[]);

/// Rules by topic and type.
type RulesByType = BTreeMap<String, BTreeMap<String, Arc<Rule>>>;

/// The built-in rules and those of registered types. Immutable, and cheap to clone.
///
/// Each result, such as the sentence or the severity, comes from the first rule that has one: that of the registered type,
/// then the built-in ones of the source, of the type, of the topic, of its prefix, and of all events.
///
/// It has no default: with other rules than those of its program, code would silently give other results.
#[derive(Clone)]
pub struct Rules {
    files: &'static RuleFiles,
    registered: Arc<RulesByType>,
    id: u64,
}

/// Provides the rules that apply now, for readers that run longer than the rules stay the same.
pub trait CurrentRules: fmt::Debug + Send + Sync {
    /// Called for each frame, so it must be cheap.
    fn current(&self) -> Rules;
}

impl Rules {
    /// The built-in rules in these files, without registered ones.
    pub fn new(files: &'static RuleFiles) -> Rules {
        Rules {
            files,
            registered: Arc::default(),
            id: 0,
        }
    }

    /// No rules, for code whose results cannot depend on any, such as a filter of topics in all namespaces.
    pub fn none() -> Rules {
        Rules::new(&NO_FILES)
    }

    /// The same built-in rules, and a rule for each of these topics and types instead of the registered ones so far.
    pub fn with_registered(
        &self,
        rules: impl IntoIterator<Item = (String, String, Arc<Rule>)>,
    ) -> Rules {
        let mut registered = RulesByType::new();
        let mut id = 0_u64;
        for (topic, r#type, rule) in rules {
            let name = format!("{topic}:{type}");
            id = id.wrapping_add(xxh3_64_with_seed(name.as_bytes(), rule.hash));
            registered.entry(topic).or_default().insert(r#type, rule);
        }
        Rules {
            files: self.files,
            registered: Arc::new(registered),
            id,
        }
    }

    /// A number that is equal for equal registered rules.
    pub fn id(&self) -> u64 {
        self.id
    }

    /// A number that changes with any rule: a registered one, or a built-in one after an upgrade.
    pub fn version(&self) -> u64 {
        self.id ^ self.built_in().hash
    }

    /// A number that changes whenever the results for events of this source, topic and type can change, also with the
    /// version of tidings. It is the same in every run. The rules of other events do not affect it, so indexes in the
    /// archive, which are never built again, stay complete for most types.
    pub fn fingerprint(&self, source: &str, topic: &str, r#type: &str) -> u64 {
        let add = |hash, rule: &Rule| {
            xxh3_64_with_seed(&rule.hash.to_le_bytes(), hash) ^ u64::from(rule.has_deleted_titles())
        };
        (self.rules_of(source, topic, r#type)).fold(self.built_in().hash_of_defaults, add)
    }

    /// Whether the sentence, subject or node of an event of this source, topic and type can have a word that the event
    /// itself does not have. `word` has only letters and digits, in lower case.
    pub fn may_add_word(&self, source: &str, topic: &str, r#type: &str, word: &str) -> bool {
        let mut rules = self.rules_of(source, topic, r#type);
        rules.any(|rule| rule.may_add_word(word) || rule.may_add_word_to_name(word))
            || ACTIONS.iter().any(|(_, action)| action.contains(word))
    }

    /// The event with its rules, for a caller that needs several results.
    #[inline]
    pub fn apply_to<'a>(&'a self, event: &EventView<'a>) -> AppliedRules<'a> {
        self.apply_to_facts(Facts::of_view(event))
    }

    /// How serious an event is: what its payload states in `Severity` or `severity`, otherwise what a rule derives.
    pub fn severity(&self, event: &EventView<'_>) -> Severity {
        self.apply_to(event).severity()
    }

    /// The severity of all events of a type whose publishers state none. `None` if it depends on their content.
    pub fn fixed_severity(&self, topic: &str, r#type: &str) -> Option<Severity> {
        let rule = self
            .rules_of("", topic, r#type)
            .find(|rule| rule.has_severity());
        rule.map_or(Some(Severity::Info), Rule::fixed_severity)
    }

    /// Whether a publisher may have stated the severity of an event in these lines. Many times faster than parsing them.
    pub fn may_state_severity(lines: &[u8]) -> bool {
        may_state_severity(lines)
    }

    /// The node that an event is about: the one that a rule names, otherwise the sender. Empty if no rule names one and a
    /// server copied the event from another system.
    pub fn node<'a>(&'a self, event: &EventView<'a>) -> Cow<'a, str> {
        self.apply_to(event).node()
    }

    /// The readable name of an event's object, such as `web.app[0]`; its key if no rule names one.
    pub fn subject<'a>(&'a self, event: &EventView<'a>) -> Cow<'a, str> {
        self.apply_to(event).subject()
    }

    /// Whether an event is a change, such as a new version of a job, and not a routine update of a status.
    pub fn is_change(&self, event: &EventView<'_>) -> bool {
        self.apply_to(event).is_change()
    }

    /// The state that an event reports of its object. `None` if no rule names one.
    pub fn status<'a>(&'a self, event: &EventView<'a>) -> Option<ObjectStatus<'a>> {
        self.apply_to(event).status()
    }

    /// What an event says about its object, in addition to its state.
    pub fn traits<'a>(&'a self, event: &EventView<'a>) -> ObjectTraits<'a> {
        ObjectTraits::of(&self.facts_of(event), &self.built_in().objects)
    }

    /// The step of a rollout that an event begins or ends.
    pub fn rollout_step(&self, event: &EventView<'_>) -> Option<RolloutStep> {
        self.apply_to(event).rollout_step()
    }

    /// The other objects that an event is about or belongs to.
    pub fn relations<'a>(&'a self, event: &EventView<'a>) -> Vec<Relation<'a>> {
        self.apply_to(event).relations()
    }

    /// Whether an event has lines that a program has printed.
    pub fn has_output(&self, event: &EventView<'_>) -> bool {
        let event = self.facts_of(event);
        self.rules_for(&event)
            .any(|rule| !rule.output(&event).is_empty())
    }

    /// The topics of all events that can have such lines. `None` if any topic can.
    pub fn topics_with_output(&self) -> Option<Vec<&str>> {
        let built_in = self.built_in();
        let of_prefixes = built_in.prefixes.iter().map(|(_, rule)| rule);
        let mut wide = (built_in.sources.values().chain(of_prefixes)).chain(&built_in.of_all);
        let of_built_in = built_in.topics.iter().filter_map(|(topic, rules)| {
            let mut rules = rules.of_topic.iter().chain(rules.of_types.values());
            rules.any(|it| it.has_output()).then_some(&**topic)
        });
        let of_registered = self.registered.iter().filter_map(|(topic, rules)| {
            rules.values().any(|it| it.has_output()).then_some(&**topic)
        });
        (!wide.any(|it| it.has_output())).then(|| of_built_in.chain(of_registered).collect())
    }

    /// Whether the payload is a whole object, so that it can be compared with the previous event of its key.
    pub fn has_whole_object(&self, event: &EventView<'_>) -> bool {
        self.rules_for(&self.facts_of(event)).any(Rule::has_object)
    }

    /// The name and the address of each link that a rule gives for an event.
    pub fn links<'a>(&'a self, event: &EventView<'a>) -> Vec<(String, String)> {
        let facts = self.facts_of(event);
        let links = self.rules_for(&facts).flat_map(|rule| rule.links(&facts));
        let value_of = |field: &_| self.value_of(field, event);
        links
            .filter_map(|(name, address)| Some((name, address.fill(event, &value_of)?)))
            .collect()
    }

    /// The address of a link for an event. `None` if the event lacks one of its fields.
    pub fn address(&self, link: &LinkTemplate, event: &EventView<'_>) -> Option<String> {
        link.fill(event, &|field| self.value_of(field, event))
    }

    fn value_of(&self, field: &DerivedField, event: &EventView<'_>) -> String {
        match field {
            DerivedField::Node => self.node(event).into_owned(),
            DerivedField::Subject => self.subject(event).into_owned(),
        }
    }

    /// A readable sentence about an event. `None` if no rule makes one.
    pub fn summary(&self, event: &EventView<'_>) -> Option<Summary> {
        self.apply_to(event).summary()
    }

    /// The sentence of an event that no rule describes. `None` if a rule does, or if its payload has no message.
    pub fn default_sentence<'a>(&'a self, event: &EventView<'a>) -> Option<DefaultSentence<'a>> {
        let applied = self.apply_to(event);
        applied
            .default_sentence()
            .filter(|_| applied.summary().is_none())
    }

    /// The sentence of a rule, or else the default one.
    pub fn sentence(&self, event: &EventView<'_>) -> Option<String> {
        let applied = self.apply_to(event);
        let of_rule = applied.summary().map(|it| it.to_string());
        of_rule.or_else(|| applied.default_sentence().map(|it| it.to_string()))
    }

    /// Like [`Rules::summary`], for a decoded event.
    pub fn summary_of_event<'a>(&self, event: impl Into<Facts<'a>>) -> Option<Summary> {
        self.apply_to_facts(event.into()).summary()
    }

    /// A readable sentence about an entry of the state. `None` if there is no rule for its topic.
    pub fn summary_of_entry(&self, topic: &str, key: &str, payload: &str) -> Option<Summary> {
        self.summary_of_event(Facts::of_entry(topic, key, payload))
    }

    /// Everything that the rules derive from an event.
    pub fn describe(&self, event: &EventView<'_>) -> Description {
        self.apply_to(event).description()
    }

    /// Like [`Rules::describe`], for a decoded event.
    pub fn describe_event<'a>(&self, event: impl Into<Facts<'a>>) -> Description {
        self.apply_to_facts(event.into()).description()
    }

    /// Appends `,"Summary":{…}` with the [`Description`] of an event.
    pub fn push_summary_field(&self, event: &EventView<'_>, out: &mut Vec<u8>) {
        out.extend_from_slice(b",\"Summary\":");
        serde_json::to_writer(out, &self.describe(event)).expect("plain data is always JSON");
    }

    /// The JSON object of an event with the field `Summary` at its end.
    pub fn event_with_summary(&self, event: &EventView<'_>) -> Vec<u8> {
        let mut out = Vec::with_capacity(event.raw().len() + SUMMARY_BYTES);
        self.push_with_summary(event, &mut out);
        out
    }

    fn push_with_summary(&self, event: &EventView<'_>, out: &mut Vec<u8>) {
        let raw = event.raw().as_bytes();
        out.extend_from_slice(raw.strip_suffix(b"}").unwrap_or(raw));
        self.push_summary_field(event, out);
        out.push(b'}');
    }

    /// The line of a frame with the field `Summary` at the end of each event. It ends with a newline if `line` does.
    ///
    /// # Errors
    /// When the line is not in the canonical form of frames.
    pub fn with_summaries(&self, line: &[u8]) -> Result<Vec<u8>, FrameError> {
        let mut walk = FrameWalk::new(line)?;
        let mut out = Vec::with_capacity(line.len() + SUMMARY_BYTES);
        out.extend_from_slice(format!("{{\"Index\":{},\"Events\":[", walk.index).as_bytes());
        let mut separator = "";
        while let Some(event) = walk.next_event()? {
            out.extend_from_slice(std::mem::replace(&mut separator, ",").as_bytes());
            self.push_with_summary(&event, &mut out);
        }
        out.extend_from_slice(if line.ends_with(b"\n") {
            b"]}\n"
        } else {
            b"]}"
        });
        Ok(out)
    }

    /// JSON texts that mark the events whose sentence can have a word that the event itself does not have: each such event
    /// has at least one of them. `word` is in lower case.
    pub fn markers_of_word(&self, word: &str) -> Vec<String> {
        let adds_word = |rule: &Arc<Rule>| rule.may_add_word(word);
        let built_in = self.built_in().topics.iter().filter(|(_, rules)| {
            let mut rules = rules.of_topic.iter().chain(rules.of_types.values());
            rules.any(adds_word)
        });
        let registered = self.registered.iter();
        let registered = registered.filter(|(_, rules)| rules.values().any(adds_word));
        let topics = built_in.map(|(topic, _)| topic);
        let topics: Vec<_> = topics.chain(registered.map(|(topic, _)| topic)).collect();
        let mut markers: Vec<_> = topics
            .iter()
            .map(|it| format!("\"Topic\":\"{it}\""))
            .collect();
        let sources = self
            .built_in()
            .sources
            .iter()
            .filter(|(_, rule)| adds_word(rule));
        markers.extend(sources.map(|(source, _)| format!("\"Source\":\"{source}\"")));
        let prefixes = self
            .built_in()
            .prefixes
            .iter()
            .filter(|(_, rule)| adds_word(rule));
        markers.extend(prefixes.map(|(prefix, _)| format!("\"Topic\":\"{prefix}")));
        if self.built_in().of_all.as_ref().is_some_and(adds_word) {
            markers.push("\"Means\":".to_owned());
        }
        let actions = ACTIONS.iter().filter(|(_, action)| action.contains(word));
        markers.extend(actions.map(|(end, _)| format!("{end}\"")));
        if markers.len() > MARKERS_MAX || !topics.iter().all(|it| it.is_ascii() && is_plain(it)) {
            // Every event has this one.
            return vec!["\"Topic\":".to_owned()];
        }
        markers
    }

    /// The sources whose events a server copies from clusters.
    pub fn copied_sources(&self) -> impl Iterator<Item = &'static str> + use<> {
        self.built_in().copied.iter().map(|(source, _)| *source)
    }

    #[inline]
    pub(crate) fn built_in(&self) -> &'static BuiltIn {
        self.files.parsed()
    }

    #[inline]
    pub(crate) fn facts_of<'a>(&self, event: &EventView<'a>) -> Facts<'a> {
        self.without_placeholder(Facts::of_view(event))
    }

    /// Removes a key that a source gives to events without a subject.
    #[inline]
    fn without_placeholder<'a>(&self, mut event: Facts<'a>) -> Facts<'a> {
        if self.built_in().no_keys.iter().any(|it| *it == event.key) {
            event.key = Cow::Borrowed("");
        }
        event
    }

    fn registered_rule(&self, topic: &str, r#type: &str) -> Option<&Arc<Rule>> {
        self.registered.get(topic)?.get(r#type)
    }

    /// The rules for an event, in the order in which they apply.
    fn rules_for<'a>(&'a self, event: &Facts<'_>) -> impl Iterator<Item = &'a Rule> + use<'a> {
        self.rules_of(&event.source, &event.topic, &event.r#type)
    }

    fn rules_of<'a>(
        &'a self,
        source: &str,
        topic: &str,
        r#type: &str,
    ) -> impl Iterator<Item = &'a Rule> + use<'a> {
        self.chain_of(source, topic, r#type).into_iter().flatten()
    }

    fn apply_to_facts<'a>(&'a self, event: Facts<'a>) -> AppliedRules<'a> {
        let chain = self.chain_of(&event.source, &event.topic, &event.r#type);
        AppliedRules::new(self.built_in(), chain, self.without_placeholder(event))
    }

    fn chain_of(&self, source: &str, topic: &str, r#type: &str) -> RuleChain<'_> {
        let built_in = self.built_in();
        let registered = self.registered_rule(topic, r#type);
        let of_prefix = built_in
            .prefixes
            .iter()
            .find(|(it, _)| topic.starts_with(it.as_str()));
        let topic = built_in.topics.get(topic);
        let rules = [
            registered,
            built_in.sources.get(source),
            topic.and_then(|topic| topic.of_types.get(r#type)),
            topic.and_then(|topic| topic.of_topic.as_ref()),
            of_prefix.map(|(_, rule)| rule),
            built_in.of_all.as_ref(),
        ];
        rules.map(|rule| rule.map(|it| &**it))
    }
}

/// Rules that never change.
impl CurrentRules for Rules {
    fn current(&self) -> Rules {
        self.clone()
    }
}

/// Compares the [`version`](Rules::version).
impl PartialEq for Rules {
    fn eq(&self, other: &Rules) -> bool {
        self.version() == other.version()
    }
}

impl Eq for Rules {}

impl fmt::Debug for Rules {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let types = self.registered.iter().map(|(topic, it)| (topic, it.keys()));
        f.debug_map().entries(types).finish()
    }
}
