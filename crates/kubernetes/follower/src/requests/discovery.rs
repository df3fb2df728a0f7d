//! Finds the configured kinds, and starts their watches.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::{Duration, Instant};

use futures_util::future::join_all;
use tidings_kubernetes_client::{Client, Error, Resource};
use tidings_source::{ALL, Kind as _};
use tidings_text::error_chain::error_chain;
use tokio::sync::{mpsc, watch};
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};
use tracing::info;

use super::watch_task::{RETRY_DELAY, WatchTask};
use crate::config::{KubernetesConfig, WATCHES_MAX};
use crate::kind::ObjectKind;
use crate::payload::reducer::Reducer;
use crate::update::{Discovery, Update};
use crate::watch::Watch;

/// The kinds that are not found yet, and what is followed already.
struct Search<'a> {
    client: &'a Client,
    config: &'a Arc<KubernetesConfig>,
    /// The kinds that must exist.
    required: Vec<&'a str>,
    /// The related kinds.
    optional: Vec<&'a str>,
    /// The topics of the custom kinds that own Pods. `None` if those are not followed.
    owner_kinds: Option<watch::Receiver<BTreeSet<String>>>,
    /// When to search for the optional kinds again.
    optional_due_at: Instant,
    topics: BTreeSet<Arc<str>>,
    /// How many further watches the optional kinds may have.
    spare_watches: usize,
    /// The optional kinds for which they did not suffice.
    left_out: Vec<String>,
}

/// The names of the kinds whose search has failed.
#[derive(Default)]
struct Failures<'a> {
    by_cause: BTreeMap<String, Vec<&'a str>>,
    retry_after: Duration,
}

/// Runs until the follower stops. A kind that is not found is searched again, because its definition may be installed
/// later. `optional` are the kinds that the cluster need not have.
pub(super) async fn follow_kinds(
    client: Client,
    config: Arc<KubernetesConfig>,
    optional: Vec<&'static str>,
    owner_kinds: Option<watch::Receiver<BTreeSet<String>>>,
    reducer: Reducer,
    updates: mpsc::Sender<Update>,
) -> Option<()> {
    let address = client.address().to_owned();
    info!(
        address,
        context = client.context(),
        "connecting to Kubernetes"
    );
    updates.send(Update::Started { address }).await.ok()?;
    let mut search = Search {
        client: &client,
        config: &config,
        required: config.required_kinds(),
        optional,
        owner_kinds,
        optional_due_at: Instant::now(),
        topics: BTreeSet::new(),
        spare_watches: WATCHES_MAX.saturating_sub(config.required_watches()),
        left_out: Vec::new(),
    };
    let mut tasks = JoinSet::new();
    let mut retry_delay = RETRY_DELAY;
    while !search.required.is_empty() || !search.optional.is_empty() || search.owner_kinds.is_some()
    {
        let (discovery, retry_after) = search.next_round().await;
        let (watches, is_complete) = (discovery.watches.clone(), discovery.is_complete);
        updates.send(Update::Discovered(discovery)).await.ok()?;
        for watch in watches {
            tasks
                .spawn(WatchTask::new(client.clone(), reducer.clone(), updates.clone()).run(watch));
        }
        match (is_complete, &mut search.owner_kinds) {
            (true, Some(owner_kinds)) => {
                // An error means that the tracker is gone.
                timeout(config.watch_timeout, owner_kinds.changed())
                    .await
                    .unwrap_or(Ok(()))
                    .ok()?;
            }
            (true, None) => sleep(config.watch_timeout).await,
            (false, _) => sleep(retry_delay.next_delay().max(retry_after)).await,
        }
    }
    tasks.join_all().await;
    None
}

impl<'a> Search<'a> {
    /// Also returns the delay for which the API server has asked.
    async fn next_round(&mut self) -> (Discovery, Duration) {
        // The optional kinds are searched first and added last, so that a kind in both lists is required.
        let mut optional_failures = Failures::default();
        let mut served = self.find_optional(&mut optional_failures).await;
        served.extend(self.find_owner_kinds(&mut optional_failures).await);
        // A Role cannot grant a kind without namespaces.
        served.retain(|it| it.is_namespaced || self.config.namespaces.is_empty());
        let mut failures = Failures::default();
        let mut watches = Vec::new();
        for resource in self.find_required(&mut failures).await {
            watches.extend(self.new_watches(resource));
        }
        for resource in served {
            let name = resource.to_string();
            let further = self.new_watches(resource);
            match self.spare_watches.checked_sub(further.len()) {
                Some(spare) => {
                    self.spare_watches = spare;
                    watches.extend(further.into_iter().map(Watch::optional));
                }
                None => self.left_out.push(name),
            }
        }
        let (mut problems, mut hints) = (failures.sentences(), optional_failures.sentences());
        let is_complete = problems.is_empty() && hints.is_empty();
        if !problems.is_empty() {
            // An outage is reported once.
            hints.clear();
        } else if self.topics.is_empty() {
            std::mem::swap(&mut problems, &mut hints);
        }
        if !self.left_out.is_empty() {
            hints.push(format!(
                "the limit of {WATCHES_MAX} watches leaves out {}; to follow them, select fewer namespaces, or all",
                self.left_out.join(", ")
            ));
        }
        let discovery = Discovery {
            watches,
            problems,
            hints,
            is_complete,
        };
        let retry_after = failures.retry_after.max(optional_failures.retry_after);
        (discovery, retry_after)
    }

    async fn find_required(&mut self, failures: &mut Failures<'a>) -> Vec<Resource> {
        let names = std::mem::take(&mut self.required);
        let searches: Vec<_> = names.iter().map(|it| self.client.discover(it)).collect();
        let results = join_all(searches).await;
        let mut found = Vec::new();
        for (name, result) in names.into_iter().zip(results) {
            match result {
                Ok(resource) => found.push(resource),
                Err(error) => {
                    failures.add(&[name], &error);
                    self.required.push(name);
                }
            }
        }
        found
    }

    /// The result has the order of the names.
    async fn find_optional(&mut self, failures: &mut Failures<'a>) -> Vec<Resource> {
        if self.optional.is_empty() || Instant::now() < self.optional_due_at {
            return Vec::new();
        }
        let served = match self.client.discover_served(&self.optional).await {
            Ok(served) => served,
            Err(error) => {
                failures.add(&["the related kinds"], &error);
                return Vec::new();
            }
        };
        for (names, error) in &served.failures {
            failures.add(names, error);
        }
        if served.failures.is_empty() {
            self.optional_due_at = Instant::now() + self.config.watch_timeout;
        }
        let is_found = |name: &str| served.resources.iter().any(|it| it.to_string() == name);
        self.optional.retain(|name| !is_found(name));
        served.resources
    }

    /// The custom kinds that own Pods, and have no watch yet.
    async fn find_owner_kinds(&mut self, failures: &mut Failures<'a>) -> Vec<Resource> {
        let topics = self
            .owner_kinds
            .as_mut()
            .map(|it| it.borrow_and_update().clone());
        let mut found = Vec::new();
        for topic in topics.into_iter().flatten() {
            if self.topics.contains(&*topic) {
                continue;
            }
            match self
                .client
                .discover(topic.strip_prefix("Kube").unwrap_or(&topic))
                .await
            {
                Ok(resource) => found.push(resource),
                // Pods outlive the definition of their owner's kind.
                Err(Error::UnknownKind { .. } | Error::NotWatchable { .. }) => {}
                Err(error) => failures.add(&["the kinds that own Pods"], &error),
            }
        }
        found
    }

    /// Empty if the kind was found before: several names can mean the same kind.
    fn new_watches(&mut self, resource: Resource) -> Vec<Watch> {
        let kind = ObjectKind::new(resource);
        if !self.topics.insert(Arc::clone(&kind.topic)) {
            return Vec::new();
        }
        let config = self.config;
        let mut namespaces: BTreeSet<&str> = config.namespaces.iter().map(String::as_str).collect();
        if namespaces.is_empty() || !kind.is_namespaced() {
            namespaces = [ALL].into();
        }
        let watch = |namespace| Watch::new(kind.clone(), namespace, Arc::clone(config));
        namespaces.into_iter().map(watch).collect()
    }
}

impl<'a> Failures<'a> {
    fn add(&mut self, names: &[&'a str], error: &Error) {
        let failed = self.by_cause.entry(error_chain(error)).or_default();
        failed.extend(names);
        failed.dedup();
        self.retry_after = (self.retry_after).max(error.retry_after().unwrap_or_default());
    }

    fn sentences(&self) -> Vec<String> {
        let causes = self.by_cause.iter();
        causes
            .map(|(cause, names)| format!("cannot follow {}: {cause}", names.join(", ")))
            .collect()
    }
}
