"""Machines that consist of namespaces and cgroups, in a network that has no link to any other."""

import ctypes
import os
import secrets
import shutil
import signal
import subprocess
from collections.abc import Mapping, Sequence
from functools import partial
from pathlib import Path

from .system import SYSTEM_PATH, LiveError, run, wait_for, write

CONTROL_ADDRESS = "10.200.0.1"
# The host on the control machine that serves images and artifacts.
STORE_HOST = "store.test"

CGROUP_ROOT = Path("/sys/fs/cgroup")
# Without systemd's hierarchy, containerd cannot watch a cgroup, and reports OOM kills as plain errors.
CONTROLLERS = {"blkio", "cpu", "cpuacct", "cpuset", "devices", "freezer", "memory", "name=systemd", "pids"}
# With the default weight, the whole cluster counts as one process, and its probes fail on a busy machine.
CPU_SHARES = 16384
# The kubelet demands these values. They belong to the real machine, so plain files stand in for them.
KUBELET_SYSCTLS = {
    "kernel/keys/root_maxbytes": 25_000_000,
    "kernel/keys/root_maxkeys": 1_000_000,
    "kernel/panic": 10,
    "kernel/panic_on_oops": 1,
    "vm/overcommit_memory": 1,
    "vm/panic_on_oom": 0,
}
CLONE_NEWNET = 0x40000000


def make_cgroup(path: Path) -> None:
    path.mkdir()
    for file in (path / "cpuset.cpus", path / "cpuset.mems"):
        if file.exists():
            file.write_text((path.parent / file.name).read_text())


def remove_cgroup(path: Path) -> bool:
    for folder, _, _ in os.walk(path, topdown=False):
        os.rmdir(folder)
    return True


def mount_point(controllers: str) -> Path:
    return CGROUP_ROOT / controllers.removeprefix("name=")


class Machine:
    """When its first process ends, the kernel ends all others."""

    def __init__(self, network: "Network", name: str, number: int) -> None:
        self.name, self.number = name, number
        self.address = f"10.200.0.{number}"
        self.folder = network.folder / "machines" / name
        self.logs = network.folder / "logs"
        self.environment = network.environment
        self.cgroups = {controllers: path / name for controllers, path in network.cgroups.items()}
        self.commands: dict[str, Sequence[str | Path]] = {}
        self.processes: dict[str, subprocess.Popen[bytes]] = {}
        self.init = 0

    def boot(self) -> None:
        for path in self.cgroups.values():
            make_cgroup(path)
            make_cgroup(path / "system")
        namespaces = "--mount --propagation=private --uts --ipc --net --pid --cgroup --mount-proc --fork --kill-child"
        self.spawn("init", ".", ["unshare", *namespaces.split(), "env", "--ignore-signal=CHLD", "sleep", "infinity"])

        def has_init() -> bool:
            child = run("ps", "-o", "pid=,comm=", "--ppid", str(self.processes["init"].pid)).split()
            self.init = int(child[0])
            return child[1] == "sleep"

        wait_for(f"the namespaces of {self.name}", has_init)
        self.isolate()

    def isolate(self) -> None:
        """Hides or protects everything that its programs could change outside of their namespaces."""
        files = {f"/proc/sys/{name}": f"{value}\n" for name, value in KUBELET_SYSCTLS.items()}
        files["/etc/resolv.conf"] = ""
        files["/etc/hosts"] = f"127.0.0.1 localhost {self.name}\n{CONTROL_ADDRESS} {STORE_HOST}\n"
        mounts = {target: write(self.folder / "files" / Path(target).name, text) for target, text in files.items()}
        for target in ("/var/lib", "/var/log"):
            mounts[target] = self.folder / target[1:]
            mounts[target].mkdir(parents=True)
        self.shell(
            f"hostname {self.name}; ip link set lo up",
            "umount --recursive --lazy /sys; mount -t sysfs sysfs /sys; mount -o remount,bind,ro /sys",
            f"mount -t tmpfs tmpfs {CGROUP_ROOT}",
            *(f"mount --mkdir -t cgroup -o {it} cgroup {mount_point(it)}" for it in self.cgroups),
            "mount --bind /proc/sys /proc/sys; mount --bind /proc/sys/net /proc/sys/net",
            "mount -o remount,bind,ro /proc/sys",
            *(f"mount --bind '{source}' {target}" for target, source in mounts.items()),
            "mount -t tmpfs tmpfs /run; mount --make-rshared /",
        )

    def enter(self) -> list[str]:
        return ["nsenter", f"--target={self.init}", "--mount", "--uts", "--ipc", "--net", "--pid", "--cgroup"]

    def shell(self, *lines: str) -> None:
        run(*self.enter(), "sh", "-e", stdin="\n".join(lines), env=self.environment)

    def spawn(self, name: str, cgroup: str, command: Sequence[str | Path]) -> None:
        join = "".join(f"echo $$ >'{path / cgroup}/cgroup.procs'; " for path in self.cgroups.values())
        with (self.logs / f"{self.name}-{name}.log").open("a") as output:
            self.processes[name] = subprocess.Popen(
                ["sh", "-ec", join + 'exec "$@"', "sh", *command],
                stdin=subprocess.DEVNULL,
                stdout=output,
                stderr=output,
                env=self.environment,
                start_new_session=True,
            )

    def start(self, name: str, *command: str | Path) -> None:
        """Starts a program. Without a command, it starts the program of that name again."""
        self.commands[name] = command or self.commands[name]
        self.spawn(name, "system", [*self.enter(), *self.commands[name]])

    def kill(self, name: str) -> None:
        """Kills a program. Its containers and tasks have process groups of their own, and keep running."""
        process = self.processes.pop(name)
        os.killpg(process.pid, signal.SIGKILL)
        process.wait()

    def set_link(self, is_up: bool) -> None:
        """Connects or disconnects its cable."""
        run("ip", "link", "set", self.name, "up" if is_up else "down", env=self.environment)

    def halt(self) -> None:
        if init := self.processes.pop("init", None):
            init.kill()
            for process in (init, *self.processes.values()):
                process.wait()
            self.processes.clear()


class Network:
    """A control machine, and nodes at its bridge. This process joins the control machine's network."""

    def __init__(self, folder: Path, environment: Mapping[str, str]) -> None:
        self.folder = folder
        # A bare environment keeps the caller's proxies and credentials out of the cluster.
        self.environment = {"PATH": SYSTEM_PATH, "HOME": str(folder / "home"), **environment}
        lines = (line.split(":", 2) for line in Path("/proc/self/cgroup").read_text().splitlines())
        # They are children of this process's cgroups, so its limits apply to the cluster too.
        name = f"tidings-live-{secrets.token_hex(4)}"
        self.cgroups = {
            controllers: Path(f"{mount_point(controllers)}{path}") / name
            for _, controllers, path in lines
            if CONTROLLERS & set(controllers.split(","))
        }
        self.control = Machine(self, "control", 1)
        self.nodes: list[Machine] = []

    def __enter__(self) -> "Network":
        if os.geteuid() != 0 or "memory" not in self.cgroups:
            raise LiveError("the live clusters need root, and a kernel that has mounted cgroup v1")
        for name in ("logs", "home"):
            (self.folder / name).mkdir(parents=True, exist_ok=True)
        try:
            self.start()
        except BaseException:
            self.__exit__()
            raise
        return self

    def start(self) -> None:
        for path in self.cgroups.values():
            make_cgroup(path)
            if (path / "cpu.shares").exists():
                (path / "cpu.shares").write_text(str(CPU_SHARES))
        self.control.boot()
        self.control.shell(
            f"ip link add nodes type bridge; ip address add {CONTROL_ADDRESS}/24 dev nodes; ip link set nodes up"
        )
        # Later threads and child processes inherit the namespace.
        with open(f"/proc/{self.control.init}/ns/net") as namespace:
            if ctypes.CDLL(None, use_errno=True).setns(namespace.fileno(), CLONE_NEWNET):
                raise LiveError(f"cannot join the cluster's network: {os.strerror(ctypes.get_errno())}")

    def add_node(self, name: str) -> Machine:
        node = Machine(self, name, 11 + len(self.nodes))
        self.nodes.append(node)
        node.boot()
        self.run("ip", "link", "add", name, "type", "veth", "peer", "name", "eth0", "netns", str(node.init))
        self.run("ip", "link", "set", name, "master", "nodes", "up")
        node.shell(
            f"ip address add {node.address}/24 dev eth0; ip link set eth0 up",
            f"ip route add default via {CONTROL_ADDRESS}",
        )
        return node

    def node(self, name: str) -> Machine:
        return next(it for it in self.nodes if it.name == name)

    def run(self, *command: str | Path, stdin: str = "") -> str:
        return run(*command, stdin=stdin, env=self.environment)

    def __exit__(self, *_: object) -> None:
        """Ends all processes, and removes everything but the logs."""
        for machine in (*self.nodes, self.control):
            machine.halt()
        for path in self.cgroups.values():
            wait_for(f"the removal of {path}", partial(remove_cgroup, path))
        for path in self.folder.iterdir():
            if path.is_dir() and path.name != "logs":
                shutil.rmtree(path, ignore_errors=True)
