"""The routine work of a healthy cluster. None of it needs an incident."""

import itertools
import time
from collections.abc import Callable

from ..system import log, now, wait_for
from . import operator
from .applications import monitoring, shop
from .cluster import node_name
from .manifests import container, http_probe, job, manifest, service, template, workload
from .stage import GENERAL_POOL
from .stage import KubernetesStage as Stage
from .watcher import condition

PAUSE_SECONDS = 45
# The first of the nodes that an autoscaler adds and removes.
FIRST_SPOT_NODE = 4


def with_standby(stage: Stage) -> None:
    """Only the leader of two replicas passes its readiness probe."""
    script = 'trap exit TERM; [ "$HOSTNAME" = vault-0 ] && touch /tmp/leader; httpd -f -p 8200 -h /tmp & wait'
    main = container("vault", "busybox:1.35", script, readinessProbe=http_probe("/leader", 8200))
    vault = workload("StatefulSet", main, "system")
    vault["spec"] |= {"replicas": 2, "podManagementPolicy": "Parallel"}
    stage.add(vault, service("vault", 8200))


class HealthyHour:
    def __init__(self, stage: Callable[[str], Stage]) -> None:
        self.stage = stage
        self.shop, self.monitoring, self.idle, self.ci, self.vault, self.broker = map(
            stage, ["shop", "monitoring", "thumbnails", "ci", "vault", "messaging"]
        )
        self.serial = itertools.count(1)
        self.spot_nodes = itertools.count(FIRST_SPOT_NODE)

    def install(self) -> None:
        shop("api web worker redis postgres report migrate")(self.shop)
        self.shop.objects["Deployment/api"]["spec"]["replicas"] = 2
        self.shop.objects["CronJob/report"]["spec"]["schedule"] = "*/5 * * * *"
        # The data of PostgreSQL is on one node, which is never drained.
        self.shop.pod("StatefulSet/postgres")["nodeSelector"] = {"pool": "system"}
        monitoring("prometheus alertmanager nats exporter")(self.monitoring)
        shop("api")(self.idle)
        with_standby(self.vault)
        operator.broker(self.broker)
        self.ci.add(manifest("ServiceAccount", "runner"))
        for stage in (self.shop, self.monitoring, self.idle, self.ci, self.vault):
            stage.install()
        self.wait_until_healthy()

    def wait_until_healthy(self) -> None:
        for stage in (self.shop, self.monitoring):
            stage.wait_until_healthy()

    def play(self, seconds: float) -> None:
        steps = [
            self.release_shop,
            self.run_builds,
            self.scale,
            self.install_preview,
            self.retry_job,
            self.drain,
            self.kill_container,
            self.scale_to_zero,
            self.release_monitoring,
            self.use_spot_node,
            self.start_slowly,
            self.reconfigure_broker,
            self.restart_redis,
        ]
        end = time.monotonic() + seconds
        for step in itertools.cycle(steps):
            if time.monotonic() > end:
                return
            log("routine:", step.__name__)
            step()
            self.wait_until_healthy()
            self.stamp_nodes()
            time.sleep(PAUSE_SECONDS)

    def stamp_nodes(self) -> None:
        """A scheduler for GPUs notes on each node when it has last seen it."""
        stamp = f"gpu.example.com/handshake=Reported {now()[:19]}"
        self.ci.kubectl("annotate", "nodes", "--all", "--overwrite", "--field-manager=gpu-scheduler", stamp)

    def release_shop(self) -> None:
        tag = "2.0.2" if self.shop.main("Deployment/api")["image"].endswith("2.0.1") else "2.0.1"
        for name in ("Deployment/api", "Deployment/worker", "Job/migrate"):
            self.shop.set_tag(name, tag)
        self.shop.deploy()

    def run_builds(self) -> None:
        """A CI system keeps the Pods of its builds, most of whose tests fail."""
        for code in (1, 0, 1, 2):
            main = container("test", "busybox:1.35", f"sleep 5; exit {code}")
            spec = template(main, GENERAL_POOL, restartPolicy="Never")["spec"]
            self.ci.apply(manifest("Pod", f"build-{next(self.serial)}", spec=spec), manager="gitlab-runner")
            time.sleep(20)

    def scale(self) -> None:
        for replicas in (4, 2):
            self.shop.kubectl("scale", "deployment/api", f"--replicas={replicas}")
            self.shop.wait_until_healthy()

    def install_preview(self) -> None:
        """All parts start at once, so the clients crash until their database is there."""
        preview = self.stage(f"preview-{next(self.serial)}")
        shop("api web worker redis postgres")(preview)
        preview.install()
        preview.wait_until_healthy()
        time.sleep(60)
        preview.kubectl("delete", "namespace", preview.namespace, "--wait=false")

    def retry_job(self) -> None:
        script = f"[ $(date +%s) -gt {int(time.time()) + 25} ]"
        self.ci.apply(job(container(f"export-{next(self.serial)}", "busybox:1.35", script), GENERAL_POOL, 6))
        self.ci.wait_until_healthy()

    def drain(self) -> None:
        node = node_name(2 + next(self.serial) % 2)
        self.ci.kubectl("drain", node, "--delete-emptydir-data", "--ignore-daemonsets", "--force")
        self.wait_until_healthy()
        self.ci.kubectl("uncordon", node)

    def kill_container(self) -> None:
        self.shop.kubectl("exec", "deployment/worker", "--", "kill", "-INT", "1")

    def scale_to_zero(self) -> None:
        """An autoscaler stops a service that has no callers."""
        self.idle.patch("deployment/api", {"spec": {"replicas": 0}}, manager="keda")
        time.sleep(200)
        self.idle.patch("deployment/api", {"spec": {"replicas": 1}}, manager="keda")

    def release_monitoring(self) -> None:
        self.monitoring.kubectl("rollout", "restart", "deployment,statefulset,daemonset")

    def use_spot_node(self) -> None:
        """A node joins slowly. Later its provider announces the shutdown, and removes it only afterwards."""
        cluster, name = self.ci.cluster, node_name(next(self.spot_nodes))
        node = cluster.add_node(name, {"pool": GENERAL_POOL}, has_network=False)
        time.sleep(90)
        cluster.install_network(node)

        def is_ready() -> bool:
            nodes = self.ci.watcher.list("", "Node")
            return any(it["metadata"]["name"] == name and condition(it, "Ready") == "True" for it in nodes)

        wait_for(name, is_ready)
        self.scale()
        self.ci.kubectl("taint", "node", name, "cloud.google.com/impending-node-termination=true:NoSchedule")
        cluster.kubectl("delete", "pods", "--all-namespaces", "--wait=false", f"--field-selector=spec.nodeName={name}")
        time.sleep(30)
        node.halt()
        time.sleep(150)
        self.ci.kubectl("delete", "node", name)
        # Kubernetes removes the Pods of the node a minute later.
        time.sleep(70)

    def start_slowly(self) -> None:
        """A release that fills a cache before it listens."""
        self.idle.objects["ConfigMap/api"]["data"]["WARMUP_SECONDS"] = str(70 + next(self.serial))
        self.idle.main("Deployment/api")["startupProbe"] = http_probe("/live", 8080) | {"failureThreshold": 30}
        self.idle.deploy()
        self.idle.wait_until_healthy()

    def reconfigure_broker(self) -> None:
        operator.edit_broker(self.broker, {"flags": [f"--name=events-{next(self.serial)}"]})
        operator.report(self.broker, False, "RollingUpdate", "waiting for the Pods to be replaced")
        self.broker.wait_until_healthy()
        operator.report(self.broker, True, "Reconciled")

    def restart_redis(self) -> None:
        """Its clients fail for some seconds."""
        self.shop.delete_pods("redis")
