"""Gives each run new PID, mount, IPC and network namespaces.

However a run ends, the kernel then removes every process, device and file that it created.
"""

import json
import os
import subprocess
import sys
from pathlib import Path

# setpriv and --kill-child end a run even if the recorder is killed.
ISOLATE = ["setpriv", "--pdeathsig=KILL", "unshare", "--kill-child"]
ISOLATE += ["--net", "--mount", "--ipc", "--pid", "--mount-proc"]
# `ip netns` keeps its names here, so one private tmpfs holds both them and the servers' data.
STATE = Path("/run")
SHARED_MEMORY = Path("/dev/shm")


def run_isolated(script: Path, schedule: object, repetition: int, timeout: float) -> object:
    """Passes the schedule to the script as JSON, and returns the JSON that it prints."""
    command = [*ISOLATE, sys.executable, str(script), str(repetition)]
    return json.loads(subprocess.check_output(command, input=json.dumps(schedule), text=True, timeout=timeout))


def enter() -> None:
    """The script calls this first, to mount its private folders."""
    if os.getpid() != 1:
        sys.exit("run.py needs namespaces of its own: use record.py")
    for folder in (STATE, SHARED_MEMORY):
        subprocess.run(["mount", "--no-mtab", "-t", "tmpfs", "tmpfs", folder], check=True)
