"""Writes what a cluster reports, and what was done to it. `interop/causes/src/real` reads these files."""

import json
import threading
from pathlib import Path

from .system import Json, log, now, run, write


class Recording:
    def __init__(self, folder: Path, system: str) -> None:
        self.folder = folder
        self.labels: Json = {"system": system, "faults": [], "gaps": []}
        self.lock = threading.Lock()
        folder.mkdir(parents=True, exist_ok=True)
        self.messages = (folder / "messages.ndjson").open("w")

    def add(self, message: Json) -> None:
        with self.lock:
            if not self.messages.closed:
                print(json.dumps({"time": now(), **message}, separators=(",", ":")), file=self.messages)

    def add_fault(self, label: Json) -> None:
        with self.lock:
            self.labels["faults"].append(label)

    def add_gap(self, reason: str) -> None:
        """Notes that something was not recorded or not played. The score rejects such a recording."""
        log(reason)
        with self.lock:
            self.labels["gaps"].append(reason)

    def finish(self) -> None:
        with self.lock:
            self.messages.close()
        self.labels["ended"] = now()
        self.labels["faults"].sort(key=lambda label: label["name"])
        write(self.folder / "labels.json", self.labels)
        run("zstd", "-15", "--long=24", "--force", "--rm", "--quiet", self.folder / "messages.ndjson")
