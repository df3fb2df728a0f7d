"""Serve chDB, the current engine of ClickHouse as a library, like ClickHouse's HTTP interface.

The argument is the directory for the data. The program prints its address on standard error. After `POST /disconnect`
or `POST /hang`, it stores the next insert, but does not respond to it.
"""

import sys
import threading
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from urllib.parse import parse_qsl, urlsplit

from chdb.session import Session

SESSION = Session(sys.argv[1])
LOCK = threading.Lock()
FAULTS: list[str] = []


class Handler(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"

    def do_POST(self) -> None:
        body = self.rfile.read(int(self.headers.get("Content-Length", 0))).decode()
        if self.path in ("/disconnect", "/hang"):
            FAULTS.append(self.path)
            return self.respond(200, b"")
        settings = dict(parse_qsl(urlsplit(self.path).query))
        query = settings.pop("query", "")
        if settings:
            clause = ", ".join(f"{name} = '{value}'" for name, value in settings.items())
            query = query.replace(" FORMAT ", f" SETTINGS {clause} FORMAT ")
        try:
            with LOCK:
                result = SESSION.query(f"{query}\n{body}", "TabSeparated").bytes()
        except Exception as error:
            return self.respond(500, str(error).encode())
        if not (query.startswith("INSERT") and FAULTS):
            return self.respond(200, result)
        self.close_connection = True
        if FAULTS.pop(0) == "/hang":
            # Returns when the client closes the connection.
            self.rfile.read()

    do_GET = do_POST

    def respond(self, status: int, body: bytes) -> None:
        self.send_response(status)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)


def main() -> None:
    server = ThreadingHTTPServer(("127.0.0.1", 0), Handler)
    print(f"Listening http://127.0.0.1:{server.server_port}", file=sys.stderr, flush=True)
    server.serve_forever()


if __name__ == "__main__":
    main()
