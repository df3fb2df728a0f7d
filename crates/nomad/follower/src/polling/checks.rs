//! Asks for the results of the checks of Nomad's own service discovery. Only the allocation's client has them.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use futures_util::StreamExt;
use serde::{Deserialize, Serialize};
use tidings_nomad_client::{Client, Error, Query, percent_encode};
use tidings_pacing::warn_rarely;
use tidings_source::SharedStatus;
use tidings_text::error_chain::error_chain;
use tokio::sync::{mpsc, watch};
use tokio::time::{Instant, sleep_until, timeout};

use crate::stream::StreamUpdate;

/// The topic of the events about checks. Their key is the ID of the allocation.
pub(crate) const CHECKS_TOPIC: &str = "AllocationChecks";
/// The field of the status with the number of allocations whose checks the last round could not read.
pub(crate) const UNREAD_CHECKS: &str = "UnreadChecks";

/// The shortest time of a round, in which the follower asks for each allocation once.
pub const CHECK_INTERVAL: Duration = Duration::from_secs(10);
/// The pause between two requests. A round of more than 1,000 allocations therefore takes longer.
const REQUEST_PAUSE: Duration = Duration::from_millis(10);
/// Nomad accepts 100 connections of one address.
const REQUESTS_MAX: usize = 8;
/// A server waits much longer for a client that has lost its network.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(5);

/// An allocation that has registered a service.
#[derive(Clone, Debug, Default, Deserialize, PartialEq, Eq, PartialOrd, Ord)]
#[serde(default)]
pub struct CheckedAllocation {
    /// Its namespace in Nomad.
    #[serde(rename = "Namespace")]
    pub namespace: String,
    /// Its ID.
    #[serde(rename = "AllocID")]
    pub id: String,
    /// The ID of its job.
    #[serde(rename = "JobID")]
    pub job_id: String,
    /// The ID of its node.
    #[serde(rename = "NodeID")]
    pub node_id: String,
}

/// The latest result of a check, with Nomad's names.
#[derive(Clone, Debug, Default, Deserialize, Serialize, PartialEq, Eq)]
#[serde(rename_all = "PascalCase", default)]
pub struct CheckResult {
    pub(crate) check: String,
    pub(crate) service: String,
    /// The name of the allocation.
    #[serde(skip_serializing)]
    pub(crate) group: String,
    /// `healthiness`, or `readiness` for a check that deployments ignore.
    #[serde(skip_serializing)]
    pub(crate) mode: String,
    /// `success`, `failure` or `pending`.
    pub(crate) status: String,
    /// The HTTP status. 0 without a response.
    pub(crate) status_code: u16,
    pub(crate) output: String,
}

impl CheckResult {
    pub(crate) fn is_of_health(&self) -> bool {
        self.mode != "readiness"
    }
}

/// The results of an allocation's checks by their IDs.
pub type CheckResults = BTreeMap<String, CheckResult>;

/// Asks for the checks of these allocations in rounds, until the receiver of the updates is dropped.
pub(crate) async fn poll_checks(
    client: &Client,
    allocations: watch::Receiver<Arc<[CheckedAllocation]>>,
    updates: &mpsc::Sender<StreamUpdate>,
    status: &SharedStatus,
) {
    while !updates.is_closed() {
        let (start, round) = (Instant::now(), allocations.borrow().to_vec());
        let requests = (0..).zip(round).map(|(position, allocation)| async move {
            sleep_until(start + REQUEST_PAUSE * position).await;
            let results = timeout(REQUEST_TIMEOUT, read_checks(client, &allocation)).await;
            let results = results.unwrap_or(Err(Error::Timeout {
                address: client.address().to_string(),
                after: REQUEST_TIMEOUT,
            }));
            (allocation, results)
        });
        let mut responses = futures_util::stream::iter(requests).buffer_unordered(REQUESTS_MAX);
        let mut unread = 0_u64;
        while let Some((allocation, results)) = responses.next().await {
            match results {
                Ok(results) => drop(
                    updates
                        .send(StreamUpdate::Checks(allocation, results))
                        .await,
                ),
                Err(error) => {
                    unread += 1;
                    let error = error_chain(&error);
                    warn_rarely!(
                        CHECKS_TOPIC,
                        error,
                        allocation = allocation.id,
                        "cannot read the checks of an allocation"
                    );
                }
            }
        }
        status.update(|it| it.set_detail(UNREAD_CHECKS, unread));
        sleep_until(start + CHECK_INTERVAL).await;
    }
}

async fn read_checks(
    client: &Client,
    allocation: &CheckedAllocation,
) -> Result<CheckResults, Error> {
    let path = format!(
        "/v1/client/allocation/{}/checks",
        percent_encode(&allocation.id)
    );
    let query = Query::default().with("namespace", &allocation.namespace);
    match client.get::<Option<CheckResults>>(&path, &query).await {
        // The allocation has just ended, or Nomad is older than 1.4.
        Err(Error::Status { status: 404, .. }) => Ok(CheckResults::new()),
        results => Ok(results?.unwrap_or_default()),
    }
}
