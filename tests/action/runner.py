"""A stand-in for GitHub: a runner for composite actions and workflow jobs, and a server on loopback.

It supports only the YAML and the expressions that action.yml and the templates use, and rejects the rest.
"""

import json
import re
import shutil
import subprocess
import threading
import urllib.parse
from http.server import BaseHTTPRequestHandler, HTTPServer

TOKEN = "mock-token"
BOT = "github-actions[bot]"


def load(text):
    """Reads block mappings, block sequences and `|` scalars. Every scalar stays a string."""
    lines = [line for line in text.splitlines() if line.strip() and not line.lstrip().startswith("#")]

    def depth():
        return len(lines[0]) - len(lines[0].lstrip()) if lines else -1

    def scalar(text, own):
        if text != "|":
            return re.sub(r'^"(.*)"$', r"\1", text.partition(" #")[0])
        block, start = "", depth()
        while depth() > own:
            block += lines.pop(0)[start:] + "\n"
        return block

    def node():
        own = depth()
        found = [] if lines[0].lstrip().startswith("- ") else {}
        while depth() == own:
            line = lines.pop(0).strip()
            if isinstance(found, dict):
                key, value = re.fullmatch(r"([\w-]+):(?: (.*))?", line).groups()
                found[key] = scalar(value, own) if value else node() if depth() > own else None
            elif re.match(r"- [\w-]+:( |$)", line):
                lines.insert(0, " " * (own + 2) + line[2:])
                found.append(node())
            else:
                found.append(scalar(line[2:], own))
        return found

    document = node()
    assert not lines, lines[0]
    return document


def evaluate(expression, context):
    """The value of a GitHub expression. `context` maps dotted names to strings, and a missing one is empty."""
    expression = expression.removeprefix("${{").removesuffix("}}").strip()
    if " && " in expression:
        return all(evaluate(part, context) for part in expression.split(" && "))
    if found := re.fullmatch(r"(\S+) ([=!])= (\S+)", expression):
        return (evaluate(found[1], context) == evaluate(found[3], context)) == (found[2] == "=")
    if expression == "!cancelled()":
        return True
    if found := re.fullmatch(r"'(.*)'", expression):
        return found[1]
    assert re.fullmatch(r"steps\.\w+\.outputs\.[\w-]+", expression) or expression in context, expression
    return context.get(expression, "")


def expand(text, context):
    return re.sub(r"\$\{\{.*?\}\}", lambda found: evaluate(found[0], context), text)


class Job:
    """One job on a fresh runner. `cache` is the folder of the cache service, which outlives it."""

    def __init__(self, temporary, workspace, source, cache, environment, context):
        self.temporary, self.workspace, self.source, self.cache = temporary, workspace, source, cache
        self.environment, self.context = environment, context
        self.log, self.summary, self.passed, self.verdict = "", "", True, None
        shutil.rmtree(temporary, ignore_errors=True)
        temporary.mkdir()

    def shell(self, script, variables):
        """Runs a `run` step as `shell: bash` does, and returns its outputs."""
        assert "${{" not in script, "a shell would interpret the expression's value"
        files = {name: self.temporary / name for name in ("GITHUB_OUTPUT", "GITHUB_PATH", "GITHUB_STEP_SUMMARY")}
        for file in files.values():
            file.write_text("")
        result = subprocess.run(
            ["bash", "--noprofile", "--norc", "-eo", "pipefail", "-c", script],
            cwd=self.workspace,
            env={**self.environment, **files, "RUNNER_TEMP": self.temporary, **variables},
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            encoding="utf-8",
            timeout=120,
            check=False,
        )
        self.log += result.stdout
        self.passed &= result.returncode == 0
        self.summary += files["GITHUB_STEP_SUMMARY"].read_text(encoding="utf-8")
        for folder in files["GITHUB_PATH"].read_text().splitlines():
            self.environment["PATH"] = f"{folder}:{self.environment['PATH']}"
        return dict(line.split("=", 1) for line in files["GITHUB_OUTPUT"].read_text().splitlines())

    def is_due(self, step, context):
        condition = step.get("if", "'always'")
        return (self.passed or "cancelled()" in condition) and evaluate(condition, context)

    def restore(self, path, key, restore_keys=None):
        """Restores the entry `key`, or else the newest one whose key starts with `restore_keys`."""
        version = urllib.parse.quote(path, safe="")
        entries = sorted(self.cache.glob(f"{restore_keys}*") if restore_keys else [], key=lambda own: -own.stat().st_mtime)
        for entry in [self.cache / key, *entries]:
            if (entry / version).exists():
                shutil.copytree(entry / version, self.workspace / path, dirs_exist_ok=True)
                return {"cache-matched-key": entry.name}
        return {}

    def save(self, path, key):
        """An entry never changes once it is saved."""
        entry = self.cache / key / urllib.parse.quote(path, safe="")
        if (self.workspace / path).exists() and not entry.exists():
            shutil.copytree(self.workspace / path, entry)
        return {}

    def action(self, inputs, binary=None, skipped=()):
        """Runs action.yml. To save time, a test can skip steps by their id, and supply the installed `binary`."""
        action = load((self.source / "action.yml").read_text())
        assert inputs.keys() <= action["inputs"].keys(), inputs
        context = dict(self.context)
        context.update({f"inputs.{name}": inputs.get(name, own["default"]) for name, own in action["inputs"].items()})
        if binary:
            context["steps.install.outputs.binary"] = str(binary)
        for step in action["runs"]["steps"]:
            if not self.is_due(step, context) or step.get("id") in skipped:
                continue
            if "uses" in step:
                nested = {"actions/cache/restore": self.restore, "actions/cache/save": self.save}
                given = {name.replace("-", "_"): expand(value, context) for name, value in step["with"].items()}
                outputs = nested[step["uses"].partition("@")[0]](**given)
            else:
                variables = {name: expand(value, context) for name, value in step["env"].items()}
                outputs = self.shell(step["run"], {"GITHUB_ACTION_PATH": self.source, **variables})
            context.update({f"steps.{step.get('id')}.outputs.{name}": value for name, value in outputs.items()})
        self.verdict = expand(action["outputs"]["verdict"]["value"], context)
        return self

    def workflow(self, text):
        """Runs the jobs of a workflow, without the checkout and the upload."""
        for job in load(text)["jobs"].values():
            for step in job["steps"] if self.is_due(job, self.context) else []:
                if not self.is_due(step, self.context):
                    continue
                if "run" in step:
                    self.shell(step["run"], {})
                elif not step["uses"].startswith("actions/"):
                    self.action(step["with"])
        return self


class Server(HTTPServer):
    """Serves `files`, and the comments of pull request 7 in team/shop."""

    def __init__(self):
        super().__init__(("127.0.0.1", 0), Handler)
        self.url = f"http://127.0.0.1:{self.server_port}"
        self.files, self.comments, self.requests = {}, [], []
        self.head, self.write_error = "", None
        threading.Thread(target=self.serve_forever, args=(0.02,), daemon=True).start()

    def add_comment(self, author, body):
        self.comments.append({"id": len(self.comments), "user": author and {"login": author}, "body": body})

    def writes(self):
        return [method for method, _ in self.requests if method != "GET"]

    def answer(self, method, url, authorization, body):
        parts = urllib.parse.urlsplit(url)
        self.requests.append((method, parts.path))
        if not parts.path.startswith("/repos/"):
            found = self.files.get(parts.path, 404)
            return (found, {}) if isinstance(found, int) else (200, found)
        if authorization != f"Bearer {TOKEN}":
            return 401, {}
        route = f"{method} {parts.path.removeprefix('/repos/team/shop/')}"
        if route == "GET pulls/7":
            return 200, {"head": {"sha": self.head}}
        if route == "GET issues/7/comments":
            query = dict(urllib.parse.parse_qsl(parts.query))
            size, page = min(int(query.get("per_page", 30)), 100), int(query.get("page", 1))
            return 200, self.comments[(page - 1) * size : page * size]
        if self.write_error or len(body["body"]) > 65_536:
            return self.write_error or 422, {}
        if route == "POST issues/7/comments":
            self.add_comment(BOT, body["body"])
            return 201, self.comments[-1]
        comment = self.comments[int(route.removeprefix("PATCH issues/comments/"))]
        comment.update(body)
        return 200, comment


class Handler(BaseHTTPRequestHandler):
    def do_GET(self):
        body = json.loads(self.rfile.read(int(self.headers.get("Content-Length", 0))) or "null")
        status, answer = self.server.answer(self.command, self.path, self.headers.get("Authorization"), body)
        self.send_response(status)
        self.end_headers()
        self.wfile.write(answer if isinstance(answer, bytes) else json.dumps(answer).encode())

    do_POST = do_PATCH = do_GET

    def log_message(self, *_):
        pass
