"""Reads past events, page by page."""

from __future__ import annotations

from collections.abc import Iterator

from ._question import Question
from ._records import Event

#: Frames in one request: the server's maximum.
_PAGE_FRAMES = 1000


class History(Iterator[Event]):
    """Past events, which are requested as the iteration proceeds. See :meth:`Client.history`."""

    def __init__(self, question: Question, limit: int | None, newest_first: bool) -> None:
        #: After an iteration without events: why the filter could not be evaluated, if that was the case.
        self.notice: str | None = None
        self._events = self._read(question, limit, newest_first)

    def __next__(self) -> Event:
        return next(self._events)

    def _read(self, question: Question, limit: int | None, newest_first: bool) -> Iterator[Event]:
        after, before = None if newest_first else 0, None
        found = 0
        notice = None
        while found != limit:
            wanted = None if limit is None else limit - found
            page = question.page(after=after, before=before, limit=min(wanted or _PAGE_FRAMES, _PAGE_FRAMES))
            frames = [frame for frame in page["Frames"] if frame["Index"] <= question.newest]
            events = [event for frame in frames for event in frame["Events"]]
            if newest_first:
                events.reverse()
            found += len(events[:wanted])
            yield from events[:wanted]
            notice = notice or page.get("Notice")
            after, before = (None, page["From"]) if newest_first else (page["To"], None)
            if not page["More"] or (not newest_first and page["To"] >= question.newest):
                break
        self.notice = None if found else notice
