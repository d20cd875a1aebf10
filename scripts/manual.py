"""Builds the manual as a searchable site in target/site, and checks its links.

    python3 scripts/manual.py

It needs mdBook and lychee. docs/SUMMARY.md lists the pages. They keep the paths that they have in the repository, so the
same links work in both places.
"""

import posixpath
import re
import shutil
import subprocess
import tempfile
from pathlib import Path

ROOT = Path(__file__).resolve().parent.parent
SITE = ROOT / "target/site"
# The path of a relative link, without its anchor.
LINK = re.compile(r"(?<=\]\()[^)#:\s]+(?=[)#])")


def stage(source: Path) -> None:
    """Copies the table of contents and its pages to `source`, with the pictures and other files that they link to."""
    contents = (ROOT / "docs/SUMMARY.md").read_text(encoding="utf-8")
    contents = LINK.sub(lambda link: posixpath.normpath(f"docs/{link[0]}"), contents)
    # Some pages link to the table of contents, so it is a page too.
    contents += "\n[Contents](docs/SUMMARY.md)\n"
    files = set(LINK.findall(contents))
    for page in sorted(files):
        links = LINK.findall((ROOT / page).read_text(encoding="utf-8"))
        targets = (posixpath.normpath(posixpath.join(posixpath.dirname(page), link)) for link in links)
        files.update(target for target in targets if (ROOT / target).is_file())
    for file in files:
        (source / file).parent.mkdir(parents=True, exist_ok=True)
        shutil.copy(ROOT / file, source / file)
    (source / "SUMMARY.md").write_text(contents, encoding="utf-8")


def main() -> None:
    with tempfile.TemporaryDirectory() as book:
        stage(Path(book) / "src")
        shutil.copy(ROOT / "docs/book.toml", book)
        subprocess.run(["mdbook", "build", book, "--dest-dir", SITE], check=True)
    # The page for missing addresses links to the root of the server.
    check = ["lychee", "--offline", "--include-fragments", "--no-progress", "--exclude-path", "404.html"]
    subprocess.run([*check, "**/*.html"], cwd=SITE, check=True)


if __name__ == "__main__":
    main()
