"""Sends the requests of one question about the past."""

from __future__ import annotations

from typing import Any
from urllib.parse import urlencode

from ._agents import Agents, Answer
from ._errors import Gone, Unavailable, too_old

#: The longest time that a server works on one request, in seconds.
_WORK_TIME_MAX = 300.0


class Question:
    """A route with its parameters. Checks that all responses are about the same history.

    :param action: what an agent of an earlier version cannot do
    :param parameters: those without a value are left out
    """

    def __init__(self, agents: Agents, action: str, path: str, parameters: list[tuple[str, Any]]) -> None:
        self.action = action
        #: The newest frame at the time of the first page. The answer ends there, even if more events arrive.
        self.newest: int | None = None
        self._agents = agents
        self._path = path
        self._parameters = parameters
        self._timeline: str | None = None

    def ask(self, work_time: float = 0.0, **further: Any) -> Answer:
        """Send one request. ``further`` parameters replace those of the question."""
        work_time = min(work_time, _WORK_TIME_MAX)
        further["timeout"] = f"{work_time * 1000:.0f}ms" if work_time else None
        parameters = [*(pair for pair in self._parameters if pair[0] not in further), *further.items()]
        query = urlencode([(name, value) for name, value in parameters if value not in (None, "")])
        answer = self._agents.call(f"{self._path}?{query}", work_time=work_time)
        if answer.refusal and answer.refusal.code == "no_such_path":
            raise too_old(self.action)
        timeline = answer.headers.get("X-Tidings-Timeline")
        if self._timeline and timeline and timeline != self._timeline:
            raise Gone(f"the agent has another timeline than before: {timeline}, not {self._timeline}")
        self._timeline = timeline or self._timeline
        return answer

    def page(self, work_time: float = 0.0, *, after: int | None = None, **further: Any) -> dict[str, Any]:
        """Request a page of the history, or a part of a count."""
        page: dict[str, Any] = self.ask(work_time, after=after, **further).value()
        if "More" not in page:
            raise too_old(self.action)
        if self.newest is None:
            self.newest = page["Newest"]
        elif page["Newest"] < self.newest:
            raise Unavailable(f"the agent does not have the frame {self.newest} yet: ask again")
        if after and page["Oldest"] > after + 1:
            raise Gone(f"the frames from {after + 1} to {page['Oldest'] - 1} have expired meanwhile: ask again")
        return page
