"""Publishes and follows events through the HTTP API of any agent."""

from __future__ import annotations

import http.client
import json
import logging
import os
import socket
import ssl
import time
import uuid
from collections.abc import Iterable, Iterator, Sequence
from datetime import datetime, timezone
from email.utils import parsedate_to_datetime
from typing import Any
from urllib.parse import urlencode, urlsplit

from . import _files, _tls
from ._errors import Error, Gone, Refused, Unavailable

ADDRESS = "http://127.0.0.1:7480"

#: Interval in seconds at which the agent writes to a stream without events. After two and a half intervals of silence,
#: the client connects to another agent.
_HEARTBEAT = 10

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

_log = logging.getLogger("tidings")

#: Longest delay in seconds that an agent can ask for.
_RETRY_AFTER_MAX = 3600.0

#: Besides the server errors, the statuses after which the same request may succeed later.
_TRANSIENT = (408, 425, 429)


class Client:
    """Client for the HTTP API of the agents of one cluster.

    The client uses the same agent until a request fails, and then tries the next. It reads the files with the token and
    the certificates again when they change. A client is thread-safe.

    :param addresses: one or several addresses such as ``http://host:port``; default: the environment variable
        ``TIDINGS_ADDR``, separated by commas, or the agent on this machine
    :param token: authenticates the client; default: the environment variable ``TIDINGS_TOKEN``, or the content of the
        file in ``TIDINGS_TOKEN_FILE``, which is read before each request
    :param timeout: how long a call retries, in seconds
    :param ca_cert: file with the CA certificates to trust at ``https://`` addresses, in PEM; default: the environment
        variables ``TIDINGS_CACERT`` and ``TIDINGS_CAPATH`` (a directory), or the certificates of the system
    :param client_cert: file with the certificate that authenticates the client; default: the environment variable
        ``TIDINGS_CLIENT_CERT``
    :param client_key: file with the private key of ``client_cert``, unless the same file contains it; default: the
        environment variable ``TIDINGS_CLIENT_KEY``
    :param server_name: name in the certificates of the agents, if it is not the host of their addresses; default: the
        environment variable ``TIDINGS_TLS_SERVER_NAME``
    :param namespace: namespace to publish to and to follow, unless an event or a subscription names another one;
        default: the environment variable ``TIDINGS_NAMESPACE``, or that of the agent, which is ``"default"``
    :param ssl_context: replaces ``ca_cert``, ``client_cert`` and ``client_key``
    """

    def __init__(
        self,
        addresses: str | Sequence[str] = (),
        token: str | None = None,
        timeout: float = 30.0,
        *,
        ca_cert: str | None = None,
        client_cert: str | None = None,
        client_key: str | None = None,
        server_name: str | None = None,
        ssl_context: ssl.SSLContext | None = None,
        namespace: str | None = None,
    ) -> None:
        given = addresses or os.environ.get("TIDINGS_ADDR") or ADDRESS
        self._addresses = [_host(text) for text in (given.split(",") if isinstance(given, str) else given)]
        token = token or os.environ.get("TIDINGS_TOKEN", "")
        self._token = _files.checked_token(token.strip(), "the parameter token or TIDINGS_TOKEN")
        self._token_file = _files.TokenFile()
        self._timeout = timeout
        self._namespace = namespace or os.environ.get("TIDINGS_NAMESPACE")
        self._server_name = server_name or os.environ.get("TIDINGS_TLS_SERVER_NAME")
        self._ssl_context = ssl_context
        self._certificates = _tls.Certificates(ca_cert, client_cert, client_key)
        if ssl_context is None and any(is_tls for is_tls, _ in self._addresses):
            # Report unusable files now.
            self._certificates.context()
        self._turn = 0
        self._is_agent_known = False
        self._has_warned = False

    def publish(self, topic: str, type: str, key: str = "", payload: dict[str, Any] | None = None) -> int | None:
        """Publish an event, and wait until it is stored on disk.

        Returns the event's index on the timeline, or ``None`` if an agent has stored the event but cannot reach a
        server yet. Raises :exc:`Refused` or :exc:`Unavailable`.
        """
        return self.publish_all([{"Topic": topic, "Type": type, "Key": key, "Payload": payload}])

    def publish_all(self, events: Iterable[dict[str, Any]]) -> int | None:
        """Publish several events, which are recorded together under one index, or not at all."""
        namespace = {"Namespace": self._namespace} if self._namespace else {}
        complete = [{"Id": str(uuid.uuid4()), **namespace, **event} for event in events]
        body = json.dumps({"Events": complete}).encode()
        started = time.monotonic()
        deadline = started + self._timeout
        agents = len(self._addresses)
        delays = _Delays(agents)
        first_limit = max(min(self._timeout / agents, _ATTEMPT_TIME), _ATTEMPT_TIME_MIN)
        timeouts = 0
        while True:
            turn = self._turn
            limit = max(min(first_limit * 2 ** (timeouts // agents), deadline - time.monotonic()), 0.001)
            try:
                with self._send(turn, "POST", "/v1/events", limit, body) as response:
                    text = response.read()
                    if response.status in (200, 202):
                        index: int | None = json.loads(text).get("Index")
                        return index
                    code, problem = _error(response.status, text)
                    if response.status < 500 and response.status not in _TRANSIENT:
                        raise Refused(code, problem)
                    delays.note(response)
            except (OSError, http.client.HTTPException, ValueError) as error:
                timeouts += isinstance(error, socket.timeout)
                problem = _tls.explain(error)
            self._report(started, problem)
            self._leave(turn)
            delay = delays.next()
            if time.monotonic() + delay > deadline:
                raise Unavailable(f"no agent accepted the event within {self._timeout:g} s: {problem}")
            time.sleep(delay)

    def subscribe(
        self,
        topics: str | Iterable[str] = (),
        *,
        after: int | None = None,
        filter: str | None = None,
        namespace: str | None = None,
    ) -> Iterator[tuple[int, list[dict[str, Any]]]]:
        """Follow the timeline: yields the index and the events of each frame, and waits for new ones.

        The client reconnects after a lost connection, without missing or repeating an event. To continue after a
        restart of the program, store the index of the last processed frame and pass it as ``after``.

        :param topics: one or several topics such as ``"Backup"``, or ``"Backup:orders"`` for one key of the topic;
            default: all
        :param after: continue after this index; 0 is the beginning; default: only new events
        :param filter: an expression that the events must match, such as ``'Payload.size > 6'`` or
            ``'search("connection refused")'``
        :param namespace: namespace of the events, or ``"*"`` for all; default: that of the client

        Raises :exc:`Gone` if the timeline no longer contains the events after ``after``, :exc:`Refused` if a parameter
        is invalid, and :exc:`Error` if the client trusts none of the agents' certificates.
        """
        started = time.monotonic()
        selected = [topics] if isinstance(topics, str) else topics
        query: list[tuple[str, str]] = [("topic", topic) for topic in selected]
        query += [("progress", "true"), ("heartbeat", f"{_HEARTBEAT}s")]
        namespace = namespace or self._namespace
        query += [(name, text) for name, text in (("filter", filter), ("namespace", namespace)) if text]
        timeline = None
        untrusted = 0
        delays = _Delays(len(self._addresses))
        while True:
            if after is None:
                position = [("from", "now")]
            elif after == 0:
                position = [("from", "beginning")]
            else:
                position = [("index", str(after + 1)), ("strict", "true")]
            path = "/v1/event/stream?" + urlencode(query + position)
            turn = self._turn
            try:
                with self._send(turn, "GET", path, 2.5 * _HEARTBEAT) as response:
                    if response.status in (409, 410):
                        raise Gone(_error(response.status, response.read())[1])
                    if 400 <= response.status < 500 and response.status not in _TRANSIENT:
                        raise Refused(str(response.status), _error(response.status, response.read())[1])
                    received = response.getheader("X-Tidings-Timeline")
                    if timeline and received and received != timeline:
                        raise Gone(f"the agent has another timeline than before: {received}, not {timeline}")
                    timeline = received or timeline
                    if response.status == 200:
                        for frame in _frames(response):
                            delays = _Delays(len(self._addresses))
                            if frame["Events"]:
                                yield frame["Index"], frame["Events"]
                            after = frame["Index"]
                    else:
                        delays.note(response)
            except ssl.SSLCertVerificationError as error:
                untrusted += 1
                if timeline is None and untrusted >= len(self._addresses):
                    raise Error(_tls.explain(error)) from error
                self._report(started, _tls.explain(error))
            except (OSError, http.client.HTTPException, ValueError) as error:
                self._report(started, _tls.explain(error))
            self._leave(turn)
            time.sleep(delays.next())

    def _leave(self, turn: int) -> None:
        """Select the next agent after a failed attempt, unless another thread has done so already."""
        if self._turn == turn:
            self._turn = turn + 1

    def _report(self, started: float, problem: str) -> None:
        """Warn once if no agent has responded for a moment, because a call can retry for very long."""
        if self._is_agent_known or self._has_warned or time.monotonic() - started < _WARNING_DELAY:
            return
        self._has_warned = True
        address = self._addresses[self._turn % len(self._addresses)][1]
        _log.warning("no agent responds at %s: %s; still trying. TIDINGS_ADDR selects another one", address, problem)

    def _send(self, turn: int, method: str, path: str, timeout: float, body: bytes | None = None) -> _Response:
        is_tls, address = self._addresses[turn % len(self._addresses)]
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


class _Delays:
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


def _frames(lines: Iterable[bytes]) -> Iterator[dict[str, Any]]:
    for line in lines:
        # An incomplete line is the result of a lost connection. The agent sends it again.
        if line.endswith(b"\n"):
            frame = json.loads(line, parse_int=_parse_int)
            if "Index" in frame:
                yield frame


def _parse_int(digits: str) -> int | str:
    """Parse an integer. One that is too long for Python stays text, so that it does not end the subscription."""
    try:
        return int(digits)
    except ValueError:
        return digits


def _error(status: int, body: bytes) -> tuple[str, str]:
    """The code and the message of an error response, which is JSON or, from a proxy, plain text."""
    text = body.decode("utf-8", "replace").strip()
    try:
        error = json.loads(text)["Error"]
        return str(error["Code"]), str(error["Message"])
    except (ValueError, KeyError, TypeError):
        return str(status), text
