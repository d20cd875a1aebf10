"""Installs the servers, runtimes and libraries into one folder. Needs Debian 12, Node.js 20 and micromamba."""

import os
import shutil
import subprocess
import sys
import tempfile
from pathlib import Path

HERE = Path(__file__).resolve().parent
CONDA = ["nginx=1.31.1", "postgresql=18.6", "prometheus=2.34.0", "rabbitmq-server=4.2.5", "redis-server=8.8.0"]
# Debian 12 fixes these versions: HAProxy 2.6, Go 1.19 and OpenTelemetry for Go 1.1.
DEBIAN = [
    "haproxy", "liblua5.3-0", "libopentracing-c-wrapper0", "libopentracing1", "golang-1.19-go", "golang-1.19-src",
    "golang-opentelemetry-otel-dev", "golang-github-lib-pq-dev", "golang-golang-x-sys-dev",
    "golang-github-prometheus-client-golang-dev", "golang-github-prometheus-client-model-dev",
    "golang-github-prometheus-common-dev", "golang-github-prometheus-procfs-dev", "golang-github-beorn7-perks-dev",
    "golang-github-cespare-xxhash-dev", "golang-github-golang-protobuf-1-5-dev", "golang-google-protobuf-dev",
    "golang-protobuf-extensions-dev",
]


def run(*command, **options):
    subprocess.run(command, check=True, **options)


def conda(tools, packages=CONDA):
    prefix = tools / "conda"
    action = "install" if (prefix / "conda-meta").exists() else "create"
    run("micromamba", action, "-qy", "--prefix", prefix, "--override-channels", "-c", "conda-forge", *packages)


def debian(tools):
    """Unpacks the packages instead of installing them, which needs no root and starts no daemon."""
    with tempfile.TemporaryDirectory() as downloads:
        run("apt-get", "download", "-qq", *DEBIAN, cwd=downloads)
        for package in Path(downloads).iterdir():
            run("dpkg", "--extract", package, tools / "debian")


def go(tools):
    root = tools / "debian/usr"
    env = os.environ | {"GO111MODULE": "off", "GOPATH": root / "share/gocode", "GOCACHE": tools / "go-cache"}
    run(root / "lib/go-1.19/bin/go", "build", "-o", tools / "bin/bookings", cwd=HERE / "bookings/src", env=env)


def node(tools):
    (tools / "node").mkdir(exist_ok=True)
    for name in "package.json", "package-lock.json":
        shutil.copy(HERE / name, tools / "node")
    run("npm", "ci", "--no-audit", "--no-fund", "--ignore-scripts", cwd=tools / "node")


def python(tools, folder=HERE):
    run(sys.executable, "-m", "venv", tools / "python")
    run(tools / "python/bin/pip", "install", "--quiet", "-r", folder / "requirements.txt")


def application(tools: Path, folder: Path) -> None:
    """Each third-party application has its own environments, because their libraries conflict."""
    if (folder / "conda.txt").exists():
        conda(tools / folder.name, (folder / "conda.txt").read_text().split())
    if (folder / "requirements.txt").exists():
        python(tools / folder.name, folder)


def install(tools, folders):
    tools.mkdir(parents=True, exist_ok=True)
    third_party = [folder for folder in folders if (folder / "application.py").exists()]
    for step in [conda, python] if third_party == folders else [conda, debian, go, node, python]:
        print(f"Installing: {step.__name__}", flush=True)
        step(tools)
    for folder in third_party:
        print(f"Installing: {folder.name}", flush=True)
        application(tools, folder)
