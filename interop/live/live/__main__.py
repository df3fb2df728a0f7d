"""Starts a cluster, plays faults or a healthy hour on it, and writes a recording."""

import argparse
import os
import shutil
import signal
import sys
import tempfile
import threading
import time
import traceback
from collections.abc import Callable, Sequence
from pathlib import Path
from typing import Protocol

from .agent import save_incidents, start_agent
from .faults import Fault, Performance, S
from .kubernetes.suite import KubernetesSuite
from .machines import Network
from .nomad.suite import NomadSuite
from .recording import Recording
from .system import SYSTEM_PATH, LiveError, log, now

# The pauses between the starts of two installations, and of two faults. They bound the load.
INSTALL_PAUSE_SECONDS = 4
FAULT_PAUSE_SECONDS = 18
# How long the recording continues after the last recovery, so that incidents can end.
SETTLE_SECONDS = 240


class Suite(Protocol[S]):
    """A cluster of one system, with its faults."""

    faults: list[Fault[S]]
    agent_flags: list[str]

    def start(self, network: Network, recording: Recording, nodes: Sequence[str]) -> None: ...

    def stage(self, name: str, nodes: Sequence[str]) -> S: ...

    def install_healthy(self) -> Callable[[float], None]:
        """Installs the applications of the healthy hour, and returns a function that plays so many seconds of it."""


def side_by_side(tasks: dict[str, Callable[[], object]], pause: float) -> list[str]:
    """Starts the tasks one after the other, and returns the names of those that have failed."""
    failed: list[str] = []

    def attempt(name: str) -> None:
        try:
            tasks[name]()
        except Exception:
            log(name, "has failed:", traceback.format_exc(limit=-2))
            failed.append(name)

    threads = [threading.Thread(target=attempt, args=(name,), daemon=True) for name in tasks]
    for thread in threads:
        thread.start()
        time.sleep(pause)
    for thread in threads:
        thread.join()
    return failed


def select(faults: list[Fault[S]], names: list[str]) -> list[Fault[S]]:
    if unknown := set(names) - {fault.name for fault in faults}:
        raise LiveError(f"there is no fault {min(unknown)}; the faults are {', '.join(it.name for it in faults)}")
    return [fault for fault in faults if fault.name in names or not names]


def record(suite: Suite[S], network: Network, options: argparse.Namespace) -> None:
    faults = [] if options.healthy else select(suite.faults, options.names)
    recording = Recording(options.out, options.system)
    suite.start(network, recording, [node for fault in faults for node in fault.nodes])
    log("the cluster runs")
    runs = {fault.name: Performance(fault, suite.stage(fault.name, fault.nodes)) for fault in faults}
    early = {name: run.prepare for name, run in runs.items() if run.fault.age != "new"}
    failed = side_by_side(dict(early), INSTALL_PAUSE_SECONDS)
    play_healthy = suite.install_healthy() if options.healthy else None
    time.sleep(options.age * 60)

    recording.labels["started"] = now()
    if options.agent:
        start_agent(network, options.agent, suite.agent_flags)
    log("tidings starts")
    if play_healthy:
        play_healthy(options.healthy * 60)

    def performance(name: str) -> Callable[[], None]:
        return lambda: recording.add_fault(runs[name].play())

    def rank(name: str) -> tuple[bool, bool, int, str]:
        """Those that wait for their turn begin first, and then the longest ones."""
        return runs[name].began == "", not runs[name].fault.nodes, -runs[name].fault.seconds, name

    order = sorted(set(runs) - set(failed), key=rank)
    failed += side_by_side({name: performance(name) for name in order}, FAULT_PAUSE_SECONDS)
    time.sleep(SETTLE_SECONDS)
    if options.agent:
        save_incidents(network, options.agent, options.out / "incidents.ndjson")
    for name in failed:
        recording.add_gap(f"the fault {name} could not be played")
    recording.finish()
    if gaps := recording.labels["gaps"]:
        raise LiveError(f"the recording is incomplete: {'; '.join(gaps)}")


def main() -> None:
    def path(text: str) -> Path:
        return Path(text).resolve()

    parser = argparse.ArgumentParser(prog="python3 -m live", description=__doc__)
    parser.add_argument("system", choices=["kubernetes", "nomad"])
    parser.add_argument("names", nargs="*", metavar="FAULT", help="play only these faults")
    parser.add_argument("--out", type=path, required=True, help="the folder of the recording")
    parser.add_argument("--programs", type=path, action="append", default=[], help="a further folder with programs")
    parser.add_argument("--agent", type=path, help="let this tidings program follow the cluster")
    parser.add_argument("--healthy", type=float, metavar="MINUTES", help="play routine work instead of faults")
    parser.add_argument("--age", type=float, default=2, metavar="MINUTES", help="let old applications run this long")
    options = parser.parse_intermixed_args()

    signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))
    search_path = os.pathsep.join([*map(str, options.programs), SYSTEM_PATH])
    folder = Path(tempfile.mkdtemp(prefix="tidings-live-"))
    # Tasks that run as another user must reach their folders.
    folder.chmod(0o755)
    log("the logs are in", folder / "logs")
    with Network(folder, {"PATH": search_path, "KUBECONFIG": str(folder / "pki" / "admin.kubeconfig")}) as network:
        if options.system == "kubernetes":
            record(KubernetesSuite(), network, options)
        else:
            record(NomadSuite(), network, options)
    # The logs are needed only after a failure.
    shutil.rmtree(folder)


if __name__ == "__main__":
    try:
        main()
    except LiveError as error:
        sys.exit(f"error: {error}")
