"""Measures this build beside the release c19037f3 and other simulation engines, and prints Markdown tables.

Times are medians of interleaved runs. Use an idle Linux or macOS machine. Counting instructions needs Valgrind.
"""

import argparse
import shutil
import sys
import tempfile
from pathlib import Path

import audits
import first_build
import manual_tables
import page
import study_tables
import tables
from builds import BASELINE, build, build_baseline
from systems import ROOT
from tables import Setup

TABLES = tables.TABLES | study_tables.TABLES | audits.TABLES | {"page": page.page, "build": first_build.first_build}


def main() -> None:
    parser = argparse.ArgumentParser(prog="python3 scripts/benchmark", description=__doc__)
    parser.add_argument("tables", nargs="*", metavar="TABLE", help=f"{', '.join(TABLES)} (default: all)")
    parser.add_argument("--build", type=Path, help="the binary to measure (default: build this checkout)")
    parser.add_argument("--baseline", type=Path, help=f"the binary to compare with (default: build {BASELINE})")
    parser.add_argument("--rounds", type=int, default=3, help="the runs of each command (default: 3)")
    parser.add_argument("--systems", type=int, default=100, help="the systems of `shortcuts` (default: 100)")
    parser.add_argument("--write", action="store_true", help="also replace the tables in the manual")
    arguments = parser.parse_args()
    names = arguments.tables or list(TABLES)
    if unknown := [name for name in names if name not in TABLES]:
        parser.error(f"there is no table {unknown[0]!r}; choose from {', '.join(TABLES)}")
    if arguments.write and (missing := [name for name in names if not manual_tables.is_shown(name)]):
        parser.error(f"the manual has no line {manual_tables.marker(missing[0]).strip()}")
    if arguments.rounds < 1:
        parser.error("--rounds must be at least 1")
    if (counted := [name for name in names if name in tables.COUNTED]) and not shutil.which("valgrind"):
        sys.exit(f"Valgrind is not installed: install it, or leave out the tables {', '.join(counted)}")
    binary = (arguments.build or build(ROOT, "gameday", "--features", "full")).resolve()
    baseline = (arguments.baseline or build_baseline(".", "gameday")).resolve()
    for name in names:
        print(f"\n## {name}\n")
        with tempfile.TemporaryDirectory() as scratch:
            TABLES[name](Setup(binary, baseline, arguments.rounds, Path(scratch), arguments.systems))
        table = manual_tables.take_table()
        if arguments.write:
            manual_tables.write(name, table)


if __name__ == "__main__":
    main()
