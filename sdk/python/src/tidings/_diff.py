"""The differences between two versions of an object."""

from __future__ import annotations

from dataclasses import dataclass
from datetime import datetime
from typing import Any, Literal

from ._times import parse_time


@dataclass(frozen=True)
class Version:
    """The event that has a version of the object."""

    index: int
    time: datetime
    type: str
    #: Whether the event deleted the object.
    is_deleted: bool


@dataclass(frozen=True)
class Change:
    """A field that differs."""

    #: Such as ``Job.TaskGroups[app].Count``.
    path: str
    change: Literal["added", "removed", "changed"]
    old: Any
    new: Any


@dataclass(frozen=True)
class Diff:
    """See :meth:`Client.diff`."""

    namespace: str
    #: ``None`` if the object has no earlier version.
    from_: Version | None
    to: Version
    changes: list[Change]
    #: The number of further changes, in fields that change by themselves.
    hidden: int
    #: The number of changes beyond the limit of the server.
    omitted: int


def parse_diff(body: dict[str, Any]) -> Diff:
    changes = [Change(it["Path"], it["Change"], it.get("Old"), it.get("New")) for it in body["Changes"]]
    earlier = _parse_version(body["From"]) if body["From"] else None
    return Diff(body["Namespace"], earlier, _parse_version(body["To"]), changes, body["Hidden"], body.get("Omitted", 0))


def _parse_version(version: dict[str, Any]) -> Version:
    return Version(version["Index"], parse_time(version["Time"]), version["Type"], version.get("Deleted", False))
