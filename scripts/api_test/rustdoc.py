"""Loads rustdoc's JSON output, and finds every public path, also through re-exports between crates."""

import json
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path
from typing import Any

Json = Any
# The kind of an item and the path of its definition, which identify it across crates.
Key = tuple[str, ...]


@dataclass
class Crate:
    """The description of one library."""

    data: Json

    def item(self, identifier: int) -> Json:
        """Returns an item of this crate, or None if another crate defines it."""
        return self.data["index"].get(str(identifier))

    def key(self, identifier: int) -> Key:
        """Returns the key of an item of any crate."""
        summary = self.data["paths"][str(identifier)]
        return (summary["kind"], *summary["path"])


def tagged(value: Json) -> tuple[str, Json]:
    """Splits a serialised Rust enum into its variant and its content."""
    return (value, None) if isinstance(value, str) else next(iter(value.items()))


class Workspace:
    """The libraries of a release."""

    def __init__(self, files: list[Path]) -> None:
        self.crates = {file.stem: Crate(json.loads(file.read_text(encoding="utf-8"))) for file in sorted(files)}
        self.definitions: dict[Key, tuple[Crate, Json]] = {}
        for crate in self.crates.values():
            for identifier, summary in crate.data["paths"].items():
                if summary["crate_id"] == 0 and crate.item(identifier):
                    self.definitions[crate.key(identifier)] = (crate, crate.item(identifier))
        # The packages named `gameday-*` are internal. Their items count only where another package re-exports them.
        self.offered = {name: crate for name, crate in self.crates.items() if not name.startswith("gameday_")}
        self.paths: dict[Key, list[str]] = {}
        for name, crate in self.offered.items():
            for key, path in self._members(crate, crate.item(crate.data["root"]), name):
                self.paths.setdefault(key, []).append(path)

    def path(self, key: Key) -> str:
        """Returns the shortest public path of an item, in its own crate and under its own name if possible."""
        return min(self.paths[key], key=lambda p: (not p.startswith(key[1]), not p.endswith(key[-1]), len(p), p))

    def _members(self, crate: Crate, module: Json, prefix: str) -> Iterator[tuple[Key, str]]:
        for identifier in module["inner"]["module"]["items"]:
            item = crate.item(identifier)
            kind, inner = tagged(item["inner"])
            if item["visibility"] != "public" or (kind == "module" and inner["is_stripped"]):
                continue
            if kind == "use" and inner["is_glob"]:
                local = crate.item(inner["id"])
                source = (crate, local) if local else self.definitions[crate.key(inner["id"])]
                yield from self._members(*source, prefix)
                continue
            if kind == "proc_macro":
                yield ("proc_derive", prefix, item["name"]), f"{prefix}::{item['name']}"
                continue
            key = crate.key(inner["id"] if kind == "use" else identifier)
            path = f"{prefix}::{inner['name'] if kind == 'use' else item['name']}"
            yield key, path
            if key[0] == "module" and key in self.definitions:
                yield from self._members(*self.definitions[key], path)
