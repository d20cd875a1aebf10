#!/usr/bin/env python3
"""The hooks of .pre-commit-hooks.yaml: `pre_commit.py fmt|check FILE...`.

Other programs use .ron files too, and gameday rejects such a file if it is named. This script leaves them out.
"""

import re
import shutil
import subprocess
import sys
from pathlib import Path

# Blanks, comments and attributes, and then the name of the outermost value.
ROOT_NAME = re.compile(r"(?:\s|//[^\n]*|/\*.*?\*/|#[^\]]*\])*(\w*)", re.DOTALL)


def kind(file: str) -> str:
    """The name of the file's outermost value. As in `is_scenario` in crates/syntax, a scenario may omit it."""
    text = Path(file).read_text(encoding="utf-8-sig", errors="replace")
    found = ROOT_NAME.match(text)
    name = found[1] if found else ""
    return name or ("Scenario" if "workloads:" in text or "extends:" in text else "")


def main(hook: str, files: list[str]) -> int:
    kinds = {file: kind(file) for file in files}

    def run(arguments: list[str], *wanted: str) -> bool:
        own = [file for file in files if kinds[file] in wanted]
        # Errors go to standard error. Standard output has only the names of files and tests.
        command = ["gameday", *arguments, *own]
        return not own or subprocess.run(command, stdout=subprocess.DEVNULL, check=False).returncode == 0

    if not shutil.which("gameday"):
        sys.exit("gameday is not on the PATH; install it first")
    if hook == "fmt":
        return 0 if run(["fmt", "--"], "Scenario", "Study", "Assumptions") else 1
    # `test --list` validates as `check` does, but it accepts an incomplete file that others extend. With `.`, it also
    # finds the unchanged scenarios that a change to such a file breaks.
    passed = [run(["test", "--list", "--quiet", "--", "."], "Scenario"), run(["check", "--"], "Study")]
    return 0 if all(passed) else 1


if __name__ == "__main__":
    sys.exit(main(sys.argv[1], sys.argv[2:]))
