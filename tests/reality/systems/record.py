#!/usr/bin/env python3
"""Records real systems on a calm day, predicts their bad days, and then measures them. See ../README.md."""

import argparse
import os
import subprocess
import sys
from pathlib import Path

HERE = Path(__file__).resolve().parent
sys.dont_write_bytecode = True


def system(name):
    if not (HERE / name / "system.json").exists():
        raise argparse.ArgumentTypeError(f"there is no {name}/system.json")
    return HERE / name


def arguments():
    parser = argparse.ArgumentParser(description=__doc__)
    tools = os.environ.get("REALITY_TOOLS", HERE.parents[2] / "target/reality")
    parser.add_argument("--tools", type=Path, default=tools, help="where to install (default: target/reality)")
    commands = parser.add_subparsers(dest="command", required=True)
    command = commands.add_parser("install", help="install the servers and libraries")
    command.add_argument("systems", nargs="*", type=system, help="default: all")
    for name, purpose in ("calm", "record the calm period"), ("measure", "measure the bad days"):
        command = commands.add_parser(name, help=purpose)
        command.add_argument("systems", nargs="+", type=system)
        command.add_argument("--smoke-test", action="store_true", help="run briefly at calm load, and keep nothing")
    command = commands.add_parser("predict", help="import the calm recordings, and simulate every period")
    command.add_argument("gameday", help="the path of the binary")
    command.add_argument("systems", nargs="+", type=system)
    command.add_argument("--first", action="store_true", help="write first-try.json instead of predicted.json")
    commands.add_parser("report", help="compare the predictions with the measurements").add_argument(
        "systems", nargs="*", type=system
    )
    return parser.parse_args()


def require_committed_prediction(folder):
    path = folder / "first-try.json"
    committed = subprocess.run(["git", "show", f"HEAD:./{path.name}"], cwd=folder, capture_output=True, check=False)
    if committed.returncode or not path.exists() or committed.stdout != path.read_bytes():
        raise SystemExit(f"{folder.name}: run `predict --first` and commit first-try.json before you measure")


def run_systems(options, tools):
    if options.command == "measure" and not options.smoke_test:
        for folder in options.systems:
            require_committed_prediction(folder)
    python = tools / "python/bin/python"
    if not python.exists():
        raise SystemExit(f"{python} is missing: run `record.py install`")
    if Path(sys.prefix).resolve() != (tools / "python").resolve():
        os.execv(python, [python, *sys.argv])
    import periods

    # A third-party system needs both cores, so it runs alone.
    alone = [folder for folder in options.systems if (folder / "application.py").exists()]
    others = [folder for folder in options.systems if folder not in alone]
    for group in filter(None, [others, *([folder] for folder in alone)]):
        periods.together(getattr(periods, options.command), group, tools, options.smoke_test)


def main():
    # The modules are imported late, because some need the libraries that `install` installs.
    options = arguments()
    if options.command == "install":
        import install

        folders = options.systems or sorted(path.parent for path in HERE.glob("*/system.json"))
        install.install(options.tools.resolve(), folders)
    elif options.command == "predict":
        import predict

        for folder in options.systems:
            predict.write(options.gameday, folder, options.first)
    elif options.command == "report":
        import report

        folders = options.systems or sorted(path.parent for path in HERE.glob("*/measured.json"))
        print("\n\n".join(report.section(folder) for folder in folders))
    else:
        run_systems(options, options.tools.resolve())


if __name__ == "__main__":
    main()
