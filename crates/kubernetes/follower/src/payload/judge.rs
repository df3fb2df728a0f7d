//! Derives the status of an object. Its kind's description decides, unless that needs more than an expression.

use tidings_kubernetes_kinds::{Health, Kinds};

use super::json::Json;
use super::pod_status::pod_status;
use super::quota::quota_status;
use super::status::Status;
use crate::kind::{ENDPOINT_SLICE_TOPIC, POD_TOPIC};

/// The states of an EndpointSlice.
pub(crate) const HAS_ENDPOINTS: &str = "Ready";
pub(crate) const NO_ENDPOINTS: &str = "NoEndpoints";

/// `None` if the object has no state, as a ConfigMap.
pub(super) fn status_of(topic: &str, object: Json<'_>) -> Option<Status> {
    let is_terminating = object.open("metadata").get("deletionTimestamp").is_set();
    Some(match topic {
        POD_TOPIC => {
            let [spec, status] = object.pick(["spec", "status"]);
            pod_status(spec, status, is_terminating)
        }
        _ if is_terminating => Status {
            health: Some(Health::Progressing),
            ..Status::new("Terminating")
        },
        ENDPOINT_SLICE_TOPIC => endpoint_slice(object.get("endpoints")),
        "KubeResourceQuota" => quota_status(object.get("status")),
        _ => Kinds::built_in().of(topic).judge(object.0)?.into(),
    })
}

fn endpoint_slice(endpoints: Json<'_>) -> Status {
    let (mut ready, mut all) = (0, 0);
    for endpoint in endpoints.items() {
        // The API defines an unknown readiness as ready.
        ready += i64::from(endpoint.open("conditions").get("ready").0 != "false");
        all += 1;
    }
    let state = if ready > 0 {
        HAS_ENDPOINTS
    } else {
        NO_ENDPOINTS
    };
    Status::new(state).with_counts(ready, all)
}
