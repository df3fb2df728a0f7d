"""Commands, files, time and waiting."""

import json
import subprocess
import time
from collections.abc import Callable, Mapping
from datetime import UTC, datetime
from pathlib import Path
from typing import Any

Json = dict[str, Any]

SYSTEM_PATH = "/usr/sbin:/usr/bin:/sbin:/bin"
# The limit of a command or a wait. Only a hang exceeds it.
WAIT_SECONDS_MAX = 600


class LiveError(Exception):
    """A failure that is reported without a traceback."""


def run(*command: str | Path, stdin: str = "", cwd: Path | None = None, env: Mapping[str, str] | None = None) -> str:
    """Returns the output of a command, which must succeed."""
    done = subprocess.run(
        command, input=stdin, cwd=cwd, env=env, capture_output=True, text=True, timeout=WAIT_SECONDS_MAX, check=False
    )
    if done.returncode:
        raise LiveError(f"{' '.join(map(str, command))}: {(done.stderr or done.stdout).strip()[-1000:]}")
    return done.stdout


def wait_for(what: str, condition: Callable[[], object], seconds: float = WAIT_SECONDS_MAX) -> None:
    """Repeats a check until it is true. The check may fail while a server starts."""
    deadline, reason = time.monotonic() + seconds, ""
    while time.monotonic() < deadline:
        try:
            if condition():
                return
        except (LiveError, OSError) as error:
            reason = f": {error}"
        time.sleep(1)
    raise LiveError(f"timed out waiting for {what}{reason}")


def write(path: Path, content: str | Json) -> Path:
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_text(content if isinstance(content, str) else json.dumps(content, indent=1) + "\n")
    return path


def now() -> str:
    """All times have this form, so they compare as texts."""
    return datetime.now(UTC).isoformat(timespec="milliseconds").replace("+00:00", "Z")


def log(*words: object) -> None:
    print(now()[11:19], *words, flush=True)
