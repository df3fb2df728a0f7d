"""The namespace of one application, and the actions of its administrators."""

import copy
import hashlib
import json
import shutil
import time
from collections.abc import Sequence
from contextlib import suppress

from ..faults import Repair
from ..machines import Machine
from ..system import Json, LiveError, wait_for, write
from .cluster import Cluster
from .manifests import NAME_LABEL, dict_at, manifest, pod_spec
from .watcher import Watcher, condition

WORKLOADS = ("Deployment", "StatefulSet", "DaemonSet")
GENERAL_POOL = "general"


def is_rolled_out(item: Json) -> bool:
    status = item.get("status", {})
    if status.get("observedGeneration") != item["metadata"]["generation"]:
        return False
    if item["kind"] == "DaemonSet":
        counts, wanted = ["numberReady", "updatedNumberScheduled"], status["desiredNumberScheduled"]
    else:
        counts, wanted = ["replicas", "readyReplicas", "updatedReplicas"], item["spec"]["replicas"]
    return all(status.get(count, 0) == wanted for count in counts)


class KubernetesStage:
    def __init__(self, cluster: Cluster, watcher: Watcher, namespace: str, nodes: Sequence[str]) -> None:
        self.cluster, self.watcher, self.namespace, self.nodes = cluster, watcher, namespace, nodes
        # The label of the nodes that run its Pods.
        self.pool = namespace if nodes else GENERAL_POOL
        # The manifests of the application, by KIND/NAME.
        self.objects: dict[str, Json] = {}
        self.released: dict[str, Json] = {}
        # The objects that exist before the application, and are not part of its releases.
        self.prerequisites: list[Json] = []
        self.uses_helm = False

    def add(self, *objects: Json) -> None:
        self.objects |= {f"{it['kind']}/{it['metadata']['name']}": it for it in objects}

    def pod(self, name: str) -> Json:
        """The spec of the Pods of a workload."""
        return pod_spec(self.objects[name])

    def main(self, name: str) -> Json:
        main: Json = self.pod(name)["containers"][0]
        return main

    def set_tag(self, name: str, tag: str) -> None:
        self.main(name)["image"] = self.main(name)["image"].rpartition(":")[0] + ":" + tag

    def machine(self, position: int = 0) -> Machine:
        return self.cluster.network.node(self.nodes[position])

    def kubectl(self, *arguments: str) -> str:
        return self.cluster.kubectl("--namespace", self.namespace, *arguments)

    def apply(self, *objects: Json, manager: str = "kubectl") -> None:
        self.cluster.apply(list(objects), self.namespace, manager)

    def patch(self, name: str, patch: Json, *options: str, manager: str = "kubectl-edit") -> None:
        self.kubectl("patch", name, "--type=merge", f"--field-manager={manager}", "-p", json.dumps(patch), *options)

    def delete_pods(self, name: str) -> None:
        self.kubectl("delete", "pods", "--wait=false", f"--selector={NAME_LABEL}={name}")

    def install(self) -> None:
        self.apply(manifest("Namespace", self.namespace), *self.prerequisites)
        self.deploy()

    def release(self) -> Repair:
        """Deploys the edited manifests, and returns the way back."""
        before = self.released

        def roll_back() -> None:
            self.objects = copy.deepcopy(before)
            self.deploy()

        self.deploy()
        return roll_back

    def deploy(self) -> None:
        self.released = copy.deepcopy(self.objects)
        objects = copy.deepcopy(self.objects)
        # As most charts do, it restarts a workload when its configuration changes.
        for item in objects.values():
            if item["kind"] in WORKLOADS and (config := objects.get(f"ConfigMap/{item['metadata']['name']}")):
                checksum = hashlib.sha256(json.dumps(config["data"]).encode()).hexdigest()
                dict_at(item, "spec", "template", "metadata", "annotations")["checksum/config"] = checksum
        if self.uses_helm:
            self.upgrade_chart(objects)
        else:
            self.apply(*objects.values(), manager="argocd-controller")

    def upgrade_chart(self, objects: dict[str, Json]) -> None:
        chart = self.cluster.network.folder / "charts" / self.namespace
        shutil.rmtree(chart, ignore_errors=True)
        write(chart / "Chart.yaml", {"apiVersion": "v2", "name": "shop", "version": "1.0.0"})
        for name, item in objects.items():
            write(chart / "templates" / f"{name.replace('/', '-')}.yaml", item)
        options = ["--install", "--force-conflicts", "--disable-openapi-validation", "--namespace", self.namespace]
        try:
            self.cluster.network.run("helm", "upgrade", "shop", chart, *options)
        except LiveError as error:
            # A failed hook is a fault that is played on purpose.
            if "hooks failed" not in str(error):
                raise

    def change_harmlessly(self) -> None:
        """Releases another working version of the first workload."""
        name = next(name for name in self.objects if name.startswith(WORKLOADS))
        tag = self.main(name)["image"].rpartition(":")[2]
        newer = {"2.0.0": "2.0.1", "1.22.0": "1.22.1", "2.42.0": "2.42.1", "0.25.0": "0.25.1", "2.9.10": "2.9.11"}
        if tag in newer:
            self.set_tag(name, newer[tag])
        else:
            self.objects[name]["metadata"]["labels"]["cost-center"] = "4711"
        self.deploy()

    def is_healthy(self) -> bool:
        workloads = self.watcher.list(self.namespace, *WORKLOADS)
        jobs = sorted(self.watcher.list(self.namespace, "Job"), key=lambda it: it["metadata"]["creationTimestamp"])
        nodes = [it for it in self.watcher.list("", "Node") if it["metadata"]["name"] in self.nodes]
        pods = self.watcher.list(self.namespace, "Pod")
        mirrors = [it for it in pods if "kubernetes.io/config.mirror" in it["metadata"].get("annotations", {})]
        return (
            all(map(is_rolled_out, workloads))
            and all(condition(it, "Complete") == "True" for it in jobs[-1:])
            and all(condition(it, "Ready") == "True" for it in nodes + mirrors)
        )

    def wait_until_healthy(self) -> None:
        """It must stay healthy for some seconds, because a container without a probe is ready until it crashes."""

        def stays_healthy() -> bool:
            for _ in range(8):
                time.sleep(1)
                if not self.is_healthy():
                    return False
            return True

        wait_for(f"the health of {self.namespace}", stays_healthy)

    def drain(self, node: str, seconds: int) -> None:
        """A budget may block it until the time is over."""
        with suppress(LiveError):
            self.kubectl("drain", node, "--delete-emptydir-data", "--ignore-daemonsets", f"--timeout={seconds}s")

    def first_failure(self, since: str) -> str | None:
        times = (it for place in (self.namespace, *self.nodes) for it in self.watcher.failures.get(place, []))
        return min((it for it in times if it >= since), default=None)
