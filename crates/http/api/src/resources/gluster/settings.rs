//! `/v1/gluster/settings`: how all agents handle GlusterFS events.

use axum::extract::Request;
use http::HeaderValue;
use serde_json::json;
use serde_json::value::to_raw_value;
use tidings_access::{Level, Permission, Right};
use tidings_api_types::ErrorCode;
use tidings_api_types::query::FreshnessQuery;
use tidings_backend::CommandResult;
use tidings_encoding::{DEFAULT_NAMESPACE, NewEvent, Payload};
use tidings_gluster::{Settings, SettingsChange};
use tidings_timeline::{CommandGroup, Outcome, RecordChange, StateView};
use tracing::info;

use crate::access::caller::Caller;
use crate::app::{App, ServerApp};
use crate::error::{ApiError, ApiResult};
use crate::handling::freshness::{read_latest_state, read_state};
use crate::handling::propose::{compare_and_set, propose};
use crate::handling::request_body::read_json;
use crate::protocol::query_parameters::Query;
use crate::protocol::response::ordered_json_response;

/// Name of the record that has the settings as JSON. Stored in the timeline, so it must not change.
pub const GLUSTER_SETTINGS: &str = "gluster/settings";

/// Response header of the settings: the caller may not publish GlusterFS events.
pub const GLUSTER_DENIED_HEADER: &str = "x-tidings-gluster-denied";
/// The topic by which that is decided. Every GlusterFS server has events of it.
const MAIN_TOPIC: &str = "Volume";

/// Attempts to write a change while other clients change the settings too.
const ATTEMPTS_MAX: usize = 10;

/// Topic of the events about changed settings.
const TOPIC: &str = "Gluster";
/// Key of an event that concerns all GlusterFS events.
const ALL_EVENTS: &str = "*";

/// `GET /v1/gluster/settings`.
pub(crate) async fn get(app: ServerApp, caller: Caller, query: Query<FreshnessQuery>) -> ApiResult {
    // Relays apply the settings, whatever else their tokens permit.
    if !caller.has_right(Right::Servers, Level::Read)
        && !caller.has_right(Right::Agents, Level::Write)
    {
        return Err(ApiError::permission_denied());
    }
    let view = read_state(&app, &query).await?;
    let mut response = ordered_json_response(&read_settings(&view)?.1);
    let grants = caller.grants();
    if !grants.permits(Permission::Publish, DEFAULT_NAMESPACE, MAIN_TOPIC, "") {
        let denied = HeaderValue::from_static("true");
        response.headers_mut().insert(GLUSTER_DENIED_HEADER, denied);
    }
    Ok(response)
}

/// `PUT /v1/gluster/settings`.
pub(crate) async fn put(app: ServerApp, caller: Caller, request: Request) -> ApiResult {
    let invalid = |message| ApiError::new(ErrorCode::GlusterSettingsInvalid, message);
    let change: SettingsChange =
        read_json(&app, request, ErrorCode::GlusterSettingsInvalid).await?;
    for _ in 0..ATTEMPTS_MAX {
        let view = read_latest_state(&app).await?;
        let (version, before) = read_settings(&view)?;
        let after = before.with(&change);
        let after = after.map_err(|error| invalid(error.to_string()))?;
        if after == before || write(&app, version, &after).await? {
            // Also if nothing changed: this may be a retry after the events of the first attempt were lost.
            publish_change(&app, &caller, &change, &after).await?;
            info!(?change, "changed the settings for GlusterFS events");
            return Ok(ordered_json_response(&after));
        }
    }
    Err(ApiError::new(
        ErrorCode::GlusterSettingsChanging,
        "other clients keep changing these settings: check them and try again",
    ))
}

/// The settings and the version of their record; version 0 if there is no record.
fn read_settings(view: &StateView) -> ApiResult<(u64, Settings)> {
    let Some(record) = view.record(GLUSTER_SETTINGS) else {
        return Ok((0, Settings::default()));
    };
    let settings = serde_json::from_slice(&record.value).map_err(|error| {
        ApiError::internal(format!(
            "a different version of tidings has written the settings for GlusterFS events ({error}): send the request to an agent of that version"
        ))
    })?;
    Ok((record.version, settings))
}

/// Writes the settings if their record still has this version; returns whether it did.
async fn write(app: &App, version: u64, settings: &Settings) -> ApiResult<bool> {
    let change = RecordChange {
        name: GLUSTER_SETTINGS,
        cas: Some(version),
    };
    let json = serde_json::to_vec(settings).map_err(ApiError::internal)?;
    let mut group = CommandGroup::new();
    group.change_record(change, Some(&json)).map_err(|error| {
        let message = format!("the settings have too many patterns: {error}");
        ApiError::new(ErrorCode::GlusterSettingsInvalid, message)
    })?;
    compare_and_set(app, group, "the GlusterFS settings").await
}

/// Publishes which GlusterFS events the timeline lacks from now on, or receives again.
async fn publish_change(
    app: &App,
    caller: &Caller,
    change: &SettingsChange,
    settings: &Settings,
) -> ApiResult<()> {
    let payload =
        to_raw_value(&json!({ "Disabled": settings.disabled })).map_err(ApiError::internal)?;
    let event = |r#type: &'static str, key: String| NewEvent {
        topic: TOPIC.into(),
        r#type: r#type.into(),
        key: key.into(),
        namespace: DEFAULT_NAMESPACE.into(),
        filter_keys: None,
        id: None,
        time: None,
        node: None,
        source: None,
        report_key: None,
        payload: Payload::from(&*payload),
    };
    let disabled = change.disable.iter();
    let disabled = disabled.map(|pattern| event("EventsDisabled", pattern.to_string()));
    let enabled = change.enable.iter();
    let enabled = enabled.map(|pattern| event("EventsEnabled", pattern.to_string()));
    let switched = match (change.restart, change.stopped) {
        (true, _) => Some("EventsRestarted"),
        (false, Some(true)) => Some("EventsStopped"),
        (false, Some(false)) => Some("EventsStarted"),
        (false, None) => None,
    };
    let switched = switched.map(|r#type| event(r#type, ALL_EVENTS.to_owned()));
    let events: Vec<NewEvent<'_>> = disabled.chain(enabled).chain(switched).collect();
    if events.is_empty() {
        return Ok(());
    }
    let mut group = CommandGroup::new();
    group.publish(&events, &mut app.stamper_for(caller), &app.config.limits)?;
    match propose(app, group).await?.pop() {
        Some(CommandResult::Applied(Outcome::Rejected(rejection))) => Err((*rejection).into()),
        _ => Ok(()),
    }
}
