//! `/v1/state/{topic}`: reads and changes entries of the state.

use std::sync::Arc;

use axum::extract::{Path, Request};
use axum::response::IntoResponse;
use bytes::{Bytes, BytesMut};
use http::HeaderValue;
use percent_encoding::{NON_ALPHANUMERIC, percent_decode_str, utf8_percent_encode};
use serde_json::value::RawValue;
use tidings_access::Grants;
use tidings_api_types::ErrorCode;
use tidings_api_types::state::{Changed, EntriesQuery, EntryChangeQuery, EntryQuery};
use tidings_backend::CommandResult;
use tidings_encoding::{
    DEFAULT_NAMESPACE, EventError, FrameView, Index, NewEvent, push_json_string,
};
use tidings_filter::{Filter, NamespaceSet, TopicSet};
use tidings_rules::Rules;
use tidings_timeline::{CommandGroup, Entry, EntryChange, EntryName, Outcome, StateView};

use super::incident_entries::{check_change, entries_from, visible_entry};
use crate::access::caller::Caller;
use crate::app::team_quotas::check_entries;
use crate::app::{App, ServerApp};
use crate::error::{ApiError, ApiResult, excerpt};
use crate::handling::blocking_query::BlockingQuery;
use crate::handling::filter_parameters::{
    compile_filter, in_own_cluster, parse_severity, wants_summaries,
};
use crate::handling::freshness::{Freshness, with_index_headers};
use crate::handling::propose::propose_for;
use crate::handling::request_body::read_body;
use crate::protocol::query_parameters::{Query, per_page};
use crate::protocol::response::{json_response, json_text_response, set_no_store};

/// Default types of the events about changed entries.
const TYPE_PUT: &str = "EntryPut";
const TYPE_DELETED: &str = "EntryDeleted";

/// `PUT /v1/state/{topic}/{key}`.
pub(crate) async fn put(
    app: ServerApp,
    caller: Caller,
    Path((topic, key)): Path<(String, String)>,
    query: Query<EntryChangeQuery>,
    request: Request,
) -> ApiResult {
    let account = app.account_of(&caller);
    let body = read_body(&app, &account, request.into_body()).await?;
    // The payload is not decoded, and its command has one copy of it.
    let _memory = account.reserve(body.len()).await?;
    let parsed = match str::from_utf8(&body) {
        // `serde_json` compiles this parser itself, so it is fast even if this crate is not optimised.
        Ok(text) => serde_json::from_str(text),
        // Its error names the position.
        Err(_) => serde_json::from_slice(&body),
    };
    let payload: &RawValue = parsed.map_err(|error| {
        ApiError::from(EventError::Malformed {
            what: "body",
            detail: error.to_string(),
        })
    })?;
    if !payload.get().starts_with('{') {
        return Err(ApiError::new(
            ErrorCode::PayloadKind,
            "the body is not a JSON object: send the entry's payload as an object",
        ));
    }
    change(&app, &caller, &topic, &key, &query, Change::Put(payload)).await
}

/// `DELETE /v1/state/{topic}/{key}`.
pub(crate) async fn delete(
    app: ServerApp,
    caller: Caller,
    Path((topic, key)): Path<(String, String)>,
    query: Query<EntryChangeQuery>,
) -> ApiResult {
    change(&app, &caller, &topic, &key, &query, Change::Delete).await
}

#[derive(Clone, Copy)]
enum Change<'a> {
    Put(&'a RawValue),
    Delete,
}

async fn change(
    app: &ServerApp,
    caller: &Caller,
    topic: &str,
    key: &str,
    query: &EntryChangeQuery,
    change: Change<'_>,
) -> ApiResult {
    // An invalid condition must not be ignored, because the change would then be unconditional.
    let cas = match query.cas.first() {
        None => None,
        Some(text) => Some(text.parse().ok().filter(|cas| *cas != u64::MAX).map(Index).ok_or_else(|| {
            ApiError::new(ErrorCode::CasInvalid,
                "cas is not an index: use the ModifyIndex that you have read, or 0 for an entry that must not exist",
            )
        })?),
    };
    let (payload, default_type) = match change {
        Change::Put(payload) => (payload, TYPE_PUT),
        Change::Delete => (RawValue::NULL, TYPE_DELETED),
    };
    let event = NewEvent {
        topic: topic.into(),
        r#type: query.r#type.get().unwrap_or(default_type).into(),
        key: key.into(),
        namespace: query.namespace.get().unwrap_or(DEFAULT_NAMESPACE).into(),
        filter_keys: None,
        id: None,
        time: None,
        node: None,
        source: None,
        report_key: None,
        payload: payload.into(),
    };
    caller.check_write(&event)?;
    check_change(app, &event).await?;
    let commands = |cas| -> ApiResult<CommandGroup> {
        let mut group = CommandGroup::new();
        let entry = EntryChange { cas, event: &event };
        let (stamper, limits) = (&mut app.stamper_for_published(caller), &app.config.limits);
        match change {
            Change::Put(_) => group.put_entry(entry, stamper, limits),
            Change::Delete => group.delete_entry(entry, stamper, limits),
        }
        .map_err(|error| {
            app.metrics.publish_rejected.increment();
            ApiError::from(error)
        })?;
        if app.config.http.team_quotas {
            check_entries(&*app.timeline, caller.team(), &event.namespace, &group)?;
        }
        Ok(group)
    };
    // Only a conditional put is marked as the creation of its entry, which proves later that there was none before.
    let is_new = matches!((change, cas), (Change::Put(_), None))
        && (app.state().entry(topic, &event.namespace, key)).is_none();
    let first_cas = if is_new { Some(Index::ZERO) } else { cas };
    let mut result = propose_for(app, caller.team(), commands(first_cas)?)
        .await?
        .pop();
    if is_new && matches!(result, Some(CommandResult::Applied(Outcome::Rejected(_)))) {
        check_change(app, &event).await?;
        result = propose_for(app, caller.team(), commands(None)?)
            .await?
            .pop();
    }
    let index = match result {
        Some(CommandResult::Applied(Outcome::Stored { index } | Outcome::Deleted { index })) => {
            index
        }
        Some(CommandResult::Applied(Outcome::Rejected(rejection))) => {
            app.metrics.publish_rejected.increment();
            return Err(ApiError::from(*rejection));
        }
        other => {
            return Err(ApiError::internal(format!(
                "unexpected result {other:?} of a change to an entry"
            )));
        }
    };
    app.metrics.state_changes.increment();
    Ok(json_response(&Changed { index }))
}

/// `GET /v1/state/{topic}/{key}`.
pub(super) async fn get(
    app: ServerApp,
    caller: Caller,
    topic: String,
    key: String,
    query: &EntryQuery,
) -> ApiResult {
    let given = entry_namespace(query)?;
    let namespace = given.unwrap_or(DEFAULT_NAMESPACE);
    caller.check_read([topic.as_str()], Some(namespace))?;
    let grants = caller.grants();
    // Some entries, such as nodes, belong to no namespace. Clients find them without knowing that.
    let find = |view: &StateView| {
        let find_in = |namespace| visible_entry(view, grants, (&topic, namespace, &key));
        let unnamed = || find_in("").filter(|_| given.is_none());
        find_in(namespace).or_else(unnamed).cloned()
    };
    let with_summary = wants_summaries(&query.summary)?;
    let blocking = BlockingQuery::parse(&app, &query.blocking)?;
    Freshness::parse(&query.freshness)?.wait(&app).await?;
    let view = if grants.is_unlimited() || find(&app.state()).is_some() {
        let index_of = |view: &StateView| match find(view) {
            Some(entry) => entry.modify_index,
            None => topic_index(view, &topic, grants),
        };
        blocking.wait(&app, index_of).await
    } else {
        let filter = visible_events(&app, &caller, &topic, namespace);
        let is_selected = |changed: &str| changed == key;
        blocking
            .wait_for_visible(&app, caller.team(), filter, is_selected)
            .await
    };
    let mut response = match find(&view) {
        Some(entry) => {
            let response = entry_response(&entry, with_summary.then(|| app.rules()).as_ref())?;
            with_index_headers(&app, response, &view, entry.modify_index)
        }
        None => {
            let error = ApiError::new(
                ErrorCode::NoEntry,
                format!(
                    "there is no entry {:?} in topic {:?} and namespace {:?}",
                    excerpt(&key),
                    excerpt(&topic),
                    excerpt(namespace)
                ),
            );
            let index = topic_index(&view, &topic, grants);
            with_index_headers(&app, error.into_response(), &view, index)
        }
    };
    set_no_store(response.headers_mut());
    Ok(response)
}

/// `GET /v1/state/{topic}`.
pub(super) async fn list(
    app: ServerApp,
    caller: Caller,
    topic: String,
    query: &EntriesQuery,
) -> ApiResult {
    let blocking = BlockingQuery::parse(&app, &query.read.blocking)?;
    let freshness = Freshness::parse(&query.read.freshness)?;
    let entries_max = parse_per_page(&app, query)?;
    let from = match query.paging.next_token.get() {
        None => first_name(&topic, ""),
        Some(token) => parse_token(&topic, token)?,
    };
    let namespace = query.read.namespace.get().unwrap_or(DEFAULT_NAMESPACE);
    caller.check_read([topic.as_str()], Some(namespace))?;
    let names = NameFilter {
        namespace: (namespace != "*").then(|| namespace.into()),
        prefix: query.prefix.first().unwrap_or_default().into(),
    };
    let page = Page {
        grants: Arc::clone(caller.grants()),
        from,
        names,
        format: PageFormat::parse(&app, query, entries_max).await?,
    };
    freshness.wait(&app).await?;
    let view = if caller.grants().is_unlimited() {
        blocking.wait(&app, |view| view.topic_index(&topic)).await
    } else {
        let filter = visible_events(&app, &caller, &topic, namespace);
        let is_selected = |key: &str| key.starts_with(&*page.names.prefix);
        blocking
            .wait_for_visible(&app, caller.team(), filter, is_selected)
            .await
    };
    // Filtering many entries takes long enough to delay other requests.
    let listed = Arc::clone(&view);
    let read = app
        .permits
        .state_reads
        .run_for(caller.team(), move || page.read(&listed));
    let (body, next) =
        (read.await).map_err(|_| ApiError::internal("cannot list the entries"))??;
    let response = json_text_response(app.permits.list_body(caller.team(), body)?);
    let index = topic_index(&view, &topic, caller.grants());
    let mut response = with_index_headers(&app, response, &view, index);
    let headers = response.headers_mut();
    set_no_store(headers);
    if let Some(next) = next.and_then(|next| HeaderValue::from_str(&next_token(&next)).ok()) {
        headers.insert("x-nomad-nexttoken", next);
    }
    Ok(response)
}

/// The namespace of a single entry, if the request names one.
pub(crate) fn entry_namespace(query: &EntryQuery) -> ApiResult<Option<&str>> {
    match query.namespace.get() {
        Some("*") => Err(ApiError::new(
            ErrorCode::NamespaceInvalid,
            "an entry is in one namespace: use its name instead of *",
        )),
        given => Ok(given),
    }
}

/// The smallest name in a namespace of a topic.
pub(crate) fn first_name(topic: &str, namespace: &str) -> EntryName {
    EntryName {
        topic: topic.into(),
        namespace: namespace.into(),
        key: "".into(),
    }
}

/// The number of entries in a full page.
pub(crate) fn parse_per_page(app: &App, query: &EntriesQuery) -> ApiResult<usize> {
    let most = app.config.state.page_entries_max.max(1);
    Ok(per_page(&query.paging)?.unwrap_or(most).min(most))
}

/// The index with which the caller can wait for the next change of a topic. That of the topic's last change could belong
/// to an entry that the caller may not see. Every caller may know the newest index.
fn topic_index(view: &StateView, topic: &str, grants: &Grants) -> Index {
    match grants.is_unlimited() {
        true => view.topic_index(topic),
        false => view.index,
    }
}

/// The events of a topic and namespace that the caller may see.
pub(crate) fn visible_events(app: &App, caller: &Caller, topic: &str, namespace: &str) -> Filter {
    let namespaces = NamespaceSet::parse(Some(namespace));
    caller.limit(Filter::new(
        TopicSet::parse([topic]),
        namespaces,
        None,
        app.rules(),
    ))
}

/// The parameters of a list.
struct Page {
    /// What the caller may see.
    grants: Arc<Grants>,
    from: EntryName,
    names: NameFilter,
    format: PageFormat,
}

/// What a page of entries contains, and its limits. The same for the current state and for an earlier one.
pub(super) struct PageFormat {
    /// Selects entries by the event that changed them last.
    pub(super) filter: Filter,
    with_summaries: bool,
    pub(super) entries_max: usize,
    pub(super) bytes_max: usize,
    pub(super) scan_max: usize,
}

impl PageFormat {
    pub(super) async fn parse(
        app: &App,
        query: &EntriesQuery,
        entries_max: usize,
    ) -> ApiResult<PageFormat> {
        let expression = compile_filter(&query.content).await?;
        let filter = Filter::new(
            TopicSet::everything(),
            NamespaceSet::All,
            expression,
            app.rules(),
        );
        let filter = filter.at_least(parse_severity(&query.content)?);
        let filter = in_own_cluster(filter, &query.read.namespace, app);
        Ok(PageFormat {
            filter,
            with_summaries: wants_summaries(&query.read.summary)?,
            entries_max,
            bytes_max: app.config.state.page_bytes_max,
            scan_max: app.config.state.scan_entries_max.max(1),
        })
    }

    /// Appends an entry to an open JSON array if it matches the filter. Returns whether it does.
    pub(super) fn push(&self, array: &mut BytesMut, entry: &Entry) -> ApiResult<bool> {
        let line = entry.line();
        if !self.filter.is_everything() && !matches(&self.filter, &line)? {
            return Ok(false);
        }
        if *array != b"["[..] {
            array.extend_from_slice(b",");
        }
        let rules = self.with_summaries.then(|| self.filter.rules());
        push_entry(array, entry, &line, rules)?;
        Ok(true)
    }
}

impl Page {
    /// Returns the entries as a JSON array, and the first entry of the next page. Entries that the caller may not see
    /// have no effect on either.
    fn read(self, view: &StateView) -> ApiResult<(Bytes, Option<EntryName>)> {
        let (mut body, format) = (BytesMut::from(&b"["[..]), &self.format);
        let (mut shown, mut scanned) = (0, 0);
        let mut entries = entries_from(view, &self.grants, self.from.clone());
        while let Some(entry) = entries.next() {
            let is_scanned = scanned >= format.scan_max;
            let is_full = shown >= format.entries_max || body.len() >= format.bytes_max;
            let name = self.names.check(&entry.name);
            let is_visible = self.grants.shows_entry(entry);
            if is_visible && (is_scanned || (is_full && name == NameCheck::Selected)) {
                body.extend_from_slice(b"]\n");
                return Ok((body.freeze(), Some(entry.name.clone())));
            }
            scanned += usize::from(is_visible);
            match name {
                NameCheck::Selected => {}
                NameCheck::SkipTo(next) => {
                    let topic = Arc::clone(&self.from.topic);
                    entries = entries_from(view, &self.grants, EntryName { topic, ..next });
                    continue;
                }
                NameCheck::Done => break,
            }
            if is_visible && format.push(&mut body, entry)? {
                shown += 1;
            }
        }
        body.extend_from_slice(b"]\n");
        Ok((body.freeze(), None))
    }
}

/// Selects entries of a topic by namespace and prefix.
struct NameFilter {
    /// `None`: all namespaces. Entries without a namespace are always selected.
    namespace: Option<Arc<str>>,
    prefix: Arc<str>,
}

/// Whether an entry is selected. If not, where the next one may be, so that a list costs nothing for the entries between.
#[derive(Debug, PartialEq, Eq)]
enum NameCheck {
    Selected,
    SkipTo(EntryName),
    Done,
}

impl NameFilter {
    fn check(&self, name: &EntryName) -> NameCheck {
        let skip_to = |namespace: Arc<str>, key: Arc<str>| {
            NameCheck::SkipTo(EntryName {
                topic: Arc::clone(&name.topic),
                namespace,
                key,
            })
        };
        let wanted = self.namespace.as_ref();
        let is_empty = name.namespace.is_empty();
        if is_empty || wanted.is_none_or(|wanted| *wanted == name.namespace) {
            if name.key.starts_with(&*self.prefix) {
                return NameCheck::Selected;
            }
            if name.key < self.prefix {
                return skip_to(Arc::clone(&name.namespace), Arc::clone(&self.prefix));
            }
        }
        match wanted {
            // The smallest text after the namespace.
            None => skip_to(format!("{}\0", name.namespace).into(), "".into()),
            Some(wanted) if name.namespace < *wanted => {
                skip_to(Arc::clone(wanted), Arc::clone(&self.prefix))
            }
            Some(_) => NameCheck::Done,
        }
    }
}

/// The response with a single entry.
pub(super) fn entry_response(entry: &Entry, rules: Option<&Rules>) -> ApiResult {
    let mut body = BytesMut::new();
    push_entry(&mut body, entry, &entry.line(), rules)?;
    body.extend_from_slice(b"\n");
    Ok(json_text_response(body))
}

fn matches(filter: &Filter, line: &[u8]) -> ApiResult<bool> {
    let frame = FrameView::parse(line).map_err(|_| malformed_entry())?;
    Ok(frame.events().iter().any(|event| filter.matches(event)))
}

/// Appends an entry as a JSON object; with `rules`, it has the summary of the event that changed it last.
fn push_entry(
    out: &mut BytesMut,
    entry: &Entry,
    line: &[u8],
    rules: Option<&Rules>,
) -> ApiResult<()> {
    let frame = FrameView::parse(line).map_err(|_| malformed_entry())?;
    let event = frame.events().first().ok_or_else(malformed_entry)?;
    let mut text = Vec::with_capacity(line.len() + 128);
    for (name, value) in [
        (&b"{\"Topic\":"[..], &entry.name.topic),
        (b",\"Namespace\":", &entry.name.namespace),
        (b",\"Key\":", &entry.name.key),
    ] {
        text.extend_from_slice(name);
        push_json_string(value, &mut text);
    }
    out.extend_from_slice(&text);
    out.extend_from_slice(
        format!(
            ",\"CreateIndex\":{},\"ModifyIndex\":{},\"Time\":\"{}\",\"Payload\":",
            entry.create_index, entry.modify_index, entry.time
        )
        .as_bytes(),
    );
    out.extend_from_slice(event.payload().as_bytes());
    if let Some(rules) = rules {
        text.clear();
        rules.push_summary_field(event, &mut text);
        out.extend_from_slice(&text);
    }
    out.extend_from_slice(b"}");
    Ok(())
}

fn malformed_entry() -> ApiError {
    ApiError::internal("an entry of the state is malformed")
}

/// Encodes the start of the next page. Clients treat the token as opaque.
pub(crate) fn next_token(name: &EntryName) -> String {
    format!(
        "{}.{}",
        utf8_percent_encode(&name.namespace, NON_ALPHANUMERIC),
        utf8_percent_encode(&name.key, NON_ALPHANUMERIC)
    )
}

pub(crate) fn parse_token(topic: &str, token: &str) -> ApiResult<EntryName> {
    let invalid = ApiError::next_token_invalid;
    let (namespace, key) = token.split_once('.').ok_or_else(invalid)?;
    let decode = |text| {
        percent_decode_str(text)
            .decode_utf8()
            .map_err(|_| invalid())
    };
    Ok(EntryName {
        topic: topic.into(),
        namespace: (*decode(namespace)?).into(),
        key: (*decode(key)?).into(),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn page_tokens_round_trip_any_entry_name() {
        for (namespace, key) in [("", ""), ("default", "a.b/c %"), ("n.s", "ä")] {
            let name = EntryName {
                topic: "T".into(),
                namespace: namespace.into(),
                key: key.into(),
            };
            assert_eq!(parse_token("T", &next_token(&name)).unwrap(), name);
        }
        assert_eq!(
            parse_token("T", "x").unwrap_err().details.code,
            ErrorCode::NextTokenInvalid
        );
    }
}
