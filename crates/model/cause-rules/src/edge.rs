//! What an object depends on, and during which time.

use std::ops::Range;

use tidings_encoding::Timestamp;

use crate::object::{ObjectHistory, ObjectId, Record};

/// How the target of an edge affects its origin. `docs/reference/details/causes.md` describes each.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[allow(missing_docs, reason = "the API's type `PathRelation` describes them")]
pub enum Relation {
    Own,
    Node,
    Ref,
    Select,
    Call,
    Route,
    Scope,
    Rbac,
    Manage,
    Peer,
    Build,
    Name,
}

/// Says that an object depends on another one.
#[derive(Clone, Debug)]
pub struct Edge {
    /// The other object.
    pub to: ObjectId,
    /// How it affects the first.
    pub relation: Relation,
    /// When the relation was true.
    pub during: Range<Timestamp>,
    /// How likely a fault of the target reaches the origin, at most 1.
    pub strength: f64,
    /// Whether only new instances read the target, as they do with environment variables.
    pub is_read_at_start: bool,
    /// Whether the target's own dependencies are of no concern to the origin.
    pub is_leaf: bool,
    /// Whether no configuration shows the relation, and only the closeness of both objects suggests it.
    pub is_guess: bool,
    /// Words by which an error message can name the target, besides its key: a host, or a mount path.
    pub terms: Vec<String>,
}

/// Parts of the names of hosts and variables for telemetry. A service keeps working while its telemetry is lost.
const TELEMETRY: [&str; 11] = [
    "otel",
    "otlp",
    "telemetry",
    "tracing",
    "jaeger",
    "zipkin",
    "statsd",
    "prometheus",
    "metrics",
    "sentry",
    "dd_agent",
];

/// Whether a host, which the variable or file `place` names, receives only telemetry.
pub fn is_telemetry(host: &str, place: &str) -> bool {
    let names =
        format!("{} {place}", host.split('.').next().unwrap_or_default()).to_ascii_lowercase();
    TELEMETRY.iter().any(|it| names.contains(it))
}

impl Edge {
    /// An edge that is always true.
    pub fn new(relation: Relation, to: ObjectId) -> Edge {
        Edge {
            to,
            relation,
            during: Timestamp::MIN..Timestamp::MAX,
            strength: 1.0,
            is_read_at_start: false,
            is_leaf: false,
            is_guess: false,
            terms: Vec::new(),
        }
    }

    /// A call of a host, which the variable or file `place` names.
    pub fn call(to: ObjectId, host: &str, place: &str) -> Edge {
        Edge {
            strength: if is_telemetry(host, place) { 0.03 } else { 1.0 },
            ..Edge::new(Relation::Call, to).named(host)
        }
    }

    /// The same edge, without the target's dependencies.
    pub fn leaf(self) -> Edge {
        Edge {
            is_leaf: true,
            ..self
        }
    }

    /// The same edge, with a further word for its target.
    pub fn named(mut self, term: &str) -> Edge {
        self.terms.push(term.to_ascii_lowercase());
        self
    }

    /// The same edge, true only within this time too.
    pub fn within(self, times: &Range<Timestamp>) -> Edge {
        Edge {
            during: self.during.start.max(times.start)..self.during.end.min(times.end),
            ..self
        }
    }
}

/// The edges that any version of an object has. Each is true from the first of these versions to the end of the last.
pub fn edges_over_time(
    history: &ObjectHistory,
    mut edges_of: impl FnMut(&Record) -> Vec<Edge>,
) -> Vec<Edge> {
    let mut all: Vec<Edge> = Vec::new();
    for (version, during) in history.versions() {
        let edges = edges_of(version).into_iter().map(|it| it.within(&during));
        for edge in edges.filter(|it| !it.during.is_empty()) {
            match all
                .iter_mut()
                .find(|it| it.to == edge.to && it.relation == edge.relation)
            {
                None => all.push(edge),
                Some(known) => {
                    known.during = known.during.start.min(edge.during.start)
                        ..known.during.end.max(edge.during.end);
                    known.strength = known.strength.max(edge.strength);
                    known.is_read_at_start &= edge.is_read_at_start;
                    known.terms.extend(edge.terms);
                    known.terms.sort();
                    known.terms.dedup();
                }
            }
        }
    }
    all
}
