"""What the Action's scripts exchange with the runner: inputs, outputs, annotations and the event."""

import json
import os
import sys
from collections.abc import Callable
from pathlib import Path
from typing import Any, NoReturn


class Failure(Exception):
    """Ends the step with a message."""


def text(name: str) -> str:
    """The value of the input `name`."""
    return os.environ["INPUT_" + name.upper().replace("-", "_")].strip()


def flag(name: str) -> bool:
    """The value of a Boolean input. A misspelt value must not switch a gate off."""
    value = text(name)
    if value not in ("true", "false"):
        raise Failure(f"the input `{name}` must be true or false, not {value!r}")
    return value == "true"


def event() -> Any:
    """The payload of the event that started the workflow."""
    return json.loads(Path(os.environ["GITHUB_EVENT_PATH"]).read_bytes())


def append(variable: str, line: str) -> None:
    """Adds a line to the runner's file that the environment variable names."""
    with open(os.environ[variable], "a", encoding="utf-8", newline="\n") as file:
        file.write(line + "\n")


def output(name: str, value: object) -> None:
    """Sets an output of the step."""
    append("GITHUB_OUTPUT", f"{name}={str(value).lower() if isinstance(value, bool) else value}")


def annotate(level: str, message: str) -> None:
    """Shows a `notice`, `warning` or `error` on the page of the job."""
    escaped = message.replace("%", "%25").replace("\r", "%0D").replace("\n", "%0A")
    print(f"::{level} title=gameday::{escaped}", flush=True)


def shortened(markdown: str, limit: int, note: str) -> str:
    """`markdown` within `limit` bytes. The note comes first, because the cut can be inside a code block or a table."""
    data = markdown.encode()
    if len(data) <= limit:
        return markdown
    start = f"{note}\n\n".encode()
    kept = data[: limit - len(start)]
    return (start + (kept.rpartition(b"\n")[0] or kept)).decode(errors="ignore")


def main(step: Callable[[], None]) -> NoReturn:
    """Runs a step. Any exception fails it."""
    try:
        step()
    except (Failure, OSError) as error:
        annotate("error", str(error))
        sys.exit(1)
    sys.exit(0)
