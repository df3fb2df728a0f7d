"""Counts past events, and adds up the parts of a long count."""

from __future__ import annotations

import json
from collections import Counter
from collections.abc import Callable
from dataclasses import dataclass
from datetime import datetime
from typing import Any

from ._errors import Refused
from ._question import Question
from ._times import parse_time

#: How long the server counts before it returns a part, in seconds: without and with reports of progress.
_PART_TIME = 10.0
_PART_TIME_WITH_PROGRESS = 1.0

#: How many groups and steps the client keeps in memory.
_CELLS_MAX = 2_000_000


@dataclass(frozen=True)
class Step:
    """The number of events in the step of time that begins at ``time``."""

    time: datetime
    count: int


@dataclass(frozen=True)
class Group:
    """The events that have the same values."""

    #: One for each field of ``by``; ``None`` if the events do not have the field.
    values: tuple[str | int | float | bool | None, ...]
    count: int
    #: With ``step``: the steps that have events, the oldest first.
    steps: list[Step]


@dataclass(frozen=True)
class Count:
    """The exact number of events. See :meth:`Client.count`."""

    total: int
    #: The largest first.
    groups: list[Group]
    #: The number of events in the groups beyond ``top``.
    other: int
    #: If nothing matched: why the filter could not be evaluated, if that was the case.
    notice: str | None


def count(question: Question, top: int | None, on_progress: Callable[[float], object] | None) -> Count:
    work_time = _PART_TIME_WITH_PROGRESS if on_progress else _PART_TIME
    first = part = question.page(work_time, top=top)
    sums = _Sums()
    sums.add(part)
    while part["More"] and part["To"] < first["Newest"]:
        if on_progress:
            on_progress((part["To"] + 1 - first["From"]) / (first["Newest"] + 1 - first["From"]))
        part = question.page(work_time, after=part["To"], before=first["Newest"] + 1)
        sums.add(part)
    return sums.result(top)


class _Sums:
    """The parts of a count, added up. Groups are identified by their JSON, because ``True == 1`` in Python."""

    def __init__(self) -> None:
        self._total = 0
        self._notice: str | None = None
        self._counts: Counter[tuple[str, ...]] = Counter()
        self._steps: Counter[tuple[tuple[str, ...], str]] = Counter()

    def add(self, part: dict[str, Any]) -> None:
        self._total += part["Total"]
        self._notice = self._notice or part.get("Notice")
        for group in part["Groups"]:
            key = tuple(json.dumps(value, ensure_ascii=False) for value in group["Values"])
            self._counts[key] += group["Count"]
            for step in group.get("Steps", ()):
                self._steps[key, step["Time"]] += step["Count"]
        if len(self._counts) + len(self._steps) > _CELLS_MAX:
            remedy = "use fewer fields, a longer step or a shorter range"
            raise Refused("too_many_groups", f"the count has more than {_CELLS_MAX} groups and steps: {remedy}")

    def result(self, top: int | None) -> Count:
        largest = sorted(self._counts.items(), key=lambda item: (-item[1], item[0]))[:top]
        groups = {key: Group(tuple(map(json.loads, key)), count, []) for key, count in largest}
        for (key, time), count in sorted(self._steps.items()):
            if key in groups:
                groups[key].steps.append(Step(parse_time(time), count))
        other = self._total - sum(count for _, count in largest)
        return Count(self._total, list(groups.values()), other, None if self._total else self._notice)
