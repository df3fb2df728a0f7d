"""Starts the agents of the tests. TIDINGS_BIN is the path of their program."""

import json
import os
import pathlib
import signal
import subprocess
import tempfile
import time

#: Long enough for a heavily loaded machine, in seconds.
TIMEOUT = 60.0


class Agent:
    """A running agent that can be stopped and restarted. With a token, it requires that token."""

    def __init__(self, config: str = "", token: str = "") -> None:
        self._folder = tempfile.TemporaryDirectory()
        self.folder = pathlib.Path(self._folder.name)
        self.socket = str(self.folder / "events.sock")
        if token:
            (self.folder / "token").touch(0o600)
            (self.folder / "token").write_text(token)
            config += f'\n[http]\ntoken_file = "{self.folder}/token"\n'
        (self.folder / "tidings.toml").write_text(config)
        self.start()

    def start(self) -> None:
        flags = ["--data-dir", self.folder, "--http", "127.0.0.1:0", "--gossip", "off", "--socket", self.socket]
        flags += ["--config", self.folder / "tidings.toml"]
        self.process = subprocess.Popen(
            [os.environ["TIDINGS_BIN"], "agent", *flags], stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL
        )

    def stop(self, signal_number: int = signal.SIGKILL) -> None:
        self.process.send_signal(signal_number)
        self.process.wait()

    def address(self) -> str:
        """Wait until the agent accepts HTTP requests, and return its address."""
        deadline = time.monotonic() + TIMEOUT
        while time.monotonic() < deadline:
            try:
                listening = json.loads((self.folder / "listening.json").read_text())
                if listening["pid"] == self.process.pid:
                    return listening["http"]
            except (OSError, ValueError):
                pass
            time.sleep(0.005)
        raise AssertionError("the agent did not start in time")

    def clean_up(self) -> None:
        if self.process.poll() is None:
            self.stop()
        self._folder.cleanup()
