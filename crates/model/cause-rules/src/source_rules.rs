//! The questions that each source answers.

use std::fmt::Debug;

use tidings_encoding::{EventView, Timestamp};

use crate::edge::{Edge, Relation};
use crate::effect::Effect;
use crate::object::{Change, ObjectId, Record};
use crate::sign::{Observation, Sign};
use crate::vital::Vital;
use crate::world::{Place, World};

/// A name in an alert, a message or a declaration.
#[derive(Clone, Copy, Debug)]
pub struct Name<'a> {
    /// The name.
    pub text: &'a str,
    /// What it names.
    pub kind: NameKind<'a>,
    /// Where.
    pub place: Place<'a>,
}

/// What a name stands for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum NameKind<'a> {
    /// An object of the kind that a label names, in lower case and without punctuation: `deployment`, `allocid`.
    Label(&'a str),
    /// A service, by any of the names that teams give it.
    Service,
    /// A host that this object calls.
    HostOf(&'a ObjectId),
    /// A service whose name resembles this one, as `cart` does `shop.CartService`.
    Similar,
    /// A host by which clients reach the cluster.
    Site,
    /// A volume, or a path in one.
    Volume,
}

impl Name<'_> {
    /// Whether both are the same name, apart from case, punctuation, and words such as `service`.
    pub fn resembles(&self, key: &str) -> bool {
        let stem = |name: &str| {
            let name = name.to_ascii_lowercase().replace(['-', '_'], "");
            let suffixes = ["deployment", "service", "server", "svc", "app"];
            suffixes
                .iter()
                .fold(&*name, |name, it| {
                    name.strip_suffix(it)
                        .filter(|it| !it.is_empty())
                        .unwrap_or(name)
                })
                .to_owned()
        };
        let (own, other) = (
            stem(self.text.rsplit('.').next().unwrap_or_default()),
            stem(key),
        );
        // Helm puts the name of a release before that of a component.
        own == other
            || key
                .match_indices('-')
                .any(|(at, _)| stem(&key[at..]) == own)
    }
}

/// The object through which a change reaches the symptom.
#[derive(Clone, Copy, Debug)]
pub struct Use<'a> {
    /// The object that depends on the changed one.
    pub user: &'a ObjectId,
    /// How.
    pub relation: Relation,
    /// Whether the user is the object with the symptom, and not one of its dependencies.
    pub user_fails: bool,
}

/// What one source knows about causes. It gets only objects and events of its own topics.
pub trait SourceRules: Debug + Send + Sync {
    /// The `Source` of its events.
    fn name(&self) -> &'static str;

    /// Whether a topic is one of its own.
    fn has_topic(&self, topic: &str) -> bool;

    /// The kind and the name of an object, for people.
    fn describe(&self, id: &ObjectId, world: &dyn World) -> (String, String);

    /// What an object with this sign does, if the source has better words than the usual ones.
    fn predicate(&self, _id: &ObjectId, _sign: Sign) -> Option<&'static str> {
        None
    }

    /// What a node can have in common with others that fail, the most telling first: `in zone b`.
    fn traits(&self, _node: &Record) -> Vec<String> {
        Vec::new()
    }

    /// The objects that a name means.
    fn find(&self, name: Name<'_>, world: &dyn World) -> Vec<ObjectId>;

    /// Further names by which applications' events can name an object.
    fn aliases(&self, _id: &ObjectId, _world: &dyn World) -> Vec<String> {
        Vec::new()
    }

    /// Selects the events that can show an object's health, as the parameter `topic` does.
    fn health_selectors(&self, id: &ObjectId) -> Vec<String>;

    /// What an event says about an object's health.
    fn observe(&self, event: &EventView<'_>) -> Option<Observation>;

    /// What an event means for incidents.
    fn vital(&self, event: &EventView<'_>, _world: &dyn World) -> Option<Vital> {
        self.observe(event).map(Vital::from)
    }

    /// The failures that no event reports, because they consist in nothing happening. Each has its entry.
    fn lingering(&self, _world: &dyn World) -> Vec<Vital> {
        Vec::new()
    }

    /// Selects the events that have a [`Vital`] of an object. A key that ends in `/*` is a prefix.
    fn vital_selectors(&self, id: &ObjectId, _world: &dyn World) -> Vec<String> {
        self.health_selectors(id)
    }

    /// What an object depends on.
    fn edges(&self, id: &ObjectId, world: &dyn World) -> Vec<Edge>;

    /// What requests pass on their way to an object. It matters only for the object of the question.
    fn entrances(&self, _id: &ObjectId, _world: &dyn World) -> Vec<Edge> {
        Vec::new()
    }

    /// What matters only for these symptoms since `onset`, such as the nodes that could run an instance.
    fn failure_edges(
        &self,
        _id: &ObjectId,
        _signs: &[Sign],
        _onset: Timestamp,
        _world: &dyn World,
    ) -> Vec<Edge> {
        Vec::new()
    }

    /// The types of a topic's events that are changes. `None` leaves that to the rule `change`.
    fn change_types(&self, _topic: &str) -> Option<&'static [&'static str]> {
        None
    }

    /// The topics that have many events of those types, and rarely matter.
    fn busy_topics(&self) -> &'static [&'static str] {
        &[]
    }

    /// The changes of an object.
    fn changes(&self, id: &ObjectId, world: &dyn World) -> Vec<Change> {
        world.history(id).changes.clone()
    }

    /// What a change can break, for the object itself or for one that depends on it. Empty if it is harmless.
    fn effects(&self, change: &Change, used: Option<Use<'_>>, world: &dyn World) -> Vec<Effect>;

    /// Who made a change.
    fn authors(&self, _change: &Change, _world: &dyn World) -> Vec<String> {
        Vec::new()
    }

    /// The topic of further events in which it finds authors.
    fn authors_topic(&self) -> Option<&'static str> {
        None
    }

    /// Notes what the source does not follow in the place of an object.
    fn note_blind_spots(&self, _id: &ObjectId, _world: &dyn World) {}
}
