"""Records Nomad's event stream, and what is not in it: the results of checks, and variables."""

import json
import threading
import time
import urllib.request
from collections.abc import Callable
from contextlib import suppress
from http.client import HTTPException

from ..recording import Recording
from ..system import Json, LiveError, now
from .cluster import URL, call

CHECK_INTERVAL_SECONDS = 5
DEFAULT_NAMESPACE = "default"
FAILURES = {"Driver Failure", "Failed Artifact Download", "Setup Failure", "Task hook failed", "Alloc Unhealthy"}


def shows_failure(topic: str, item: Json) -> bool:
    """Whether `nomad status` shows a failure for this version of an object."""
    match topic:
        case "Allocation" if item["DesiredStatus"] == "run":
            tasks = (item.get("TaskStates") or {}).values()
            latest = [event for task in tasks if task["State"] != "running" for event in task["Events"][-2:]]
            is_failure = (
                it["Type"] in FAILURES or it["Type"] == "Restarting" or "Missing" in it["DisplayMessage"]
                for it in latest
            )
            return item["ClientStatus"] in ("failed", "lost") or any(is_failure)
        case "Evaluation":
            return bool(item.get("FailedTGAllocs"))
        case "Node":
            return bool(item["Status"] == "down")
        case _:
            return False


def repeat(step: Callable[[], None], pause: float) -> None:
    def work() -> None:
        while True:
            with suppress(OSError, HTTPException, LiveError, json.JSONDecodeError):
                step()
            time.sleep(pause)

    threading.Thread(target=work, daemon=True).start()


class Watcher:
    def __init__(self, recording: Recording) -> None:
        self.recording = recording
        # The index of the latest frame, by namespace.
        self.indexes: dict[str, int] = {}
        self.allocations: dict[str, Json] = {}
        # The statuses of the checks of each running allocation.
        self.checks: dict[str, list[str]] = {}
        self.variables: dict[tuple[str, str], Json] = {}
        # The times at which Nomad showed a failure, by namespace or node.
        self.failures: dict[str, list[str]] = {}

    def start(self) -> None:
        self.watch_namespace(DEFAULT_NAMESPACE)
        repeat(self.read_variables, 1)
        repeat(self.read_checks, CHECK_INTERVAL_SECONDS)

    def watch_namespace(self, namespace: str) -> None:
        """A stream of all namespaces would lack those that are created after it was opened."""
        self.indexes[namespace] = 0
        repeat(lambda: self.read_stream(namespace), 1)

    def read_stream(self, namespace: str) -> None:
        url = f"{URL}/v1/event/stream?namespace={namespace}&index={self.indexes[namespace] + 1}"
        for frame in map(json.loads, urllib.request.urlopen(url)):
            if frame.get("Index", 0) > self.indexes[namespace]:
                self.indexes[namespace] = frame["Index"]
                # Each stream also has the events of nodes.
                for event in frame["Events"]:
                    if (event["Namespace"] or DEFAULT_NAMESPACE) == namespace:
                        self.receive(event)

    def receive(self, event: Json) -> None:
        self.recording.add({"event": event})
        item = event["Payload"].get(event["Topic"]) or {}
        if event["Topic"] == "Allocation":
            self.allocations[event["Key"]] = item
        if item and shows_failure(event["Topic"], item):
            self.failures.setdefault(event["Namespace"] or item["Name"], []).append(now())

    def read_variables(self) -> None:
        listed = {(it["Namespace"], it["Path"]): it for it in call("GET", "/v1/vars?namespace=*")}
        for name in listed.keys() | self.variables.keys():
            if listed.get(name) != self.variables.get(name):
                self.recording.add(
                    {"variable": listed.get(name) or self.variables[name], "deleted": name not in listed}
                )
        self.variables = listed

    def read_checks(self) -> None:
        for key, allocation in list(self.allocations.items()):
            if allocation["ClientStatus"] == "running":
                with suppress(LiveError):
                    results = call("GET", f"/v1/client/allocation/{key}/checks?namespace={allocation['Namespace']}")
                    self.receive_checks(allocation, results or {})

    def receive_checks(self, allocation: Json, results: Json) -> None:
        statuses = [results[check]["Status"] for check in sorted(results)]
        if statuses != self.checks.get(allocation["ID"], []):
            self.checks[allocation["ID"]] = statuses
            self.recording.add({"allocation": allocation["ID"], "checks": results})
            if "failure" in statuses:
                self.failures.setdefault(allocation["Namespace"], []).append(now())
