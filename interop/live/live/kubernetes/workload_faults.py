"""Faults that a release of the failing workload brings. The expected answers are model-labelled."""

from ..faults import Catalogue, Repair, in_turn
from .applications import monitoring, shop
from .manifests import container, dict_at, http_probe, manifest
from .stage import KubernetesStage as Stage

CATALOGUE = Catalogue[Stage]()
fault = CATALOGUE.fault
API = "Deployment/api"
PROMETHEUS = "Deployment/prometheus"

DEBUG_PODS = "Kubernetes' page Debug Pods"
FAILED_DEPLOYMENT = "Kubernetes' page Deployments, section Failed Deployment"


def replace_failed_pod(stage: Stage, roll_back: Repair, name: str) -> Repair:
    """A StatefulSet does not replace a Pod that never became ready, even after a rollback."""
    return in_turn(roll_back, lambda: stage.delete_pods(name))


@fault(shop("web api"), API, FAILED_DEPLOYMENT)
def release_crashes(s: Stage) -> Repair:
    """A new version needs an environment variable that its manifest lacks."""
    s.set_tag(API, "2.1.0")
    return s.release()


@fault(shop("api"), API, FAILED_DEPLOYMENT, "new")
def unknown_tag(s: Stage) -> Repair:
    """The registry does not have the new tag."""
    s.set_tag(API, "v2.0.2")
    return s.release()


@fault(monitoring("exporter"), "DaemonSet/exporter", "Kubernetes' page Images, section Image names")
def invalid_image_name(s: Stage) -> Repair:
    """A pipeline has not replaced the placeholder of the tag."""
    s.set_tag("DaemonSet/exporter", "${VERSION}")
    return s.release()


@fault(shop("api"), API, "Kubernetes' page Assign Memory Resources to Containers and Pods")
def low_memory_limit(s: Stage) -> Repair:
    """The memory limit is below what the program needs to start."""
    s.main(API)["resources"] = {"limits": {"memory": "9Mi"}}
    return s.release()


@fault(shop("api"), API, "Kubernetes' page Configure Liveness, Readiness and Startup Probes")
def wrong_probe_path(s: Stage) -> Repair:
    """The readiness probe asks for a path that does not exist."""
    s.main(API)["readinessProbe"] = http_probe("/readyz", 8080)
    return s.release()


@fault(shop("api"), "ConfigMap/api Deployment/api", "Kubernetes' page Liveness, Readiness, and Startup Probes", "new")
def liveness_kills_slow_start(s: Stage) -> Repair:
    """The start now takes longer than the liveness probe waits."""
    s.objects["ConfigMap/api"]["data"]["WARMUP_SECONDS"] = "90"
    return s.release()


@fault(shop("api"), API, FAILED_DEPLOYMENT, "new")
def release_is_never_ready(s: Stage) -> Repair:
    """A new version answers its readiness probe with the status 500."""
    s.set_tag(API, "2.3.0")
    return s.release()


@fault(shop("api"), API, "Kubernetes' page Pod Lifecycle, section How Pods handle problems with containers")
def service_exits_with_zero(s: Stage) -> Repair:
    """A new version ends at once, without an error."""
    s.set_tag(API, "2.4.0")
    return s.release()


@fault(shop("worker"), "Deployment/worker", "Kubernetes' page Define a Command and Arguments for a Container", "new")
def unknown_command(s: Stage) -> Repair:
    """The image does not contain the command."""
    s.main("Deployment/worker")["command"] = ["/app/start.sh"]
    return s.release()


@fault(shop("api"), "ConfigMap/api", "Kubernetes' page Configure a Pod to Use a ConfigMap, section Restrictions")
def missing_config_key(s: Stage) -> Repair:
    """A key of the ConfigMap is renamed, but not the reference to it."""
    s.objects["ConfigMap/api"]["data"] = {"LOGLEVEL": "info"}
    return s.release()


@fault(shop("worker"), "ConfigMap/worker", DEBUG_PODS)
def invalid_setting(s: Stage) -> Repair:
    """A setting that must be a number gets a unit."""
    s.objects["ConfigMap/worker"]["data"]["BATCH_SIZE"] = "2k"
    return s.release()


@fault(shop("api web"), "ConfigMap/web", "nginx's page Beginner's Guide, section Configuration File's Structure")
def nginx_syntax(s: Stage) -> Repair:
    """A semicolon is missing in nginx's configuration."""
    data = s.objects["ConfigMap/web"]["data"]
    data["nginx.conf"] = data["nginx.conf"].replace("access_log off;", "access_log off")
    return s.release()


@fault(shop("worker"), "ConfigMap/worker", "Kubernetes' page Local ephemeral storage", seconds=300)
def debug_log_evicts(s: Stage) -> Repair:
    """Debug logging exceeds the ephemeral storage, so each new Pod is evicted."""
    s.objects["ConfigMap/worker"]["data"]["LOG_LEVEL"] = "debug"
    return s.release()


@fault(shop("api report"), "ConfigMap/report", "Kubernetes' page CronJob", seconds=270)
def cron_job_fails(s: Stage) -> Repair:
    """Each run of a CronJob fails on the format of a date."""
    s.objects["ConfigMap/report"]["data"]["REPORT_SINCE"] = "01.07.2026"
    return s.release()


@fault(shop("api postgres migrate"), "Job/migrate", "helm/helm#1769", seconds=150)
def deleted_migration(s: Stage) -> Repair:
    """A migration hook fails, and Helm deletes its Job at once."""
    s.set_tag("Job/migrate", "2.2.0")
    s.objects["Job/migrate"]["metadata"]["annotations"]["helm.sh/hook-delete-policy"] = (
        "before-hook-creation,hook-failed"
    )
    return s.release()


@fault(shop("api"), API, "Kubernetes' page Debug Init Containers", seconds=420)
def init_container_waits(s: Stage) -> Repair:
    """A new init container waits for a host that does not exist."""
    script = "trap exit TERM; until nc -w 2 payments 80 -e true; do echo waiting for payments; sleep 5; done"
    s.pod(API)["initContainers"] = [container("wait-for-payments", "busybox:1.35", script)]
    return s.release()


@fault(monitoring("prometheus"), PROMETHEUS, "Kubernetes' page Debug Init Containers", "new")
def init_container_crashes(s: Stage) -> Repair:
    """A new init container changes the owner of a folder that is not mounted."""
    s.pod(PROMETHEUS)["initContainers"] = [container("chown", "busybox:1.35", "chown -R nobody /prometheus")]
    return s.release()


@fault(monitoring("prometheus"), PROMETHEUS, "Prometheus' migration guide, section Flags")
def removed_flag(s: Stage) -> Repair:
    """Prometheus gets a flag that it no longer has."""
    s.main(PROMETHEUS)["args"].append("--storage.local.retention=72h")
    return s.release()


@fault(monitoring("alertmanager"), "ConfigMap/alertmanager", "kubernetes/kubernetes#67250")
def undefined_receiver(s: Stage) -> Repair:
    """A route of Alertmanager names a receiver that does not exist, and its StatefulSet is stuck."""
    data = s.objects["ConfigMap/alertmanager"]["data"]
    data["alertmanager.yml"] = data["alertmanager.yml"].replace("receiver: nobody", "receiver: on-call")
    return replace_failed_pod(s, s.release(), "alertmanager")


@fault(monitoring("prometheus"), PROMETHEUS, DEBUG_PODS + ", section My pod stays pending")
def request_too_large(s: Stage) -> Repair:
    """A request of 500 millicores lacks its m."""
    s.main(PROMETHEUS)["resources"]["requests"]["cpu"] = "500"
    return s.release()


@fault(monitoring("nats"), "StatefulSet/nats", "Kubernetes' page Assigning Pods to Nodes", "new")
def unknown_node_label(s: Stage) -> Repair:
    """No node has the label of the selector."""
    s.pod("StatefulSet/nats")["nodeSelector"]["disk"] = "ssd"
    return replace_failed_pod(s, s.release(), "nats")


@fault(monitoring("prometheus"), PROMETHEUS, "Kubernetes' page Secrets, section Optional Secrets")
def missing_secret_volume(s: Stage) -> Repair:
    """A volume refers to a Secret that does not exist."""
    s.pod(PROMETHEUS)["volumes"].append({"name": "tls", "secret": {"secretName": "etcd-client"}})
    s.main(PROMETHEUS)["volumeMounts"].append({"name": "tls", "mountPath": "/etc/tls"})
    return s.release()


@fault(
    monitoring("prometheus"),
    PROMETHEUS + " PersistentVolumeClaim/data",
    "Kubernetes' page Persistent Volumes, section Binding",
)
def unknown_storage_class(s: Stage) -> Repair:
    """A new claim names a class that does not exist."""
    spec = {"storageClassName": "gp3", "accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "9Gi"}}}
    s.add(manifest("PersistentVolumeClaim", "data", spec=spec))
    s.pod(PROMETHEUS)["volumes"].append({"name": "data", "persistentVolumeClaim": {"claimName": "data"}})
    roll_back = s.release()
    return in_turn(roll_back, lambda: s.kubectl("delete", "pvc/data", "--wait=false"))


@fault(monitoring("exporter"), "DaemonSet/exporter", "Kubernetes' page Configure a Security Context", "new")
def image_runs_as_root(s: Stage) -> Repair:
    """The Pod must not run as root, but its image does."""
    s.pod("DaemonSet/exporter")["securityContext"] = {"runAsNonRoot": True}
    return s.release()


@fault(monitoring("prometheus"), PROMETHEUS, "Kubernetes' page Configure a Security Context")
def read_only_file_system(s: Stage) -> Repair:
    """The file system becomes read-only, and the old Pod is stopped first."""
    dict_at(s.objects[PROMETHEUS], "spec", "strategy")["rollingUpdate"] = {"maxSurge": 0, "maxUnavailable": 1}
    s.main(PROMETHEUS)["securityContext"] = {"readOnlyRootFilesystem": True}
    return s.release()


@fault(shop("api"), API, FAILED_DEPLOYMENT, "broken")
def crash_before_start(s: Stage) -> Repair:
    """A release has crashed since before tidings started."""
    s.set_tag(API, "2.1.0")
    return s.release()
