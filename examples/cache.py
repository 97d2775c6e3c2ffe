"""A cache with invalidation, a retained setting and the member list, over the HTTP API.

Run its node with `--partition-wait off`. Otherwise, if two hosts die together, the node may hold
back an invalidation for minutes, where a gap would clear the cache within seconds.
"""

import json
import os
import signal
import sys
import time
from contextlib import suppress
from http.client import HTTPException
from pathlib import Path
from typing import Any
from urllib.error import HTTPError
from urllib.request import ProxyHandler, Request, build_opener

API = os.environ.get("API_URL", "http://127.0.0.1:7080")
TOKEN = Path(os.environ.get("API_TOKEN_FILE", "api.token")).read_text().strip()
# Ignores `http_proxy`, because a proxy would see the token.
DIRECT = build_opener(ProxyHandler({}))


def call(path: str, body: bytes | None = None) -> Any:
    request = Request(f"{API}/v1/{path}", body, {"Authorization": f"Bearer {TOKEN}"})
    with DIRECT.open(request, timeout=60) as response:
        return json.load(response)


signal.signal(signal.SIGTERM, lambda *_: sys.exit())  # PID 1 has no default handler.
cache, config, cursor = {"user:42": "stale", "user:43": "fresh"}, {}, None
caught_up = False
while True:
    try:
        # The timeout is below that of `call`, and below httpx's default of 5 s.
        batch = call("reads?from=now&connectivity=true&timeout=3s", json.dumps(cursor).encode())
        for item in batch["items"]:
            if item["event"] == "gap":  # Any key may have changed.
                cache.clear()
            elif item["event"] in ("cut_off", "caught_up"):
                caught_up = item["event"] == "caught_up"
            elif item["topic"] == "cache":
                cache.pop(item["text"], None)
        cursor = batch["cursor"]
        with suppress(HTTPError):  # 503 until the node has caught up: keep the last config.
            values = call("retained?topic-prefix=config/&timeout=100ms")["retained_values"]
            config = {value["topic"]: value["text"] for value in values}
        members = [it["name"] for it in call("members")["members"] if it["state"] == "alive"]
        # While the node is cut off, invalidations may be missing, so serve nothing from the cache.
        state = {"caught_up": caught_up, "cache": cache if caught_up else {}}
        print(json.dumps({**state, "config": config, "members": members}), flush=True)
    except (OSError, HTTPException) as error:  # The cursor continues after the node's restart.
        print(json.dumps({"waiting": str(error)}), flush=True)
        time.sleep(1)
