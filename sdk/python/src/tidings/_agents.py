"""Sends requests to the agents of one cluster, and retries them."""

from __future__ import annotations

import http.client
import json
import logging
import os
import socket
import ssl
import time
from collections.abc import Sequence
from datetime import datetime, timezone
from email.utils import parsedate_to_datetime
from typing import Any, NamedTuple
from urllib.parse import urlsplit

from . import _files, _tls
from ._errors import Error, Refused, Unavailable

ADDRESS = "http://127.0.0.1:7480"

#: How long the client waits for the response to a request before it tries again, in seconds. An agent responds within
#: 7 s even without a leader. The time doubles after each round, so that a large request passes a slow network.
_ATTEMPT_TIME = 10.0

#: The same, at least, if the timeout of a call does not leave that time for each agent.
_ATTEMPT_TIME_MIN = 1.0

#: First and longest delay before a retry, in seconds.
_RETRY_DELAY = 0.05
_RETRY_DELAY_MAX = 2.0

#: After this time without an agent, a warning says so, in seconds.
_WARNING_DELAY = 0.5

#: Shortest time between two warnings that the archive is unavailable, in seconds.
_ARCHIVE_WARNING_INTERVAL = 60.0

_log = logging.getLogger("tidings")

#: Longest delay in seconds that an agent can ask for.
_RETRY_AFTER_MAX = 3600.0

#: Besides the server errors, the statuses after which the same request may succeed later.
TRANSIENT = (408, 425, 429)


class Answer(NamedTuple):
    """The response of an agent that has executed or rejected a request."""

    headers: http.client.HTTPMessage
    body: Any
    refusal: Refused | None

    def value(self) -> Any:
        """The parsed body. Raises :exc:`Refused` if the agent has rejected the request."""
        if self.refusal:
            raise self.refusal
        return self.body


class Agents:
    """The agents of one cluster. The client uses the same one until a request fails."""

    def __init__(
        self,
        addresses: str | Sequence[str],
        token: str | None,
        timeout: float,
        certificates: _tls.Certificates,
        server_name: str | None,
        ssl_context: ssl.SSLContext | None,
    ) -> None:
        given = addresses or os.environ.get("TIDINGS_ADDR") or ADDRESS
        self.addresses = [_host(text) for text in (given.split(",") if isinstance(given, str) else given)]
        self.timeout = timeout
        #: Selects the agent in use.
        self.turn = 0
        token = token or os.environ.get("TIDINGS_TOKEN", "")
        self._token = _files.checked_token(token.strip(), "the parameter token or TIDINGS_TOKEN")
        self._token_file = _files.TokenFile()
        self._server_name = server_name or os.environ.get("TIDINGS_TLS_SERVER_NAME")
        self._ssl_context = ssl_context
        self._certificates = certificates
        if ssl_context is None and any(is_tls for is_tls, _ in self.addresses):
            # Report unusable files now.
            self._certificates.context()
        self._is_agent_known = False
        self._has_warned = False
        self._next_archive_warning = time.monotonic()

    def call(self, path: str, body: bytes | None = None, *, work_time: float = 0.0) -> Answer:
        """Send a GET request, or with a body a POST request, until an agent executes or rejects it.

        ``work_time`` is how long the agent may work on it, in seconds. Raises :exc:`Unavailable`.
        """
        started = time.monotonic()
        deadline = started + self.timeout + work_time
        agents = len(self.addresses)
        delays = Delays(agents)
        first_limit = max(min(self.timeout / agents, _ATTEMPT_TIME), _ATTEMPT_TIME_MIN) + work_time
        timeouts = 0
        problem = ""
        while True:
            turn = self.turn
            limit = max(min(first_limit * 2 ** (timeouts // agents), deadline - time.monotonic()), 0.001)
            try:
                with self.send(turn, "POST" if body else "GET", path, limit, body) as response:
                    text = response.read()
                    if response.status in (200, 202):
                        return Answer(response.headers, parse_json(text), None)
                    code, problem = parse_error(response.status, text)
                    if response.status < 500 and response.status not in TRANSIENT:
                        return Answer(response.headers, None, Refused(code, problem))
                    self.check_archive(code, problem)
                    problem += f" ({code})"
                    delays.note(response)
            except (OSError, http.client.HTTPException, ValueError) as error:
                is_timeout = isinstance(error, socket.timeout)
                timeouts += is_timeout
                # An attempt that the deadline has cut short does not hide why the earlier ones failed.
                if not (problem and is_timeout and limit < _ATTEMPT_TIME_MIN):
                    problem = _tls.explain(error)
            self.report(started, problem)
            self.leave(turn)
            delay = delays.next()
            if time.monotonic() + delay > deadline:
                action = "accepted the event" if body else "answered"
                raise Unavailable(f"no agent {action} within {self.timeout + work_time:g} s: {problem}")
            time.sleep(delay)

    def leave(self, turn: int) -> None:
        """Select the next agent after a failed attempt, unless another thread has done so already."""
        if self.turn == turn:
            self.turn = turn + 1

    def report(self, started: float, problem: str) -> None:
        """Warn once if no agent has responded for a moment, because a call can retry for very long."""
        if self._is_agent_known or self._has_warned or time.monotonic() - started < _WARNING_DELAY:
            return
        self._has_warned = True
        address = self.addresses[self.turn % len(self.addresses)][1]
        _log.warning("no agent responds at %s: %s; still trying. TIDINGS_ADDR selects another one", address, problem)

    def check_archive(self, code: str, message: str) -> None:
        """Raise :exc:`Refused` if an error says that the archive is damaged, and warn if it is unavailable."""
        if code == "archive_damaged":
            raise Refused(code, message)
        if code == "archive_unavailable" and time.monotonic() >= self._next_archive_warning:
            self._next_archive_warning = time.monotonic() + _ARCHIVE_WARNING_INTERVAL
            _log.warning("%s (%s); still trying", message, code)

    def send(self, turn: int, method: str, path: str, timeout: float, body: bytes | None = None) -> _Response:
        is_tls, address = self.addresses[turn % len(self.addresses)]
        connection: http.client.HTTPConnection
        if is_tls:
            context = self._ssl_context or self._certificates.context()
            connection = _tls.TlsConnection(address, timeout, context, self._server_name)
        else:
            connection = http.client.HTTPConnection(address, timeout=timeout)
        headers = {"Content-Type": "application/json"} if body else {}
        token = self._token or self._token_file.token()
        if token:
            headers["Authorization"] = f"Bearer {token}"
        try:
            connection.request(method, path, body, headers)
            response = connection.getresponse()
            self._is_agent_known = True
            return _Response(connection, response)
        except BaseException:
            connection.close()
            raise


class _Response:
    """A response that closes its connection at the end."""

    def __init__(self, connection: http.client.HTTPConnection, response: http.client.HTTPResponse) -> None:
        self._connection = connection
        self._response = response

    def __enter__(self) -> http.client.HTTPResponse:
        return self._response

    def __exit__(self, *_: Any) -> None:
        self._response.close()
        self._connection.close()


class Delays:
    """The delays between the attempts of a call."""

    def __init__(self, agents: int) -> None:
        self._agents = agents
        self._attempts = 0
        self._delay = _RETRY_DELAY
        self._requested = 0.0

    def note(self, response: http.client.HTTPResponse) -> None:
        """Note the delay that a response asks for."""
        self._requested = max(self._requested, _retry_after(response))

    def next(self) -> float:
        """The delay before the next attempt. Other agents are tried before the client waits as long as requested."""
        delay = self._delay
        self._delay = min(2 * delay, _RETRY_DELAY_MAX)
        self._attempts += 1
        if self._attempts % self._agents == 0:
            delay = max(delay, self._requested)
            self._requested = 0.0
        return delay


def _retry_after(response: http.client.HTTPResponse) -> float:
    """The delay in seconds that a response asks for, as a number or as a date."""
    text = response.getheader("Retry-After", "").strip()
    if text.isdecimal():
        return min(float(text), _RETRY_AFTER_MAX)
    try:
        until = parsedate_to_datetime(text)
        # The clocks of the two machines may differ, so the date counts from that of the response.
        date = response.getheader("Date")
        now = parsedate_to_datetime(date) if date else datetime.now(timezone.utc)
        return min(max((until - now).total_seconds(), 0.0), _RETRY_AFTER_MAX)
    except (TypeError, ValueError):
        return 0.0


def _host(address: str) -> tuple[bool, str]:
    """Whether an agent's address uses TLS, and its ``host:port``."""
    text = address.strip()
    parts = urlsplit(text if "://" in text else f"http://{text}")
    if parts.scheme not in ("http", "https") or not parts.netloc or parts.path not in ("", "/"):
        raise Error(f"invalid address {address!r}: expected http://HOST:PORT or https://HOST:PORT")
    is_tls = parts.scheme == "https"
    return is_tls, parts.netloc if parts.port else f"{parts.netloc}:{443 if is_tls else 7480}"


def parse_json(text: bytes) -> Any:
    return json.loads(text, parse_int=_parse_int)


def _parse_int(digits: str) -> int | str:
    """Parse an integer. One that is too long for Python stays text, so that it does not end the subscription."""
    try:
        return int(digits)
    except ValueError:
        return digits


def parse_error(status: int, body: bytes) -> tuple[str, str]:
    """The code and the message of an error response, which is JSON or, from a proxy, plain text."""
    text = body.decode("utf-8", "replace").strip()
    try:
        error = json.loads(text)["Error"]
        return str(error["Code"]), str(error["Message"])
    except (ValueError, KeyError, TypeError):
        return str(status), text
