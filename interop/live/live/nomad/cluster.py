"""Starts a Nomad server, its clients, and the server of the shop's artifacts."""

import io
import json
import tarfile
import urllib.error
import urllib.request
from typing import Any

from ..machines import CONTROL_ADDRESS, Machine, Network
from ..programs import PROGRAMS, SHOP_VERSIONS
from ..system import Json, LiveError, wait_for, write

URL = f"http://{CONTROL_ADDRESS}:4646"
ARTIFACT_PORT = 8000
# Nomad would otherwise look for updates, for Consul and for the metadata services of clouds.
COMMON_CONFIG = {
    "data_dir": "/var/lib/nomad",
    "log_level": "WARN",
    "disable_update_check": True,
    "consul": {"auto_advertise": False, "server_auto_join": False, "client_auto_join": False},
}
UNUSED_FINGERPRINTS = "env_aws,env_gce,env_azure,env_digitalocean,consul,vault"


def call(method: str, path: str, body: Json | None = None) -> Any:
    content = None if body is None else json.dumps(body).encode()
    try:
        with urllib.request.urlopen(urllib.request.Request(URL + path, content, method=method), timeout=90) as response:
            return json.loads(response.read() or "null")
    except urllib.error.HTTPError as error:
        raise LiveError(f"{method} {path}: {error.code} {error.read().decode()}") from None


class Cluster:
    def __init__(self, network: Network) -> None:
        self.network = network

    def start(self) -> None:
        control = self.network.control
        self.write_artifacts(control)
        control.start("artifacts", "busybox", "httpd", "-f", "-p", str(ARTIFACT_PORT), "-h", control.folder / "www")
        self.start_agent(control, {"server": {"enabled": True, "bootstrap_expect": 1, "num_schedulers": 1}})
        # It accepts clients and variables only when it has its keys.
        wait_for("the Nomad server", lambda: call("GET", "/.well-known/jwks.json")["keys"])

    def write_artifacts(self, control: Machine) -> None:
        (control.folder / "www").mkdir()
        for version in SHOP_VERSIONS:
            with tarfile.open(control.folder / f"www/shop-{version}.tar.gz", "w:gz") as archive:
                archive.add(PROGRAMS / "shop.py", "shop.py")
                entry = tarfile.TarInfo("VERSION")
                entry.size = len(version)
                archive.addfile(entry, io.BytesIO(version.encode()))

    def start_agent(self, machine: Machine, config: Json) -> None:
        addresses = dict.fromkeys(("http", "rpc", "serf"), machine.address)
        config = COMMON_CONFIG | {"name": machine.name, "advertise": addresses} | config
        machine.start("nomad", "nomad", "agent", "-config", write(machine.folder / "nomad.json", config))

    def add_node(self, name: str, pool: str, datacenter: str) -> Machine:
        node = self.network.add_node(name)
        (node.folder / "var/lib/nginx").mkdir()
        (node.folder / "var/log/nginx").mkdir()
        client = {
            "enabled": True,
            "servers": [CONTROL_ADDRESS],
            "network_interface": "eth0",
            "node_class": pool,
            "cpu_total_compute": 4000,
            "memory_total_mb": 8192,
            # The disk is the real machine's, so its free space means nothing.
            "gc_disk_usage_threshold": 100,
            "gc_inode_usage_threshold": 100,
            "chroot_env": {"/usr/bin/busybox": "/bin/busybox"},
            "options": {"fingerprint.denylist": UNUSED_FINGERPRINTS, "driver.allowlist": "raw_exec,exec"},
            "artifact": {"disable_filesystem_isolation": True},
        }
        plugins = [{"raw_exec": {"config": {"enabled": True}}}]
        self.start_agent(node, {"datacenter": datacenter, "client": client, "plugin": plugins})
        return node

    def node(self, name: str) -> Json:
        node: Json = next((it for it in call("GET", "/v1/nodes") if it["Name"] == name), {})
        return node
