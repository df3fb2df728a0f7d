"""The namespace of one application, and the actions of its administrators."""

import copy
import time
from collections.abc import Sequence
from typing import Any

from ..faults import Repair
from ..machines import STORE_HOST, Machine
from ..system import Json, wait_for
from .cluster import ARTIFACT_PORT, Cluster, call
from .jobs import SECOND
from .watcher import Watcher

GENERAL_POOL = "general"


def shop_artifact(version: str) -> list[Json]:
    return [{"GetterSource": f"http://{STORE_HOST}:{ARTIFACT_PORT}/shop-{version}.tar.gz"}]


class NomadStage:
    def __init__(self, cluster: Cluster, watcher: Watcher, namespace: str, nodes: Sequence[str]) -> None:
        self.cluster, self.watcher, self.namespace, self.nodes = cluster, watcher, namespace, nodes
        # The class of the nodes that run its jobs.
        self.pool = namespace if nodes else GENERAL_POOL
        self.jobs: dict[str, Json] = {}
        self.released: dict[str, Json] = {}
        # The variables that exist before the jobs, by their paths.
        self.variables: dict[str, dict[str, str]] = {}

    def call(self, method: str, path: str, body: Json | None = None) -> Any:
        return call(method, f"{path}{'&' if '?' in path else '?'}namespace={self.namespace}", body)

    def add(self, *jobs: Json) -> None:
        self.jobs |= {job["ID"]: job for job in jobs}

    def group(self, job: str) -> Json:
        group: Json = self.jobs[job]["TaskGroups"][0]
        return group

    def task(self, job: str) -> Json:
        task: Json = self.group(job)["Tasks"][0]
        return task

    def set_version(self, job: str, version: str) -> None:
        self.task(job)["Artifacts"] = shop_artifact(version)

    def machine(self, position: int = 0) -> Machine:
        return self.cluster.network.node(self.nodes[position])

    def put_variable(self, path: str, **items: str) -> None:
        self.call("PUT", f"/v1/var/{path}", {"Items": items})

    def install(self) -> None:
        call("PUT", "/v1/namespace", {"Name": self.namespace})
        self.watcher.watch_namespace(self.namespace)
        for path, items in self.variables.items():
            self.put_variable(path, **items)
        self.deploy()

    def register(self, job: str) -> None:
        self.call("PUT", "/v1/jobs", {"Job": self.jobs[job] | {"Namespace": self.namespace}})

    def deploy(self) -> None:
        for name, job in self.jobs.items():
            if job != self.released.get(name):
                self.register(name)
        self.released = copy.deepcopy(self.jobs)

    def release(self) -> Repair:
        """Registers the edited jobs, and returns the way back."""
        before = self.released

        def roll_back() -> None:
            self.jobs = copy.deepcopy(before)
            self.deploy()

        self.deploy()
        return roll_back

    def reschedule(self, job: str) -> None:
        """Replaces failed allocations without waiting for their delay."""
        self.call("PUT", f"/v1/job/{job}/evaluate", {"JobID": job, "EvalOptions": {"ForceReschedule": True}})

    def drain(self, node: str) -> None:
        call("PUT", f"/v1/node/{self.cluster.node(node)['ID']}/drain", {"DrainSpec": {"Deadline": 60 * SECOND}})

    def end_drain(self, node: str) -> None:
        call("PUT", f"/v1/node/{self.cluster.node(node)['ID']}/drain", {"DrainSpec": None, "MarkEligible": True})

    def change_harmlessly(self) -> None:
        """Releases another working version of the first job."""
        name = next(iter(self.jobs))
        if "Artifacts" in self.task(name):
            self.set_version(name, "2.0.1")
        else:
            self.task(name)["Env"]["TZ"] = "UTC"
        self.deploy()

    def allocations(self, job: str) -> list[Json]:
        """Those of a job and of its runs, the oldest first."""
        own = (it for it in list(self.watcher.allocations.values()) if it["Namespace"] == self.namespace)
        return sorted((it for it in own if it["JobID"].split("/")[0] == job), key=lambda it: it["CreateIndex"])

    def is_job_healthy(self, name: str) -> bool:
        job, allocations = self.jobs[name], self.allocations(name)
        if job["Type"] == "batch":
            return all(it["ClientStatus"] == "complete" for it in allocations[-1:])
        live = [it for it in allocations if it["ClientStatus"] in ("pending", "running")]

        def works(allocation: Json) -> bool:
            checks = self.watcher.checks.get(allocation["ID"], [])
            tasks = (allocation.get("TaskStates") or {}).values()
            has_passed = set(checks) == {"success"} or "Services" not in self.group(name)
            return (
                allocation["ClientStatus"] == "running" and has_passed and all(it["State"] == "running" for it in tasks)
            )

        wanted = max(len(live), 1) if job["Type"] == "system" else self.group(name)["Count"]
        return len(live) == wanted and all(map(works, live))

    def wait_until_healthy(self) -> None:
        """It must stay healthy for longer than a deployment needs to notice that."""

        def stays_healthy() -> bool:
            for _ in range(16):
                time.sleep(1)
                if not all(map(self.is_job_healthy, self.jobs)):
                    return False
            return all(self.cluster.node(it)["Status"] == "ready" for it in self.nodes)

        wait_for(f"the health of {self.namespace}", stays_healthy)

    def first_failure(self, since: str) -> str | None:
        times = (it for place in (self.namespace, *self.nodes) for it in self.watcher.failures.get(place, []))
        return min((it for it in times if it >= since), default=None)
