"""Records the watches of the cluster, and keeps its current objects."""

import json
import ssl
import threading
import time
import urllib.request
from contextlib import suppress
from http.client import HTTPException
from typing import IO

from ..recording import Recording
from ..system import Json, now
from .cluster import API_URL, Cluster

GROUPS = [
    "v1",
    "admissionregistration.k8s.io/v1",
    "apps/v1",
    "autoscaling/v2",
    "batch/v1",
    "discovery.k8s.io/v1",
    "networking.k8s.io/v1",
    "policy/v1",
    "rbac.authorization.k8s.io/v1",
    "scheduling.k8s.io/v1",
    "storage.k8s.io/v1",
]
# The kinds that only repeat others.
UNRECORDED_KINDS = {"CSINode", "Endpoints", "IPAddress", "PodTemplate", "ReplicationController", "ServiceCIDR"}
STARTING = ("ContainerCreating", "PodInitializing")


def condition(item: Json, name: str) -> str:
    conditions = item.get("status", {}).get("conditions") or []
    return next((str(it["status"]) for it in conditions if it["type"] == name), "")


def shows_failure(item: Json) -> bool:
    """Whether `kubectl get` or `kubectl events` shows a failure for this version of an object."""
    status = item.get("status", {})
    match item["kind"]:
        case "Event":
            return bool(item.get("type") == "Warning")
        case "Pod" if "deletionTimestamp" not in item["metadata"]:
            states = [it["state"] for it in status.get("containerStatuses", [])]
            waiting = [it["waiting"].get("reason") for it in states if "waiting" in it]
            has_ended = any("terminated" in it for it in states) and status["phase"] != "Succeeded"
            return has_ended or any(it not in STARTING for it in waiting)
        case "EndpointSlice":
            return not any(it["conditions"].get("ready") for it in item.get("endpoints") or [])
        case "Node":
            return condition(item, "Ready") != "True"
        case _:
            return condition(item, "Ready") == "False"


class Watcher:
    def __init__(self, cluster: Cluster, recording: Recording) -> None:
        self.recording = recording
        self.headers = {"Authorization": f"Bearer {cluster.admin_token}"}
        self.tls = ssl.create_default_context(cafile=cluster.pki / "ca.crt")
        self.lock = threading.Lock()
        # By namespace, and then by kind and name.
        self.objects: dict[str, dict[tuple[str, str], Json]] = {}
        # The times of the versions that show a failure, by namespace or node.
        self.failures: dict[str, list[str]] = {}

    def get(self, path: str) -> IO[bytes]:
        request = urllib.request.Request(API_URL + path, headers=self.headers)
        response: IO[bytes] = urllib.request.urlopen(request, context=self.tls)
        return response

    def watch_group(self, group: str) -> None:
        prefix = f"/apis/{group}" if "/" in group else f"/api/{group}"
        for resource in json.load(self.get(prefix))["resources"]:
            if "watch" in resource["verbs"] and resource["kind"] not in UNRECORDED_KINDS:
                path = f"{prefix}/{resource['name']}"
                listed = json.load(self.get(path))
                for item in listed["items"]:
                    self.receive({"type": "ADDED", "object": {"kind": resource["kind"], "apiVersion": group, **item}})
                version = listed["metadata"]["resourceVersion"]
                threading.Thread(target=self.watch, args=(path, version), daemon=True).start()

    def watch(self, path: str, version: str) -> None:
        while True:
            with suppress(OSError, HTTPException, json.JSONDecodeError):
                for line in self.get(f"{path}?watch=1&allowWatchBookmarks=true&resourceVersion={version}"):
                    change = json.loads(line)
                    if change["type"] == "ERROR":
                        self.recording.add_gap(f"the watch of {path} has failed: {change['object'].get('message')}")
                        return
                    version = change["object"]["metadata"]["resourceVersion"]
                    if change["type"] != "BOOKMARK":
                        self.receive(change)
            time.sleep(0.2)

    def receive(self, change: Json) -> None:
        item = change["object"]
        metadata = item["metadata"]
        # tidings reads neither, and they would be half of the recording.
        if item["kind"] in ("Event", "Pod", "EndpointSlice"):
            metadata.pop("managedFields", None)
        if item.get("type") == "helm.sh/release.v1":
            item["data"] = {"release": ""}
        self.recording.add(change)
        namespace = metadata.get("namespace", "")
        with self.lock:
            objects = self.objects.setdefault(namespace, {})
            objects[item["kind"], metadata["name"]] = item
            if change["type"] == "DELETED":
                del objects[item["kind"], metadata["name"]]
            elif shows_failure(item):
                self.failures.setdefault(namespace or metadata["name"], []).append(now())

    def list(self, namespace: str, *kinds: str) -> list[Json]:
        with self.lock:
            return [item for item in self.objects.get(namespace, {}).values() if item["kind"] in kinds]
