"""Faults that were written after the rules. Move one to the others if it leads to a change of the rules."""

import time

from ..faults import Catalogue, Repair, in_turn
from .applications import monitoring, shop
from .manifests import container, manifest, secret_variable
from .stage import KubernetesStage as Stage
from .workload_faults import API, DEBUG_PODS, PROMETHEUS, replace_failed_pod

CATALOGUE = Catalogue[Stage](is_held_out=True)
fault = CATALOGUE.fault


@fault(shop("api"), API, "Kubernetes' page Attach Handlers to Container Lifecycle Events")
def post_start_hook_fails(s: Stage) -> Repair:
    """A hook runs a script that the image lacks, so the kubelet kills the container."""
    s.main(API)["lifecycle"] = {"postStart": {"exec": {"command": ["/app/register.sh"]}}}
    return s.release()


@fault(monitoring("prometheus"), PROMETHEUS, "Kubernetes' page Sidecar Containers", "new")
def sidecar_crashes(s: Stage) -> Repair:
    """A new sidecar reads a file that does not exist, while the main container works."""
    s.pod(PROMETHEUS)["containers"].append(container("reloader", "busybox:1.35", "cat /etc/reloader.conf"))
    return s.release()


@fault(monitoring("prometheus"), PROMETHEUS, "Kubernetes' page Persistent Volumes, section Claims As Volumes")
def missing_claim(s: Stage) -> Repair:
    """The Pod names a PersistentVolumeClaim that does not exist."""
    s.pod(PROMETHEUS)["volumes"].append({"name": "data", "persistentVolumeClaim": {"claimName": "metrics"}})
    return s.release()


@fault(monitoring("exporter"), "DaemonSet/exporter", "Kubernetes' page Volumes, section hostPath volume types")
def missing_host_path(s: Stage) -> Repair:
    """A DaemonSet mounts Docker's socket on nodes that run containerd."""
    socket = {"path": "/var/run/docker.sock", "type": "Socket"}
    s.pod("DaemonSet/exporter")["volumes"] = [{"name": "docker", "hostPath": socket}]
    s.main("DaemonSet/exporter")["volumeMounts"] = [{"name": "docker", "mountPath": "/docker.sock"}]
    return s.release()


@fault(shop("worker"), "Deployment/worker", "Kubernetes' page Secrets, section Optional Secrets", "new")
def missing_secret(s: Stage) -> Repair:
    """A variable comes from a Secret that exists only in another environment."""
    s.main("Deployment/worker")["env"].append(secret_variable("TOKEN", "payments", "token"))
    return s.release()


@fault(shop("api"), API, "Kubernetes' page Pod Priority and Preemption")
def unknown_priority_class(s: Stage) -> Repair:
    """The admission rejects new Pods, while the old one serves."""
    s.pod(API)["priorityClassName"] = "business-critical"
    return s.release()


@fault(monitoring("alertmanager"), "LimitRange/team", "Kubernetes' page Limit Ranges")
def limit_range_rejects_pods(s: Stage) -> Repair:
    """A new LimitRange allows less memory than the Pod asks for, and the Pod is deleted."""
    s.apply(manifest("LimitRange", "team", spec={"limits": [{"type": "Container", "max": {"memory": "64Mi"}}]}))
    time.sleep(10)
    s.delete_pods("alertmanager")
    return in_turn(
        lambda: s.kubectl("delete", "limitrange/team"),
        lambda: s.kubectl("rollout", "restart", "statefulset/alertmanager"),
    )


@fault(shop("api redis"), API, "Kubernetes' page DNS for Services and Pods, section Pod's DNS Policy")
def wrong_dns_policy(s: Stage) -> Repair:
    """The Pod asks a name server that does not know the cluster's Services."""
    s.pod(API).update(dnsPolicy="None", dnsConfig={"nameservers": ["127.0.0.1"]})
    return s.release()


@fault(shop("api postgres"), "StatefulSet/postgres", "PostgreSQL's page Upgrading a PostgreSQL Cluster")
def database_tag_is_missing(s: Stage) -> Repair:
    """The only Pod of a database is replaced by one whose image does not exist, so its caller fails too."""
    s.set_tag("StatefulSet/postgres", "16")
    return replace_failed_pod(s, s.release(), "postgres")


@fault(shop("api redis"), "", "Redis' page Security, section Authentication")
def dependency_demands_password(s: Stage) -> Repair:
    """An administrator sets a password in the running Redis. Only the probe of its caller shows that."""
    redis = ["exec", "deployment/redis", "--", "redis-cli"]
    s.kubectl(*redis, "config", "set", "requirepass", "fake-password")
    return lambda: s.kubectl(*redis, "-a", "fake-password", "config", "set", "requirepass", "")


@fault(monitoring("nats"), "StatefulSet/nats", DEBUG_PODS, "new")
def never_pulls_new_image(s: Stage) -> Repair:
    """A manifest for a laptop forbids to pull the image."""
    s.set_tag("StatefulSet/nats", "dev")
    s.main("StatefulSet/nats")["imagePullPolicy"] = "Never"
    return replace_failed_pod(s, s.release(), "nats")


@fault(shop("web api"), "ConfigMap/web", "nginx' page ngx_http_proxy_module, directive proxy_pass")
def unknown_upstream(s: Stage) -> Repair:
    """nginx cannot resolve the name of its upstream at its start."""
    data = s.objects["ConfigMap/web"]["data"]
    data["nginx.conf"] = data["nginx.conf"].replace("api:8080", "shop-api:8080")
    return s.release()
