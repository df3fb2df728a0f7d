"""Starts the control plane, and nodes with containerd, a kubelet and kube-proxy."""

import json
import secrets
import shutil
from pathlib import Path

from ..machines import CONTROL_ADDRESS, STORE_HOST, Machine, Network
from ..system import Json, LiveError, run, wait_for, write
from . import images

API_URL = f"https://{CONTROL_ADDRESS}:6443"
DNS_ADDRESS = "10.96.0.10"
NODES_MAX = 12
# A lower score than the caller's would need a further capability, and would favour the cluster over the machine.
OOM_SCORE = int(Path("/proc/self/oom_score_adj").read_text())


def node_name(number: int) -> str:
    return f"node-{number}"


class Cluster:
    def __init__(self, network: Network) -> None:
        self.network = network
        self.pki = network.folder / "pki"
        self.admin_token = ""

    def kubectl(self, *arguments: str, stdin: str = "") -> str:
        return self.network.run("kubectl", *arguments, stdin=stdin)

    def apply(self, objects: list[Json], namespace: str, manager: str) -> None:
        manifest = json.dumps({"apiVersion": "v1", "kind": "List", "items": objects})
        options = ["--server-side", "--force-conflicts", "--validate=false", f"--field-manager={manager}"]
        self.kubectl("apply", *options, "--namespace", namespace, "--filename=-", stdin=manifest)

    def start(self) -> None:
        control, pki = self.network.control, self.pki
        self.write_credentials()
        registry = {
            "version": "0.1",
            "log": {"level": "error", "accesslog": {"disabled": True}},
            "storage": {"filesystem": {"rootdirectory": "/var/lib/registry"}},
            "http": {"addr": f"{CONTROL_ADDRESS}:{images.REGISTRY_PORT}"},
        }
        control.shell("echo 1 >/proc/sys/net/ipv4/ip_forward")
        control.start("registry", "docker-registry", "serve", write(control.folder / "registry.json", registry))
        control.start("etcd", "etcd", "--data-dir=/var/lib/etcd", "--unsafe-no-fsync", "--log-level=warn")
        control.start(
            "apiserver",
            "kube-apiserver",
            "--etcd-servers=http://127.0.0.1:2379",
            f"--bind-address={CONTROL_ADDRESS}",
            f"--advertise-address={CONTROL_ADDRESS}",
            f"--tls-cert-file={pki}/server.crt",
            f"--tls-private-key-file={pki}/server.key",
            f"--kubelet-client-certificate={pki}/server.crt",
            f"--kubelet-client-key={pki}/server.key",
            "--kubelet-preferred-address-types=InternalIP",
            f"--token-auth-file={pki}/tokens.csv",
            "--authorization-mode=Node,RBAC",
            "--service-account-issuer=https://kubernetes.default.svc",
            f"--service-account-key-file={pki}/accounts.key",
            f"--service-account-signing-key-file={pki}/accounts.key",
            "--service-cluster-ip-range=10.96.0.0/16",
        )
        wait_for("the API server", lambda: self.kubectl("get", "--raw", "/readyz"))
        client = [f"--kubeconfig={pki}/admin.kubeconfig", "--secure-port=0", "--leader-elect=false"]
        control.start("scheduler", "kube-scheduler", *client)
        control.start(
            "controller-manager",
            "kube-controller-manager",
            *client,
            f"--root-ca-file={pki}/ca.crt",
            f"--service-account-private-key-file={pki}/accounts.key",
            "--flex-volume-plugin-dir=/var/lib/volume-plugins",
        )
        coredns = shutil.which("coredns", path=self.network.environment["PATH"])
        if not coredns:
            raise LiveError("cannot find coredns; name its folder with --programs")
        images.push_all(self.network.folder / "images", coredns)

    def write_credentials(self) -> None:
        self.pki.mkdir(mode=0o700)
        key = "-newkey ec -pkeyopt ec_paramgen_curve:prime256v1 -nodes -days 30"
        for arguments in (
            f"req -x509 {key} -subj /CN=live-ca -keyout ca.key -out ca.crt",
            f"req -x509 {key} -subj /CN=kube-apiserver -CA ca.crt -CAkey ca.key -keyout server.key -out server.crt"
            f" -addext subjectAltName=IP:{CONTROL_ADDRESS},IP:10.96.0.1 -addext basicConstraints=CA:FALSE"
            " -addext extendedKeyUsage=serverAuth,clientAuth",
            "genrsa -out accounts.key 2048",
        ):
            run("openssl", *arguments.split(), cwd=self.pki)
        users = {"admin": ("admin", "system:masters")}
        for name in map(node_name, range(1, NODES_MAX + 1)):
            users[name] = (f"system:node:{name}", "system:nodes")
        tokens = {name: secrets.token_hex(16) for name in users}
        server = {"server": API_URL, "certificate-authority": str(self.pki / "ca.crt")}
        for name, token in tokens.items():
            config = {
                "apiVersion": "v1",
                "kind": "Config",
                "current-context": "live",
                "clusters": [{"name": "live", "cluster": server}],
                "users": [{"name": name, "user": {"token": token}}],
                "contexts": [{"name": "live", "context": {"cluster": "live", "user": name}}],
            }
            write(self.pki / f"{name}.kubeconfig", config).chmod(0o600)
        lines = (f"{tokens[name]},{user},{user},{group}\n" for name, (user, group) in users.items())
        write(self.pki / "tokens.csv", "".join(lines))
        self.admin_token = tokens["admin"]

    def add_node(self, name: str, labels: dict[str, str], has_network: bool = True) -> Machine:
        """Without its network plugin, the node is not ready until `install_network`."""
        node = self.network.add_node(name)
        # The control machine routes between the networks of the Pods.
        self.network.run("ip", "route", "add", f"10.244.{node.number}.0/24", "via", node.address)
        node.shell("echo 1 >/proc/sys/net/ipv4/ip_forward")
        (node.folder / "cni").mkdir()
        if has_network:
            self.install_network(node)
        node.start("containerd", "containerd", f"--config={self.configure_containerd(node)}")
        node.start(
            "kubelet",
            "kubelet",
            f"--config={self.configure_kubelet(node)}",
            f"--kubeconfig={self.pki}/{name}.kubeconfig",
            f"--node-ip={node.address}",
            "--node-labels=" + ",".join(f"{label}={value}" for label, value in labels.items()),
        )
        node.start(
            "kube-proxy",
            "kube-proxy",
            f"--kubeconfig={self.pki}/admin.kubeconfig",
            "--cluster-cidr=10.244.0.0/16",
            "--iptables-min-sync-period=3s",
            # The size of that table belongs to the real machine.
            "--conntrack-max-per-core=0",
            f"--oom-score-adj={OOM_SCORE}",
        )
        return node

    def install_network(self, node: Machine) -> None:
        addresses = {"type": "host-local", "subnet": f"10.244.{node.number}.0/24"}
        bridge = {"type": "bridge", "bridge": "cni0", "isDefaultGateway": True, "hairpinMode": True, "ipam": addresses}
        write(node.folder / "cni/10-pods.conflist", {"cniVersion": "0.4.0", "name": "pods", "plugins": [bridge]})

    def configure_containerd(self, node: Machine) -> Path:
        url = f"http://{STORE_HOST}:{images.REGISTRY_PORT}"
        write(node.folder / "registries" / STORE_HOST / "hosts.toml", f'server = "{url}"\n[host."{url}"]\n')
        config = f"""version = 2
disabled_plugins = ["io.containerd.internal.v1.opt", "io.containerd.snapshotter.v1.aufs"]
[plugins."io.containerd.grpc.v1.cri"]
sandbox_image = "{STORE_HOST}/pause:1"
restrict_oom_score_adj = true
disable_apparmor = true
cni = {{ bin_dir = "/usr/lib/cni", conf_dir = "{node.folder}/cni" }}
registry = {{ config_path = "{node.folder}/registries" }}
"""
        return write(node.folder / "containerd.toml", config)

    def configure_kubelet(self, node: Machine) -> Path:
        (node.folder / "manifests").mkdir()
        config = {
            "apiVersion": "kubelet.config.k8s.io/v1beta1",
            "kind": "KubeletConfiguration",
            "authentication": {"x509": {"clientCAFile": str(self.pki / "ca.crt")}},
            "authorization": {"mode": "AlwaysAllow"},
            "clusterDNS": [DNS_ADDRESS],
            "clusterDomain": "cluster.local",
            "cgroupDriver": "cgroupfs",
            "failSwapOn": False,
            "oomScoreAdj": OOM_SCORE,
            "staticPodPath": str(node.folder / "manifests"),
            "volumePluginDir": "/var/lib/volume-plugins",
            # The disk is the real machine's, so its free space means nothing. The limits of Pods still evict them.
            "evictionHard": {"nodefs.available": "0%", "nodefs.inodesFree": "0%", "imagefs.available": "0%"},
            "imageGCHighThresholdPercent": 100,
        }
        return write(node.folder / "kubelet.json", config)
