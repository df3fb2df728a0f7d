"""Connects the cluster, its watcher and its faults."""

from collections.abc import Callable, Sequence

from ..machines import Network
from ..recording import Recording
from ..system import wait_for
from . import faults, later_faults
from .cluster import Cluster
from .healthy import HealthyHour
from .stage import GENERAL_POOL, NomadStage
from .watcher import Watcher


class NomadSuite:
    cluster: Cluster
    watcher: Watcher

    def __init__(self) -> None:
        self.faults = faults.CATALOGUE.faults + later_faults.CATALOGUE.faults
        self.agent_flags = ["--nomad"]

    def start(self, network: Network, recording: Recording, nodes: Sequence[str]) -> None:
        self.cluster, self.watcher = Cluster(network), Watcher(recording)
        self.cluster.start()
        self.watcher.start()
        pools = dict.fromkeys(("node-1", "node-2"), GENERAL_POOL)
        pools |= {node: fault.name for fault in self.faults for node in fault.nodes if node in nodes}
        for node, pool in pools.items():
            self.cluster.add_node(node, pool, "west" if pool == "datacenter-is-lost" else "east")
        wait_for("the clients", lambda: all(self.cluster.node(it).get("Status") == "ready" for it in pools))

    def stage(self, name: str, nodes: Sequence[str]) -> NomadStage:
        return NomadStage(self.cluster, self.watcher, name, nodes)

    def install_healthy(self) -> Callable[[float], None]:
        hour = HealthyHour(lambda name: self.stage(name, []))
        hour.install()
        return hour.play
