//! Finds the event streams that the token may read.
//!
//! A stream has one namespace or all, and Nomad rejects it as a whole if the token lacks a single permission. So after a
//! rejection, each group of topics is tried for all namespaces and for each one.

use std::collections::{BTreeMap, BTreeSet};
use std::future::pending;
use std::sync::Arc;
use std::time::Duration;

use futures_util::stream::{self, StreamExt as _, TryStreamExt as _};
use serde::de::IgnoredAny;
use tidings_nomad_client::{Client, Error, EventQuery, Namespaces, Query};
use tidings_source::ALL;
use tokio::sync::OnceCell;
use tokio::time::sleep;

use crate::coverage::{Coverage, Subscription, streamed_topics};
use crate::follower_config::FollowerConfig;
use crate::object_kind::{ObjectKind, SERVICES};

/// Maximum number of namespaces with a stream of their own. A Nomad server accepts 80 streams from one client agent.
pub(crate) const NAMESPACE_STREAMS_MAX: usize = 32;
/// Maximum number of concurrent probes. Since 1.11.2, a rejected one takes seconds.
const CONCURRENT_PROBES_MAX: usize = 32;
/// Interval of the probes of rejected streams. Each one adds a second, because Nomad keeps their sockets for a while.
const PROBE_INTERVAL: Duration = Duration::from_secs(3);
/// Longest delay until a namespace is noticed that a changed policy makes visible.
const NAMESPACES_WAIT: Duration = Duration::from_secs(3);
/// Time for a server that lacks a namespace to catch up. It also limits how often streams are reopened while it lags.
const CATCH_UP_DELAY: Duration = Duration::from_millis(500);

/// The topic whose events have no namespace, but need `read-job` in the requested one.
const CSI_PLUGIN: &str = "CSIPlugin";

/// The streams to open.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Plan {
    pub coverage: Coverage,
    /// The followed topics and visible namespaces that the token may not read. `None` if one stream has everything.
    rejected: Option<Vec<Subscription>>,
    /// Whether this is the plan of a previous follower, which a probe must confirm.
    is_inherited: bool,
}

impl Plan {
    /// The topics that the token may not read, each with its namespaces unless that applies to all.
    pub(crate) fn unstreamed(&self) -> Vec<String> {
        let mut namespaces = BTreeMap::<&str, Vec<&str>>::new();
        for Subscription { namespace, topics } in self.rejected.iter().flatten() {
            for topic in topics {
                namespaces.entry(topic).or_default().push(namespace);
            }
        }
        let visible = self.coverage.namespaces.len();
        let describe = |(topic, namespaces): (&str, Vec<&str>)| match namespaces.len() >= visible
            || namespaces == [ALL]
        {
            true => topic.to_owned(),
            false => format!("{topic} in {}", namespaces.join(" ")),
        };
        namespaces.into_iter().map(describe).collect()
    }
}

/// Makes the plans for one cluster.
pub(crate) struct Planner {
    client: Client,
    config: Arc<FollowerConfig>,
    /// Set once Nomad is known to have version 1.3 or a newer one.
    is_recent: OnceCell<()>,
}

impl Planner {
    pub(crate) fn new(client: Client, config: Arc<FollowerConfig>) -> Planner {
        Planner {
            client,
            config,
            is_recent: OnceCell::new(),
        }
    }

    /// The streams of the previous follower, if it needed a probe for them and they fit the configuration. They open at
    /// once, while a probe takes seconds in which Nomad's buffer may overrun.
    pub(crate) fn inherit(&self, coverage: Coverage) -> Option<Plan> {
        let (followed, topics) = (&self.config.scope.namespace, self.config.stream_topics());
        let is_part = |it: &Subscription| {
            (self.follows_all() || it.namespace == *followed)
                && !it.topics.is_empty()
                && it.topics.iter().all(|topic| self.config.follows(topic))
                && (it.namespace != *followed || it.topics != topics)
        };
        coverage.subscriptions.iter().all(is_part).then_some(Plan {
            coverage,
            rejected: Some(Vec::new()),
            is_inherited: true,
        })
    }

    /// The plan for the next streams: the previous one if the namespaces are unchanged.
    pub(crate) async fn refresh(&self, previous: Option<Plan>) -> Result<Plan, Error> {
        let Some(previous) = previous else {
            return self.single_stream(self.namespaces().await?).await;
        };
        let known = &previous.coverage.namespaces;
        let mut now = self.namespaces().await?;
        if known.keys().any(|name| !now.contains_key(name)) {
            sleep(CATCH_UP_DELAY).await;
            now = self.namespaces().await?;
        }
        match now == *known {
            true => Ok(previous),
            false => self.adapt(&previous, now).await,
        }
    }

    /// Waits until other streams are needed, because of a namespace or a permission, and returns their plan.
    pub(crate) async fn changed(&self, plan: &Plan) -> Plan {
        let known = &plan.coverage.namespaces;
        loop {
            let namespaces = tokio::select! {
                now = self.client.changed_namespaces(known, NAMESPACES_WAIT), if self.follows_all() => now,
                () = self.permission_granted(plan) => known.clone(),
            };
            match self.adapt(plan, namespaces).await {
                Ok(next) if next != *plan => return next,
                _ => sleep(PROBE_INTERVAL).await,
            }
        }
    }

    /// Tries which streams Nomad accepts.
    pub(crate) async fn probe(&self, namespaces: Namespaces) -> Result<Plan, Error> {
        let mut plan = self.single_stream(namespaces).await?;
        let whole = plan.coverage.subscriptions.remove(0);
        let names = plan.coverage.namespaces.keys();
        let names = names.filter(|_| whole.namespace == ALL);
        let names: Vec<&String> = names.take(NAMESPACE_STREAMS_MAX).collect();
        let lacks_names = names.len() < plan.coverage.namespaces.len().max(1);
        // For each group of topics, the stream for all namespaces and those for each.
        let groups = topic_groups(&whole.topics).into_iter().map(|topics| {
            let subscribe = |namespace: &String| Subscription {
                namespace: namespace.clone(),
                topics: topics.clone(),
            };
            let is_namespaced = permission(&topics[0]).is_namespaced;
            let each = names.iter().filter(|_| is_namespaced);
            let each: Vec<_> = each.map(|name| subscribe(name)).collect();
            (subscribe(&whole.namespace), each)
        });
        let groups: Vec<_> = groups.collect();
        let mut probes = vec![whole.clone()];
        for (all, each) in &groups {
            probes.push(all.clone());
            probes.extend_from_slice(each);
        }
        let accepted = self.accepted(probes).await?;
        if accepted.contains(&whole) {
            plan.coverage.subscriptions.push(whole);
            return Ok(plan);
        }
        let (mut readable, mut rejected) = (Vec::new(), Vec::new());
        for (all, each) in groups {
            if accepted.contains(&all) {
                readable.push(all);
                continue;
            }
            if each.is_empty() || lacks_names {
                rejected.push(all);
            }
            for one in each {
                match accepted.contains(&one) {
                    true => readable.push(one),
                    false => rejected.push(one),
                }
            }
        }
        plan.coverage.subscriptions = combine(readable);
        plan.rejected = Some(rejected);
        Ok(plan)
    }

    fn follows_all(&self) -> bool {
        self.config.scope.namespace == ALL
    }

    async fn namespaces(&self) -> Result<Namespaces, Error> {
        match self.follows_all() {
            true => self.client.local_namespaces().await,
            false => Ok([(self.config.scope.namespace.clone(), 0)].into()),
        }
    }

    async fn adapt(&self, plan: &Plan, namespaces: Namespaces) -> Result<Plan, Error> {
        match plan.rejected {
            None => self.single_stream(namespaces).await,
            Some(_) => self.probe(namespaces).await,
        }
    }

    /// The plan for a token that may read everything.
    async fn single_stream(&self, namespaces: Namespaces) -> Result<Plan, Error> {
        let mut namespace = self.config.scope.namespace.clone();
        // Nomad 1.0.0 to 1.0.11 and 1.1.0 to 1.1.5 send only events without a namespace for `*`. So if there is only one
        // namespace, versions before 1.3 receive its name.
        if self.follows_all() && namespaces.len() == 1 && !self.is_recent().await? {
            namespace = namespaces.keys().cloned().collect();
        }
        let topics = self.config.stream_topics();
        Ok(Plan {
            coverage: Coverage {
                subscriptions: vec![Subscription { namespace, topics }],
                namespaces,
            },
            rejected: None,
            is_inherited: false,
        })
    }

    /// Whether this is Nomad 1.3 or newer, which has services.
    async fn is_recent(&self) -> Result<bool, Error> {
        if self.is_recent.initialized() {
            return Ok(true);
        }
        let query = Query::default();
        match self.client.list::<IgnoredAny>(SERVICES, &query).await {
            Err(Error::Status { status: 404, .. }) => Ok(false),
            Ok(_) | Err(Error::Status { .. }) => {
                let _ = self.is_recent.set(());
                Ok(true)
            }
            Err(error) => Err(error),
        }
    }

    /// Waits until Nomad may accept a stream that the plan lacks.
    async fn permission_granted(&self, plan: &Plan) {
        if plan.is_inherited {
            return;
        }
        let Some(rejected) = plan.rejected.as_ref().filter(|it| !it.is_empty()) else {
            return pending().await;
        };
        loop {
            sleep(PROBE_INTERVAL + Duration::from_secs(rejected.len() as u64)).await;
            let accepted = self.accepted(rejected.clone()).await;
            if accepted.is_ok_and(|accepted| !accepted.is_empty()) {
                return;
            }
        }
    }

    /// Opens each stream for a moment, and returns those that Nomad accepts.
    async fn accepted(&self, all: Vec<Subscription>) -> Result<Vec<Subscription>, Error> {
        let mut probes = Vec::new();
        for subscription in all {
            probes.push(async move {
                // The highest valid index requests only the newest frame.
                let query = subscription.query(i64::MAX.unsigned_abs());
                match self.client.accepted_events(&query).await {
                    Ok(_) => Ok(Some(subscription)),
                    Err(error) if error.is_refusal() => Ok(None),
                    Err(error) => Err(error),
                }
            });
        }
        let probes = stream::iter(probes).buffer_unordered(CONCURRENT_PROBES_MAX);
        let accepted: Vec<Option<Subscription>> = probes.try_collect().await?;
        Ok(accepted.into_iter().flatten().collect())
    }
}

impl Subscription {
    pub(crate) fn query(&self, index: u64) -> EventQuery {
        EventQuery {
            topics: self.topics.clone(),
            namespace: Some(self.namespace.clone()),
            index,
            from_now: false,
        }
    }
}

/// What a token needs for a topic.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Permission<'a> {
    /// Equal for topics that a token may read together or not at all.
    group: &'a str,
    /// Whether it is granted for each namespace.
    is_namespaced: bool,
}

fn permission(topic: &str) -> Permission<'_> {
    let (group, is_namespaced) = match (topic, ObjectKind::of(topic)) {
        ("Job" | "Evaluation" | "Deployment" | "Allocation" | "Service", _) => ("Job", true),
        // Its own group, because older versions require a management token.
        (CSI_PLUGIN, _) => (topic, true),
        (_, Some(kind)) if kind.needs_management_token => ("ACL", false),
        (_, kind) => (topic, kind.is_some_and(|kind| kind.is_namespaced)),
    };
    Permission {
        group,
        is_namespaced,
    }
}

/// Groups topics by their permission. No topics stand for all.
fn topic_groups(topics: &[String]) -> Vec<Vec<String>> {
    let topics: BTreeSet<&str> = match topics.is_empty() {
        true => streamed_topics().collect(),
        false => topics.iter().map(String::as_str).collect(),
    };
    let mut groups = BTreeMap::<_, Vec<String>>::new();
    for topic in topics {
        let group = groups.entry(permission(topic)).or_default();
        group.push(topic.to_owned());
    }
    groups.into_values().collect()
}

/// Combines subscriptions to one for each namespace.
fn combine(readable: Vec<Subscription>) -> Vec<Subscription> {
    let mut combined = BTreeMap::<String, Vec<String>>::new();
    let mut has_plugins = false;
    for Subscription { namespace, topics } in readable {
        // Each stream with this topic would send the same events.
        if topics == [CSI_PLUGIN] && std::mem::replace(&mut has_plugins, true) {
            continue;
        }
        combined.entry(namespace).or_default().extend(topics);
    }
    let combined = combined.into_iter();
    combined
        .map(|(namespace, topics)| Subscription { namespace, topics })
        .collect()
}
