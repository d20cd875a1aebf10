"""Builds the programs that are measured, from this checkout or from the baseline release."""

import shutil
import subprocess
import tempfile
from pathlib import Path

from systems import ROOT

BASELINE = "c19037f3"


def build(workspace: Path, program: str, *options: str) -> Path:
    command = ["cargo", "build", "--locked", "--release", "--bin", program, "--target-dir", "target", *options]
    subprocess.run(command, cwd=workspace, check=True)
    return workspace / "target/release" / program


def build_baseline(workspace: str, program: str) -> Path:
    """Builds a program once, outside this checkout, whose Cargo configuration would otherwise apply to it."""
    binary = ROOT / "target" / f"{program}-{BASELINE}"
    if not binary.exists():
        with tempfile.TemporaryDirectory() as checkout:
            archive = subprocess.run(["git", "archive", BASELINE], cwd=ROOT, check=True, stdout=subprocess.PIPE)
            subprocess.run(["tar", "-x"], cwd=checkout, input=archive.stdout, check=True)
            binary.parent.mkdir(exist_ok=True)
            shutil.copy(build(Path(checkout) / workspace, program), binary)
    return binary
