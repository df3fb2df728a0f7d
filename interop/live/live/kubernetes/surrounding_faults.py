"""Faults of dependencies, policies, operators and nodes. The expected answers are model-labelled."""

import time

from ..faults import Catalogue, Repair, in_turn
from ..system import write
from . import operator
from .applications import DB_PASSWORD, monitoring, shop
from .manifests import NAME_LABEL, container, http_probe, manifest
from .stage import KubernetesStage as Stage

CATALOGUE = Catalogue[Stage]()
fault = CATALOGUE.fault

DEBUG_SERVICES = "Kubernetes' page Debug Services"
NODES = "Kubernetes' page Nodes, section Node controller"


def restart(stage: Stage, name: str) -> None:
    stage.kubectl("rollout", "restart", name)


@fault(shop("api worker redis"), "Deployment/redis", DEBUG_SERVICES)
def dependency_scaled_to_zero(s: Stage) -> Repair:
    """Redis is scaled to zero while two workloads need it."""
    s.kubectl("scale", "deployment/redis", "--replicas=0")
    return lambda: s.kubectl("scale", "deployment/redis", "--replicas=1")


@fault(shop("worker redis"), "ConfigMap/redis", "Redis' page Key eviction, policy noeviction")
def redis_rejects_writes(s: Stage) -> Repair:
    """A healthy Redis rejects writes after its memory was lowered."""
    data = s.objects["ConfigMap/redis"]["data"]
    data["redis.conf"] = data["redis.conf"].replace("64mb", "64kb")
    return s.release()


@fault(shop("worker redis"), "", "Kubernetes' page Assign Memory Resources to Containers and Pods", seconds=300)
def memory_leak(s: Stage) -> Repair:
    """Large orders make a leak fatal, without any change."""
    s.kubectl("exec", "deployment/redis", "--", "redis-cli", "set", "order-bytes", "15000000")
    return lambda: s.kubectl("exec", "deployment/redis", "--", "redis-cli", "del", "order-bytes")


@fault(shop("api postgres"), "Secret/database", "Kubernetes' page Distribute Credentials Securely Using Secrets")
def rotated_password(s: Stage) -> Repair:
    """The Secret gets a new password, but the database does not. A restart reveals it."""
    s.patch("secret/database", {"stringData": {"password": "second-fake-password"}}, manager="external-secrets")
    time.sleep(20)
    restart(s, "deployment/api")
    return lambda: s.patch("secret/database", {"stringData": {"password": DB_PASSWORD}}, manager="external-secrets")


@fault(shop("web api"), "Service/api", DEBUG_SERVICES + ", section Does the Service have any EndpointSlices?", "new")
def wrong_selector(s: Stage) -> Repair:
    """The selector of a Service that nginx calls matches no Pod."""
    s.objects["Service/api"]["spec"]["selector"] = {NAME_LABEL: "shop-api"}
    return s.release()


@fault(shop("web api"), "Service/api", DEBUG_SERVICES + ", section Does the Service have any EndpointSlices?", "broken")
def no_endpoints_before_start(s: Stage) -> Repair:
    """A Service that nginx calls has had no endpoints since before tidings started."""
    s.objects["Service/api"]["spec"]["selector"] = {NAME_LABEL: "shop-api"}
    return s.release()


@fault(shop("api redis"), "Service/redis", DEBUG_SERVICES + ", section Is the Service defined correctly?")
def wrong_target_port(s: Stage) -> Repair:
    """The Service of Redis forwards to another port."""
    s.objects["Service/redis"]["spec"]["ports"][0]["targetPort"] = 6380
    return s.release()


@fault(shop("worker redis"), "Service/redis", DEBUG_SERVICES + ", section Does the Service exist?", "new")
def deleted_service(s: Stage) -> Repair:
    """An administrator deletes the Service of Redis, and the worker is restarted."""
    s.kubectl("delete", "service/redis")
    s.delete_pods("worker")
    return s.deploy


@fault(monitoring("prometheus"), "ResourceQuota/team", "Kubernetes' page Resource Quotas")
def quota_blocks_pods(s: Stage) -> Repair:
    """A new quota demands a limit that the Pods lack, and a Pod is deleted."""
    s.apply(manifest("ResourceQuota", "team", spec={"hard": {"limits.cpu": "4"}}))
    time.sleep(10)
    s.delete_pods("prometheus")
    return in_turn(lambda: s.kubectl("delete", "quota/team"), lambda: restart(s, "deployment/prometheus"))


@fault(monitoring("prometheus"), "ServiceAccount/prometheus", "Kubernetes' page Managing Service Accounts", "new")
def deleted_account(s: Stage) -> Repair:
    """A clean-up deletes the ServiceAccount, and then the Pod."""
    s.kubectl("delete", "serviceaccount/prometheus")
    s.delete_pods("prometheus")
    return in_turn(s.deploy, lambda: restart(s, "deployment/prometheus"))


@fault(monitoring("nats"), "Namespace/pod-security", "Kubernetes' page Pod Security Admission")
def pod_security(s: Stage) -> Repair:
    """The namespace enforces a standard that the Pods violate, and a Pod is deleted."""
    label = "pod-security.kubernetes.io/enforce"
    s.kubectl("label", "namespace", s.namespace, f"{label}=restricted")
    s.delete_pods("nats")
    return in_turn(
        lambda: s.kubectl("label", "namespace", s.namespace, f"{label}-"), lambda: restart(s, "statefulset/nats")
    )


@fault(
    monitoring("alertmanager"),
    "ValidatingWebhookConfiguration/policy",
    "Jetstack's postmortem How a simple admission webhook lead to a cluster outage",
)
def webhook_is_down(s: Stage) -> Repair:
    """An admission webhook without a server rejects all Pods of the namespace."""
    webhook = {
        "name": "policy.example.com",
        "admissionReviewVersions": ["v1"],
        "sideEffects": "None",
        "clientConfig": {"service": {"namespace": s.namespace, "name": "policy"}},
        "namespaceSelector": {"matchLabels": {"kubernetes.io/metadata.name": s.namespace}},
        "rules": [{"apiGroups": [""], "apiVersions": ["v1"], "operations": ["CREATE"], "resources": ["pods"]}],
    }
    s.apply(manifest("ValidatingWebhookConfiguration", "policy", webhooks=[webhook]))
    time.sleep(3)
    s.delete_pods("alertmanager")
    return in_turn(
        lambda: s.kubectl("delete", "validatingwebhookconfiguration/policy"),
        lambda: restart(s, "statefulset/alertmanager"),
    )


@fault(monitoring("nats"), "", "kubernetes/kube-state-metrics#348", seconds=420)
def stuck_terminating(s: Stage) -> Repair:
    """The finalizer of a removed controller keeps the Pod of a StatefulSet, which gets no successor."""
    s.patch("pod/nats-0", {"metadata": {"finalizers": ["backup.example.com/snapshot"]}})
    s.delete_pods("nats")
    return lambda: s.patch("pod/nats-0", {"metadata": {"finalizers": None}})


@fault(operator.broker, "Broker/events", "Kubernetes' page Operator pattern")
def operator_passes_bad_flag(s: Stage) -> Repair:
    """An edit of a custom resource makes the Pods of its operator crash."""
    operator.edit_broker(s, {"flags": ["--max_payload=8MB"]})
    return in_turn(lambda: operator.edit_broker(s, {"flags": []}), lambda: s.delete_pods("nats"))


@fault(operator.broker, "Broker/events", "Kubernetes' API conventions, section Typical status properties", "new")
def operator_reports_failure(s: Stage) -> Repair:
    """An operator cannot apply an edit, and reports that only in its resource."""
    operator.edit_broker(s, {"flags": [], "backupBucket": "s3://event-backup"})
    operator.report(s, False, "BackupFailed", "bucket event-backup does not exist")
    return in_turn(lambda: operator.edit_broker(s, {"flags": []}), lambda: operator.report(s, True, "Reconciled"))


def static_pod(stage: Stage, *flags: str) -> None:
    main = container("broker", "nats:2.9.10", "-m", "8222", *flags, readinessProbe=http_probe("/healthz", 8222))
    pod = manifest("Pod", "broker", spec={"containers": [main]})
    pod["metadata"]["namespace"] = stage.namespace
    write(stage.cluster.network.node("node-1").folder / "manifests/broker.json", pod)


def with_static_pod(stage: Stage) -> None:
    monitoring("exporter")(stage)
    stage.install()
    static_pod(stage)


@fault(with_static_pod, "Pod/broker-node-1", "kubernetes/kubeadm#2716")
def static_pod_flag(s: Stage) -> Repair:
    """The manifest of a static Pod gets a flag that its program does not know."""
    static_pod(s, "--insecure-port=0")
    return lambda: static_pod(s)


def with_budget(stage: Stage) -> None:
    shop("api")(stage)
    stage.objects["Deployment/api"]["spec"]["replicas"] = 2
    selector = {"matchLabels": {NAME_LABEL: "api"}}
    stage.add(manifest("PodDisruptionBudget", "api", spec={"minAvailable": 1, "selector": selector}))


@fault(with_budget, "Node/node-3", "Kubernetes' page Safely Drain a Node", nodes="node-3", seconds=150)
def drain_leaves_no_room(s: Stage) -> Repair:
    """The only node of a pool is drained, until a budget blocks that."""
    s.drain("node-3", 60)
    return lambda: s.kubectl("uncordon", "node-3")


@fault(shop("api worker redis"), "Node/node-4", NODES, nodes="node-4")
def kubelet_stops(s: Stage) -> Repair:
    """The kubelet under three workloads is killed."""
    s.machine().kill("kubelet")
    return lambda: s.machine().start("kubelet")


@fault(monitoring("exporter nats"), "Node/node-5 Node/node-6", NODES, nodes="node-5 node-6")
def zone_is_lost(s: Stage) -> Repair:
    """All nodes of a zone lose their network."""

    def set_links(is_up: bool) -> None:
        for position in range(len(s.nodes)):
            s.machine(position).set_link(is_up)

    set_links(False)
    return lambda: set_links(True)


@fault(monitoring("nats alertmanager prometheus"), "Node/node-7", "kubernetes/kubernetes#89898", nodes="node-7")
def node_is_starved(s: Stage) -> Repair:
    """The Pods of a node get no processor time, so their probes time out while the node stays ready."""
    state = s.machine().cgroups["freezer"] / "kubepods/freezer.state"
    state.write_text("FROZEN")
    return lambda: state.write_text("THAWED")
