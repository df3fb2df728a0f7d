//! The fields that the follower stores before each object: its owners, and what its kind's description says.

use serde::Deserialize;
use tidings_cause_rules::{ObjectId, Sign};
use tidings_encoding::{fields_of, text_from_field};
use tidings_kubernetes_kinds::{Health, Kinds, Role, Symptom};

use crate::kinds::{POD, is_custom, is_workload, role_of};

/// The beginning of a payload. Reading it does not scan the object.
#[derive(Default)]
pub(crate) struct Header {
    /// Each owner, followed by its own owners.
    pub(crate) owners: Vec<Reference>,
    pub(crate) status: Status,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(crate) struct Reference {
    pub(crate) topic: String,
    pub(crate) name: String,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
pub(crate) struct Status {
    pub(crate) state: String,
    pub(crate) message: String,
    pub(crate) ready: Option<i64>,
    pub(crate) desired: Option<i64>,
    pub(crate) failures: Vec<Failure>,
    health: Option<Health>,
    symptom: Option<Symptom>,
    #[serde(rename = "Final")]
    is_final: bool,
}

/// A failure of a Pod or of one of its containers.
#[derive(Default, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
pub(crate) struct Failure {
    pub(crate) r#type: String,
    pub(crate) reason: String,
    pub(crate) message: String,
    pub(crate) output: serde_json::Value,
    pub(crate) exit_code: i64,
}

/// What the state of an object means.
#[derive(Default)]
pub(crate) struct Meaning {
    pub(crate) health: Option<Health>,
    pub(crate) sign: Option<Sign>,
    pub(crate) is_final: bool,
}

impl Header {
    pub(crate) fn of(payload: &str) -> Header {
        let mut header = Header::default();
        let object = text_from_field(payload, "Object").unwrap_or_default();
        for (name, json) in fields_of(&payload[..payload.len() - object.len()]) {
            match &*name {
                "Owners" => header.owners = serde_json::from_str(json).unwrap_or_default(),
                "Status" => header.status = serde_json::from_str(json).unwrap_or_default(),
                _ => {}
            }
        }
        header
    }

    /// The custom resources that own an object, the nearest first. The run of a pipeline does not count.
    pub(crate) fn custom_owners<'a>(
        &'a self,
        near: &'a ObjectId,
    ) -> impl DoubleEndedIterator<Item = ObjectId> + 'a {
        let owners = self.owners.iter();
        let custom =
            owners.filter(|it| is_custom(&it.topic) && role_of(&it.topic) == Role::Resource);
        custom.map(|it| near.sibling(&it.topic, &it.name))
    }
}

/// The object that has the template of a Pod: its highest workload, or else the custom resource that creates it.
pub(crate) fn workload_among(owners: &[Reference], own: ObjectId) -> ObjectId {
    let is_creator = |it: &&Reference| {
        own.topic == POD && is_custom(&it.topic) && role_of(&it.topic) == Role::Resource
    };
    let top = owners.iter().rfind(|it| is_workload(&it.topic));
    let top = top.or_else(|| owners.iter().rfind(is_creator));
    top.map_or_else(|| own.clone(), |it| own.sibling(&it.topic, &it.name))
}

impl Status {
    /// Earlier versions of tidings stored only the name of the state.
    pub(crate) fn meaning(&self, topic: &str) -> Meaning {
        let described = || {
            let verdict = Kinds::built_in().of(topic).meaning_of(&self.state)?;
            Some((verdict.health, verdict.symptom, verdict.is_final))
        };
        let stored = self.health.map(|it| (it, self.symptom, self.is_final));
        stored
            .or_else(described)
            .map_or_else(Meaning::default, |(health, symptom, is_final)| Meaning {
                health: Some(health),
                sign: symptom.map(sign_of),
                is_final,
            })
    }
}

fn sign_of(symptom: Symptom) -> Sign {
    match symptom {
        Symptom::Failure => Sign::ReleaseFailure,
        Symptom::Down => Sign::Down,
        Symptom::Pressure => Sign::Evicted,
        Symptom::CreationRefused => Sign::CreationRefused,
        Symptom::StorageFailure => Sign::StorageFailure,
        Symptom::AtMaximum => Sign::AtMaximum,
        Symptom::Unavailable => Sign::Unavailable,
        Symptom::RolloutFailed => Sign::RolloutStuck,
    }
}
