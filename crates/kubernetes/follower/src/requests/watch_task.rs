//! Keeps one watch open, and reads its lines.

use std::borrow::Cow;
use std::sync::Arc;
use std::time::{Duration, Instant};

use futures_util::FutureExt as _;
use serde::Deserialize;
use serde_json::value::RawValue;
use tidings_kubernetes_client::{Client, Error, Line, PageQuery, Scope, Status};
use tidings_pacing::Backoff;
use tidings_source::Kind as _;
use tokio::sync::{mpsc, oneshot};
use tokio::time::sleep;

use super::lists::Pages;
use crate::change::Action;
use crate::kind::ObjectKind;
use crate::payload::json::{Json, lossy_text};
use crate::payload::record::Record;
use crate::payload::reducer::Reducer;
use crate::update::{Ending, Opening, Start, Update, WatchUpdate};
use crate::watch::Watch;

/// The delays before a failed request is sent again.
pub(super) const RETRY_DELAY: Backoff =
    Backoff::new(Duration::from_millis(100), Duration::from_secs(10));
/// First delay before an optional kind that is forbidden or removed is requested again.
const UNAVAILABLE_DELAY_MIN: Duration = Duration::from_secs(1);
/// A watch that has lasted this long has worked, and is reopened at once.
const WORKING_DURATION_MIN: Duration = Duration::from_millis(900);
/// Size at which lines are sent to the tracker although more have arrived. Its channel has room for 32 such batches, so
/// this task reduces the objects of the next proposal while the tracker builds one.
const BATCH_BYTES: usize = 32 << 10;
/// Time until a forbidden identity is requested again. Each attempt appears in the cluster's audit log.
const IDENTITY_RETRY_DELAY: Duration = Duration::from_secs(3600);
/// Every cluster has this namespace, and none can delete it. So its UID identifies the cluster.
const IDENTITY_PATH: &str = "/api/v1/namespaces/kube-system";

pub(super) struct WatchTask {
    client: Client,
    reducer: Reducer,
    updates: mpsc::Sender<Update>,
    identity_denied_at: Option<Instant>,
    /// Whether the latest watch stayed open for some time.
    has_worked: bool,
    /// Whether the watch of all namespaces was still forbidden after its substitute was permitted.
    needs_substitute: bool,
}

/// Why a watch is not open.
enum Stop {
    /// The follower has stopped.
    Cancelled,
    /// Its list has failed, which the tracker knows already.
    ListFailed,
    /// It is a substitute, and the account may now read all namespaces.
    Unneeded,
    Ended(Ending),
    Request(Error),
}

/// The lines that have arrived without a pause.
#[derive(Default)]
struct Batch {
    updates: Vec<WatchUpdate>,
    bytes: usize,
}

#[derive(Deserialize)]
struct WatchLine<'a> {
    #[serde(borrow)]
    r#type: Cow<'a, str>,
    #[serde(borrow)]
    object: &'a RawValue,
}

impl Batch {
    fn push(&mut self, update: WatchUpdate) {
        self.bytes += match &update {
            WatchUpdate::Changed(_, record) => record.bytes(),
            _ => size_of::<WatchUpdate>(),
        };
        self.updates.push(update);
    }
}

impl From<Error> for Stop {
    fn from(error: Error) -> Stop {
        Stop::Request(error)
    }
}

impl WatchTask {
    pub(super) fn new(
        client: Client,
        reducer: Reducer,
        updates: mpsc::Sender<Update>,
    ) -> WatchTask {
        WatchTask {
            client,
            reducer,
            updates,
            identity_denied_at: None,
            has_worked: false,
            needs_substitute: false,
        }
    }

    /// Runs until the follower stops.
    pub(super) async fn run(mut self, mut watch: Watch) {
        let mut retry_delay = RETRY_DELAY;
        // An optional kind can stay forbidden for good, and each attempt appears in the cluster's audit log.
        let mut unavailable_delay = Backoff::new(
            UNAVAILABLE_DELAY_MIN,
            watch.config.watch_timeout.max(UNAVAILABLE_DELAY_MIN),
        );
        while !self.updates.is_closed() {
            let mut status = self.follow(&watch).await;
            if status.as_ref().is_some_and(Status::is_forbidden)
                && let Some(substitute) = self.substitute(&watch)
            {
                status = self.follow(&substitute).await;
            }
            if status.as_ref().is_some_and(Status::is_not_found) {
                self.find_other_version(&mut watch).await;
            }
            let is_unavailable =
                (status.as_ref()).is_some_and(|it| it.is_forbidden() || it.is_not_found());
            let retry_after = status.and_then(|it| it.retry_after()).unwrap_or_default();
            let delay = match std::mem::take(&mut self.has_worked) {
                true => {
                    retry_delay.reset();
                    unavailable_delay.reset();
                    Duration::ZERO
                }
                false if watch.is_optional && is_unavailable => unavailable_delay.next_delay(),
                false => retry_delay.next_delay(),
            };
            sleep(delay.max(retry_after)).await;
        }
    }

    /// The watch of the account's own namespace, for an account that may not read all.
    fn substitute(&self, watch: &Watch) -> Option<Watch> {
        let namespace = self.client.default_namespace().unwrap_or("default");
        (watch.kind.is_namespaced() && watch.namespace().is_none()).then(|| Watch {
            is_substitute: true,
            is_optional: watch.is_optional,
            ..Watch::new(watch.kind.clone(), namespace, Arc::clone(&watch.config))
        })
    }

    /// An upgrade of the cluster or of a custom resource can remove the version of an API.
    async fn find_other_version(&self, watch: &mut Watch) {
        let found = self.client.discover(&watch.kind.resource.to_string()).await;
        match found.map(ObjectKind::new) {
            Ok(kind) if kind.topic == watch.kind.topic => watch.kind = kind,
            Ok(_) => {}
            Err(error) => sleep(error.retry_after().unwrap_or_default()).await,
        }
    }

    /// Opens a watch, and reads it to its end. Returns the status with which the API server rejected a request.
    async fn follow(&mut self, watch: &Watch) -> Option<Status> {
        let (ending, status) = match self.open_and_read(watch).await {
            Ok(()) => (Ending::Complete, None),
            Err(Stop::Cancelled | Stop::ListFailed | Stop::Unneeded) => return None,
            Err(Stop::Ended(ending)) => (ending, None),
            Err(Stop::Request(error)) => {
                (Ending::of_failed_request(&error), error.status().cloned())
            }
        };
        self.send(watch, WatchUpdate::Ended(ending)).await.ok()?;
        status
    }

    async fn send(&self, watch: &Watch, update: WatchUpdate) -> Result<(), Stop> {
        let sent = self
            .updates
            .send(Update::Watch(watch.clone(), update))
            .await;
        sent.map_err(|_| Stop::Cancelled)
    }

    async fn send_batch(&self, watch: &Watch, batch: &mut Batch) -> Result<(), Stop> {
        let Batch { updates, .. } = std::mem::take(batch);
        if updates.is_empty() {
            return Ok(());
        }
        let sent = self.updates.send(Update::Lines(watch.clone(), updates));
        sent.await.map_err(|_| Stop::Cancelled)
    }

    async fn open_and_read(&mut self, watch: &Watch) -> Result<(), Stop> {
        // A list without a version shows how far the cluster is, and whether the kind is permitted.
        let all = Scope {
            label_selector: None,
            ..watch.scope()
        };
        let newest_version = self
            .client
            .list(&all, &one_object())
            .await?
            .resource_version;
        if watch.is_substitute {
            self.confirm_substitute(all).await?;
        }
        let (reply, start) = oneshot::channel();
        let opening = Opening {
            cluster_uid: self.cluster_uid().await?,
            newest_version,
            reply,
            updates: self.updates.clone(),
        };
        self.send(watch, WatchUpdate::Opening(opening)).await?;
        let version = match start.await.map_err(|_| Stop::ListFailed)? {
            Start::After(version) => version,
            Start::ListEvents => self.list_events(watch).await?,
        };
        let opened = self
            .client
            .watch(&watch.scope(), &version, watch.config.watch_timeout)
            .await;
        let mut lines = opened.map_err(stop_of_watch)?;
        let opened_at = Instant::now();
        self.send(watch, WatchUpdate::Opened).await?;
        let mut batch = Batch::default();
        let result = loop {
            let arrived = (batch.bytes < BATCH_BYTES).then(|| lines.next().now_or_never());
            let line = match arrived.flatten() {
                Some(line) => line,
                None => {
                    self.send_batch(watch, &mut batch).await?;
                    lines.next().await
                }
            };
            let update = match line {
                Ok(Some(Line::Complete(line))) if line.trim_ascii().is_empty() => continue,
                Ok(Some(Line::Complete(line))) => match self.parse(watch, &line).await {
                    Ok(update) => update,
                    Err(stop) => break Err(stop),
                },
                Ok(Some(Line::TooLong(bytes))) => {
                    WatchUpdate::Skipped(format!("its line has {bytes} bytes"))
                }
                Ok(None) => break Ok(()),
                Err(Error::SilentWatch { after }) => break Err(Stop::Ended(Ending::Silent(after))),
                // A proxy can accept every watch and cut it at once, while all other requests work.
                Err(error) if opened_at.elapsed() < WORKING_DURATION_MIN => break Err(error.into()),
                // If the cause remains, the next request reports it.
                Err(_) => break Err(Stop::Ended(Ending::Cut)),
            };
            batch.push(update);
        };
        self.send_batch(watch, &mut batch).await?;
        self.has_worked = opened_at.elapsed() >= WORKING_DURATION_MIN;
        result
    }

    /// A permission for all namespaces can arrive between its denial and the substitute's request. The substitute would
    /// then hide the other namespaces until its watch times out, and their first list would be reported as a gap.
    async fn confirm_substitute(&mut self, mut scope: Scope) -> Result<(), Stop> {
        scope.namespace = None;
        if !self.needs_substitute && self.client.list(&scope, &one_object()).await.is_ok() {
            return Err(Stop::Unneeded);
        }
        self.needs_substitute = true;
        Ok(())
    }

    async fn cluster_uid(&mut self) -> Result<Option<String>, Error> {
        if self
            .identity_denied_at
            .is_some_and(|at| at.elapsed() < IDENTITY_RETRY_DELAY)
        {
            return Ok(None);
        }
        match self.client.get(IDENTITY_PATH).await {
            Ok(namespace) => {
                let namespace = String::from_utf8_lossy(&namespace);
                let uid = Json(&namespace)
                    .get("metadata")
                    .get("uid")
                    .text()
                    .into_owned();
                Ok(Some(uid).filter(|it| !it.is_empty()))
            }
            Err(Error::Status(status)) if status.is_forbidden() => {
                self.identity_denied_at = Some(Instant::now());
                Ok(None)
            }
            Err(Error::Status(status)) if status.is_not_found() => Ok(None),
            Err(error) => Err(error),
        }
    }

    /// Returns the version of the list.
    async fn list_events(&self, watch: &Watch) -> Result<String, Stop> {
        let mut pages = Pages::new(&self.client, &self.reducer, watch, &self.updates);
        while let Some(records) = pages.next().await? {
            for record in records {
                let list_version = pages.version.clone();
                self.send(
                    watch,
                    WatchUpdate::ListedEvent {
                        record,
                        list_version,
                    },
                )
                .await?;
            }
        }
        self.send(watch, WatchUpdate::EventsListed(pages.version.clone()))
            .await?;
        Ok(pages.version)
    }

    async fn parse(&self, watch: &Watch, line: &[u8]) -> Result<WatchUpdate, Stop> {
        let line = lossy_text(line);
        let line: WatchLine<'_> = match serde_json::from_str(&line) {
            Ok(line) => line,
            // The text of the error can quote the line, which can have a secret.
            Err(error) => {
                return Ok(WatchUpdate::Skipped(format!(
                    "its line is invalid at byte {}",
                    error.column()
                )));
            }
        };
        let object = line.object.get();
        let bookmark = || {
            let version = Json(object).get("metadata").get("resourceVersion");
            WatchUpdate::Bookmark(version.text().into_owned())
        };
        let action = match &*line.r#type {
            "MODIFIED" if self.reducer.skips(&watch.kind, Json(object)) => return Ok(bookmark()),
            "ADDED" | "DELETED" if self.reducer.ignores(&watch.kind, Json(object)) => {
                return Ok(bookmark());
            }
            "ADDED" => Action::Added,
            "MODIFIED" => Action::Modified,
            "DELETED"
                if self
                    .is_unselected(watch, Json(object).get("metadata"))
                    .await? =>
            {
                Action::Unselected
            }
            "DELETED" => Action::Deleted,
            "BOOKMARK" => return Ok(bookmark()),
            "ERROR" => {
                return Err(stop_of_watch(Error::Status(
                    serde_json::from_str(object).unwrap_or_default(),
                )));
            }
            _ => {
                return Ok(WatchUpdate::Skipped(
                    "its line has an unknown type".to_owned(),
                ));
            }
        };
        Ok(match Record::new(&self.reducer, &watch.kind, object) {
            Ok(record) => WatchUpdate::Changed(action, record),
            Err(error) => WatchUpdate::Skipped(error.to_string()),
        })
    }

    /// Whether a `DELETED` object still exists. Kubernetes also reports so that an object has left the label selector.
    async fn is_unselected(&self, watch: &Watch, metadata: Json<'_>) -> Result<bool, Error> {
        if watch.label_selector().is_none() || metadata.get("deletionTimestamp").is_set() {
            return Ok(false);
        }
        // A list needs no further permission.
        let scope = Scope {
            namespace: Some(metadata.get("namespace").text().into_owned()),
            label_selector: None,
            field_selector: Some(format!("metadata.name={}", metadata.get("name").text())),
            ..watch.scope()
        };
        let page = self.client.list(&scope, &one_object()).await;
        let is_same = |item: &[u8]| {
            Json(&String::from_utf8_lossy(item))
                .get("metadata")
                .get("uid")
                == metadata.get("uid")
        };
        match page {
            Ok(page) => Ok(page.items.iter().any(|item| is_same(item))),
            // Its namespace or its kind is gone.
            Err(Error::Status(status)) if status.code < 500 && status.code != 429 => Ok(false),
            Err(error) => Err(error),
        }
    }
}

fn one_object() -> PageQuery {
    PageQuery {
        limit: 1,
        ..PageQuery::default()
    }
}

/// 410 usually comes in a line, but also as the status of the response.
fn stop_of_watch(error: Error) -> Stop {
    match error.status().is_some_and(Status::is_expired) {
        true => Stop::Ended(Ending::Expired),
        false => Stop::Request(error),
    }
}
