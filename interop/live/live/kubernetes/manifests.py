"""Short ways to write objects, and to reach their parts."""

from ..machines import STORE_HOST
from ..system import Json

API_VERSIONS = {
    "CronJob": "batch/v1",
    "DaemonSet": "apps/v1",
    "Deployment": "apps/v1",
    "Job": "batch/v1",
    "PodDisruptionBudget": "policy/v1",
    "StatefulSet": "apps/v1",
    "ValidatingWebhookConfiguration": "admissionregistration.k8s.io/v1",
}
NAME_LABEL = "app.kubernetes.io/name"


def manifest(kind: str, name: str, **fields: object) -> Json:
    metadata = {"name": name, "labels": {NAME_LABEL: name}}
    return {"apiVersion": API_VERSIONS.get(kind, "v1"), "kind": kind, "metadata": metadata, **fields}


def image(name: str) -> str:
    return f"{STORE_HOST}/{name}"


def http_probe(path: str, port: int) -> Json:
    return {"httpGet": {"path": path, "port": port}, "timeoutSeconds": 5}


def container(name: str, image_name: str, *args: str, **fields: object) -> Json:
    resources = {"requests": {"cpu": "5m", "memory": "16Mi"}, "limits": {"memory": "128Mi"}}
    return {"name": name, "image": image(image_name), "args": list(args), "resources": resources, **fields}


def template(main: Json, pool: str, **fields: object) -> Json:
    spec = {"containers": [main], "nodeSelector": {"pool": pool}, "terminationGracePeriodSeconds": 10, **fields}
    return {"metadata": {"labels": {NAME_LABEL: main["name"]}, "annotations": {}}, "spec": spec}


def workload(kind: str, main: Json, pool: str, **fields: object) -> Json:
    """A Deployment, a StatefulSet or a DaemonSet that has the name of its container."""
    spec: Json = {"selector": {"matchLabels": {NAME_LABEL: main["name"]}}, "template": template(main, pool, **fields)}
    if kind != "DaemonSet":
        spec["replicas"] = 1
    return manifest(kind, main["name"], spec=spec)


def job(main: Json, pool: str, retries: int) -> Json:
    spec = {"backoffLimit": retries, "template": template(main, pool, restartPolicy="Never")}
    return manifest("Job", main["name"], spec=spec)


def cron_job(main: Json, pool: str, schedule: str) -> Json:
    spec = {"schedule": schedule, "concurrencyPolicy": "Forbid", "jobTemplate": {"spec": job(main, pool, 1)["spec"]}}
    return manifest("CronJob", main["name"], spec=spec)


def service(name: str, port: int) -> Json:
    ports = [{"name": "main", "port": port, "targetPort": port}]
    return manifest("Service", name, spec={"selector": {NAME_LABEL: name}, "ports": ports})


def pod_spec(item: Json) -> Json:
    spec = item["spec"].get("jobTemplate", item)["spec"]
    return dict_at(spec, "template", "spec")


def dict_at(value: Json, *path: str) -> Json:
    for name in path:
        value = value.setdefault(name, {})
    return value


def mount_config(item: Json, name: str, path: str) -> Json:
    """Mounts the ConfigMap of this name in a workload."""
    spec = pod_spec(item)
    spec.setdefault("volumes", []).append({"name": "config", "configMap": {"name": name}})
    spec["containers"][0].setdefault("volumeMounts", []).append({"name": "config", "mountPath": path})
    return item


def secret_variable(name: str, secret: str, key: str) -> Json:
    return {"name": name, "valueFrom": {"secretKeyRef": {"name": secret, "key": key}}}
