//! Stores the objects and Events of Kubernetes as its follower does.

use std::borrow::Cow;
use std::collections::BTreeSet;

use anyhow::Result;
use serde_json::value::RawValue;
use serde_json::{Map, Value, json};
use tidings_encoding::{NewEvent, Payload};
use tidings_kubernetes_follower::Converter;

use crate::timeline::Timeline;

/// The kinds that count as followed even if an incident has no object of them.
pub const FOLLOWED_KINDS: &str = "Event Deployment ReplicaSet StatefulSet DaemonSet Job CronJob Pod Node Namespace \
    ConfigMap Service EndpointSlice Ingress NetworkPolicy ResourceQuota LimitRange HorizontalPodAutoscaler \
    PersistentVolumeClaim ServiceAccount Role RoleBinding ClusterRole ClusterRoleBinding \
    MutatingWebhookConfiguration ValidatingWebhookConfiguration PersistentVolume StorageClass PriorityClass";

#[derive(Default)]
pub struct Follower {
    converter: Converter,
    /// The topics that have events.
    topics: BTreeSet<String>,
}

impl Follower {
    pub fn receive(
        &mut self,
        object: &Value,
        is_deleted: bool,
        is_listed: bool,
        timeline: &mut Timeline,
    ) -> Result<()> {
        let object = serde_json::to_string(object)?;
        let events = match is_listed {
            true => self.converter.list(&object),
            false => self.converter.convert(&object, is_deleted),
        };
        for it in events {
            let event = NewEvent {
                topic: Cow::from(&it.topic),
                r#type: it.event_type.into(),
                key: it.key.into(),
                namespace: it.namespace.into(),
                filter_keys: Some(it.filter_keys.into_iter().map(Cow::from).collect()),
                id: None,
                time: None,
                node: None,
                source: Some("kubernetes".into()),
                report_key: None,
                payload: Payload::from(RawValue::from_string(it.payload)?),
            };
            timeline.store(&event, it.effect)?;
            self.topics.insert(it.topic);
        }
        Ok(())
    }

    /// Writes the record that names the followed kinds, if the incident has a cluster.
    pub fn write_cursor(&self, timeline: &mut Timeline) -> Result<()> {
        if self.topics.is_empty() {
            return Ok(());
        }
        let kinds = FOLLOWED_KINDS.split_whitespace();
        let mut topics = self.topics.clone();
        topics.extend(kinds.map(|kind| format!("Kube{kind}")));
        let position = json!({"Version": "1", "Time": timeline.now()});
        let watch = |topic| (format!("{topic}/*"), position.clone());
        let watches: Map<_, _> = topics.iter().map(watch).collect();
        let cursor = json!({
            "Since": 0, "Watches": watches, "Follower": 1, "Time": timeline.now(), "ClusterUid": null,
            "EventsStoredUntil": null, "ValuesKey": vec![0; 16], "DefaultsHaveRelated": true,
            "DefaultsHaveCustom": true, "Gaps": [],
        });
        timeline.write_record("kubernetes/cursor", &serde_json::to_vec(&cursor)?)
    }
}
