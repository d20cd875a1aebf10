"""Gitea with five public repositories, each with a history and issues. Visitors browse them, and a bot uses the API."""

import base64
import configparser
import random

import client
import words
from running import Instance, System

REPOSITORIES, COMMITS, FILES, ISSUES = 5, 200, 30, 30


def configure(system: System, gitea: Instance) -> None:
    """Turns the variables into app.ini, as the image's entry point does."""
    settings = configparser.ConfigParser()
    settings.optionxform = str  # type: ignore[assignment, method-assign]
    settings["server"] = {"HTTP_ADDR": "127.0.0.1", "HTTP_PORT": str(gitea.port)}
    settings["server"]["LOCAL_ROOT_URL"] = f"http://127.0.0.1:{gitea.port}/"
    for name, value in system.environment(gitea).items():
        _, section, key = name.replace("_0X2E_", ".").split("__")
        settings.read_dict({section: {key: value}})
    with (system.home(gitea) / "app.ini").open("w") as file:
        settings.write(file)
    system.give(system.home(gitea) / "app.ini")


def history(rng: random.Random) -> str:
    """The input of `git fast-import`."""
    commits = []
    for n in range(COMMITS):
        path = "README.md" if n == 0 else f"src/module{n % FILES}.py"
        code = "".join(f'def {words.text(rng, 1)}():\n    return "{words.text(rng, 6)}"\n\n' for _ in range(40))
        commits.append(
            f"commit refs/heads/main\ncommitter Dev <dev@app.example> {1750000000 + 3600 * n} +0000\n"
            f"data <<END\n{words.text(rng, 5)}\nEND\nM 644 inline {path}\ndata <<END\n{code}END\n"
        )
    return "".join(commits)


def start(system: System) -> None:
    (gitea,), rng = system.replicas("gitea"), random.Random(0)
    configure(system, gitea)
    home = system.home(gitea)
    command, env = ["gitea", "--work-path", str(home), "--config", str(home / "app.ini")], {"HOME": str(home)}
    system.spawn(gitea.name, [*command, "web"], gitea.port, env=env, user=system.user)
    user = "admin user create --username dev --password password --email dev@app.example --must-change-password=false"
    system.execute([*command, *user.split()], env, user=system.user)
    password = {"Authorization": f"Basic {base64.b64encode(b'dev:password').decode()}"}
    token = client.call(gitea.port, "POST /api/v1/users/dev/tokens", {"name": "load", "scopes": ["all"]}, password)
    system.headers["Authorization"] = f"token {token['sha1']}"
    system.execute(["git", "init", "--bare", "history"])
    system.execute(["git", "-C", "history", "fast-import"], text=history(rng))
    for n in range(REPOSITORIES):
        client.call(gitea.port, "POST /api/v1/user/repos", {"name": f"project{n}"}, system.headers)
        remote = f"http://dev:password@127.0.0.1:{gitea.port}/dev/project{n}.git"
        system.execute(["git", "-C", "history", "push", remote, "main"])
        for _ in range(ISSUES):
            issue = {"title": words.text(rng, 6), "body": words.text(rng, 80)}
            client.call(gitea.port, f"POST /api/v1/repos/dev/project{n}/issues", issue, system.headers)


def request(route: str, rng: random.Random) -> tuple[str, object]:
    repository, file = f"dev/project{rng.randrange(REPOSITORIES)}", f"src/module{rng.randrange(FILES)}.py"
    body = {"body": words.text(rng, 30)} if route.startswith("POST") else None
    return route.format(repository=repository, file=file, issue=rng.randint(1, ISSUES)), body
