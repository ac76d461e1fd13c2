"""The result file of one scenario while it is measured, so that a run of hours can be interrupted and resumed."""
import hashlib
import json
import os
import pathlib
from typing import Any

from session import Failed

Json = dict[str, Any]


def digest(program: str) -> str:
    with open(program, "rb") as file:
        return hashlib.file_digest(file, "sha256").hexdigest()


class Progress:
    """`result["rounds"]` has only complete rounds. `result["begun"]` has the measured parts of the next one.

    A part is saved for all systems together, so a ratio never compares runs from before and after an interruption.
    """

    def __init__(self, path: pathlib.Path, result: Json) -> None:
        """`result`: without rounds. Its "setup" names what must be the same in all rounds."""
        self.path = path
        self.result = result

    def resume(self) -> None:
        """Takes over the saved rounds, if there are any. Raises Failed if they cannot be compared with new ones."""
        try:
            saved = json.loads(self.path.read_text())
            setup = dict(saved["setup"])
        except FileNotFoundError:
            return
        except (ValueError, KeyError, TypeError) as error:
            raise Failed(f"{self.path} is not a result that can be resumed; run without --resume") from error
        wanted = self.result["setup"]
        if changed := [name for name in setup | wanted if setup.get(name) != wanted.get(name)]:
            raise Failed(f"{self.path} was measured with another {', '.join(changed)}; run without --resume, "
                         "or with another --out")
        self.result = saved | {"command": self.result["command"]}

    @property
    def rounds(self) -> int:
        return len(self.result["rounds"])

    @property
    def parts(self) -> int:
        """Of the round that has begun."""
        return int(self.result.get("begun", {}).get("parts", 0))

    def add(self, measures: dict[str, Json], failed: list[str], ends_round: bool) -> None:
        """`measures`: of one part, by system. The first part of a round has the measure "machine" too."""
        begun = self.result.setdefault("begun", {"parts": 0, "measures": {}})
        begun["parts"] += 1
        for system, found in measures.items():
            begun["measures"].setdefault(system, {}).update(found)
        self.result["failed"] += failed
        if ends_round:
            complete = self.result.pop("begun")["measures"]
            self.result["rounds"].append(complete)
            self.result["machine"]["sync_p50_us"].append(next(iter(complete.values()))["machine"]["sync_p50_us"])
        unfinished = self.path.with_suffix(".tmp")
        unfinished.write_text(json.dumps(self.result, indent=1, ensure_ascii=False))
        os.replace(unfinished, self.path)
