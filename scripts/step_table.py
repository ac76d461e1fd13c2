"""The table with the current result of each step of a release, as a Markdown page. run-steps.py reads and writes it."""
import contextlib
import fcntl
import functools
import os
import pathlib
import re
import subprocess
from collections.abc import Iterator
from typing import NamedTuple

ROOT = pathlib.Path(__file__).resolve().parents[1]
# What users get. A step that ran before a change of these files has not tested that change.
PRODUCT = ("CMakeLists.txt", "cmake", "deploy", "include", "proto", "python/kvd", "src", "tools")
HEAD = """# Steps of the release {version}

`scripts/run-steps.py` writes this page, and [CONTRIBUTING.md](../CONTRIBUTING.md#a-release) has the procedure. Earlier results
are in the git history. The column "product" compares the product that a step has tested with that of the last change of this
page. `scripts/run-steps.py --status` compares it with your checkout. A commit with `-dirty` had uncommitted changes.
While the changelog has a section "Unreleased", the results are those of the changes since this version.

| part | step | result | seconds | checks without a verdict | commit | product | why it has not passed |
|---|---|---|--:|--:|---|---|---|
"""
ROW = re.compile(r"\| (\S+) \| (\S+) \| (passed|FAILED|unfinished|not run) \| (\d*) \| (\d*) \| (\S*) \| \w* \|"
                 r"(?: ([^|]*) \|)?")


class Result(NamedTuple):
    outcome: str  # "passed", "FAILED", "unfinished" or "not run"
    seconds: int = 0
    commit: str = ""
    gave_up: int = 0  # checks without a verdict
    why: str = ""  # the reason that it has not passed; one line without "|"


class Row(NamedTuple):
    part: str
    name: str
    result: Result


def git(*words: str) -> subprocess.CompletedProcess[str]:
    return subprocess.run(["git", *words], cwd=ROOT, capture_output=True, text=True, check=False)


def current_commit() -> str:
    """The steps write pages, so those do not make the checkout dirty."""
    is_dirty = git("diff", "--quiet", "HEAD", "--", ".", ":!*.md", ":!bench/results").returncode != 0
    return git("rev-parse", "--short=8", "HEAD").stdout.strip() + "-dirty" * is_dirty


@functools.cache
def product_of(commit: str) -> str:
    """Whether the checkout has the product of this commit. It is unknown for a commit that is dirty, or that this clone lacks."""
    if not commit:
        return ""
    return {0: "current", 1: "older"}.get(git("diff", "--quiet", commit, "--", *PRODUCT).returncode, "unknown")


class Table:
    def __init__(self, path: pathlib.Path, version: str) -> None:
        self.path, self.version = path, version

    def read(self) -> dict[str, Row]:
        """By the name of the step. Each step of another version counts as not run."""
        text = self.path.read_text(encoding="utf-8") if self.path.exists() else ""
        is_own = text.startswith(HEAD.format(version=self.version).partition("\n")[0] + "\n")
        rows = {}
        for line in text.partition("|---")[2].splitlines()[1:]:
            cells = ROW.fullmatch(line)
            if not cells:
                raise SystemExit(f"{self.path} has a line that is no result: {line}")
            part, name, outcome, seconds, gave_up, commit, why = cells.groups("")
            result = Result(outcome, int(seconds or 0), commit, int(gave_up or 0), why) if is_own else Result("not run")
            rows[name] = Row(part, name, result)
        return rows

    def result(self, name: str) -> Result:
        row = self.read().get(name)
        return row.result if row else Result("not run")

    def update(self, steps: list[tuple[str, str]], changes: dict[str, Result]) -> None:
        """`steps`: the part and the name of each step that there is now."""
        with self._locked():
            results = {name: row.result for name, row in self.read().items()} | changes
            lines = [HEAD.format(version=self.version)]
            for part, name in steps:
                one = results.get(name, Result("not run"))
                seconds = one.seconds if one.outcome in ("passed", "FAILED") else ""
                lines.append(f"| {part} | {name} | {one.outcome} | {seconds} | {one.gave_up or ''} | {one.commit} "
                             f"| {product_of(one.commit)} | {one.why} |\n")
            new = self.path.with_suffix(".new")
            new.write_text("".join(lines), encoding="utf-8")
            new.replace(self.path)

    @contextlib.contextmanager
    def _locked(self) -> Iterator[None]:
        directory = os.open(self.path.parent, os.O_RDONLY)
        try:
            fcntl.flock(directory, fcntl.LOCK_EX)
            yield
        finally:
            os.close(directory)
