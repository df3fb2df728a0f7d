//! Responds to requests.

use std::collections::VecDeque;
use std::convert::Infallible;
use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use std::time::Duration;

use axum::body::Body;
use axum::extract::{Query, State};
use axum::http::{StatusCode, Uri, header};
use axum::response::{IntoResponse as _, Json, Response};
use futures_util::stream::{once, unfold};
use serde::Deserialize;
use serde_json::json;
use tokio::sync::watch;
use tokio::time::Instant;

use crate::cluster::{Cluster, Object, push_with_version};
use crate::kinds::{groups, kind_of, resources};
use crate::watch::Watch;

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(crate) struct Parameters {
    watch: Option<String>,
    resource_version: u64,
    timeout_seconds: u64,
    limit: Option<usize>,
    r#continue: Option<u64>,
    label_selector: String,
    field_selector: String,
    container: String,
    previous: bool,
}

pub(crate) async fn respond(
    State(cluster): State<Arc<watch::Sender<Cluster>>>,
    Query(parameters): Query<Parameters>,
    uri: Uri,
) -> Response {
    let path: Vec<&str> = uri.path().split('/').skip(1).collect();
    let (api_version, rest) = match &path[..] {
        ["apis"] => return Json(groups()).into_response(),
        ["api", version, rest @ ..] => ((*version).to_owned(), rest),
        ["apis", group, version, rest @ ..] => (format!("{group}/{version}"), rest),
        _ => return failure(StatusCode::NOT_FOUND),
    };
    let mut response = failure(StatusCode::NOT_FOUND);
    // No request changes an object, so the watches need no notification.
    cluster.send_if_modified(|state| {
        let is_installed = |kind: &str| !state.missing_kinds.contains(kind);
        let (namespace, plural) = match rest {
            [] => {
                response = Json(resources(&api_version, is_installed)).into_response();
                state.searched_groups.push(api_version.clone());
                return false;
            }
            ["namespaces", "kube-system"] => {
                response = match state.only_namespace {
                    Some(_) => failure(StatusCode::FORBIDDEN),
                    None => {
                        Json(json!({ "metadata": { "uid": format!("cluster-{}", state.uid) } }))
                            .into_response()
                    }
                };
                return false;
            }
            ["namespaces", _, "pods", pod, "log"] => {
                response = log(state, cluster.subscribe(), pod, &parameters);
                return false;
            }
            ["namespaces", namespace, plural] => (Some(*namespace), *plural),
            [plural] => (None, *plural),
            _ => return false,
        };
        if let Some(kind) = kind_of(plural).filter(|kind| is_installed(kind)) {
            let is_permitted = !state.forbidden_kinds.contains(kind)
                && !state.kinds_forbidden_once.remove(kind)
                && state
                    .only_namespace
                    .as_deref()
                    .is_none_or(|only| namespace == Some(only));
            response = match parameters.watch {
                _ if !is_permitted => failure(StatusCode::FORBIDDEN),
                Some(_) => open_watch(state, cluster.subscribe(), kind, namespace, &parameters),
                None => list(state, kind, namespace, &parameters),
            };
        }
        false
    });
    response
}

fn failure(code: StatusCode) -> Response {
    let status =
        json!({ "kind": "Status", "code": code.as_u16(), "message": code.canonical_reason() });
    (code, Json(status)).into_response()
}

fn log(
    cluster: &mut Cluster,
    mut changes: watch::Receiver<Cluster>,
    pod: &str,
    parameters: &Parameters,
) -> Response {
    let run = if parameters.previous { "/previous" } else { "" };
    let key = format!("{pod}/{}{run}", parameters.container);
    cluster.requested_logs.push(key.clone());
    if cluster.forbidden_kinds.contains("pods/log") {
        return failure(StatusCode::FORBIDDEN);
    }
    let Some(log) = cluster.logs.get(&key).cloned() else {
        return failure(StatusCode::BAD_REQUEST);
    };
    let body = once(async move {
        let waited = changes.wait_for(|it| !it.delays_logs).await;
        waited.map(|_| log)
    });
    Body::from_stream(body).into_response()
}

fn list(
    cluster: &mut Cluster,
    kind: &str,
    namespace: Option<&str>,
    parameters: &Parameters,
) -> Response {
    if let Some(seconds) = cluster
        .throttles_page
        .take_if(|_| parameters.r#continue.is_some())
    {
        let delay = [(header::RETRY_AFTER, seconds.to_string())];
        return (delay, failure(StatusCode::TOO_MANY_REQUESTS)).into_response();
    }
    let limit = parameters
        .limit
        .unwrap_or(usize::MAX)
        .min(cluster.page_objects_max);
    // A client that asks for one object reads no further page.
    let is_probe = parameters.limit == Some(1);
    let list = match parameters.r#continue {
        Some(token) => cluster
            .lists
            .remove(&token)
            .filter(|_| !cluster.truncates_lists),
        None => {
            cluster
                .started_lists
                .extend((!is_probe).then(|| kind.to_owned()));
            let name = parameters.field_selector.strip_prefix("metadata.name=");
            let objects = cluster
                .kinds
                .get(kind)
                .into_iter()
                .flat_map(|store| &store.objects);
            let objects = objects.filter(|(key, object)| {
                object.is_selected(namespace, &parameters.label_selector)
                    && name.is_none_or(|name| key.rsplit('/').next() == Some(name))
            });
            let objects = objects.take(if is_probe { 1 } else { usize::MAX });
            let objects: VecDeque<Object> = objects.map(|(_, object)| object.clone()).collect();
            Some((cluster.revision, objects))
        }
    };
    let Some((revision, mut objects)) = list else {
        return failure(StatusCode::GONE);
    };
    let mut items = String::new();
    for object in objects.drain(..limit.min(objects.len())) {
        if !items.is_empty() {
            items.push(',');
        }
        push_with_version(&object.text, object.revision, &mut items);
    }
    let mut metadata = json!({ "resourceVersion": revision.to_string() });
    if !objects.is_empty() {
        cluster.list_tokens += 1;
        cluster
            .lists
            .insert(cluster.list_tokens, (revision, objects));
        metadata["continue"] = cluster.list_tokens.to_string().into();
    }
    format!("{{\"kind\":\"{kind}List\",\"metadata\":{metadata},\"items\":[{items}]}}")
        .into_response()
}

fn open_watch(
    cluster: &mut Cluster,
    changes: watch::Receiver<Cluster>,
    kind: &'static str,
    namespace: Option<&str>,
    parameters: &Parameters,
) -> Response {
    let watch = Watch {
        cluster: changes,
        kind,
        namespace: namespace.map(str::to_owned),
        labels: parameters.label_selector.clone(),
        sent: Arc::new(AtomicU64::new(parameters.resource_version)),
        deadline: Instant::now() + Duration::from_secs(parameters.timeout_seconds),
        closings: Some(cluster.closings),
        stalls: (!cluster.silences_watches).then_some(cluster.stalls),
    };
    cluster.watches.retain(|(_, sent)| sent.strong_count() > 0);
    cluster.watches.push((kind, Arc::downgrade(&watch.sent)));
    let chunks = unfold(watch, |mut watch| async {
        Some((Ok::<_, Infallible>(watch.next().await?), watch))
    });
    Body::from_stream(chunks).into_response()
}
