//! What a user asks for, as parameters of a request and as a plain test of a fact.

use tidings_generator::{Detail, Fact, JOBS, RARE_WORD, Random, Team, Topic, job_name};
use url::form_urlencoded::Serializer;

/// Parameters that select events.
#[derive(Clone, Debug)]
pub struct Query {
    /// Pairs of a topic and a job; `None` stands for all. Empty: all events.
    pub topics: Vec<(Option<Topic>, Option<u16>)>,
    /// `None`: all namespaces.
    pub namespace: Option<Team>,
    pub condition: Option<Condition>,
}

/// A search or a filter.
#[derive(Clone, Copy, Debug)]
pub enum Condition {
    SearchWithoutMatch,
    SearchRareWord,
    SearchPhrase,
    /// Events of a job, except its allocations.
    SearchJob(u16),
    FilterWithoutMatch,
    FilterFailed,
    FilterVersionAbove(u16),
    FilterTopics,
}

impl Query {
    pub fn everything() -> Query {
        Query {
            topics: Vec::new(),
            namespace: None,
            condition: None,
        }
    }

    /// A query that `team` may send.
    pub fn random(team: Team, random: &mut Random) -> Query {
        let job = random.skewed_below(JOBS) as u16;
        let count = random.pick(&[0, 0, 1, 1, 2, 4]);
        let topic = |_| match random.below(5) {
            0 => (None, Some(job)),
            1 => (Some(random.pick(&Topic::ALL)), Some(job)),
            _ => (Some(random.pick(&Topic::ALL)), None),
        };
        let topics = (0..count).map(topic).collect();
        let conditions = [
            Condition::SearchWithoutMatch,
            Condition::SearchRareWord,
            Condition::SearchPhrase,
            Condition::SearchJob(job),
            Condition::FilterWithoutMatch,
            Condition::FilterFailed,
            Condition::FilterVersionAbove(random.below(20) as u16),
            Condition::FilterTopics,
        ];
        Query {
            topics,
            namespace: random.percent(50).then_some(team),
            condition: random.percent(50).then(|| random.pick(&conditions)),
        }
    }

    /// Whether `caller` must receive this event.
    pub fn selects(&self, caller: Team, fact: &Fact) -> bool {
        let has_topic = |&(topic, job): &(Option<Topic>, Option<u16>)| {
            topic.is_none_or(|topic| topic == fact.topic) && (job.is_none() || job == fact.job)
        };
        let has_namespace = |team: Team| [team.namespace(), ""].contains(&fact.namespace());
        caller.may_read(fact)
            && (self.topics.is_empty() || self.topics.iter().any(has_topic))
            && self.namespace.is_none_or(has_namespace)
            && self.condition.is_none_or(|condition| condition.holds(fact))
    }

    /// The values of the parameter `topic`.
    pub fn topic_texts(&self) -> Vec<String> {
        let text = |&(topic, job): &(Option<Topic>, Option<u16>)| {
            let topic = topic.map_or("*".to_owned(), Topic::name);
            job.map_or(topic.clone(), |job| format!("{topic}:{}", job_name(job)))
        };
        self.topics.iter().map(text).collect()
    }

    pub fn namespace_text(&self) -> &'static str {
        self.namespace.map_or("*", Team::namespace)
    }

    /// The query string.
    pub fn parameters(&self) -> String {
        let mut parameters = Serializer::new(String::new());
        parameters.append_pair("namespace", self.namespace_text());
        for topic in self.topic_texts() {
            parameters.append_pair("topic", &topic);
        }
        if let Some((name, text)) = self.condition.map(Condition::parameter) {
            parameters.append_pair(name, &text);
        }
        parameters.finish()
    }
}

impl Condition {
    fn parameter(self) -> (&'static str, String) {
        match self {
            Condition::SearchWithoutMatch => ("search", "zeppelin".to_owned()),
            Condition::SearchRareWord => ("search", RARE_WORD.to_uppercase()),
            Condition::SearchPhrase => ("search", "\"connection refused\"".to_owned()),
            Condition::SearchJob(job) => ("search", format!("{} -topic:allocation", job_name(job))),
            Condition::FilterWithoutMatch => ("filter", "Payload.n < 0".to_owned()),
            Condition::FilterFailed => (
                "filter",
                "Payload.Allocation.ClientStatus == 'failed'".to_owned(),
            ),
            Condition::FilterVersionAbove(version) => {
                ("filter", format!("Payload.Job.Version > {version}"))
            }
            Condition::FilterTopics => (
                "filter",
                "Type.startsWith('Alert') || Topic == 'Service'".to_owned(),
            ),
        }
    }

    /// The same as the filter of a webhook.
    pub fn expression(self) -> String {
        match self.parameter() {
            ("search", words) => format!("search('{words}')"),
            (_, expression) => expression,
        }
    }

    fn holds(self, fact: &Fact) -> bool {
        match self {
            Condition::SearchWithoutMatch | Condition::FilterWithoutMatch => false,
            Condition::SearchRareWord => fact.detail == Detail::RareWord,
            Condition::SearchPhrase => fact.detail == Detail::ConnectionRefused,
            Condition::SearchJob(job) => fact.job == Some(job) && fact.topic != Topic::Allocation,
            Condition::FilterFailed => {
                matches!(fact.detail, Detail::OutOfMemory | Detail::ConnectionRefused)
            }
            Condition::FilterVersionAbove(limit) => {
                matches!(fact.detail, Detail::Version(version) if version > limit)
            }
            Condition::FilterTopics => matches!(fact.topic, Topic::Alert | Topic::Service),
        }
    }
}
