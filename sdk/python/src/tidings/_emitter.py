"""Publishes events through the socket of the agent on this machine."""

from __future__ import annotations

import itertools
import json
import logging
import os
import secrets
import socket
import stat
import threading
import time
import weakref
from collections.abc import Iterable, Iterator
from datetime import datetime, timezone
from typing import Any

from ._errors import Refused, Unavailable

SOCKET = "/run/tidings/events.sock"

#: Socket of an agent that the user started with ``--dev``, in ``XDG_RUNTIME_DIR``.
_USER_SOCKET = "tidings/events.sock"

#: After this time without an agent, a warning says so, in seconds.
_WARNING_DELAY = 0.5

_log = logging.getLogger("tidings")

#: Number of events that are sent before responses are read, so that all responses fit into the buffer of the socket.
_EVENTS_IN_FLIGHT = 256

#: First and longest delay before a retry, in seconds.
_RETRY_DELAY = 0.05
_RETRY_DELAY_MAX = 1.0


def _default_sockets() -> Iterator[str]:
    """The paths at which an agent may listen, in the order of preference."""
    yield SOCKET
    runtime = os.environ.get("XDG_RUNTIME_DIR")
    if runtime:
        yield os.path.join(runtime, _USER_SOCKET)
    private = os.path.join(os.environ.get("TMPDIR") or "/tmp", f"tidings-{os.geteuid()}")
    try:
        status = os.lstat(private)
    except OSError:
        return
    # Any user can create a directory of this name, so its owner must match.
    if stat.S_ISDIR(status.st_mode) and status.st_uid == os.geteuid():
        yield os.path.join(private, "events.sock")


class Emitter:
    """Publishes events through the agent on this machine.

    The first event opens a connection, which all later ones share. An emitter is thread-safe. After a fork, the child
    opens its own connection.

    :param path: socket of the agent; default: the environment variable ``TIDINGS_SOCKET``, or
        ``/run/tidings/events.sock``, or that of an agent which this user started with ``--dev``
    :param timeout: how long a call retries while the agent is unreachable or overloaded, in seconds
    """

    def __init__(self, path: str | None = None, timeout: float = 30.0) -> None:
        self._path = path
        self._timeout = timeout
        self._is_agent_known = False
        self._has_warned = False
        self._reset()
        _emitters.add(self)

    def _reset(self) -> None:
        self._lock = threading.Lock()
        self._connection: socket.socket | None = None
        self._responses: Any = None
        self._prefix = secrets.token_hex(8)
        self._count = 0

    def emit(self, topic: str, type: str, key: str = "", payload: dict[str, Any] | None = None) -> int | None:
        """Publish an event, and wait until it is stored on disk.

        Returns the event's index on the timeline, or ``None`` if the agent has stored the event but cannot reach a
        server yet. Raises :exc:`Refused` or :exc:`Unavailable`.
        """
        return self.emit_all([{"Topic": topic, "Type": type, "Key": key, "Payload": payload}])[0]

    def gf_event(self, event: int, **attributes: Any) -> int | None:
        """Publish an event of GlusterFS by its number, like GlusterFS's ``gf_event``: ``gf_event(2, name="gv1")``."""
        body = ";".join(f"{name}={value}" for name, value in attributes.items())
        return self.emit_all([{"Line": f"{int(time.time())} {event} {body}"}])[0]

    def emit_all(self, events: Iterable[dict[str, Any]]) -> list[int | None]:
        """Publish many events, which is faster than one call for each.

        Each event is a dictionary with at least ``Topic`` and ``Type``. Returns the indexes of the events. If the agent
        rejects some of them, the others are published nevertheless, and the first error is raised at the end.
        """
        events = iter(events)
        indexes: list[int | None] = []
        errors: list[Refused] = []
        now = datetime.now(timezone.utc).isoformat()
        with self._lock:
            while True:
                lines = []
                for event in itertools.islice(events, _EVENTS_IN_FLIGHT):
                    self._count += 1
                    complete = {"Id": f"{self._prefix}-{self._count}", **event}
                    if "Line" not in complete:
                        complete.setdefault("Time", now)
                    lines.append(json.dumps(complete).encode() + b"\n")
                if not lines:
                    break
                for answer in self._send(lines):
                    if isinstance(answer, Refused):
                        errors.append(answer)
                    else:
                        indexes.append(answer)
        if errors:
            raise errors[0]
        return indexes

    def _send(self, lines: list[bytes]) -> list[Any]:
        """Send lines until each has a final response: an index, ``None`` or an error."""
        deadline = time.monotonic() + self._timeout
        delay = _RETRY_DELAY
        answers: dict[int, Any] = {}
        while True:
            waiting = [at for at in range(len(lines)) if at not in answers]
            if not waiting:
                return [answers[at] for at in range(len(lines))]
            problem = self._attempt(lines, waiting, answers, deadline)
            if problem is None:
                continue
            is_late = time.monotonic() > deadline - self._timeout + _WARNING_DELAY
            if is_late and not self._is_agent_known and not self._has_warned:
                self._has_warned = True
                _log.warning("cannot publish events yet: %s; still trying", problem)
            if time.monotonic() + delay > deadline:
                raise Unavailable(f"the agent did not accept the event within {self._timeout:g} s: {problem}")
            time.sleep(delay)
            delay = min(2 * delay, _RETRY_DELAY_MAX)

    def _attempt(self, lines: list[bytes], waiting: list[int], answers: dict[int, Any], deadline: float) -> str | None:
        """Send the lines that have no response yet, once. Returns why some still have none."""
        problem = None
        try:
            connection = self._connect(deadline)
            connection.sendall(b"".join(lines[at] for at in waiting))
            for at in waiting:
                line = self._responses.readline()
                if not line.endswith(b"\n"):
                    raise ConnectionError("the agent closed the connection")
                is_final, answer = _parse_response(line)
                if is_final:
                    answers[at] = answer
                else:
                    problem = answer
        except OSError as error:
            self.close()
            hint = "" if self._is_agent_known else "; if the agent has another socket, set TIDINGS_SOCKET to its path"
            return f"{error} ({self.path}){hint}"
        return problem

    @property
    def path(self) -> str:
        """Path of the agent's socket."""
        path = self._path or os.environ.get("TIDINGS_SOCKET")
        if path:
            return path
        return next((path for path in _default_sockets() if os.path.exists(path)), SOCKET)

    def _connect(self, deadline: float) -> socket.socket:
        if self._connection is None:
            connection = socket.socket(socket.AF_UNIX, socket.SOCK_STREAM)
            try:
                connection.connect(self.path)
            except OSError:
                connection.close()
                raise
            self._is_agent_known = True
            self._connection = connection
            self._responses = connection.makefile("rb")
        self._connection.settimeout(max(deadline - time.monotonic(), 0.001))
        return self._connection

    def close(self) -> None:
        """Close the connection. The next event opens a new one."""
        if self._connection is not None:
            self._responses.close()
            self._connection.close()
            self._connection = self._responses = None

    def __enter__(self) -> Emitter:
        return self

    def __exit__(self, *_: Any) -> None:
        self.close()


def _parse_response(line: bytes) -> tuple[bool, Any]:
    """Parse a response: whether it is final, and the index, the error or the reason for a retry."""
    word, _, rest = line.decode("utf-8", "replace").rstrip("\n").partition(" ")
    if word == "ok":
        return True, int(rest.split(" ")[0]) if rest else None
    code, _, sentence = rest.partition(" ")
    if word == "refused":
        return True, Refused(code, sentence)
    return False, sentence or word


_emitters: weakref.WeakSet[Emitter] = weakref.WeakSet()


def _reset_after_fork() -> None:
    """A child must not use its parent's connection, nor a lock that one of the parent's threads may hold."""
    for emitter in list(_emitters):
        emitter.close()
        emitter._reset()


os.register_at_fork(after_in_child=_reset_after_fork)
