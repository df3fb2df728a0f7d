"""Questions about the past, with a team's token at a real server and through a relay."""

from __future__ import annotations

import contextlib
import json
import os
import pathlib
import sys
import threading
import time
import unittest
import unittest.mock
import urllib.request
from datetime import date, datetime, timedelta, timezone
from http.server import BaseHTTPRequestHandler, HTTPServer
from typing import Any

sys.path.insert(0, str(pathlib.Path(__file__).parents[1] / "src"))

import tidings
from agent import TIMEOUT, Agent

TOKEN = "the-token-of-all-agents"


def utc(hour: int, minute: int) -> datetime:
    return datetime(2020, 6, 1, hour, minute, tzinfo=timezone.utc)


def backup(key: str, type: str, when: datetime, **payload: Any) -> dict[str, Any]:
    return {"Topic": "Backup", "Type": type, "Key": key, "Time": when.isoformat(), "Payload": payload}


def keys(events: Any) -> str:
    return "".join(event["Key"] for event in events)


class WithServerAndRelay(unittest.TestCase):
    @classmethod
    def setUpClass(cls) -> None:
        # Five and a half hours ahead of UTC.
        zone = unittest.mock.patch.dict(os.environ, TZ="Asia/Kolkata")
        zone.start()
        time.tzset()
        cls.addClassCleanup(time.tzset)
        cls.addClassCleanup(zone.stop)

        cls.server = Agent(token=TOKEN)
        cls.addClassCleanup(cls.server.clean_up)
        other = tidings.Client(cls.server.address(), TOKEN, TIMEOUT, namespace="other")
        other.publish_all([backup("x", "Failed", utc(11, 40), Severity="error")])
        relay = Agent(f'[relay]\nservers = ["{cls.server.address()}"]\n', TOKEN)
        cls.addClassCleanup(relay.clean_up)
        rule = {"Namespace": "team", "Permissions": ["read", "publish"]}
        cls.manage("PUT", "/v1/policies/team", {"Rules": [rule]})
        secret = cls.manage("POST", "/v1/tokens", {"Policies": ["team"]})["Secret"]
        cls.clients = [tidings.Client(it.address(), secret, TIMEOUT, namespace="team") for it in (cls.server, relay)]

        publish = cls.clients[0].publish_all
        publish(
            [backup("a", "Done", utc(10, 0), size=7), backup("b", "Failed", utc(11, 30), Severity="error", why="OOM")]
        )
        publish([backup("c", "Done", utc(11, 45), Severity="warning", why="chatroom")])
        # Published late.
        publish([backup("d", "Done", utc(10, 15), size=9)])
        publish([backup("e", "Done", datetime.now(timezone.utc), copies="7")])

    @classmethod
    def manage(cls, method: str, path: str, body: Any = None) -> Any:
        headers = {"Authorization": f"Bearer {TOKEN}", "Content-Type": "application/json"}
        data = None if body is None else json.dumps(body).encode()
        request = urllib.request.Request(f"http://{cls.server.address()}{path}", data, headers, method=method)
        with urllib.request.build_opener(urllib.request.ProxyHandler({})).open(request, timeout=TIMEOUT) as response:
            return json.load(response)

    def assert_refused(self, code: str, function: Any, *arguments: Any, **options: Any) -> None:
        with self.assertRaises(tidings.Refused) as refused:
            function(*arguments, **options)
        self.assertEqual(refused.exception.code, code, refused.exception)

    def test_history_returns_the_selected_events(self) -> None:
        for client in self.clients:
            for options, expected in (
                ({"namespace": "*"}, "abcde"),
                ({"newest_first": True}, "edcba"),
                ({"limit": 1}, "a"),
                ({"limit": 0}, ""),
                ({"limit": 4, "newest_first": True}, "edcb"),
                ({"since": utc(10, 15), "until": utc(11, 45)}, "bd"),
                ({"since": datetime(2020, 6, 1, 17, 0), "until": date(2020, 6, 2)}, "bc"),
                ({"since": "2020-06-01 15:45", "until": "17:15"}, "bd"),
                ({"since": "2h"}, "e"),
                ({"until": timedelta(hours=2)}, "abcd"),
                ({"severity": "warning"}, "bc"),
                ({"search": "OOM"}, "bc"),
                ({"search": "word:OOM"}, "b"),
                ({"filter": "Payload.size > 7"}, "d"),
            ):
                history = client.history("Backup", **options)
                self.assertEqual((keys(history), history.notice), (expected, None), options)
            [event] = client.history(["Backup:b"], summaries=True)
            self.assertEqual((event["Summary"]["Severity"], event["Summary"]["Subject"]), ("error", "b"))
            self.assert_refused("time_invalid", list, client.history(since="soon"))
            self.assert_refused("permission_denied", list, client.history(namespace="other"))

    def test_filter_that_cannot_be_evaluated_gets_a_notice(self) -> None:
        for client in self.clients:
            history = client.history("Backup", filter="Payload.copies > 6")
            self.assertEqual(keys(history), "")
            self.assertIn("copies", history.notice)
            self.assertEqual(
                client.count("Backup", filter="Payload.copies > 6"), tidings.Count(0, [], 0, history.notice)
            )

    def test_count_groups_by_fields_and_local_hours(self) -> None:
        for client in self.clients:
            self.assertEqual(client.count("Backup", namespace="*").total, 5)
            count = client.count("Backup", until="2h", by="type", step=timedelta(hours=1), top=1)
            steps = [tidings.Step(utc(9, 30), 2), tidings.Step(utc(11, 30), 1)]
            self.assertEqual(count, tidings.Count(4, [tidings.Group(("Done",), 3, steps)], 1, None))
            count = client.count("Backup", by=["severity", "Payload.size"], severity="error")
            self.assertEqual(count.groups, [tidings.Group(("error", None), 1, [])])

    def test_long_answers_are_continued_and_end_where_they_began(self) -> None:
        # More than a page, and more values than a server collects for one response. True equals 1 in Python.
        for frame in range(6):
            values = [True, 1, 1, *(f"{frame} {at} {'.' * 1000}" for at in range(900))]
            events = [backup("", "Done", utc(frame, 0), value=value) for value in values]
            self.clients[0].publish_all({**event, "Topic": "Long"} for event in events)
        for client in self.clients:
            progress: list[float] = []
            count = client.count("Long", by="Payload.value", step="1d", top=2, on_progress=progress.append)
            self.assertEqual((count.total, count.other), (5418, 5400))
            self.assertEqual(json.dumps([(it.values, it.count) for it in count.groups]), "[[[1], 12], [[true], 6]]")
            self.assertEqual([step.count for step in count.groups[0].steps], [12])
            self.assertTrue(progress and all(0 < done < 1 for done in progress), progress)
        newest_first = [event["Id"] for event in self.clients[1].history("Long", newest_first=True)]
        history = self.clients[1].history("Long")
        first = next(history)
        self.clients[0].publish("Long", "Later")
        self.assertEqual([event["Id"] for event in (first, *history)], newest_first[::-1])
        self.assertEqual(len(set(newest_first)), 5418)

    def test_versions_are_compared_and_read_at_a_moment(self) -> None:
        path = "/v1/state/Service/{}?namespace=team"
        self.manage("PUT", path.format("db"), {"port": 5432})
        first = self.manage("PUT", path.format("web/1"), {"port": 80, "old": True})["Index"]
        between = datetime.now(timezone.utc)
        time.sleep(0.01)
        second = self.manage("PUT", path.format("web/1"), {"port": 81})["Index"]
        self.manage("DELETE", path.format("db"))
        for client in self.clients:
            diff = client.diff("Service", "web/1")
            self.assertEqual((diff.from_.index, diff.to.index), (first, second))
            expected = [tidings.Change("old", "removed", True, None), tidings.Change("port", "changed", 80, 81)]
            self.assertCountEqual(diff.changes, expected)
            self.assertEqual(client.diff("Service", "web/1", from_=between, to=second), diff)
            self.assertTrue(client.diff("Service", "db").to.is_deleted)
            self.assert_refused("no_object", client.diff, "Service", "none")

            for at, port in ((first, 80), (between, 80), (second, 81), (None, 81)):
                self.assertEqual(client.state_get("Service", "web/1", at=at)["Payload"]["port"], port)
            self.assertIsNone(client.state_get("Service", "web/1", at=first - 1))
            self.assertIsNone(client.state_get("Service", "db"))
            entries = list(client.state_list("Service", at=between, per_page=1, summaries=True))
            self.assertEqual(
                [(it["Summary"]["Subject"], it["Payload"]["port"]) for it in entries], [("db", 5432), ("web/1", 80)]
            )
            self.assertEqual(keys(client.state_list("Service")), "web/1")
            self.assert_refused("index_ahead", client.state_get, "Service", "db", at=second + 1_000_000)

    def test_stream_has_severity_and_summaries(self) -> None:
        for client in self.clients:
            with contextlib.closing(client.subscribe("Backup", after=0, severity="error", summaries=True)) as frames:
                _, [event] = next(frames)
            self.assertEqual((event["Key"], event["Summary"]["Severity"]), ("b", "error"))


class WithScriptedAgent(unittest.TestCase):
    def client(self, *responses: tuple[int, Any, dict[str, str]]) -> tidings.Client:
        """A client of an agent that sends these responses: status, body and headers."""
        remaining = list(responses)

        class Handler(BaseHTTPRequestHandler):
            def do_GET(self) -> None:
                status, body, headers = remaining.pop(0)
                self.send_response_only(status)
                for name, value in headers.items():
                    self.send_header(name, value)
                self.end_headers()
                self.wfile.write(json.dumps(body).encode() + b"\n")

        server = HTTPServer(("127.0.0.1", 0), Handler)
        threading.Thread(target=server.serve_forever, args=(0.01,), daemon=True).start()
        self.addCleanup(server.server_close)
        self.addCleanup(server.shutdown)
        return tidings.Client(f"127.0.0.1:{server.server_port}", timeout=TIMEOUT)

    def test_agent_of_an_earlier_version_is_reported(self) -> None:
        def error(code: str) -> Any:
            return {"Error": {"Code": code, "Message": ""}}

        for ask, status, body in (
            (lambda it: list(it.history()), 200, {"Oldest": 1, "Newest": 1, "From": 1, "To": 1, "Frames": []}),
            (lambda it: it.count(), 404, error("no_such_path")),
            (lambda it: it.diff("T", "k"), 404, error("no_such_path")),
            (lambda it: it.state_get("T", "k", at=1), 200, {"Key": "k"}),
            (lambda it: it.state_get("T", "k", at=1), 404, error("no_entry")),
            (lambda it: it.state_get("T", "k", summaries=True), 200, {"Key": "k"}),
            (lambda it: list(it.state_list("T", at="2h")), 200, []),
            (lambda it: next(it.subscribe(severity="error")), 200, {}),
            (lambda it: next(it.subscribe(summaries=True)), 200, {}),
        ):
            with self.assertRaises(tidings.Refused) as refused:
                ask(self.client((status, body, {})))
            self.assertEqual(refused.exception.code, "server_too_old")

    def test_history_that_changes_between_pages_is_reported(self) -> None:
        page = {"Oldest": 1, "Newest": 9, "From": 1, "To": 3, "More": True, "Frames": []}
        for change, timeline, error in (
            ({"Oldest": 5}, "a", tidings.Gone),
            ({}, "b", tidings.Gone),
            ({"Newest": 8}, "a", tidings.Unavailable),
        ):
            second = (200, {**page, "More": False, **change}, {"X-Tidings-Timeline": timeline})
            with self.assertRaises(error):
                list(self.client((200, page, {"X-Tidings-Timeline": "a"}), second).history())

    def test_list_reports_entries_that_have_left_the_history(self) -> None:
        unknown: list[int] = []
        client = self.client((200, [{"Key": "k"}], {"X-Tidings-At": "4", "X-Tidings-Unknown": "2"}))
        self.assertEqual((keys(client.state_list("T", at=4, on_unknown=unknown.append)), unknown), ("k", [2]))
