"""The routine work of a healthy cluster. None of it needs an incident."""

import itertools
import time
from collections.abc import Callable

from ..system import log, wait_for
from .applications import application
from .jobs import SECOND, job, task
from .stage import GENERAL_POOL
from .stage import NomadStage as Stage

PAUSE_SECONDS = 60
# The first of the nodes that an autoscaler adds and removes.
FIRST_SPOT_NODE = 3


class HealthyHour:
    def __init__(self, stage: Callable[[str], Stage]) -> None:
        self.stage = stage
        self.shop, self.monitoring, self.batch = map(stage, ["shop", "monitoring", "batch"])
        self.serial = itertools.count(1)
        self.spot_nodes = itertools.count(FIRST_SPOT_NODE)

    def install(self) -> None:
        application("redis api web worker report")(self.shop)
        self.shop.group("api")["Count"] = 2
        self.shop.jobs["report"]["Periodic"]["Spec"] = "*/5 * * * *"
        application("prometheus alertmanager nats exporter")(self.monitoring)
        for stage in (self.shop, self.monitoring, self.batch):
            stage.install()
        self.wait_until_healthy()

    def wait_until_healthy(self) -> None:
        for stage in (self.shop, self.monitoring):
            stage.wait_until_healthy()

    def play(self, seconds: float) -> None:
        steps = [
            self.release_shop,
            self.change_variable,
            self.scale,
            self.install_preview,
            self.retry_batch_job,
            self.drain,
            self.kill_task,
            self.restart_allocation,
            self.release_canary,
            self.use_spot_node,
            self.scale_to_zero,
            self.start_slowly,
        ]
        end = time.monotonic() + seconds
        for step in itertools.cycle(steps):
            if time.monotonic() > end:
                return
            log("routine:", step.__name__)
            step()
            self.wait_until_healthy()
            time.sleep(PAUSE_SECONDS)

    def running(self, stage: Stage, name: str) -> str:
        return str(next(it["ID"] for it in stage.allocations(name) if it["ClientStatus"] == "running"))

    def set_count(self, stage: Stage, name: str, count: int) -> None:
        stage.group(name)["Count"] = count
        stage.call("POST", f"/v1/job/{name}/scale", {"Count": count, "Target": {"Group": name}})

    def release_shop(self) -> None:
        version = "2.0.2" if "2.0.1" in str(self.shop.task("api")["Artifacts"]) else "2.0.1"
        for name in ("api", "worker"):
            self.shop.set_version(name, version)
        self.shop.deploy()

    def change_variable(self) -> None:
        """The template restarts the task each time."""
        for _ in range(3):
            self.shop.put_variable("nomad/jobs/worker", BATCH_SIZE=str(50 + next(self.serial)))
            time.sleep(30)

    def scale(self) -> None:
        for count in (4, 2):
            self.set_count(self.shop, "api", count)
            self.shop.wait_until_healthy()

    def install_preview(self) -> None:
        """The variables come after the jobs, and Redis after its clients."""
        preview = self.stage(f"preview-{next(self.serial)}")
        application("api worker redis")(preview)
        variables, preview.variables = preview.variables, {}
        redis = preview.jobs.pop("redis")
        preview.install()
        time.sleep(12)
        for path, items in variables.items():
            preview.put_variable(path, **items)
        time.sleep(5)
        preview.add(redis)
        preview.deploy()
        preview.wait_until_healthy()
        time.sleep(60)
        for name in preview.jobs:
            preview.call("DELETE", f"/v1/job/{name}?purge=true")

    def retry_batch_job(self) -> None:
        script = f"[ $(date +%s) -gt {int(time.time()) + 25} ]"
        self.batch.add(job(task(f"export-{next(self.serial)}", "/bin/sh", "-c", script), GENERAL_POOL, "batch"))
        self.batch.deploy()
        self.batch.wait_until_healthy()

    def drain(self) -> None:
        node = f"node-{1 + next(self.serial) % 2}"
        self.shop.drain(node)
        wait_for("the end of the drain", lambda: not self.shop.cluster.node(node)["Drain"])
        self.wait_until_healthy()
        self.shop.end_drain(node)

    def kill_task(self) -> None:
        allocation = self.running(self.monitoring, "nats")
        self.monitoring.call("POST", f"/v1/client/allocation/{allocation}/signal", {"Signal": "SIGKILL"})

    def restart_allocation(self) -> None:
        for name in ("prometheus", "alertmanager"):
            self.monitoring.call("POST", f"/v1/client/allocation/{self.running(self.monitoring, name)}/restart", {})

    def release_canary(self) -> None:
        self.monitoring.group("prometheus")["Update"] = {"Canary": 1, "AutoPromote": True}
        self.monitoring.task("prometheus")["Env"]["GOGC"] = str(100 + next(self.serial))
        self.monitoring.deploy()

    def use_spot_node(self) -> None:
        """An autoscaler adds a node, and later drains it and shuts it down."""
        name = f"node-{next(self.spot_nodes)}"
        node = self.shop.cluster.add_node(name, GENERAL_POOL, "east")
        wait_for(name, lambda: self.shop.cluster.node(name).get("Status") == "ready")
        self.scale()
        self.shop.drain(name)
        wait_for("the end of the drain", lambda: not self.shop.cluster.node(name)["Drain"])
        node.halt()
        time.sleep(120)

    def scale_to_zero(self) -> None:
        self.set_count(self.monitoring, "nats", 0)
        time.sleep(150)
        self.set_count(self.monitoring, "nats", 1)

    def start_slowly(self) -> None:
        """A release that fills a cache before it listens, so its check fails meanwhile."""
        self.shop.task("api")["Env"]["WARMUP_SECONDS"] = str(50 + next(self.serial))
        self.shop.group("api")["Update"] = {"MinHealthyTime": 5 * SECOND}
        self.shop.deploy()
        self.shop.wait_until_healthy()
        del self.shop.task("api")["Env"]["WARMUP_SECONDS"]
        self.shop.deploy()
