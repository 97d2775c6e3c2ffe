"""A worker of a named consumer, over the HTTP API. It charges orders such as {"order": 17}.

Run it on several hosts: one worker is active, and the others stand by. The cluster keeps the
position, so the worker needs no file. After a crash, the last batch comes again.
"""

import json
import os
import signal
import sys
import time
from http.client import HTTPException
from pathlib import Path
from typing import Any
from urllib.error import HTTPError
from urllib.parse import urlencode
from urllib.request import ProxyHandler, Request, build_opener

API = os.environ.get("API_URL", "http://127.0.0.1:7080")
TOKEN = Path(os.environ.get("API_TOKEN_FILE", "api.token")).read_text().strip()
QUERY = {
    "consumer": os.environ.get("CONSUMER", "billing"),
    "topic": os.environ.get("TOPIC", "orders"),
    # This must cover the handling of a batch. After a crash, the next worker waits for as long.
    "lease": os.environ.get("LEASE", "1min"),
    # A stop waits for the current read.
    "timeout": "2s",
}
# Ignores `http_proxy`, because a proxy would see the token.
DIRECT = build_opener(ProxyHandler({}))


def handle(item: Any) -> None:
    """An item can come twice, so a real handler would make the order's number a unique key."""
    if item["event"] == "gap":
        print("orders are lost:", json.dumps(item), file=sys.stderr)
    else:
        print("charged order", json.loads(item["text"])["order"], flush=True)


def read(cursor: Any, **options: str) -> Any:
    """Acknowledges the items before `cursor`. Returns the next batch, or None to try again."""
    url = f"{API}/v1/reads?{urlencode(QUERY | options)}"
    request = Request(url, json.dumps(cursor).encode(), {"Authorization": f"Bearer {TOKEN}"})
    try:
        with DIRECT.open(request, timeout=10) as response:
            return json.load(response)
    except (OSError, HTTPException) as error:
        # Repeating a request does not mend a wrong token, or other topics than the consumer's.
        if isinstance(error, HTTPError) and error.code < 500 and error.code != 408:
            sys.exit(f"{error}: {error.read().decode()}")
        print("waiting for the node:", error, file=sys.stderr)
        time.sleep(1)
        return None


def stop(*_: object) -> None:
    global is_stopping
    is_stopping = True


is_stopping = False
signal.signal(signal.SIGTERM, stop)
signal.signal(signal.SIGINT, stop)

cursor = None
while not is_stopping:
    if batch := read(cursor):
        for item in batch["items"]:
            handle(item)
        cursor = batch["cursor"]

# Acknowledges the last batch, and lets another worker take over without waiting for the lease.
if cursor and not any(read(cursor, leave="true") for _ in range(3)):
    sys.exit("could not leave, so the last batch may come again")
