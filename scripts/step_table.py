"""The table with the current result of each step of a release, as a Markdown page. run-steps.py reads and writes it."""
import contextlib
import fcntl
import os
import pathlib
import re
from collections.abc import Callable, Iterator
from typing import NamedTuple

HEAD = """# Steps of the release {version}

`scripts/run-steps.py` writes this page, and [RELEASING.md](../RELEASING.md) has the procedure. Earlier results
are in the git history. The column "product" is a hash of the files that a step has tested. `scripts/run-steps.py --status`
compares it with your checkout. A commit with `-dirty` had uncommitted changes. The result "earlier" is a pass in an earlier
release, since which nothing that the step tests has changed. A release does not run the steps that
[another one covers](../scripts/covered_steps.py).
While the changelog has a section "Unreleased", the results are those of the changes since this version.

| part | step | result | seconds | checks without a verdict | commit | product | why it has not passed |
|---|---|---|--:|--:|---|---|---|
"""
ROW = re.compile(r"\| (\S+) \| (\S+) \| (passed|earlier|FAILED|unfinished|not run) \| (\d*) \| (\d*) \| (\S*) \| (\w*) \|"
                 r" ([^|]*) \|")


class Result(NamedTuple):
    outcome: str  # "passed", "earlier", "FAILED", "unfinished" or "not run"
    seconds: int = 0
    commit: str = ""
    product: str = ""  # product.fingerprint()
    gave_up: int = 0  # checks without a verdict
    why: str = ""  # the reason that it has not passed; one line without "|"


class Row(NamedTuple):
    part: str
    name: str
    result: Result


class Table:
    def __init__(self, path: pathlib.Path, version: str, still_counts: Callable[[str, str], bool]) -> None:
        """`still_counts(PART, COMMIT)`: whether a pass of an earlier release counts in this one."""
        self.path, self.version, self._still_counts = path, version, still_counts

    def read(self) -> dict[str, Row]:
        """By the name of the step."""
        text = self.path.read_text(encoding="utf-8") if self.path.exists() else ""
        is_own = text.startswith(HEAD.format(version=self.version).partition("\n")[0] + "\n")
        rows = {}
        for line in text.partition("|---")[2].splitlines()[1:]:
            cells = ROW.fullmatch(line)
            if not cells:
                raise SystemExit(f"{self.path} has a line that is no result: {line}")
            part, name, outcome, seconds, gave_up, commit, product, why = cells.groups("")
            result = Result(outcome, int(seconds or 0), commit, product, int(gave_up or 0), why)
            if not is_own or outcome == "earlier":
                counts = outcome in ("passed", "earlier") and self._still_counts(part, commit)
                result = Result("earlier", commit=commit) if counts else Result("not run")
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
                             f"| {one.product} | {one.why} |\n")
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
