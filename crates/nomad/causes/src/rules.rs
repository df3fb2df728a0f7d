//! Connects the parts.

use tidings_cause_rules::{
    Change, Edge, Effect, Json, Name, ObjectId, Observation, Place, Record, Sign, SourceRules, Use,
    Vital, World,
};
use tidings_encoding::{EventView, Timestamp};

use crate::job::{ALLOCATION, CHECKS, CSI_VOLUME, HOST_VOLUME, JOB, NODE, VARIABLE, service_names};
use crate::{effects, health, relations, vitals};

const TOPICS: [&str; 13] = [
    JOB,
    NODE,
    VARIABLE,
    HOST_VOLUME,
    CSI_VOLUME,
    ALLOCATION,
    CHECKS,
    "Evaluation",
    "Deployment",
    "Service",
    "TaskOutput",
    "ScalingEvent",
    "ScalingPolicy",
];

/// What tidings knows about causes in Nomad.
#[derive(Debug)]
pub struct NomadRules;

impl SourceRules for NomadRules {
    fn name(&self) -> &'static str {
        "nomad"
    }

    fn has_topic(&self, topic: &str) -> bool {
        TOPICS.contains(&topic)
    }

    fn describe(&self, id: &ObjectId, world: &dyn World) -> (String, String) {
        let (kind, field) = match &*id.topic {
            NODE => ("node", "Node"),
            HOST_VOLUME => ("host volume", "Volume"),
            CSI_VOLUME => return ("CSI volume".to_owned(), id.key.clone()),
            topic => return (topic.to_lowercase(), id.key.clone()),
        };
        // An object whose events were only published has no versions.
        let published = || {
            world
                .events(&[&format!("{}:{}", id.topic, id.key)], Place::Anywhere, 1)
                .first()
                .cloned()
        };
        let record = world.history(id).near(world.now()).or_else(published);
        let name = record.map(|it| it.json()[field]["Name"].shown());
        (
            kind.to_owned(),
            name.filter(|it| !it.is_empty())
                .unwrap_or_else(|| id.key.clone()),
        )
    }

    fn traits(&self, node: &Record) -> Vec<String> {
        let traits = [
            ("in datacenter", "Datacenter"),
            ("in node pool", "NodePool"),
            ("of class", "NodeClass"),
        ];
        let values = traits.map(|(words, field)| (words, node.json()[NODE][field].text()));
        let known = values.into_iter().filter(|(_, value)| !value.is_empty());
        known
            .map(|(words, value)| format!("{words} {value}"))
            .collect()
    }

    fn find(&self, name: Name<'_>, world: &dyn World) -> Vec<ObjectId> {
        relations::find(name, world)
    }

    fn aliases(&self, id: &ObjectId, world: &dyn World) -> Vec<String> {
        let version = world.history(id).near(world.now());
        version.map(|it| service_names(&it)).unwrap_or_default()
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

    fn vital_selectors(&self, id: &ObjectId, world: &dyn World) -> Vec<String> {
        vitals::selectors(id, world)
    }

    fn edges(&self, id: &ObjectId, world: &dyn World) -> Vec<Edge> {
        relations::edges(id, world)
    }

    fn failure_edges(
        &self,
        id: &ObjectId,
        signs: &[Sign],
        _: Timestamp,
        world: &dyn World,
    ) -> Vec<Edge> {
        relations::scheduling_edges(id, signs, world)
    }

    fn effects(&self, change: &Change, used: Option<Use<'_>>, world: &dyn World) -> Vec<Effect> {
        effects::effects(change, used, world)
    }
}
