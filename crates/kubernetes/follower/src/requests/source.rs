use std::future::Future;
use std::panic::resume_unwind;
use std::sync::{Arc, LazyLock};
use std::time::Duration;

use futures_util::future::{OptionFuture, join};
use tidings_kubernetes_client::{Client, Error};
use tidings_platform::DedicatedRuntime;
use tidings_redaction::{Redactor, SharedRedactor};
use tidings_settings::DAY;
use tidings_source::{
    FollowerState, FollowerStatus, Host, ListRequest, Listings, MissedObject, ObjectRead, Scope,
    Settings, Source, SourceMetric, UpstreamError, source_metrics,
};
use tidings_timeline::PayloadEditor;
use tokio::sync::mpsc;
use tokio_util::task::AbortOnDropHandle;
use tracing::Instrument as _;

use super::discovery::follow_kinds;
use super::lists::list_objects;
use crate::config::KubernetesConfig;
use crate::kind_sets::{CUSTOM, RELATED};
use crate::last_lines::{describe_last_lines, dropped_runs, read_logs, read_runs};
use crate::model::Kubernetes;
use crate::payload::reducer::Reducer;
use crate::tracker::{KubernetesTracker, describe};
use crate::update::Update;

/// One cluster.
#[derive(Clone)]
pub(crate) struct KubernetesSource {
    client: Client,
    config: Arc<KubernetesConfig>,
    settings: Settings,
    redactor: SharedRedactor,
}

impl KubernetesSource {
    pub(crate) fn new(
        name: &str,
        config: &KubernetesConfig,
        host: &Host,
    ) -> Result<KubernetesSource, Error> {
        Ok(KubernetesSource {
            client: Client::new(&config.client())?,
            config: Arc::new(config.clone()),
            settings: Settings {
                scope: Scope {
                    name: name.to_owned(),
                    ..Scope::default()
                },
                // Only a kind without a valid position is listed, so a regular comparison has nothing to do.
                compare_every: DAY,
                node_name: host.node_name.clone(),
                limits: host.limits.clone(),
                // The reducer hides secrets, before the version of an object is derived.
                editor: PayloadEditor::default(),
            },
            redactor: host.redactor.clone(),
        })
    }

    /// Uses the cluster's own key, so that the digests of stored values stay the same.
    fn reducer(&self, tracker: &KubernetesTracker) -> Reducer {
        let config = KubernetesConfig {
            redaction: self.redactor.policy(),
            ..KubernetesConfig::clone(&self.config)
        };
        let mut reducer = Reducer::new(&tracker.values_key, &config);
        reducer.keeps_controller_noise =
            !tracker.defaults.have_related && !config.has_kind(RELATED);
        reducer.keeps_heartbeats = !tracker.defaults.have_custom && !config.has_kind(CUSTOM);
        reducer
    }
}

/// Runs requests beside the agent's other work, because parsing and reducing objects takes much CPU time. Dropping the
/// future cancels them.
async fn on_own_threads<T: Send + 'static>(
    requests: impl Future<Output = T> + Send + 'static,
) -> T {
    static RUNTIME: LazyLock<DedicatedRuntime> =
        LazyLock::new(|| DedicatedRuntime::start("kubernetes"));
    let task = AbortOnDropHandle::new(RUNTIME.spawn(requests.in_current_span()));
    // The runtime never ends, so only a panic can end the task early.
    task.await
        .unwrap_or_else(|error| resume_unwind(error.into_panic()))
}

impl Source for KubernetesSource {
    type Model = Kubernetes;
    type Tracker = KubernetesTracker;

    const METRICS: &'static [SourceMetric] = source_metrics!("kubernetes", "Kubernetes",
        "last_lines_read_total": ("Logs of failed containers that were read.") => read_runs,
        "last_lines_dropped_total": ("Failed containers whose logs were not read. `tidings status` shows why.")
            => dropped_runs,
    );
    const WATCH_LAG: Duration = Duration::ZERO;

    fn settings(&self) -> Settings {
        self.settings.clone()
    }

    fn watch(
        &self,
        tracker: &KubernetesTracker,
        _follower: &FollowerState<Kubernetes>,
        updates: mpsc::Sender<Update>,
    ) -> impl Future<Output = ()> + Send + 'static + use<> {
        let reducer = self.reducer(tracker);
        let reading = self.config.last_lines.then(|| {
            let redactor = Redactor::new(&tracker.values_key, self.redactor.policy());
            read_logs(self.client.clone(), redactor, updates.clone())
        });
        let following = follow_kinds(
            self.client.clone(),
            Arc::clone(&self.config),
            self.config.optional_kinds(tracker.defaults),
            (self.config.follows_custom_kinds(tracker.defaults)).then(|| tracker.owner_kinds()),
            reducer,
            updates,
        );
        on_own_threads(async move {
            join(following, OptionFuture::from(reading)).await;
        })
    }

    fn list(
        &self,
        tracker: &KubernetesTracker,
        request: ListRequest<Kubernetes>,
    ) -> impl Future<Output = Result<Listings<Kubernetes>, UpstreamError>> + Send + 'static + use<>
    {
        let reducer = self.reducer(tracker);
        let (client, watches) = (self.client.clone(), tracker.to_list());
        let hidden_namespaces = tracker.hidden_namespaces.clone();
        on_own_threads(async move {
            Ok(Listings {
                listings: list_objects(&client, &reducer, watches, &request).await,
                hidden_namespaces,
                ..Listings::default()
            })
        })
    }

    async fn read(&self, _object: &MissedObject<Kubernetes>) -> Result<ObjectRead, UpstreamError> {
        Err("the pages of lists contain complete objects".into())
    }

    fn describe(&self, status: &mut FollowerStatus) {
        status.set_detail("Context", self.client.context());
        describe(status);
        if self.config.last_lines {
            describe_last_lines(status);
        }
    }
}
