use std::future::Future;
use std::sync::Arc;
use std::time::Duration;

use serde_json::Value;
use tidings_nomad_client::{Client, Error};
use tidings_source::{
    FollowerState, FollowerStatus, Instances, ListRequest, Listings, MissedObject, ObjectRead,
    Settings, Source, SourceMetric, UpstreamError, source_metrics,
};
use tidings_timeline::PayloadEditor;
use tokio::sync::mpsc;

use crate::follower_config::FollowerConfig;
use crate::listing::{Lister, read_object};
use crate::model::Nomad;
use crate::object_kind::{ObjectKind, SCALING_EVENT};
use crate::polling::checks::{CHECKS_TOPIC, UNREAD_CHECKS, poll_checks};
use crate::polling::variables::{VARIABLE_TOPIC, watch_variables};
use crate::stream::{STREAMED_NAMESPACES, StreamReader, StreamUpdate};
use crate::tracker::NomadTracker;

/// Creates an instance for each configuration.
///
/// # Errors
/// If a certificate is invalid.
pub fn instances(configs: Vec<FollowerConfig>) -> Result<Instances, Error> {
    let mut sources = Vec::new();
    for config in configs {
        sources.push(NomadSource {
            client: Client::new(config.nomad.clone())?,
            config: Arc::new(config),
        });
    }
    Ok(Instances::new(sources))
}

/// A region of a cluster.
#[derive(Clone)]
struct NomadSource {
    client: Client,
    config: Arc<FollowerConfig>,
}

impl Source for NomadSource {
    type Model = Nomad;
    type Tracker = NomadTracker;

    const METRICS: &'static [SourceMetric] = source_metrics!("nomad", "Nomad");
    const WATCH_LAG: Duration = Duration::from_secs(1);

    fn settings(&self) -> Settings {
        let redactor = self.config.redactor.clone();
        Settings {
            scope: self.config.scope.clone(),
            compare_every: self.config.compare_every,
            node_name: self.config.node_name.clone(),
            limits: self.config.limits.clone(),
            editor: PayloadEditor::new(move |event| redactor.hide_in_payload(event)),
        }
    }

    fn watch(
        &self,
        tracker: &NomadTracker,
        follower: &FollowerState<Nomad>,
        updates: mpsc::Sender<StreamUpdate>,
    ) -> impl Future<Output = ()> + Send + 'static + use<> {
        let (NomadSource { client, config }, status) = (self.clone(), follower.status.clone());
        let inherited = (tracker.streams.coverage.as_ref()).map(|it| it.coverage.clone());
        let allocations = tracker.checks.allocations.subscribe();
        async move {
            let stream = async {
                if config.stream_topics().is_empty() && !config.topics.is_empty() {
                    // The event stream has none of these topics.
                    let _ = updates.send(StreamUpdate::Settled).await;
                    return updates.closed().await;
                }
                let streams = StreamReader::new(
                    client.clone(),
                    Arc::clone(&config),
                    updates.clone(),
                    status.clone(),
                );
                streams.run(inherited).await;
            };
            tokio::select! {
                () = stream => {}
                () = poll_checks(&client, allocations, &updates, &status), if config.follows(CHECKS_TOPIC) => {}
                () = watch_variables(&client, &config.scope.namespace, &updates), if config.follows(VARIABLE_TOPIC) => {}
            }
        }
    }

    fn list(
        &self,
        _tracker: &NomadTracker,
        request: ListRequest<Nomad>,
    ) -> impl Future<Output = Result<Listings<Nomad>, UpstreamError>> + Send + 'static + use<> {
        let lister = Lister {
            client: self.client.clone(),
            config: Arc::clone(&self.config),
            request,
        };
        async move { Ok(lister.list_all().await?) }
    }

    async fn read(&self, object: &MissedObject<Nomad>) -> Result<ObjectRead, UpstreamError> {
        match read_object(&self.client, object.kind, &object.namespace, &object.key).await {
            Ok(json) => Ok(json.map_or(ObjectRead::Deleted, ObjectRead::Found)),
            Err(Error::Status { status: 403, .. }) => Ok(ObjectRead::Forbidden),
            Err(error) => Err(error.into()),
        }
    }

    /// The scaling events of jobs that were scaled just now. The event stream does not contain them.
    fn take_implied(&self, tracker: &mut NomadTracker) -> Vec<MissedObject<Nomad>> {
        let kind = ObjectKind::of(SCALING_EVENT).filter(|kind| self.config.follows(kind.topic));
        let jobs = std::mem::take(&mut tracker.streams.scaled_jobs).into_iter();
        let objects = jobs.zip(kind.into_iter().cycle());
        objects
            .map(|((namespace, key), kind)| MissedObject {
                kind,
                namespace,
                key,
                version: 0,
                json: None,
                undone: None,
            })
            .collect()
    }

    fn describe(&self, status: &mut FollowerStatus) {
        status.set_detail("Region", self.config.nomad.region.clone());
        status.set_detail(STREAMED_NAMESPACES, Value::Null);
        status.set_detail(UNREAD_CHECKS, 0);
    }
}
