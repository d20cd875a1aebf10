"""Names the folder and the cache entries that keep the stored runs of `gameday test` between jobs.

gameday finds a stored run by a hash of its scenario, and checks its version and checksum, so any entry is safe.
"""

import argparse
import hashlib
import json
import os
import shlex
import sys
from pathlib import Path

import workflow


def results_folder() -> str:
    """The folder in which `test` writes. The next step reports invalid arguments."""
    parser = argparse.ArgumentParser(add_help=False, allow_abbrev=False, exit_on_error=False)
    parser.add_argument("--out", default="results/tests")
    try:
        return str(parser.parse_known_args(shlex.split(workflow.text("arguments")))[0].out)
    except (ValueError, argparse.ArgumentError):
        return str(parser.get_default("out"))


def locate() -> None:
    """Jobs with other inputs, such as the shards of a matrix, get entries of their own."""
    inputs = [workflow.text(name) for name in ("working-directory", "paths", "arguments")]
    workflow.output("folder", Path(inputs[0], results_folder(), "cells").as_posix())
    workflow.output("prefix", f"gameday-runs-{hashlib.sha256(json.dumps(inputs).encode()).hexdigest()[:16]}-")


def name() -> None:
    """The key follows from the content, so a job that simulated nothing saves nothing."""
    files = sorted(path for path in Path(os.environ["FOLDER"]).glob("*") if path.is_file())
    digest = hashlib.sha256()
    for path in files:
        digest.update(os.fsencode(path.name) + hashlib.sha256(path.read_bytes()).digest())

    key = os.environ["PREFIX"] + digest.hexdigest()[:32]
    if files and key != os.environ["RESTORED"]:
        workflow.output("key", key)


if __name__ == "__main__":
    workflow.main({"locate": locate, "name": name}[sys.argv[1]])
