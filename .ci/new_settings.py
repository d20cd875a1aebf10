"""Hides the scenario settings that the changelog lists as new from rustdoc JSON files.

A new setting is a new field or variant of a public type, which cargo-semver-checks reports as a break. The
compatibility rules allow it if the changelog lists it.

    python3 .ci/new_settings.py CHANGELOG.md FILE.json...
"""

import json
import re
import sys
from pathlib import Path
from typing import Any

HEADING = "### New settings in Rust types"


def listed(changelog: str) -> set[tuple[str, str]]:
    """Returns each `Type::member` that is named under the heading, in any release."""
    sections = (section.split("\n#")[0] for section in changelog.split(HEADING)[1:])
    return {pair for section in sections for pair in re.findall(r"`(\w+)::(\w+)`", section)}


def members(item: dict[str, Any]) -> list[int]:
    """Returns the ids of a struct's named fields or an enum's variants, as the list that the item holds."""
    inner = item["inner"]
    kind = inner.get("struct", {}).get("kind")
    fields = kind["plain"]["fields"] if isinstance(kind, dict) and "plain" in kind else []
    ids: list[int] = inner["enum"]["variants"] if "enum" in inner else fields
    return ids


def hide(path: Path, settings: set[tuple[str, str]]) -> set[tuple[str, str]]:
    """Removes the settings from one file, and returns those that it had."""
    crate = json.loads(path.read_text(encoding="utf-8"))
    index, found = crate["index"], set()
    for item in index.values():
        if not isinstance(item["inner"], dict):
            continue
        ids = members(item)
        for member in list(ids):
            setting = (item["name"], index[str(member)]["name"])
            if setting in settings:
                ids.remove(member)
                found.add(setting)
    path.write_text(json.dumps(crate), encoding="utf-8")
    return found


def main() -> None:
    """Fails if the changelog lists a setting that does not exist."""
    changelog, *files = map(Path, sys.argv[1:])
    settings = listed(changelog.read_text(encoding="utf-8"))
    missing = settings.difference(*(hide(file, settings) for file in files))
    if missing:
        sys.exit("the changelog lists unknown settings: " + ", ".join(map("::".join, sorted(missing))))


if __name__ == "__main__":
    main()
