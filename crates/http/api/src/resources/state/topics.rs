//! `GET /v1/state`: the topics that have entries.

use std::sync::Arc;

use axum::extract::RawQuery;
use axum::response::Response;
use serde_json::{Value, json};
use tidings_access::{Grants, Permission};
use tidings_api_types::ErrorCode;
use tidings_event::Index;
use tidings_timeline::{EntryName, StateView};

use crate::access::caller::Caller;
use crate::app::ServerApp;
use crate::error::ApiError;
use crate::handling::freshness::{read_state, with_index_headers};
use crate::protocol::query_parameters::QueryParameters;
use crate::protocol::response::{json_response, set_no_store};

/// A topic that has entries.
struct Topic<'a> {
    name: &'a str,
    entries: u64,
    modify_index: Index,
}

/// `GET /v1/state`.
pub(crate) async fn list(
    app: ServerApp,
    caller: Caller,
    RawQuery(query): RawQuery,
) -> Result<Response, ApiError> {
    if QueryParameters::parse(query.as_deref())
        .first("at")
        .is_some()
    {
        return Err(ApiError::new(
            ErrorCode::MomentInvalid,
            "an earlier state is listed for one topic at a time: name the topic in the path",
        ));
    }
    let view = read_state(&app, query.as_deref()).await?;
    let (counted, grants) = (Arc::clone(&view), Arc::clone(caller.grants()));
    // A million entries take some ten milliseconds, which would delay other requests.
    let topics = app
        .permits
        .state_reads
        .run(move || describe(&topics(&counted, &grants)))
        .await
        .map_err(|_| ApiError::internal("cannot count the entries"))?;
    let response = json_response(&json!({ "Topics": topics }));
    let mut response = with_index_headers(&app, response, &view, view.index);
    set_no_store(response.headers_mut());
    Ok(response)
}

/// The topics, sorted by name.
fn topics<'a>(view: &'a StateView, grants: &Grants) -> Vec<Topic<'a>> {
    let mut topics: Vec<Topic<'_>> = Vec::new();
    for entry in view.entries() {
        let EntryName {
            namespace,
            topic,
            key,
        } = &entry.name;
        if !grants.permits(Permission::Read, namespace, topic, key) {
            continue;
        }
        match topics.last_mut() {
            Some(topic) if *topic.name == *entry.name.topic => {
                topic.entries += 1;
                topic.modify_index = topic.modify_index.max(entry.modify_index);
            }
            _ => topics.push(Topic {
                name: &entry.name.topic,
                entries: 1,
                modify_index: entry.modify_index,
            }),
        }
    }
    topics
}

fn describe(topics: &[Topic<'_>]) -> Value {
    let topic = |topic: &Topic<'_>| json!({ "Topic": topic.name, "Entries": topic.entries, "ModifyIndex": topic.modify_index.get() });
    topics.iter().map(topic).collect()
}
