"""Measures commands that a user interacts with: a session of `play`, and the response to Ctrl-C."""

import json
import signal
import subprocess
import tempfile
import time
import urllib.request
from collections.abc import Sequence
from pathlib import Path

from process import Command, Usage, wait

CRASH = {"list": "faults", "name": "crash", "fields": 'what: Crash, target: (service: "s0")'}
# Plays 30 s, injects a fault, plays 30 s more, lists the incidents and rewinds.
TOUR = ({"go_to": 0}, {"go_to": 30}, {"act": CRASH}, {"go_to": 60}, "incidents", {"go_to": 20})


def play(binary: Path, scenario: Path | str, steps: Sequence[object] = TOUR) -> tuple[Usage, float]:
    """Sends each step to a session. Returns the usage of the whole session, and the seconds of its last step."""
    start = began = time.perf_counter()
    command: Command = [binary, "play", scenario, "--no-open"]
    with subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.DEVNULL, text=True) as process:
        assert process.stdout
        address = process.stdout.readline().strip()
        headers = {"Origin": address.rsplit("/", 2)[0]}
        opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
        seen: object = None
        for step in steps:
            began = time.perf_counter()
            # A long seek is answered in slices, and any further command continues it.
            while step:
                body = json.dumps({"command": step, "seen": seen}).encode()
                with opener.open(urllib.request.Request(f"{address}session", body, headers)) as response:
                    view = json.load(response)
                if "error" in view:
                    process.kill()
                    raise RuntimeError(view["error"])
                seen = view.get("stamps", seen)
                step = {"go_to": view["of"]} if "of" in view else None
        last = time.perf_counter() - began
        process.terminate()
        return wait(process, start), last


def time_to_stop(command: Command, after: float) -> float | None:
    """The seconds from Ctrl-C to the end of the process. None if it has ended before."""
    silence = subprocess.DEVNULL
    with (
        tempfile.TemporaryDirectory() as directory,
        subprocess.Popen(command, cwd=directory, stdin=silence, stdout=silence, stderr=silence) as process,
    ):
        time.sleep(after)
        if process.poll() is not None:
            return None
        start = time.perf_counter()
        process.send_signal(signal.SIGINT)
        process.wait()
        return time.perf_counter() - start


def edit_to_diagnostics(binary: Path, scenario: Path, edits: int) -> list[float]:
    """The seconds from each edit of a file in an editor until the language server has sent its diagnostics."""
    with subprocess.Popen([binary, "lsp"], stdin=subprocess.PIPE, stdout=subprocess.PIPE) as process:

        def send(message: dict[str, object], is_answered: bool) -> None:
            assert process.stdin and process.stdout
            body = json.dumps({"jsonrpc": "2.0", **message}).encode()
            process.stdin.write(b"Content-Length: %d\r\n\r\n%s" % (len(body), body))
            process.stdin.flush()
            if is_answered:
                length = int(process.stdout.readline().split(b":")[1])
                process.stdout.read(len(b"\r\n") + length)

        send({"id": 1, "method": "initialize", "params": {"capabilities": {}}}, is_answered=True)
        send({"method": "initialized", "params": {}}, is_answered=False)
        document = {"uri": scenario.as_uri(), "text": scenario.read_text()}
        send({"method": "textDocument/didOpen", "params": {"textDocument": document}}, is_answered=True)
        times = []
        for edit in range(edits):
            changes = [{"text": document["text"].replace("1ms", f"{edit + 2}ms", 1)}]
            params = {"textDocument": {"uri": document["uri"]}, "contentChanges": changes}
            start = time.perf_counter()
            send({"method": "textDocument/didChange", "params": params}, is_answered=True)
            times.append(time.perf_counter() - start)
        process.kill()
        return times
