"""The Python library, for the tests that all clients share: see README.md."""

import json
import sys

import tidings

verb, topic = sys.argv[1:]
if verb in ("publish", "emit"):
    for line in sys.stdin:
        getattr(tidings, verb)(topic, "Told", line.strip())
        print(line.strip(), flush=True)
else:
    for index, events in tidings.subscribe(topic, after={"follow": 0, "follow-new": None}[verb]):
        print(json.dumps({"Index": index, "Events": events}), flush=True)
