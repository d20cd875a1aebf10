"""Prints the digest of the events and a hash of the summary for one replication of each built-in scenario.

    python3 scripts/digests.py target/release/gameday
    python3 scripts/digests.py /usr/bin/qemu-aarch64 -L /usr/aarch64-linux-gnu /path/to/gameday

The output must be the same on every platform. Paths after the first must be absolute.
"""

import hashlib
import json
import os
import shutil
import subprocess
import sys
import tempfile
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

# Some scenarios are meant to fail their checks.
CHECK_FAILED = 99


def digest(gameday: list[str], name: str) -> str:
    with tempfile.TemporaryDirectory() as folder:
        command = [*gameday, "run", name, "--reps", "1", "--no-report", "--format", "json"]
        result = subprocess.run(command, cwd=folder, capture_output=True, check=False)
    if result.returncode not in (0, CHECK_FAILED):
        sys.exit(f"{name} ended with the exit code {result.returncode}:\n{result.stderr.decode(errors='replace')}")
    return f"{name} {json.loads(result.stdout)['digest']} {hashlib.sha256(result.stdout).hexdigest()[:16]}\n"


def main(program: str, *arguments: str) -> None:
    gameday = [os.path.abspath(shutil.which(program) or program), *arguments]
    scenarios = json.loads(subprocess.check_output([*gameday, "list", "--format", "json"]))["scenarios"]
    names = [Path(scenario["file"]).stem for scenario in scenarios]
    if not names:
        sys.exit("there is no folder named scenarios here: run this in the checkout")
    with ThreadPoolExecutor(os.cpu_count()) as pool:
        for line in pool.map(lambda name: digest(gameday, name), names):
            # Bytes, so that Windows ends the lines as the other platforms do.
            sys.stdout.buffer.write(line.encode())


if __name__ == "__main__":
    if len(sys.argv) < 2:
        sys.exit(__doc__)
    main(*sys.argv[1:])
