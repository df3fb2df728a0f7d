"""Publish events to the timeline of a tidings cluster, follow the timeline, and ask about its past.

    import tidings

    tidings.emit("Backup", "Done", "orders", {"size": 7})

    for index, events in tidings.subscribe(["Backup"]):
        ...

``emit`` and ``gf_event`` use the socket of the agent on this machine. The other functions use the HTTP API of
the agents in the environment variable ``TIDINGS_ADDR``. To set addresses and time limits in the program, create an
:class:`Emitter` or a :class:`Client`.
"""

from __future__ import annotations

import functools
import os
from collections.abc import Iterable, Iterator
from typing import Any

from ._count import Count, Group, Step
from ._diff import Change, Diff, Version
from ._emitter import Emitter
from ._errors import Error, Gone, Refused, Unavailable
from ._history import History
from ._http import Client
from ._records import Entry, Event, Severity, Summary
from ._times import Moment, Time

__all__ = [
    "Change",
    "Client",
    "Count",
    "Diff",
    "Emitter",
    "Entry",
    "Error",
    "Event",
    "Gone",
    "Group",
    "History",
    "Moment",
    "Refused",
    "Severity",
    "Step",
    "Summary",
    "Time",
    "Unavailable",
    "Version",
    "count",
    "diff",
    "emit",
    "gf_event",
    "history",
    "publish",
    "state_get",
    "state_list",
    "subscribe",
]

_emitter = Emitter()


def _client() -> Client:
    """The client for the current environment. Calls share it, so that each does not wait for the same silent agent."""
    return _client_for(frozenset(item for item in os.environ.items() if item[0].startswith("TIDINGS_")))


@functools.lru_cache(maxsize=1)
def _client_for(_variables: frozenset[tuple[str, str]]) -> Client:
    return Client()


def emit(topic: str, type: str, key: str = "", payload: dict[str, Any] | None = None) -> int | None:
    """Publish an event through the agent on this machine; see :meth:`Emitter.emit`."""
    return _emitter.emit(topic, type, key, payload)


def gf_event(event: int, **attributes: Any) -> int | None:
    """Publish an event of GlusterFS; see :meth:`Emitter.gf_event`."""
    return _emitter.gf_event(event, **attributes)


def publish(topic: str, type: str, key: str = "", payload: dict[str, Any] | None = None) -> int | None:
    """Publish an event through the HTTP API; see :meth:`Client.publish`."""
    return _client().publish(topic, type, key, payload)


def subscribe(topics: str | Iterable[str] = (), **options: Any) -> Iterator[tuple[int, list[dict[str, Any]]]]:
    """Follow the timeline; see :meth:`Client.subscribe`."""
    return _client().subscribe(topics, **options)


def history(topics: str | Iterable[str] = (), **options: Any) -> History:
    """Return past events; see :meth:`Client.history`."""
    return _client().history(topics, **options)


def count(topics: str | Iterable[str] = (), **options: Any) -> Count:
    """Count past events; see :meth:`Client.count`."""
    return _client().count(topics, **options)


def diff(topic: str, key: str, **options: Any) -> Diff:
    """Compare two versions of an object; see :meth:`Client.diff`."""
    return _client().diff(topic, key, **options)


def state_get(topic: str, key: str, **options: Any) -> Entry | None:
    """Return an entry of the state; see :meth:`Client.state_get`."""
    return _client().state_get(topic, key, **options)


def state_list(topic: str, **options: Any) -> Iterator[Entry]:
    """Return the entries of a topic; see :meth:`Client.state_list`."""
    return _client().state_list(topic, **options)
