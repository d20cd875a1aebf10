"""Calls a running application, to prepare it for the load."""

import json
import time
import urllib.error
import urllib.request
from typing import Any

OPENER = urllib.request.build_opener(urllib.request.ProxyHandler({}))


def call(port: int, line: str, body: object = None, headers: dict[str, str] | None = None) -> Any:
    """Sends a request such as "POST /items" with a JSON body, and returns the JSON reply."""
    method, path = line.split()
    data = None if body is None else json.dumps(body).encode()
    headers = {"Content-Type": "application/json"} | (headers or {})
    request = urllib.request.Request(f"http://127.0.0.1:{port}{path}", data, headers, method=method)
    try:
        with OPENER.open(request, timeout=180) as reply:
            return json.loads(reply.read() or "null") if "json" in reply.headers.get_content_type() else None
    except urllib.error.HTTPError as error:
        raise OSError(f"{line}: {error.code} {error.read()[:1000]!r}") from None


def wait_for(port: int, line: str) -> None:
    """Waits until a server that already listens has finished starting."""
    for _ in range(120):
        try:
            call(port, line)
        except OSError:
            time.sleep(1)
        else:
            return
    call(port, line)
