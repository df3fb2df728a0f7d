"""Receive logs over OTLP/HTTP, and decode them with the official classes of `opentelemetry-proto`.

The program prints its URL, and then each request as a line of JSON. Its arguments are the first responses, as JSON
objects with `status`, and optionally `message`, `rejected` and `retry_after`. It accepts all later requests.
"""

import json
import sys
import time
from http.server import BaseHTTPRequestHandler, HTTPServer
from typing import Any

from google.protobuf.wrappers_pb2 import StringValue
from opentelemetry.proto.collector.logs.v1.logs_service_pb2 import ExportLogsServiceRequest, ExportLogsServiceResponse

RESPONSES = [json.loads(argument) for argument in sys.argv[1:]]


def plain(value: Any) -> Any:
    kind = value.WhichOneof("value")
    if kind == "array_value":
        return [plain(item) for item in value.array_value.values]
    return getattr(value, kind)


def attributes(owner: Any) -> dict[str, Any]:
    found = {pair.key: plain(pair.value) for pair in owner.attributes}
    assert len(found) == len(owner.attributes), "a key is repeated"
    return found


def records(body: bytes) -> list[dict[str, Any]]:
    request = ExportLogsServiceRequest.FromString(body)
    request.DiscardUnknownFields()
    assert request.ByteSize() == len(body), "the request has unknown or redundant bytes"
    scopes = [(logs.resource, scope) for logs in request.resource_logs for scope in logs.scope_logs]
    assert all(scope.log_records for _, scope in scopes), "a scope has no records"
    return [
        {
            "resource": attributes(resource),
            "scope": scope.scope.name,
            "time": record.time_unix_nano,
            "observed_time": record.observed_time_unix_nano,
            "event_name": record.event_name,
            "attributes": attributes(record),
            "body": plain(record.body),
        }
        for resource, scope in scopes
        for record in scope.log_records
    ]


def response_body(response: dict[str, Any]) -> bytes:
    message = response.get("message", "")
    if response["status"] != 200:
        # google.rpc.Status has its message in field 2, and StringValue in field 1.
        return b"\x12" + StringValue(value=message).SerializeToString()[1:] if message else b""
    partial = {"rejected_log_records": response.get("rejected", 0), "error_message": message}
    return ExportLogsServiceResponse(partial_success=partial if message else None).SerializeToString()


class Receiver(BaseHTTPRequestHandler):
    def do_POST(self) -> None:
        body = self.rfile.read(int(self.headers["Content-Length"]))
        assert self.headers["Content-Type"] == "application/x-protobuf"
        headers = {name.lower(): value for name, value in self.headers.items()}
        request = {"path": self.path, "headers": headers, "at": time.monotonic(), "bytes": len(body)}
        print(json.dumps({**request, "records": records(body)}), flush=True)
        response = RESPONSES.pop(0) if RESPONSES else {"status": 200}
        body = response_body(response)
        self.send_response(response["status"])
        if "retry_after" in response:
            self.send_header("Retry-After", str(response["retry_after"]))
        self.send_header("Content-Type", "application/x-protobuf")
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)


def main() -> None:
    server = HTTPServer(("127.0.0.1", 0), Receiver)
    print(f"http://127.0.0.1:{server.server_port}", flush=True)
    server.serve_forever()


if __name__ == "__main__":
    main()
