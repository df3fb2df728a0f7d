//! Connects the parts, and tells who made a change and what is not followed.

use tidings_cause_rules::{
    Change, Edge, Effect, Json, Name, ObjectId, Observation, Place, Record, Sign, SourceRules, Use,
    Vital, World, cluster_of, seconds_between,
};
use tidings_encoding::{EventView, Timestamp};
use tidings_kubernetes_kinds::Role;

use crate::kinds::{self, is_watched, kind_of};
use crate::status::Header;
use crate::{effects, health, names, relations, vitals};

const AUDIT: &str = "KubeAudit";
/// An audit event and the change that it reports have times this close, in seconds.
const AUDIT_DISTANCE_MAX: i64 = 5;
const AUDIT_EVENTS_MAX: usize = 200;
/// The kinds that often have the cause.
const CAUSING_KINDS: [&str; 9] = [
    kinds::CONFIG_MAP,
    kinds::SECRET,
    kinds::SERVICE,
    kinds::INGRESS,
    kinds::NETWORK_POLICY,
    kinds::QUOTA,
    kinds::AUTOSCALER,
    kinds::ROLE,
    kinds::NODE,
];

/// What tidings knows about causes in Kubernetes.
#[derive(Debug)]
pub struct KubernetesRules;

impl SourceRules for KubernetesRules {
    fn name(&self) -> &'static str {
        "kubernetes"
    }

    fn has_topic(&self, topic: &str) -> bool {
        topic.starts_with("Kube")
    }

    fn describe(&self, id: &ObjectId, _: &dyn World) -> (String, String) {
        (kind_of(&id.topic).to_owned(), id.key.clone())
    }

    fn predicate(&self, id: &ObjectId, sign: Sign) -> Option<&'static str> {
        match sign {
            Sign::Unavailable if id.topic == kinds::SERVICE => Some("lost its endpoints"),
            Sign::Unavailable => Some("has no ready Pod"),
            Sign::CreationRefused => Some("cannot create Pods"),
            Sign::Evicted if id.topic == kinds::NODE => Some("is under pressure"),
            Sign::ReleaseFailure if kinds::role_of(&id.topic) != Role::Release => {
                Some("reports a failure")
            }
            Sign::Terminating => Some("has a Pod that does not terminate"),
            _ => None,
        }
    }

    fn traits(&self, node: &Record) -> Vec<String> {
        vitals::traits(node)
    }

    fn find(&self, name: Name<'_>, world: &dyn World) -> Vec<ObjectId> {
        names::find(name, world)
    }

    fn health_selectors(&self, id: &ObjectId) -> Vec<String> {
        health::selectors(id)
    }

    fn observe(&self, event: &EventView<'_>) -> Option<Observation> {
        health::observe(event)
    }

    fn vital(&self, event: &EventView<'_>, world: &dyn World) -> Option<Vital> {
        vitals::vital(event, world)
    }

    fn lingering(&self, world: &dyn World) -> Vec<Vital> {
        vitals::lingering(world)
    }

    fn edges(&self, id: &ObjectId, world: &dyn World) -> Vec<Edge> {
        relations::edges(id, world)
    }

    fn entrances(&self, id: &ObjectId, world: &dyn World) -> Vec<Edge> {
        relations::entrances(id, world)
    }

    fn failure_edges(
        &self,
        id: &ObjectId,
        signs: &[Sign],
        onset: Timestamp,
        world: &dyn World,
    ) -> Vec<Edge> {
        [
            relations::scheduling_edges(id, signs, onset, world),
            relations::guessed_calls(id, signs, onset, world),
            relations::released_by(id, world),
            relations::owned_workloads(id, world),
        ]
        .concat()
    }

    /// Unlike the rule `change`, these include objects that an operator owns, such as a Secret that it rotates.
    fn change_types(&self, topic: &str) -> Option<&'static [&'static str]> {
        match topic {
            kinds::POD => Some(&["Created", "Deleted"]),
            _ => Some(&["Created", "Changed", "Scaled", "RolloutStarted", "Deleted"]),
        }
    }

    fn busy_topics(&self) -> &'static [&'static str] {
        &[
            kinds::POD,
            kinds::EVENT,
            kinds::ENDPOINT_SLICE,
            "KubeReplicaSet",
            "KubeJob",
        ]
    }

    fn effects(&self, change: &Change, used: Option<Use<'_>>, world: &dyn World) -> Vec<Effect> {
        effects::effects(change, used, world)
    }

    fn authors(&self, change: &Change, world: &dyn World) -> Vec<String> {
        let (record, id) = (&change.record, &change.record.id);
        let selector = format!(
            "{AUDIT}:{}/{}",
            kind_of(&id.topic).to_ascii_lowercase(),
            id.key
        );
        let audited = world.events(&[&selector], Place::Anywhere, AUDIT_EVENTS_MAX);
        let is_cluster_wide = record.json()["Object"]["metadata"]["namespace"].is_null();
        let (cluster, namespace) = if is_cluster_wide {
            (&*id.namespace, "")
        } else {
            (cluster_of(&id.namespace), id.own_namespace())
        };
        let requests = audited.iter().filter(|it| {
            cluster_of(&it.id.namespace) == cluster
                && it.json()["ObjectNamespace"].text() == namespace
        });
        let distances = requests.map(|it| (seconds_between(it.time, record.time).abs(), it));
        let request = distances
            .filter(|(seconds, _)| *seconds <= AUDIT_DISTANCE_MAX)
            .min_by_key(|(seconds, _)| *seconds);
        let user = request.map(|(_, it)| match it.json()["ImpersonatedUser"].text() {
            "" => it.json()["User"].shown(),
            other => format!("{} as {other}", it.json()["User"].shown()),
        });
        user.into_iter()
            .chain(record.json()["ChangedBy"].items().iter().map(Json::shown))
            .collect()
    }

    fn authors_topic(&self) -> Option<&'static str> {
        Some(AUDIT)
    }

    fn note_blind_spots(&self, id: &ObjectId, world: &dyn World) {
        if id.topic == kinds::NODE {
            return;
        }
        let unwatched = CAUSING_KINDS
            .iter()
            .filter(|it| is_watched(it, id, world) == Some(false));
        let owners = world
            .current(id)
            .map(|it| Header::of(&it.payload))
            .unwrap_or_default();
        let custom = owners
            .custom_owners(id)
            .chain(kinds::is_custom(&id.topic).then(|| id.clone()));
        let custom = custom.filter(|it| is_watched(&it.topic, id, world) == Some(false));
        let custom = custom.map(|it| it.topic.trim_start_matches("Kube").to_owned());
        let names: Vec<_> = unwatched
            .map(|it| kind_of(it).to_owned())
            .chain(custom)
            .collect();
        if !names.is_empty() {
            let remedy = "Add them to kubernetes.kinds, and let the account read them.";
            world.note_not_followed(format!(
                "tidings does not follow these kinds here: {}. {remedy}",
                names.join(", ")
            ));
        }
    }
}
