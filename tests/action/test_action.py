"""Tests the GitHub Action, the workflows of `gameday new --ci` and the pre-commit hooks.

Usage: python3 -B tests/action/test_action.py PATH_TO_GAMEDAY [UNITTEST_OPTIONS]

The steps run as written, with the real binary. GitHub is a mock on loopback, and cargo is a stand-in.
"""

import hashlib
import io
import json
import os
import shlex
import shutil
import subprocess
import sys
import tarfile
import tempfile
import unittest
from pathlib import Path

from runner import BOT, TOKEN, Job, Server, load

ROOT = Path(__file__).resolve().parents[2]
GAMEDAY = Path(sys.argv.pop(1)).resolve()
VERSION = subprocess.check_output([GAMEDAY, "--version"], text=True).split()[1]
NAME = f"gameday-{VERSION}-x86_64-unknown-linux-gnu"
RELEASE = f"/owner/gameday/releases/download/v{VERSION}"
# Stands for the binary in archives and caches, which would otherwise be slow to copy.
LAUNCHER = f'#!/bin/sh\nexec {shlex.quote(str(GAMEDAY))} "$@"\n'
CARGO = """#!/bin/sh
echo "$*" >> "$HOME/builds"
[ ! -e "$HOME/broken-build" ] || exit 101
while [ "$1" != --root ]; do shift; done
mkdir -p "$2/bin" && cp "$HOME/launcher" "$2/bin/gameday"
"""
SCENARIO = """Scenario(
    name: "Shop",
    duration: "20s",
    services: { "shop": (replicas: 2, error_rate: "0%", endpoints: { "buy": [Work("1ms")] }) },
    workloads: { "users": (to: "shop/buy", rate: "50/s") },
    expect: [(metric: "error_rate", below: "10%")],
)
"""
FAILING = SCENARIO.replace('"0%"', '"50%"')
DEPLOYMENT = """apiVersion: apps/v1
kind: Deployment
metadata: {name: web}
spec:
  replicas: 3
  selector: {matchLabels: {app: web}}
  template:
    metadata: {labels: {app: web}}
    spec:
      containers:
      - name: web
        image: example/web:1
        ports: [{containerPort: 8080}]
        readinessProbe: {tcpSocket: {port: 8080}}
        lifecycle: {preStop: {sleep: {seconds: 5}}}
"""
WORSE = DEPLOYMENT.partition("        lifecycle")[0]
UNDECIDED = DEPLOYMENT + "      terminationGracePeriodSeconds: 25\n"
REVIEW = {"command": "review", "arguments": "--cap 10"}


def write(path, text):
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_text(text, encoding="utf-8")
    if text.startswith("#!"):
        path.chmod(0o755)
    return path


def template(*options):
    return subprocess.check_output([GAMEDAY, "new", "--ci", "--quiet", *options], text=True)


class Case(unittest.TestCase):
    """A user's repository with a pull request, and a copy of the Action."""

    def setUp(self):
        self.home = Path(tempfile.mkdtemp(prefix="gameday action "))
        self.addCleanup(shutil.rmtree, self.home)
        self.server = Server()
        self.addCleanup(self.server.server_close)
        self.addCleanup(self.server.shutdown)
        self.source, self.workspace = self.home / "source", self.home / "workspace"
        shutil.copytree(ROOT / "action", self.source / "action")
        shutil.copy(ROOT / "action.yml", self.source)
        write(self.source / "Cargo.toml", f'[workspace.package]\nversion = "{VERSION}"\n')
        write(self.home / "launcher", LAUNCHER)
        write(self.home / "bin/cargo", CARGO)
        # With -S, the scripts can import only the standard library.
        write(self.home / "bin/python3", f'#!/bin/sh\nexec {shlex.quote(sys.executable)} -S "$@"\n')
        # Git must not repack in the background while the folder is removed.
        write(self.home / ".gitconfig", "[user]\nname = Test\nemail = test@example.com\n[maintenance]\nauto = false\n")
        # Nothing else is inherited, so no real token, address or proxy can reach the scripts.
        self.environment = {"HOME": str(self.home), "PATH": f"{self.home / 'bin'}:{os.environ['PATH']}"}
        self.workspace.mkdir()
        self.git("init", "--initial-branch", "change")
        self.base = self.commit({"scenarios/shop.ron": SCENARIO, "deploy/web.yaml": DEPLOYMENT})
        self.git("update-ref", "refs/remotes/origin/main", self.base)
        self.event = None

    def execute(self, *command, **variables):
        environment = {**self.environment, **variables}
        return subprocess.run(command, cwd=self.workspace, env=environment, capture_output=True, text=True, check=False)

    def git(self, *arguments):
        result = self.execute("git", *arguments)
        self.assertEqual(result.returncode, 0, result.stderr)
        return result.stdout.strip()

    def commit(self, files):
        for name, text in files.items():
            write(self.workspace / name, text)
        self.git("add", "--", *files)
        self.git("commit", "--message", "Change")
        self.server.head = self.head = self.git("rev-parse", "HEAD")
        return self.head

    def clone_shallowly(self, depth):
        clone = self.home / f"depth-{depth}"
        self.git("clone", f"--depth={depth}", "--no-single-branch", (self.home / "workspace").as_uri(), str(clone))
        self.workspace = clone

    def job(self, event="pull_request", ref=f"v{VERSION}", repository="owner/gameday", matrix="null"):
        pull_request = {"number": 7, "head": {"sha": self.head}, "base": {"ref": "main", "sha": self.base}}
        payload = self.event or ({"pull_request": pull_request} if event.startswith("pull_request") else {})
        environment = {
            **self.environment,
            "GITHUB_API_URL": self.server.url,
            "GITHUB_SERVER_URL": self.server.url,
            "GITHUB_EVENT_NAME": event,
            "GITHUB_EVENT_PATH": write(self.home / "event.json", json.dumps(payload)),
            "GITHUB_REPOSITORY": "team/shop",
            "GITHUB_WORKFLOW": "gameday",
            "GITHUB_JOB": "job",
            "GITHUB_RUN_ID": "1",
            "RUNNER_OS": "Linux",
            "RUNNER_ARCH": "X64",
        }
        context = {
            "github.action_repository": repository,
            "github.action_ref": ref,
            "github.event_name": event,
            "github.token": TOKEN,
            "toJSON(matrix)": matrix,
        }
        return Job(self.home / "temp", self.workspace, self.source, self.home / "cache", environment, context)

    def installed(self, inputs=None, binary=GAMEDAY, **options):
        """Runs the Action with gameday already installed."""
        return self.job(**options).action(inputs or {}, binary, ["download", "install"])

    def judged(self, inputs=None, binary=GAMEDAY, **options):
        """Runs only the step that reaches the verdict."""
        return self.job(**options).action(inputs or {}, binary, ["download", "install", "comment"])

    def gitlab(self, options, **variables):
        (job,) = load(template("--gitlab", *options)).values()
        script = "\n".join(job["before_script"] + job["script"])
        return self.execute("bash", "-eo", "pipefail", "-c", script, TMPDIR=str(self.home), **variables).returncode

    def stand_in(self, script):
        """A gameday that runs `script`, with the path of its Markdown report in `$2`."""
        start = '#!/bin/sh\nwhile [ "$1" != --github-summary ]; do shift; done\n'
        return write(self.home / "stand-in", start + script)

    def publish(self):
        data = io.BytesIO()
        with tarfile.open(fileobj=data, mode="w:gz") as archive:
            archive.add(self.home / "launcher", f"{NAME}/bin/gameday")
        checksum = hashlib.sha256(data.getvalue()).hexdigest()
        self.server.files[f"{RELEASE}/{NAME}.tar.gz"] = data.getvalue()
        self.server.files[f"{RELEASE}/SHA256SUMS"] = f"{'0' * 64}  other.whl\n{checksum}  {NAME}.tar.gz\n".encode()
        return checksum

    def builds(self):
        log = self.home / "builds"
        return log.read_text().splitlines() if log.exists() else []

    def comment(self):
        (only,) = self.server.comments
        return only["body"]

    def assert_passes(self, job, verdict="pass"):
        self.assertEqual((job.passed, job.verdict), (True, verdict), job.log)

    def assert_fails(self, job, verdict, message):
        self.assertEqual((job.passed, job.verdict), (False, verdict), job.log)
        self.assertIn(message, job.log)
        self.assertNotIn("Traceback", job.log)


class Installation(Case):
    def install(self, inputs=None, **options):
        return self.job(**options).action({"command": "install", **(inputs or {})})

    def test_the_real_manifest_has_the_version_of_the_binary(self):
        shutil.copy(ROOT / "Cargo.toml", self.source)
        self.publish()
        job = self.install()
        self.assertEqual((job.passed, self.builds()), (True, []), job.log)

    def test_a_wrong_checksum_fails_the_job_and_is_reported(self):
        self.publish()
        self.server.files[f"{RELEASE}/{NAME}.tar.gz"] += b"\0"
        self.assert_fails(self.job().action({}), "", "has the checksum")
        self.assertEqual((self.builds(), list((self.home / "temp").rglob("gameday"))), ([], []))
        self.assertIn("ended without a result", self.comment())

    def test_a_pinned_checksum_overrides_the_published_one(self):
        checksum = self.publish()
        self.assert_fails(self.install({"sha256": "1" * 64}), "", "has the checksum")
        self.assertTrue(self.install({"sha256": checksum}, ref="a" * 40).passed)
        self.assertEqual(self.builds(), [])

    def test_only_a_release_that_is_missing_and_optional_is_built(self):
        self.assert_fails(self.install({"release-url": self.server.url + "/mirror/"}), "", "/mirror/SHA256SUMS")
        self.server.files[f"{RELEASE}/SHA256SUMS"] = 500
        self.assert_fails(self.install(), "", "500")
        self.assertEqual(self.builds(), [])
        self.server.files.clear()
        self.assertTrue(self.install().passed)
        self.assertEqual(len(self.builds()), 1)

    def test_a_build_is_cached_until_the_source_changes(self):
        self.publish()
        self.assert_fails(self.job("push", ref="main").action({"paths": "missing"}), "", "exit code 3")
        self.assertTrue(self.install(ref="main").passed)
        (build,) = self.builds()
        self.assertTrue(build.startswith("install --locked --path . "), build)
        write(self.source / "src/main.rs", "fn main() {}")
        write(self.home / "broken-build", "")
        self.assert_fails(self.install(ref="main"), "", "the build of gameday failed")
        cached_builds = list((self.home / "cache").glob(f"gameday-{VERSION}-*"))
        self.assertEqual((len(cached_builds), self.server.requests), (1, []))

    def test_a_binary_of_another_version_is_refused(self):
        write(self.home / "launcher", "#!/bin/sh\necho gameday 0.0.0\n")
        self.publish()
        self.assert_fails(self.install(), "", f"is not version {VERSION}")


class Verdicts(Case):
    def test_an_audit_fails_on_a_weak_point(self):
        job = self.installed({"command": "audit", "arguments": "--cap 10", "working-directory": "deploy"})
        self.assert_fails(job, "fail", "no-disruption-budget")
        self.assertIn("no-disruption-budget", self.comment())

    def test_an_inconclusive_review_fails_unless_that_is_allowed(self):
        self.commit({"deploy/web.yaml": UNDECIDED})
        self.assert_fails(self.judged(REVIEW), "inconclusive", "did not pass")
        self.assert_passes(self.installed({**REVIEW, "fail-on-inconclusive": "false"}), "inconclusive")
        self.assertIn("inconclusive", self.comment())
        self.assert_fails(self.judged({**REVIEW, "fail-on-inconclusive": "ture"}), "", "true or false")

    def test_a_changed_snapshot_fails(self):
        write(self.workspace / "scenarios/snapshots/shop.test.snap", "verdict: fail\n")
        self.assert_fails(self.installed({"comment": "false"}), "fail", "did not pass")
        self.assertEqual(self.server.requests, [])

    def test_a_command_without_a_complete_result_fails(self):
        self.assert_fails(self.judged({"arguments": "--help"}), "", "exit code 0")
        crash = self.stand_in("""echo passed > "$2"; echo '{"verdict": "pass"}'; kill -KILL $$""")
        self.assert_fails(self.judged(binary=crash), "", "exit code -9")

    def test_inputs_are_data_and_gameday_gets_no_token(self):
        name = "-it's $(touch expanded); *.ron"
        write(self.workspace / name, SCENARIO)
        spy = write(self.home / "spy", LAUNCHER.replace("exec", 'env > "$HOME/variables"; exec'))
        job = self.installed({"paths": f"{name}\n\nscenarios\n", "arguments": "--filter '$(touch expanded)'"}, spy)
        self.assert_passes(job)
        self.assertIn("1 test: 1 passed", job.summary)
        self.assertFalse((self.workspace / "expanded").exists())
        self.assertNotIn(TOKEN, (self.home / "variables").read_text())

    def test_a_review_fails_without_the_old_version(self):
        self.git("branch", "main")
        self.commit({"deploy/web.yaml": WORSE})
        self.clone_shallowly(1)
        self.assert_fails(self.judged(REVIEW), "", "fetch-depth: 0")

    def test_a_review_fails_if_the_change_is_not_checked_out(self):
        self.commit({"deploy/web.yaml": WORSE})
        self.git("checkout", "--detach", self.base)
        self.assert_fails(self.judged(REVIEW), "", "lacks the pull request's last commit")
        self.assert_fails(self.judged(event="pull_request_target"), "", "use the event pull_request")
        self.assert_fails(self.judged({**REVIEW, "base": "origin/main"}, event="push"), "", "no change")

    def test_a_merge_is_compared_with_its_first_parent(self):
        head = self.commit({"README.md": "Text"})
        self.git("checkout", "-b", "merge", self.base)
        self.commit({"deploy/web.yaml": UNDECIDED})
        self.git("merge", "change")
        self.server.head = self.head = head
        self.clone_shallowly(2)
        self.assert_passes(self.installed(REVIEW))
        self.assertEqual(self.server.writes(), [])
        self.event = {"merge_group": {"base_sha": self.git("rev-parse", "HEAD^2")}}
        self.assert_fails(self.judged(REVIEW, event="merge_group"), "inconclusive", "did not pass")


class StoredRuns(Case):
    def fresh_job(self, inputs=None):
        """Runs the Action on a new checkout. Returns the job, and the number of runs that it simulated."""
        self.git("clean", "-fdx")
        job = self.judged(inputs)
        # A restored file keeps its time, and a simulated one is newer than the event that started the job.
        start = (self.home / "event.json").stat().st_mtime_ns
        return job, sum(path.stat().st_mtime_ns >= start for path in self.workspace.rglob("*.cell"))

    def test_a_second_job_simulates_only_what_has_changed(self):
        self.commit({"scenarios/other.ron": FAILING})
        for inputs in ({}, {"working-directory": "scenarios", "arguments": "--out=mine --cap 8"}):
            self.assertGreater(self.fresh_job(inputs)[1], 8)
            entries = list((self.home / "cache").iterdir())

            job, simulated = self.fresh_job(inputs)
            self.assert_fails(job, "fail", "did not pass")
            self.assertEqual((simulated, list((self.home / "cache").iterdir())), (0, entries))

        self.commit({"scenarios/other.ron": SCENARIO.replace("1ms", "2ms")})
        job, simulated = self.fresh_job()
        self.assert_passes(job)
        self.assertEqual(simulated, 200)

    def test_a_damaged_or_stale_cache_only_costs_time(self):
        damages = [
            lambda text: text[: len(text) // 2],
            lambda text: text.replace("1", "2"),
            lambda text: text.replace('"replications":1', '"replications":9').replace("ok_share\t", "ok_share\t1"),
            lambda text: text.replace("format\t3", "format\t99"),
            lambda text: text.replace("sources\t", "sources\t0"),
        ]
        self.commit({"scenarios/shop.ron": FAILING})
        for damage in damages:
            shutil.rmtree(self.home / "cache", ignore_errors=True)
            first, runs = self.fresh_job()
            for path in (self.home / "cache").glob("*/*/*"):
                path.write_text(damage(path.read_text()))
                os.utime(path, (0, 0))

            job, simulated = self.fresh_job()
            self.assertEqual((job.verdict, job.summary, simulated), ("fail", first.summary, runs), job.log)


class Comments(Case):
    def test_one_comment_follows_the_result(self):
        self.commit({"scenarios/shop.ron": FAILING})
        for _ in range(2):
            self.assert_fails(self.installed(), "fail", "did not pass")
        self.assertIn("1 failed", self.comment())
        self.commit({"scenarios/shop.ron": SCENARIO})
        self.assert_passes(self.installed({"paths": "scenarios"}))
        self.assertIn("1 passed", self.comment())
        self.assertIn(self.head, self.comment())
        self.assertEqual(self.server.writes(), ["POST", "PATCH"])

    def test_only_its_own_comment_is_updated_on_any_page(self):
        self.commit({"scenarios/shop.ron": FAILING})
        self.installed()
        own = self.server.comments.pop()["body"]
        for author in ["visitor", None] * 75:
            self.server.add_comment(author, own)
        self.server.add_comment(BOT, own)
        self.commit({"scenarios/shop.ron": SCENARIO})
        self.assert_passes(self.installed(matrix='{"shard": 2}'))
        self.assertEqual(self.server.writes(), ["POST"])
        self.assert_passes(self.installed())
        self.assertEqual([comment["id"] for comment in self.server.comments if comment["body"] != own], [150])

    def test_a_long_report_is_shortened(self):
        write(self.home / "long.md", "## Failed\n```\n" + "❌ 🌈 line\n" * 100_000)
        binary = self.stand_in("""cp "$HOME/long.md" "$2"; echo '{"verdict": "fail"}'; exit 99""")
        job = self.installed(binary=binary)
        self.assertIn(len(self.comment().encode()), range(65_000, 65_537))
        self.assertLess(self.comment().index("shortened"), self.comment().index("## Failed"))
        self.assertIn(len(job.summary.encode()), range(900_000, 2**20))

    def test_a_read_only_token_does_not_change_the_result(self):
        self.server.write_error = 403
        self.commit({"deploy/web.yaml": DEPLOYMENT.replace("replicas: 3", "replicas: 4")})
        job = self.installed(REVIEW)
        self.assert_passes(job)
        self.assertIn("from a fork", job.log)
        self.assertIn("no regression", job.summary)
        self.commit({"scenarios/shop.ron": FAILING})
        self.assert_fails(self.installed(), "fail", "from a fork")

    def test_a_review_that_assesses_nothing_gets_no_comment(self):
        self.commit({"deploy/web.yaml": DEPLOYMENT.replace("web:1", "web:2")})
        job = self.installed(REVIEW)
        self.assert_passes(job)
        self.assertIn("gameday review: not assessed", job.summary)
        self.assertEqual(self.server.writes(), [])

    def test_a_change_to_the_settings_of_the_review_is_not_silent(self):
        self.commit({"gameday.ron": 'Project(ignore: ["deploy/old"])\n'})
        self.assert_passes(self.installed(REVIEW))
        self.assertIn("gameday.ron", self.comment())

    def test_a_run_for_an_older_commit_writes_nothing(self):
        self.commit({"scenarios/shop.ron": FAILING})
        self.server.head = "f" * 40
        self.assert_fails(self.installed(), "fail", "newer commit")
        self.assertEqual(self.server.writes(), [])


class Templates(Case):
    def test_the_test_workflow_installs_a_release_and_is_silent(self):
        self.publish()
        self.assert_passes(self.job().workflow(template("--action", f"owner/gameday@v{VERSION}")))
        self.assertEqual((self.builds(), self.server.writes()), ([], []))
        self.assertTrue((self.workspace / "junit.xml").exists())

    def test_the_review_workflow_uses_the_build_of_main(self):
        workflow = template("--review")
        self.assertTrue(self.job("push", ref="", repository="").workflow(workflow).passed)
        self.assertEqual(len(self.builds()), 1)
        self.commit({"deploy/web.yaml": WORSE})
        self.assert_fails(self.job(ref="", repository="").workflow(workflow), "fail", "regression")
        self.assertIn("lifecycle", self.comment())
        self.assertEqual(len(self.builds()), 1)
        self.assertTrue((self.workspace / "results/review/report.html").exists())

    def test_the_gitlab_job_builds_each_version_once(self):
        self.assertNotEqual(self.gitlab([]), 0)
        self.commit({".gameday/Cargo.toml": "# 1"})
        self.assertEqual(self.gitlab([]), 0)
        self.commit({"scenarios/shop.ron": FAILING})
        self.assertEqual((self.gitlab([]), len(self.builds())), (99, 1))
        self.commit({".gameday/Cargo.toml": "# 2", "scenarios/shop.ron": SCENARIO})
        write(self.home / "broken-build", "")
        self.assertEqual((self.gitlab([]), len(self.builds())), (1, 2))

    def test_the_gitlab_job_reuses_the_runs_that_it_caches(self):
        self.commit({".gameday/Cargo.toml": "# 1"})
        self.assertEqual(self.gitlab([]), 0)
        (job,) = load(template("--gitlab")).values()
        kept = [cache["paths"].strip("[]") for cache in job["cache"]]
        self.git("clean", "-fdx", *(f"--exclude={path}" for path in kept))
        times = {path: path.stat().st_mtime_ns for path in self.workspace.rglob("*.cell")}

        self.assertEqual((self.gitlab([]), len(times)), (0, 200))
        self.assertEqual({path: path.stat().st_mtime_ns for path in self.workspace.rglob("*.cell")}, times)

    def test_the_gitlab_review_needs_a_base_and_a_pass(self):
        base = self.commit({".gameday/Cargo.toml": "# 1"})
        target = self.commit({"deploy/web.yaml": UNDECIDED})
        self.commit({"README.md": "Text"})
        self.assertEqual(self.gitlab(["--review"], CI_MERGE_REQUEST_DIFF_BASE_SHA=base), 4)
        merged = {"CI_MERGE_REQUEST_DIFF_BASE_SHA": base, "CI_MERGE_REQUEST_TARGET_BRANCH_SHA": target}
        self.assertEqual(self.gitlab(["--review"], **merged), 0)
        self.assertNotEqual(self.gitlab(["--review"]), 0)
        self.clone_shallowly(1)
        self.assertNotEqual(self.gitlab(["--review"], **merged), 0)

    @unittest.skipUnless(shutil.which("actionlint"), "actionlint is not on the PATH")
    def test_actionlint_accepts_the_workflows(self):
        # With the Action in its place, actionlint checks its metadata and the inputs too.
        shutil.copytree(self.source, self.workspace / ".gameday")
        for number, options in enumerate([[], ["--review"], ["--review", "--action", "owner/gameday@v1"]]):
            write(self.workspace / f".github/workflows/{number}.yml", template(*options))
        result = self.execute("actionlint")
        self.assertEqual(result.returncode, 0, result.stdout + result.stderr)


class Hooks(Case):
    def hook(self, name, *files):
        (hook,) = (hook for hook in load((ROOT / ".pre-commit-hooks.yaml").read_text()) if hook["id"] == name)
        script, *arguments = hook["entry"].split()
        write(self.home / "bin/gameday", LAUNCHER)
        return self.execute(ROOT / script, *arguments, *files).returncode

    def test_other_files_are_left_alone(self):
        files = {"game.ron": "// Scenario(\nLevel( x:1 )", "list.ron": "[1,2", "gameday.ron": "Project( )"}
        self.commit(files)
        self.assertEqual([self.hook(name, *files) for name in ("gameday-fmt", "gameday-check")], [0, 0])
        self.assertEqual({name: (self.workspace / name).read_text() for name in files}, files)

    def test_a_committed_copy_of_gameday_is_left_alone(self):
        for hook in load((ROOT / ".pre-commit-hooks.yaml").read_text()):
            self.assertRegex(".gameday/scenarios/hello.ron", hook["exclude"])
            self.assertNotRegex("gameday/shop.ron", hook["exclude"])

    def test_a_scenario_is_formatted(self):
        file = write(self.workspace / "-a b.ron", "// Text\n" + SCENARIO.replace("name: ", "name:   "))
        self.assertEqual((self.hook("gameday-fmt", file.name), file.read_text()), (0, "// Text\n" + SCENARIO))

    def test_a_part_is_checked_through_the_scenarios_that_extend_it(self):
        whole = SCENARIO.replace('duration: "20s"', 'extends: ["part.ron"]')
        self.commit({"part.ron": 'Scenario(duration: "20s")', "whole.ron": whole})
        self.assertEqual(self.hook("gameday-check", "part.ron"), 0)
        self.commit({"part.ron": 'Scenario(duration: "soon")', "study.ron": "Study(nonsense: 1)"})
        self.assertEqual([self.hook("gameday-check", file) for file in ("part.ron", "study.ron")], [1, 1])


if __name__ == "__main__":
    unittest.main()
