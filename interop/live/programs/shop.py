"""A small shop, whose argument selects a role: api, worker, migrate or report. The file VERSION selects its bugs."""

import json
import logging
import os
import signal
import sys
import time
from datetime import date
from http.server import BaseHTTPRequestHandler, HTTPServer
from importlib import import_module
from pathlib import Path
from typing import Any

VERSION = (Path(__file__).parent / "VERSION").read_text().strip()
log = logging.getLogger("shop")


def query(statement: str) -> None:
    if host := os.environ.get("DB_HOST"):
        options = {"host": host, "port": os.environ.get("DB_PORT", "5432"), "password": os.environ["DB_PASSWORD"]}
        connection = import_module("psycopg2").connect(user="shop", dbname="postgres", connect_timeout=3, **options)
        with connection:
            connection.cursor().execute(statement)
        connection.close()


def cache() -> Any:
    url = os.environ.get("REDIS_URL")
    return url and import_module("redis").Redis.from_url(url, socket_timeout=3, socket_connect_timeout=3)


class Api(BaseHTTPRequestHandler):
    def do_GET(self) -> None:
        try:
            status = self.status()
        except Exception as error:
            log.error("GET %s failed: %r", self.path, error)
            status = 500
        self.send_response(status)
        self.end_headers()
        self.wfile.write(json.dumps({"version": VERSION}).encode())

    def status(self) -> int:
        if self.path == "/ready":
            if VERSION == "2.3.0":
                raise LookupError("no price list for the currency EUR")
            query("SELECT 1")
            if client := cache():
                client.ping()
        return 200 if self.path in ("/ready", "/live") else 404

    def log_message(self, *_: object) -> None:
        pass


def api() -> None:
    if VERSION == "2.1.0":
        log.info("the tax rate is %s", os.environ["TAX_RATE"])
    if VERSION == "2.4.0":
        # It takes itself for a daemon, and its parent process ends.
        return
    catalogue = b"x" * (int(os.environ.get("CATALOGUE_MB", "0")) << 20)
    time.sleep(int(os.environ.get("WARMUP_SECONDS", "1")))
    query("SELECT 1")
    log.info("listening, with a catalogue of %d bytes", len(catalogue))
    HTTPServer(("", int(os.environ.get("PORT", "8080"))), Api).serve_forever()


def worker() -> None:
    client, orders = cache(), []
    batch_size = int(os.environ.get("BATCH_SIZE", "50"))
    log.info("waiting for batches of %d orders", batch_size)
    while True:
        query("SELECT 1")
        if client:
            client.set("worker:seen", time.time())
            # A leak: it keeps every order.
            orders.append(b"x" * int(client.get("order-bytes") or 0))
        if log.isEnabledFor(logging.DEBUG):
            with open("/tmp/trace.log", "a") as trace:
                trace.write("trace\n" * 1_000_000)
        time.sleep(4)


def migrate() -> None:
    query("CREATE TABLE IF NOT EXISTS orders AS SELECT 1 AS id")
    if VERSION == "2.2.0":
        query("ALTER TABLE orders ADD COLUMN currency text NOT NULL")


def report() -> None:
    log.info("reporting the orders since %s", date.fromisoformat(os.environ.get("REPORT_SINCE", "2026-01-01")))


if __name__ == "__main__":
    logging.basicConfig(level=os.environ.get("LOG_LEVEL", "info").upper(), format="%(levelname)s %(message)s")
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(0))
    log.info("shop %s starts as %s", VERSION, sys.argv[1])
    {"api": api, "worker": worker, "migrate": migrate, "report": report}[sys.argv[1]]()
