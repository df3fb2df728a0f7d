"""Tests with a real agent. TIDINGS_BIN is the path of its program."""

import contextlib
import itertools
import os
import pathlib
import signal
import socket
import ssl
import subprocess
import sys
import tempfile
import threading
import time
import unittest
import unittest.mock
from http.server import BaseHTTPRequestHandler, HTTPServer

sys.path.insert(0, str(pathlib.Path(__file__).parents[1] / "src"))

import tidings
from agent import TIMEOUT, Agent


class WithAgent(unittest.TestCase):
    def setUp(self) -> None:
        self.agent = Agent()
        self.addCleanup(self.agent.clean_up)
        self.emitter = tidings.Emitter(self.agent.socket, timeout=TIMEOUT)
        self.addCleanup(self.emitter.close)

    def test_valid_events_are_stored_and_others_rejected(self) -> None:
        self.assertEqual(self.emitter.emit("Test", "Told", "k", {"a": "ä\n"}), 1)
        self.assertEqual(self.emitter.gf_event(2, name="gv1", bricks=" vm:/b1"), 2)
        with self.assertRaises(tidings.Refused) as refused:
            self.emitter.emit("Te:st", "Told")
        self.assertEqual(refused.exception.code, "field_text")
        many = ({"Topic": "Test", "Type": "Many", "Key": str(at)} for at in range(1000))
        self.assertEqual(self.emitter.emit_all(many), list(range(3, 1003)))

    def test_socket_of_a_development_server_is_found(self) -> None:
        (self.agent.folder / "tidings").symlink_to(self.agent.folder)
        variables = {"XDG_RUNTIME_DIR": str(self.agent.folder), "TIDINGS_SOCKET": ""}
        default = unittest.mock.patch.object(sys.modules["tidings._emitter"], "SOCKET", "/tmp/no-such-socket")
        with default, unittest.mock.patch.dict(os.environ, variables), tidings.Emitter(timeout=TIMEOUT) as emitter:
            self.assertEqual(emitter.emit("Test", "Told"), 1)
            self.assertEqual(emitter.path, str(self.agent.folder / "tidings/events.sock"))

    def test_socket_in_the_temporary_directory_is_found_but_not_through_a_link(self) -> None:
        private = self.agent.folder / f"tidings-{os.geteuid()}"
        variables = {"TMPDIR": str(self.agent.folder), "XDG_RUNTIME_DIR": "", "TIDINGS_SOCKET": ""}
        default = unittest.mock.patch.object(sys.modules["tidings._emitter"], "SOCKET", "/tmp/no-such-socket")
        with default, unittest.mock.patch.dict(os.environ, variables), tidings.Emitter(timeout=TIMEOUT) as emitter:
            private.symlink_to(self.agent.folder)
            self.assertEqual(emitter.path, "/tmp/no-such-socket")
            private.unlink()
            private.mkdir()
            (private / "events.sock").symlink_to(self.agent.socket)
            self.assertEqual(emitter.emit("Test", "Told"), 1)

    def test_killed_agent_records_each_event_once(self) -> None:
        def publish() -> None:
            for _ in range(200):
                self.emitter.emit("Test", "Told")

        threads = [threading.Thread(target=publish) for _ in range(4)]
        self.emitter.emit("Test", "First")
        for thread in threads:
            thread.start()
        self.agent.stop()
        self.agent.start()
        for thread in threads:
            thread.join()
        self.assertEqual(self.emitter.emit("Test", "Last"), 802)

    def test_forked_child_opens_its_own_connection(self) -> None:
        self.emitter.emit("Test", "Parent")
        child = os.fork()
        if child == 0:
            os._exit(0 if self.emitter.emit("Test", "Child") == 2 else 1)
        self.assertEqual(os.waitpid(child, 0)[1], 0)
        self.assertEqual(self.emitter.emit("Test", "Parent"), 3)

    def test_subscription_continues_after_restart(self) -> None:
        client = tidings.Client(self.agent.address(), timeout=TIMEOUT)
        self.assertEqual(client.publish("Test", "T", "a"), 1)
        self.assertEqual(client.publish_all([{"Topic": "Test", "Type": "T", "Key": key} for key in "bc"]), 2)
        frames = client.subscribe("Test", after=1)
        index, events = next(frames)
        self.assertEqual((index, [event["Key"] for event in events]), (2, ["b", "c"]))
        self.agent.stop(signal.SIGTERM)
        self.agent.start()
        # The agent gets another port when it restarts.
        client._agents.addresses = [(False, self.agent.address())]
        client.publish("Other", "T")
        client.publish("Test", "T", "d")
        self.assertEqual(next(frames)[0], 4)
        with self.assertRaises(tidings.Gone):
            next(client.subscribe(after=70))
        with self.assertRaises(tidings.Refused):
            next(client.subscribe(filter="(("))
        with self.assertRaises(tidings.Refused):
            client.publish("Te:st", "T")

    def test_client_publishes_to_and_follows_its_namespace(self) -> None:
        with unittest.mock.patch.dict(os.environ, TIDINGS_NAMESPACE="ops"):
            ops = tidings.Client(self.agent.address(), timeout=TIMEOUT)
        dev = tidings.Client(self.agent.address(), timeout=TIMEOUT, namespace="dev")
        ops.publish_all([{"Topic": "Test", "Type": "T"}, {"Topic": "Test", "Type": "T", "Namespace": "dev"}])
        for client, options, expected in (
            (ops, {}, ["ops"]),
            (dev, {}, ["dev"]),
            (ops, {"namespace": "*"}, ["ops", "dev"]),
        ):
            _, events = next(client.subscribe(["Test"], after=0, **options))
            self.assertEqual([event["Namespace"] for event in events], expected)


class WithoutAgent(unittest.TestCase):
    def test_frame_with_a_very_long_number_is_read(self) -> None:
        # Python's int() rejects texts of more than 4,300 digits.
        digits = "9" * 5000
        line = f'{{"Index":1,"Events":[{{"Payload":{{"a":{digits},"b":7}}}}]}}\n'
        [frame] = tidings._http._frames([line.encode()])
        self.assertEqual(frame["Events"][0]["Payload"], {"a": digits, "b": 7})

    def test_unavailable_archive_is_retried_with_a_warning_and_damaged_one_is_refused(self) -> None:
        unavailable = b'{"Error":{"Code":"archive_unavailable","Message":"cannot read 1.zst"}}\n'
        damaged = b'{"Error":{"Code":"archive_damaged","Message":"1.zst is missing"}}\n'
        progress = b'{"Index":3,"Events":[]}\n'
        responses = []

        class Scripted(BaseHTTPRequestHandler):
            def do_GET(self) -> None:
                status, body = responses.pop(0)
                self.send_response_only(status)
                self.end_headers()
                self.wfile.write(body)

        server = HTTPServer(("127.0.0.1", 0), Scripted)
        self.addCleanup(server.server_close)
        threading.Thread(target=server.serve_forever, daemon=True).start()
        self.addCleanup(server.shutdown)
        lines = [(200, progress + unavailable)] * 2 + [(200, progress + damaged)]
        statuses = [(503, unavailable)] * 2 + [(500, damaged)]
        for name, script, read in (
            ("last line", lines, lambda client: next(client.subscribe(after=3))),
            ("opening", statuses, lambda client: next(client.subscribe(after=3))),
            ("question", statuses, lambda client: list(client.history())),
        ):
            with self.subTest(name), contextlib.ExitStack() as contexts:
                responses[:] = script
                patch = unittest.mock.patch.object
                contexts.enter_context(patch(tidings._agents, "_ARCHIVE_WARNING_INTERVAL", float("inf")))
                # A third delay fails the test.
                sleep = contexts.enter_context(patch(time, "sleep", side_effect=[None, None, AssertionError]))
                with self.assertLogs("tidings") as logs, self.assertRaisesRegex(tidings.Refused, "1.zst") as refused:
                    read(tidings.Client(f"127.0.0.1:{server.server_port}", timeout=TIMEOUT))
                self.assertEqual(refused.exception.code, "archive_damaged")
                [warning] = logs.output
                self.assertIn("cannot read 1.zst", warning)
                first, second = (call.args[0] for call in sleep.call_args_list)
                self.assertLess(first, second)

    def test_error_names_the_unreachable_socket(self) -> None:
        unreachable = self.assertRaisesRegex(tidings.Unavailable, "no-such-socket.*TIDINGS_SOCKET")
        with self.assertLogs("tidings", "WARNING") as logs, unreachable:
            tidings.Emitter("/tmp/no-such-socket", timeout=1.0).emit("Test", "T")
        self.assertIn("TIDINGS_SOCKET", logs.output[0])
        with self.assertRaises(tidings.Error):
            tidings.Client("ftp://a:1")

    def test_subscription_without_agent_warns_and_retries(self) -> None:
        with contextlib.ExitStack() as contexts:
            # The port stays bound, so that no other program can listen there.
            unused = contexts.enter_context(socket.socket())
            unused.bind(("127.0.0.1", 0))
            address = f"127.0.0.1:{unused.getsockname()[1]}"
            contexts.enter_context(unittest.mock.patch.object(tidings._agents, "_WARNING_DELAY", 0.0))
            contexts.enter_context(unittest.mock.patch.object(time, "sleep", side_effect=[None, KeyboardInterrupt]))
            logs = contexts.enter_context(self.assertLogs("tidings"))
            contexts.enter_context(self.assertRaises(KeyboardInterrupt))
            next(tidings.Client(address).subscribe("Test"))
        [warning] = logs.output
        self.assertIn(address, warning)
        self.assertIn("TIDINGS_ADDR", warning)

    def test_https_agent_needs_a_trusted_certificate(self) -> None:
        class Agent(BaseHTTPRequestHandler):
            def do_POST(self) -> None:
                self.rfile.read(int(self.headers["Content-Length"]))
                self.send_response_only(200 if self.headers["Authorization"] == "Bearer hush" else 403)
                self.end_headers()
                self.wfile.write(b'{"Index":7}')

            def log_message(self, *_: object) -> None:
                pass

        contexts = contextlib.ExitStack()
        self.addCleanup(contexts.close)
        folder = pathlib.Path(contexts.enter_context(tempfile.TemporaryDirectory()))
        command = [os.environ["TIDINGS_BIN"], "tls", "init", "--dir", folder, "--server", "s1"]
        subprocess.run(command, check=True, stdout=subprocess.DEVNULL)
        server = contexts.enter_context(HTTPServer(("127.0.0.1", 0), Agent))
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        context.load_cert_chain(folder / "s1/cert.pem", folder / "s1/key.pem")
        server.socket = context.wrap_socket(server.socket, server_side=True)
        threading.Thread(target=server.serve_forever, daemon=True).start()
        self.addCleanup(server.shutdown)
        (folder / "token").write_text("hush\n")
        variables = {"TIDINGS_ADDR": f"https://127.0.0.1:{server.server_port}", "TIDINGS_TOKEN_FILE": folder / "token"}
        contexts.enter_context(unittest.mock.patch.dict(os.environ, {name: str(it) for name, it in variables.items()}))
        # Each call makes one attempt, with enough time for a handshake on a busy machine.
        contexts.enter_context(unittest.mock.patch.object(tidings._agents, "_RETRY_DELAY", 2 * TIMEOUT))

        with self.assertRaisesRegex(tidings.Unavailable, "set TIDINGS_CACERT"):
            tidings.Client().publish("Test", "T")
        with self.assertRaisesRegex(tidings.Error, "set TIDINGS_CACERT"):
            next(tidings.subscribe())
        os.environ["TIDINGS_CACERT"] = str(folder / "ca.pem")
        self.assertEqual(tidings.publish("Test", "T"), 7)
        self.assertEqual(tidings.Client(server_name="s1").publish("Test", "T"), 7)
        with self.assertRaisesRegex(tidings.Unavailable, "set TIDINGS_TLS_SERVER_NAME"):
            tidings.Client(server_name="other.example").publish("Test", "T")
        with self.assertRaisesRegex(tidings.Error, "no-such-file"):
            tidings.Client(ca_cert="no-such-file")

    def test_last_short_attempt_does_not_hide_the_cause(self) -> None:
        failures = itertools.chain([ConnectionRefusedError("refused")], itertools.repeat(socket.timeout("timed out")))
        send = unittest.mock.patch.object(tidings._agents.Agents, "send", side_effect=failures)
        with send, self.assertRaisesRegex(tidings.Unavailable, "refused"):
            tidings.Client("127.0.0.1:1", timeout=0.3).publish("Test", "T")

    def test_publish_waits_as_long_as_the_agent_asks(self) -> None:
        date = {"Date": "Sun, 06 Nov 1994 08:49:36 GMT", "Retry-After": "Sun, 06 Nov 1994 08:49:37 GMT"}
        responses = [(429, {"Retry-After": "1"}), (503, date), (200, {})]

        class Busy(BaseHTTPRequestHandler):
            def do_POST(self) -> None:
                self.rfile.read(int(self.headers["Content-Length"]))
                status, headers = responses.pop(0)
                self.send_response_only(status)
                for name, value in headers.items():
                    self.send_header(name, value)
                self.end_headers()
                self.wfile.write(b'{"Index":7}' if status == 200 else b"busy")

            def log_message(self, *_: object) -> None:
                pass

        with HTTPServer(("127.0.0.1", 0), Busy) as server:
            threading.Thread(target=server.serve_forever, daemon=True).start()
            began = time.monotonic()
            client = tidings.Client(f"http://127.0.0.1:{server.server_port}", timeout=TIMEOUT)
            self.assertEqual(client.publish("Test", "T"), 7)
            self.assertGreaterEqual(time.monotonic() - began, 2)
            server.shutdown()


if __name__ == "__main__":
    unittest.main()
