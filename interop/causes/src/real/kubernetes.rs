//! Turns the recorded watches of a cluster into what a follower with default settings receives.

use std::collections::BTreeMap;

use serde::Deserialize;
use serde_json::Value;
use tidings_encoding::Timestamp;
use tidings_faults::{Input, Message};

use crate::recorded::ownership_depth;
use crate::replay::FOLLOWED_KINDS;

#[derive(Deserialize)]
pub struct Line {
    time: Timestamp,
    r#type: String,
    object: Value,
}

/// The lines before `started` become the follower's first list.
pub fn messages(mut lines: Vec<Line>, started: Timestamp) -> Vec<Message> {
    // The recorded clusters have only custom kinds that a description names, or that own Pods.
    let is_custom = |version: &str| version.contains('.') && !version.contains(".k8s.io/");
    lines.retain(|Line { object, .. }| {
        FOLLOWED_KINDS
            .split_whitespace()
            .any(|it| object["kind"] == it)
            || object["apiVersion"].as_str().is_some_and(is_custom)
    });
    lines.sort_by_key(|it| it.time);
    let watched = lines.split_off(lines.partition_point(|it| it.time < started));
    let mut existing = BTreeMap::new();
    for Line { r#type, object, .. } in lines {
        let name = (
            ownership_depth(&object),
            object["metadata"]["uid"].to_string(),
        );
        match &*r#type {
            "DELETED" => existing.remove(&name),
            _ => existing.insert(name, object),
        };
    }
    let message = |time: Timestamp, object, is_deleted, is_listed| {
        Message::new(
            time.as_unix_micros(),
            Input::Kubernetes {
                object,
                is_deleted,
                is_listed,
            },
        )
    };
    let listed = existing
        .into_values()
        .map(|it| message(started, it, false, true));
    let watched = watched
        .into_iter()
        .map(|it| message(it.time, it.object, it.r#type == "DELETED", false));
    listed.chain(watched).collect()
}
