"""Publishes and follows events through the HTTP API of any agent."""

from __future__ import annotations

import http.client
import json
import os
import ssl
import time
import uuid
from collections.abc import Iterable, Iterator, Sequence
from typing import Any
from urllib.parse import urlencode

from . import _tls
from ._agents import TRANSIENT, Agents, Delays, parse_error, parse_json
from ._errors import Error, Gone, Refused, too_old
from ._past import Past
from ._records import Severity

#: Interval in seconds at which the agent writes to a stream without events. After two and a half intervals of silence,
#: the client connects to another agent.
_HEARTBEAT = 10


class Client(Past):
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
        certificates = _tls.Certificates(ca_cert, client_cert, client_key)
        self._agents = Agents(addresses, token, timeout, certificates, server_name, ssl_context)
        self._namespace = namespace or os.environ.get("TIDINGS_NAMESPACE")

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
        index: int | None = self._agents.call("/v1/events", body).value().get("Index")
        return index

    def subscribe(
        self,
        topics: str | Iterable[str] = (),
        *,
        after: int | None = None,
        filter: str | None = None,
        namespace: str | None = None,
        severity: Severity | None = None,
        summaries: bool = False,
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
        :param severity: only events of this severity or a higher one
        :param summaries: each event gets a ``"Summary"``: see :class:`Summary`

        Raises :exc:`Gone` if the timeline no longer contains the events after ``after``, :exc:`Refused` if a parameter
        is invalid or an object of the archive is missing or damaged, and :exc:`Error` if the client trusts none of the
        agents' certificates.
        """
        started = time.monotonic()
        selected = [topics] if isinstance(topics, str) else topics
        query: list[tuple[str, str]] = [("topic", topic) for topic in selected]
        query += [("progress", "true"), ("heartbeat", f"{_HEARTBEAT}s")]
        namespace = namespace or self._namespace
        query += [(name, text) for name, text in (("filter", filter), ("namespace", namespace)) if text]
        if severity and severity != "info":
            query.append(("severity", severity))
        if summaries:
            query.append(("summary", "true"))
        timeline = None
        untrusted = 0
        delays = Delays(len(self._agents.addresses))
        while True:
            if after is None:
                position = [("from", "now")]
            elif after == 0:
                position = [("from", "beginning")]
            else:
                position = [("index", str(after + 1)), ("strict", "true")]
            path = "/v1/event/stream?" + urlencode(query + position)
            turn = self._agents.turn
            try:
                with self._agents.send(turn, "GET", path, 2.5 * _HEARTBEAT) as response:
                    if response.status in (409, 410):
                        raise Gone(parse_error(response.status, response.read())[1])
                    if 400 <= response.status < 500 and response.status not in TRANSIENT:
                        raise Refused(str(response.status), parse_error(response.status, response.read())[1])
                    received = response.getheader("X-Tidings-Timeline")
                    if timeline and received and received != timeline:
                        raise Gone(f"the agent has another timeline than before: {received}, not {timeline}")
                    timeline = received or timeline
                    if response.status == 200:
                        _check_applied(query, response)
                        for frame in _frames(response):
                            # The last line of an agent that cannot read its archive.
                            if "Error" in frame:
                                self._agents.check_archive(frame["Error"]["Code"], frame["Error"]["Message"])
                                break
                            # A stream that fails again at the same position also begins with a progress line.
                            if frame["Index"] != after:
                                delays = Delays(len(self._agents.addresses))
                            if frame["Events"]:
                                yield frame["Index"], frame["Events"]
                            after = frame["Index"]
                    else:
                        delays.note(response)
                        self._agents.check_archive(*parse_error(response.status, response.read()))
            except ssl.SSLCertVerificationError as error:
                untrusted += 1
                if timeline is None and untrusted >= len(self._agents.addresses):
                    raise Error(_tls.explain(error)) from error
                self._agents.report(started, _tls.explain(error))
            except (OSError, http.client.HTTPException, ValueError) as error:
                self._agents.report(started, _tls.explain(error))
            self._agents.leave(turn)
            time.sleep(delays.next())


def _check_applied(query: list[tuple[str, str]], response: http.client.HTTPResponse) -> None:
    """An agent confirms these parameters in headers. One of an earlier version ignores them."""
    for name, _ in query:
        if name in ("severity", "summary") and not response.getheader(f"X-Tidings-{name}"):
            raise too_old(f"apply {name} to a stream")


def _frames(lines: Iterable[bytes]) -> Iterator[dict[str, Any]]:
    for line in lines:
        # An incomplete line is the result of a lost connection. The agent sends it again.
        if line.endswith(b"\n"):
            frame = parse_json(line)
            if "Index" in frame or "Error" in frame:
                yield frame
