"""Connects the cluster, its watcher and its faults."""

from collections.abc import Callable, Sequence

from ..machines import Network
from ..recording import Recording
from ..system import wait_for
from . import later_faults, operator, surrounding_faults, workload_faults
from .cluster import DNS_ADDRESS, Cluster
from .healthy import HealthyHour
from .manifests import container, http_probe, manifest, mount_config, service, workload
from .stage import GENERAL_POOL, KubernetesStage
from .watcher import GROUPS, Watcher

COREFILE = ".:53 {\n    errors\n    ready\n    kubernetes cluster.local in-addr.arpa ip6.arpa\n    cache 5\n}\n"
ZONE_LABEL = "topology.kubernetes.io/zone"


class KubernetesSuite:
    cluster: Cluster
    watcher: Watcher

    def __init__(self) -> None:
        self.faults = (
            workload_faults.CATALOGUE.faults + surrounding_faults.CATALOGUE.faults + later_faults.CATALOGUE.faults
        )
        self.agent_flags = ["--kubernetes"]

    def start(self, network: Network, recording: Recording, nodes: Sequence[str]) -> None:
        self.cluster = Cluster(network)
        self.cluster.start()
        self.watcher = Watcher(self.cluster, recording)
        self.cluster.apply([operator.DEFINITION], "default", "kubectl")
        wait_for("the custom kind", lambda: self.cluster.kubectl("get", "--raw", f"/apis/{operator.API_VERSION}"))
        for group in (*GROUPS, operator.API_VERSION):
            self.watcher.watch_group(group)
        # Without faults, one node has what must never be drained.
        pools = {"node-1": GENERAL_POOL if nodes else "system", "node-2": GENERAL_POOL}
        pools |= {node: fault.name for fault in self.faults for node in fault.nodes if node in nodes}
        pools.setdefault("node-3", GENERAL_POOL)
        for node, pool in pools.items():
            self.cluster.add_node(node, {"pool": pool, ZONE_LABEL: "b" if pool == "zone-is-lost" else "a"})
        self.install_dns(pools["node-1"])

    def install_dns(self, pool: str) -> None:
        main = container("coredns", "coredns:1", "-conf", "/etc/coredns/Corefile")
        main["readinessProbe"] = http_probe("/ready", 8181)
        server = workload("Deployment", main, pool, serviceAccountName="coredns", dnsPolicy="Default")
        dns = service("coredns", 53)
        dns["metadata"]["name"] = "kube-dns"
        dns["spec"]["clusterIP"] = DNS_ADDRESS
        dns["spec"]["ports"].append({"name": "udp", "port": 53, "protocol": "UDP"})
        stage = self.stage("kube-system", [])
        stage.add(mount_config(server, "coredns", "/etc/coredns"), dns, manifest("ServiceAccount", "coredns"))
        stage.add(manifest("ConfigMap", "coredns", data={"Corefile": COREFILE}))
        account = "--serviceaccount=kube-system:coredns"
        stage.kubectl("create", "clusterrolebinding", "coredns", "--clusterrole=view", account)
        stage.deploy()
        stage.wait_until_healthy()

    def stage(self, name: str, nodes: Sequence[str]) -> KubernetesStage:
        return KubernetesStage(self.cluster, self.watcher, name, nodes)

    def install_healthy(self) -> Callable[[float], None]:
        hour = HealthyHour(lambda name: self.stage(name, []))
        hour.install()
        return hour.play
