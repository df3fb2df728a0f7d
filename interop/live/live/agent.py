"""The tidings agent that follows a live cluster with its default settings."""

import json
import urllib.request
from pathlib import Path

from .machines import Network
from .system import wait_for

URL = "http://127.0.0.1:7480"
EVENTS_MAX = 10_000


def start_agent(network: Network, program: Path, flags: list[str]) -> None:
    network.control.start("tidings", program, "agent", "--dev", *flags)
    wait_for("tidings", lambda: urllib.request.urlopen(f"{URL}/v1/status", timeout=10).read())


def save_incidents(network: Network, program: Path, file: Path) -> None:
    """Saves the events of all incidents, one on each line."""
    options = f"--topic Incident --namespace * --since 1d --limit {EVENTS_MAX} --output json"
    events = [json.loads(line) for line in network.run(program, "history", *options.split()).splitlines()]
    events.sort(key=lambda event: event["Index"])
    file.write_text("".join(json.dumps(event) + "\n" for event in events))
