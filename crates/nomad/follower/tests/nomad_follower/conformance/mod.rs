//! Runs the conformance suite of all sources against the simulated Nomad, with allocations as the objects.

use std::collections::BTreeSet;
use std::sync::atomic::Ordering;
use std::time::Duration;

use parking_lot::Mutex;
use serde_json::{Value, json};
use tidings_encoding::Limits;
use tidings_nomad_follower::{FollowerConfig, Scope, instances};
use tidings_source::Instances;

use crate::nomad::Nomad;
use crate::suite::{NEVER, Upstream};

conformance_tests!(Allocations);

struct Allocations {
    nomad: Nomad,
    keys: Mutex<BTreeSet<String>>,
}

/// Follows a cluster whose namespaces have the prefix `name`.
pub fn config(name: &str, nomad: &Nomad, compare_every: Duration) -> FollowerConfig {
    FollowerConfig {
        nomad: nomad.client(),
        scope: Scope {
            name: name.to_owned(),
            ..Scope::default()
        },
        topics: Vec::new(),
        compare_every,
        node_name: "n1".to_owned(),
        limits: Limits::default(),
        redactor: Default::default(),
    }
}

impl Upstream for Allocations {
    const TOPIC: &str = "Allocation";

    async fn start() -> Allocations {
        let nomad = Nomad::start().await;
        nomad.put_object("Namespace", None, "", "team", json!({}));
        let keys = Mutex::default();
        Allocations { nomad, keys }
    }

    fn instances(&self, compare_every: Duration) -> Instances {
        instances(vec![config("", &self.nomad, compare_every)]).unwrap()
    }

    fn number_in(payload: &Value) -> u64 {
        let status = payload["Allocation"]["ClientStatus"].as_str();
        status.unwrap().parse().unwrap()
    }

    fn put(&self, namespace: &str, key: &str, number: u64) {
        self.keys.lock().insert(key.to_owned());
        (self.nomad).set_allocation_in(namespace, key, "web", "server", &number.to_string());
    }

    fn delete(&self, _namespace: &str, key: &str) {
        self.nomad.delete_allocation_silently(key);
    }

    fn forget_changes(&self) {
        self.nomad.restart_server();
    }

    fn recreate(&self) {
        for key in self.keys.lock().iter() {
            self.nomad.delete_allocation_silently(key);
        }
        self.nomad.recreate_cluster();
    }

    fn truncate_lists(&self, is_truncated: bool) {
        let every = u64::from(is_truncated);
        (self.nomad.faults.truncate_every).store(every, Ordering::Relaxed);
    }

    fn deny_team(&self, is_denied: bool) {
        let faults = &self.nomad.faults;
        (*faults.hidden_namespace.lock(), *faults.token_type.lock()) = match is_denied {
            true => ("team", "client"),
            false => ("", "management"),
        };
    }

    fn stall(&self) {
        (self.nomad.faults.stall_stream).store(true, Ordering::Relaxed);
    }
}

#[tokio::test]
async fn status_and_metrics_have_their_released_names() {
    let instances = Allocations::start().await.instances(NEVER);
    let expected = json!([{
        "Name": "", "Region": null, "Follows": false, "Address": "", "OriginIndex": 0, "Recorded": 0, "Reconciled": 0,
        "Repeated": 0, "Refused": 0, "TooLarge": 0, "Unlisted": null, "UnlistedNamespaces": null, "Unstreamed": null,
        "StreamedNamespaces": null, "Gaps": 0, "Comparisons": 0, "StreamsEnded": 0, "Problem": null,
        "UnreadChecks": 0,
    }]);
    assert_eq!(instances.name(), "Nomad");
    assert_eq!(json!(instances.status_section()), expected);
    let families = instances.metric_families().into_iter();
    let metrics: Vec<_> = families.map(|it| (it.name, it.is_counter)).collect();
    let expected = [
        ("tidings_nomad_follows", false),
        ("tidings_nomad_streams", false),
        ("tidings_nomad_recorded_total", true),
        ("tidings_nomad_reconciled_total", true),
        ("tidings_nomad_repeated_total", true),
        ("tidings_nomad_refused_total", true),
        ("tidings_nomad_too_large_total", true),
        ("tidings_nomad_comparisons_total", true),
        ("tidings_nomad_gaps_total", true),
        ("tidings_nomad_problem", false),
        ("tidings_nomad_streams_ended_total", true),
    ];
    assert_eq!(metrics, expected);
}
