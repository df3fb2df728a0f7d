"""The methods of :class:`Client` that ask about the past and read the state."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator
from datetime import date, timedelta
from typing import Any
from urllib.parse import quote

from . import _count
from ._agents import Agents, Answer
from ._count import Count
from ._diff import Diff, parse_diff
from ._errors import Error, too_old
from ._history import History
from ._question import Question
from ._records import Entry, Severity
from ._times import Moment, Time, time_parameters


class Past:
    """Questions about the past.

    Each raises :exc:`Refused` with the server's code if it is invalid, or with ``server_too_old`` if the agent cannot
    answer it, and :exc:`Unavailable` if no agent responds.
    """

    _agents: Agents
    _namespace: str | None

    def history(
        self,
        topics: str | Iterable[str] = (),
        *,
        since: Time | None = None,
        until: Time | None = None,
        search: str | None = None,
        filter: str | None = None,
        severity: Severity | None = None,
        namespace: str | None = None,
        limit: int | None = None,
        newest_first: bool = False,
        summaries: bool = False,
    ) -> History:
        """Return the events that match, in the order of the timeline. Unlike a subscription, the iteration ends.

        :param topics: one or several topics such as ``"Job"``, or ``"Job:web"`` for one key of the topic; default: all
        :param since: only events at or after this time, such as a ``datetime``, ``"2h"`` or ``"14:30"`` (local time)
        :param until: only events before this time
        :param search: words that the events must have, such as ``'word:OOM -sample'``
        :param filter: an expression that the events must match, such as ``'Payload.size > 6'``
        :param severity: only events of this severity or a higher one
        :param namespace: namespace of the events, or ``"*"`` for all; default: that of the client
        :param limit: at most this many events
        :param newest_first: begin with the newest event instead of the oldest
        :param summaries: each event gets a ``"Summary"``: see :class:`Summary`
        """
        if limit is not None and limit < 0:
            raise Error(f"invalid limit {limit}: use a number of events, or None for all")
        parameters = _selection(topics, search, filter, severity)
        parameters += [*time_parameters(since=since, until=until), _flag("summary", summaries)]
        question = self._question("answer questions about the history", "/v1/history", namespace, parameters)
        return History(question, limit, newest_first)

    def count(
        self,
        topics: str | Iterable[str] = (),
        *,
        since: Time | None = None,
        until: Time | None = None,
        search: str | None = None,
        filter: str | None = None,
        severity: Severity | None = None,
        namespace: str | None = None,
        by: str | Iterable[str] = (),
        step: timedelta | str | None = None,
        top: int | None = None,
        on_progress: Callable[[float], object] | None = None,
    ) -> Count:
        """Count exactly the events that :meth:`history` returns. A long count takes several requests.

        :param by: fields to group by, such as ``["type", "node", "Payload.Allocation.JobID"]``
        :param step: also count in steps of this length, such as ``"1h"``; one of them begins at local midnight
        :param top: only this many groups, the largest ones
        :param on_progress: called about once a second with the part that is done, from 0 to 1
        """
        length = f"{step.total_seconds():.15g}s" if isinstance(step, timedelta) else step
        parameters = _selection(topics, search, filter, severity)
        parameters += time_parameters(since=since, until=until, origin=date.today() if length else None)
        parameters += [*_repeated("by", by), ("step", length)]
        question = self._question("count events", "/v1/history/count", namespace, parameters)
        return _count.count(question, top, on_progress)

    def diff(
        self,
        topic: str,
        key: str,
        *,
        from_: Moment | None = None,
        to: Moment | None = None,
        all: bool = False,
        namespace: str | None = None,
    ) -> Diff:
        """Compare two versions of an object; by default the last two that differ.

        :param from_: the earlier version is the one at this index or time
        :param to: the later version is the one at this index or time
        :param all: include the fields that change by themselves, such as indexes, timestamps and status
        """
        times = time_parameters(**{"from": from_, "to": to})
        parameters = [("topic", f"{topic}:{key}"), *times, _flag("all", all)]
        question = self._question("compare versions", "/v1/history/diff", namespace, parameters)
        return parse_diff(question.ask(self._agents.timeout).value())

    def state_get(
        self, topic: str, key: str, *, at: Moment | None = None, namespace: str | None = None, summaries: bool = False
    ) -> Entry | None:
        """Return an entry of the state, or ``None`` if it does not exist.

        :param at: the state at this index or time; default: the current state. If the history does not reach back that
            far, the code of the error is ``history_too_short``
        :param summaries: the entry gets a ``"Summary"``
        """
        question = self._state_question([topic, key], at, namespace, [_flag("summary", summaries)])
        answer = self._read_state(question, at)
        if answer.refusal:
            return None
        return _checked(answer.body, summaries)

    def state_list(
        self,
        topic: str,
        *,
        at: Moment | None = None,
        prefix: str | None = None,
        filter: str | None = None,
        namespace: str | None = None,
        summaries: bool = False,
        per_page: int = 1000,
        on_unknown: Callable[[int], object] | None = None,
    ) -> Iterator[Entry]:
        """Return the entries of a topic, sorted by namespace and key. See :meth:`state_get`.

        Without ``at``, an entry that changes between two requests may be missing or appear twice.

        :param prefix: only keys that begin with this text
        :param filter: an expression that the entries must match, such as ``'Payload.port > 80'``
        :param per_page: how many entries the client requests at once
        :param on_unknown: called with the number of entries of a page whose version at ``at`` has left the history.
            The list then continues without them. Without this function, it raises :exc:`Refused` instead
        """
        parameters = [("prefix", prefix), ("filter", filter), ("per_page", per_page), _flag("summary", summaries)]
        parameters.append(_flag("partial", at is not None and on_unknown is not None))
        question = self._state_question([topic], at, namespace, parameters)
        position: dict[str, Any] = {}
        while True:
            answer = self._read_state(question, at, **position)
            unknown = int(answer.headers.get("X-Tidings-Unknown", 0))
            if unknown and on_unknown:
                on_unknown(unknown)
            yield from (_checked(entry, summaries) for entry in answer.value())
            # By its index, all pages have the same state.
            position = {"next_token": answer.headers["X-Nomad-NextToken"], "at": answer.headers["X-Tidings-At"]}
            if not position["next_token"]:
                return

    def _question(self, action: str, path: str, namespace: str | None, parameters: list[tuple[str, Any]]) -> Question:
        return Question(self._agents, action, path, [("namespace", namespace or self._namespace), *parameters])

    def _state_question(
        self, names: list[str], at: Moment | None, namespace: str | None, parameters: list[tuple[str, Any]]
    ) -> Question:
        if "" in names:
            raise Error("the topic and the key of an entry cannot be empty")
        path = "/v1/state/" + "/".join(quote(name, safe="") for name in names)
        return self._question("read the state of the past", path, namespace, [*time_parameters(at=at), *parameters])

    def _read_state(self, question: Question, moment: Moment | None, **position: Any) -> Answer:
        """The only refusal that this returns is that of a missing entry."""
        is_past = moment is not None
        answer = question.ask(self._agents.timeout if is_past else 0.0, **position)
        if answer.refusal and answer.refusal.code != "no_entry":
            raise answer.refusal
        if is_past and "X-Tidings-At" not in answer.headers:
            raise too_old(question.action)
        return answer


def _selection(
    topics: str | Iterable[str], search: str | None, filter: str | None, severity: Severity | None
) -> list[tuple[str, Any]]:
    return [*_repeated("topic", topics), ("search", search), ("filter", filter), ("severity", severity)]


def _repeated(name: str, values: str | Iterable[str]) -> list[tuple[str, Any]]:
    return [(name, value) for value in ([values] if isinstance(values, str) else values)]


def _flag(name: str, is_set: bool) -> tuple[str, Any]:
    return name, "true" if is_set else None


def _checked(entry: Entry, summaries: bool) -> Entry:
    if summaries and "Summary" not in entry:
        raise too_old("summarize entries")
    return entry
