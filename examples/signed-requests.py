"""Publishes and follows events as an application, which signs each request with its secret.

    tidings app add dashboard --role write      # prints the secret
    SERVER=127.0.0.1:7480 SECRET=... python3 signed-requests.py

Applications only take effect on agents that require a token. The claim `iss` is the application, and `qsh` a digest of
the request. `iat` and `exp` are at most an hour apart, and clocks can differ by a minute.
"""

import hashlib
import os
import time

import jwt  # pip install pyjwt
import requests
from websocket import create_connection  # pip install websocket-client

SERVER = os.environ.get("SERVER", "127.0.0.1:7480")


def authorization(method: str, path: str, query: str = "", body: str = "") -> str:
    """Return the Authorization header for exactly this request."""
    parts = [method, path, "&".join(sorted(query.split("&"))), body]
    qsh = hashlib.sha256("\n".join(part for part in parts if part).encode()).hexdigest()
    now = int(time.time())
    claims = {"iss": "dashboard", "iat": now, "exp": now + 300, "qsh": qsh}
    return "Bearer " + jwt.encode(claims, os.environ["SECRET"], algorithm="HS256")


event = '{"Topic":"Deploy","Type":"DeployDone","Key":"web"}'
headers = {"Authorization": authorization("POST", "/v1/events", body=event), "Content-Type": "application/json"}
print(requests.post(f"http://{SERVER}/v1/events", data=event, headers=headers).json())

query = "topic=Deploy&from=beginning"
headers = {"Authorization": authorization("GET", "/v1/events", query)}
ws = create_connection(f"ws://{SERVER}/v1/events?{query}", header=headers)
print(ws.recv())
