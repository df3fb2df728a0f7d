//! What a change of an object can break.

mod cluster;
mod configuration;
mod container;
mod custom;
mod network_policy;
mod peer;
mod subject;
mod traffic;
mod workload;

use tidings_cause_rules::{Aspect, Change, Effect, Relation, Risk, Use, World};
use tidings_kubernetes_kinds::Role;

use self::subject::Subject;
use crate::kinds::{
    self, ACCOUNT, AUTOSCALER, CHAOS_GROUP, CLAIM, CONFIG_MAP, NETWORK_POLICY, ROUTES, SECRET,
    SERVICE, is_custom, is_workload, role_of,
};

pub(crate) fn effects(change: &Change, used: Option<Use<'_>>, world: &dyn World) -> Vec<Effect> {
    let subject = &Subject::new(change, used, world);
    match &*change.record.id.topic {
        topic if is_workload(topic) && used.is_some_and(|it| it.relation == Relation::Peer) => {
            peer::effects(subject)
        }
        topic if is_workload(topic) && custom::is_operators(change, world) => Vec::new(),
        topic if is_workload(topic) => workload::effects(subject),
        topic if ROUTES.contains(&topic) => traffic::route(subject),
        topic if role_of(topic) == Role::Release && subject.change_of_user().is_some() => {
            subject.of_spec(Aspect::Release, Risk::Usual)
        }
        topic if role_of(topic) == Role::Release => subject.of_spec(Aspect::Release, Risk::Risky),
        topic if topic.ends_with(CHAOS_GROUP) => traffic::experiment(subject),
        CONFIG_MAP | SECRET => configuration::data(subject),
        ACCOUNT | CLAIM | kinds::VOLUME | kinds::STORAGE_CLASS => {
            configuration::referenced(subject)
        }
        kinds::ROLE | kinds::CLUSTER_ROLE => configuration::role(subject),
        kinds::BINDING | kinds::CLUSTER_BINDING => configuration::binding(subject),
        SERVICE => traffic::service(subject),
        NETWORK_POLICY => network_policy::effects(subject),
        kinds::PEER_AUTHENTICATION | kinds::AUTHORIZATION_POLICY => traffic::mesh_policy(subject),
        kinds::GATEWAY | kinds::DESTINATION_RULE => subject.of_spec(Aspect::Traffic, Risk::Risky),
        AUTOSCALER => cluster::autoscaler(subject),
        kinds::QUOTA => cluster::quota(subject),
        kinds::LIMIT_RANGE => cluster::limit_range(subject),
        kinds::MUTATING_WEBHOOKS | kinds::VALIDATING_WEBHOOKS => cluster::webhooks(subject),
        kinds::NAMESPACE => cluster::namespace(subject),
        kinds::NODE => cluster::node(subject),
        kinds::PRIORITY_CLASS => cluster::priority_class(subject),
        topic if is_custom(topic) && role_of(topic) == Role::Resource => custom::effects(subject),
        _ => subject.of_spec(Aspect::Setting, Risk::Usual),
    }
}
