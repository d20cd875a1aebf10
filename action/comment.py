"""Keeps one comment on the pull request up to date. An error of GitHub's API never changes the result of the job."""

import hashlib
import http.client
import itertools
import json
import os
import urllib.error
import urllib.request
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import workflow

# GitHub accepts 65,536 characters, and a text never has more characters than bytes.
COMMENT_BYTES = 65_536
PAGE_SIZE = 100
# The author of comments that are written with the job's token. Anyone else could copy the marker.
AUTHOR = "github-actions[bot]"


def api(method: str, path: str, body: object = None) -> Any:
    request = urllib.request.Request(
        f"{os.environ['GITHUB_API_URL']}/repos/{os.environ['GITHUB_REPOSITORY']}/{path}",
        data=None if body is None else json.dumps(body).encode(),
        headers={"Accept": "application/vnd.github+json", "Content-Type": "application/json"},
        method=method,
    )
    request.add_unredirected_header("Authorization", f"Bearer {os.environ['TOKEN']}")
    with urllib.request.urlopen(request, timeout=30) as response:
        return json.load(response)


def comments(number: int) -> Iterator[Any]:
    for page in itertools.count(1):
        found = api("GET", f"issues/{number}/comments?per_page={PAGE_SIZE}&page={page}")
        yield from found
        if len(found) < PAGE_SIZE:
            return


def marker() -> str:
    """Identifies this step's comment. Paths and options are left out, because a fix may change them."""
    names = ["GITHUB_WORKFLOW", "GITHUB_JOB", "MATRIX", "INPUT_COMMAND", "INPUT_COMMENT_KEY"]
    identity = json.dumps([os.environ[name] for name in names])
    return f"<!-- gameday {hashlib.sha256(identity.encode()).hexdigest()[:16]} -->\n"


def body(commit: str) -> str:
    job = "{GITHUB_SERVER_URL}/{GITHUB_REPOSITORY}/actions/runs/{GITHUB_RUN_ID}".format_map(os.environ)
    if os.environ["REPORT"]:
        report = Path(os.environ["REPORT"]).read_text(encoding="utf-8")
    else:
        # The error itself stays in the log, where GitHub masks secrets.
        report = f"## gameday: error\n\nThe job ended without a result. [Its log]({job}) has the reason."
    start = f"{marker()}<sub>Commit {commit}</sub>\n\n"
    note = f"This report is shortened. [The job]({job}) has all of it."
    return start + workflow.shortened(report.strip(), COMMENT_BYTES - len(start), note)


def update(number: int, commit: str) -> None:
    start, text = marker(), body(commit)
    own = (one for one in comments(number) if (one["user"] or {}).get("login") == AUTHOR)
    old = next((one for one in own if one["body"].startswith(start)), None)
    # A quiet result gets no new comment, but it does replace an earlier one.
    is_up_to_date = old["body"] == text if old else os.environ["QUIET"] == "true"
    if is_up_to_date:
        return
    if api("GET", f"pulls/{number}")["head"]["sha"] != commit:
        workflow.annotate("notice", "the pull request has a newer commit, so this run leaves the comment alone")
    elif old:
        api("PATCH", f"issues/comments/{old['id']}", {"body": text})
    else:
        api("POST", f"issues/{number}/comments", {"body": text})


def comment() -> None:
    if not workflow.flag("comment") or os.environ["GITHUB_EVENT_NAME"] != "pull_request":
        return
    pull_request = workflow.event()["pull_request"]
    try:
        update(pull_request["number"], pull_request["head"]["sha"])
    except (OSError, ValueError, http.client.HTTPException) as error:
        message = f"cannot update the comment ({error}); the job's summary has the current result"
        if isinstance(error, urllib.error.HTTPError) and error.code == 403:
            message += ". A comment needs `pull-requests: write`, which a pull request from a fork does not get"
        workflow.annotate("warning", message)


if __name__ == "__main__":
    workflow.main(comment)
