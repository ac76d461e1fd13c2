"""Lets a released test go on after a statement that fails as its list says. scripts/run-released-tests.py inserts the calls."""
import contextlib
import os
import re
from collections.abc import Iterator


@contextlib.contextmanager
def at(errors: dict[int, str]) -> Iterator[None]:
    """`errors` has a regular expression for each line of the list that names the statement."""
    try:
        yield
    except Exception as error:
        text = f"{type(error).__name__}: {error}"
        numbers = [number for number, pattern in errors.items() if re.search(pattern, text)]
        if not numbers:
            raise
        # A test can have replaced sys.stderr.
        os.write(2, ("".join(f"listed failure {number} " for number in numbers) + f"{text[:300]!r}\n").encode())
