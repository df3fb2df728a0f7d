//! `/v1/counters`: defines counters, and shows their numbers.

use std::time::SystemTime;

use axum::extract::{Path, RawQuery, Request};
use axum::response::Response;
use serde_json::{Value, json};
use tidings_api_types::ErrorCode;
use tidings_counters::{CounterDefinition, CounterError, CounterReport, StoredCounter};
use tidings_event::Timestamp;
use tidings_timeline::{CommandGroup, Outcome, Rejection};
use tracing::info;

use super::access::{is_readable, is_visible};
use super::source::report;
use crate::access::caller::Caller;
use crate::app::ServerApp;
use crate::backend::timeline::CommandResult;
use crate::error::{ApiError, excerpt};
use crate::handling::freshness::{read_latest_state, read_state};
use crate::handling::propose::propose;
use crate::handling::request_body::read_body;
use crate::protocol::query_parameters::QueryParameters;
use crate::protocol::response::json_response;

/// `GET /v1/counters`.
pub(crate) async fn list(
    app: ServerApp,
    caller: Caller,
    RawQuery(query): RawQuery,
) -> Result<Response, ApiError> {
    read_state(&app, query.as_deref()).await?;
    let counters = visible_counters(&app, &caller).await?;
    let counters: Value = counters.iter().map(|it| describe(it, &caller)).collect();
    Ok(json_response(&json!({ "Counters": counters })))
}

/// `GET /v1/counters/{name}`.
pub(crate) async fn get(
    app: ServerApp,
    caller: Caller,
    Path(name): Path<String>,
    RawQuery(query): RawQuery,
) -> Result<Response, ApiError> {
    read_state(&app, query.as_deref()).await?;
    respond_with_groups(&app, &caller, &name).await
}

/// `PUT /v1/counters/{name}`.
pub(crate) async fn put(
    app: ServerApp,
    caller: Caller,
    Path(name): Path<String>,
    RawQuery(query): RawQuery,
    request: Request,
) -> Result<Response, ApiError> {
    let is_new_only = match QueryParameters::parse(query.as_deref()).first("new") {
        None | Some("false") => false,
        Some("" | "true") => true,
        Some(_) => {
            return Err(ApiError::new(
                ErrorCode::NewInvalid,
                "new is neither true nor false: true adds a counter, but does not replace another one",
            ));
        }
    };
    let body = read_body(&app, request.into_body(), app.config.publish.body_bytes).await?;
    let definition: CounterDefinition =
        serde_json::from_slice(&body).map_err(|error| invalid(error.to_string()))?;
    let topics = definition.topics.iter().map(String::as_str);
    if caller
        .check_read(topics, Some(&definition.namespace))
        .is_err()
    {
        return Err(invalid(String::from(
            "the token may not read the namespace or a topic of the counter: select others, or use another token",
        )));
    }
    let view = read_latest_state(&app).await?;
    match StoredCounter::find(&view, &name) {
        Some(before) if !is_visible(&caller, &before) => {
            return Err(exists(format!(
                "the name {name:?} is taken: choose another one"
            )));
        }
        Some(before) if is_new_only && before.definition != definition => {
            return Err(exists(format!(
                "the counter {name} exists with another definition: choose another name, or replace it without new=true"
            )));
        }
        _ => {}
    }
    let identity = caller.identity();
    let counter = StoredCounter {
        name: name.clone(),
        definition,
        owner: identity.accessor.clone(),
        creator: identity.creator.clone(),
        after: view.index,
    };
    if let Some(problem) = counter
        .owner(&view, Timestamp::from(SystemTime::now()))
        .problem
    {
        return Err(invalid(format!(
            "the counter would get no events, because {problem}: use a token that may read them"
        )));
    }
    let compile = tokio::task::spawn_blocking(move || counter.command_to_store(&view));
    let group = (compile.await).map_err(|_| ApiError::internal("cannot compile the counter"))??;
    change(&app, group).await?;
    info!(counter = name, "added or changed a counter");
    respond_with_groups(&app, &caller, &name).await
}

/// `DELETE /v1/counters/{name}`.
pub(crate) async fn delete(
    app: ServerApp,
    caller: Caller,
    Path(name): Path<String>,
) -> Result<Response, ApiError> {
    let view = read_latest_state(&app).await?;
    let counter = StoredCounter::find(&view, &name).filter(|it| is_visible(&caller, it));
    let counter = counter.ok_or_else(|| no_counter(&name))?;
    change(&app, counter.commands_to_remove(&view)).await?;
    info!(counter = name, "removed a counter");
    Ok(json_response(&json!({ "Done": true })))
}

/// Applies commands, of which the last changes the counter's record.
async fn change(app: &ServerApp, group: CommandGroup) -> Result<(), ApiError> {
    match propose(app, group).await?.pop() {
        Some(CommandResult::Applied(Outcome::Done)) => Ok(()),
        Some(CommandResult::Applied(Outcome::Rejected(rejection))) => match *rejection {
            Rejection::CasMismatch { .. } => Err(ApiError::new(
                ErrorCode::CounterChanging,
                "another client has changed this counter at the same time: check it and try again",
            )),
            rejection => Err(rejection.into()),
        },
        other => Err(ApiError::internal(format!(
            "unexpected result {other:?} of a change to a counter"
        ))),
    }
}

async fn visible_counters(
    app: &ServerApp,
    caller: &Caller,
) -> Result<Vec<CounterReport>, ApiError> {
    let report = report(app, &app.timeline).await;
    if !report.has_begun {
        return Err(ApiError::unavailable(
            ErrorCode::NoLeader,
            "this server has not reached a leader since its start, so it does not count yet: retry later",
        ));
    }
    let mut counters = report.counters;
    counters.retain(|counter| is_visible(caller, &counter.stored));
    Ok(counters)
}

async fn respond_with_groups(
    app: &ServerApp,
    caller: &Caller,
    name: &str,
) -> Result<Response, ApiError> {
    let counters = visible_counters(app, caller).await?;
    let counter = counters.iter().find(|it| it.stored.name == name);
    let counter = counter.ok_or_else(|| no_counter(name))?;
    let mut description = describe(counter, caller);
    if is_readable(caller, counter) {
        let groups = counter.groups.iter().map(|group| {
            json!({ "Values": group.values, "Count": group.count, "LastEvent": group.last_event })
        });
        description["Groups"] = groups.collect();
    }
    Ok(json_response(&description))
}

/// The counter without its groups. It has numbers only if the caller may read its events.
fn describe(counter: &CounterReport, caller: &Caller) -> Value {
    let definition = &counter.stored.definition;
    let mut description = json!(definition);
    description["Name"] = counter.stored.name.as_str().into();
    description["Labels"] = definition.label_names().into();
    description["Owner"] = json!(counter.owner.describe());
    let is_readable = is_readable(caller, counter);
    if let Some(problem) = &counter.problem {
        let warning =
            format!("paused, because {problem}: add it again with a token that has access");
        description["Warning"] = warning.into();
    } else if is_readable && counter.is_full {
        description["Warning"] =
            "the counter has too many groups, so further ones are only in its total: \
            group by fields with fewer values, or remove the counter and add it again"
                .into();
    }
    if is_readable {
        description["Count"] = counter.count.into();
        description["Overflow"] = counter.overflow.into();
        description["GroupCount"] = counter.groups.len().into();
        description["LastEvent"] = json!(counter.last_event);
        description["Searching"] = counter.is_searching.into();
    }
    description
}

fn invalid(message: String) -> ApiError {
    ApiError::new(ErrorCode::CounterInvalid, message)
}

fn exists(message: String) -> ApiError {
    ApiError::new(ErrorCode::CounterExists, message)
}

fn no_counter(name: &str) -> ApiError {
    let message = format!(
        "there is no counter {:?}: GET /v1/counters lists them",
        excerpt(name)
    );
    ApiError::new(ErrorCode::NoCounter, message)
}

impl From<CounterError> for ApiError {
    fn from(error: CounterError) -> ApiError {
        match error {
            CounterError::Invalid(message) => invalid(message),
            CounterError::TooMany { .. } => {
                ApiError::new(ErrorCode::TooManyCounters, error.to_string())
            }
        }
    }
}
