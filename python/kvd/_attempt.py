"""The read-modify-write transaction, without its waits. It reads at one revision, and commits if nothing read has changed."""
from __future__ import annotations

import time
from collections.abc import Iterator
from contextlib import contextmanager
from typing import TYPE_CHECKING

from . import _library as c
from . import _responses
from ._arguments import Data, duration, to_bytes
from ._call import Call
from ._connection import Connection
from ._errors import ClosedError, CompactedError, timed_out
from ._library import lib
from ._options import LeaseLike, c_range, lease_id
from ._txn import c_commit
from ._values import Item

if TYPE_CHECKING:
    from ._values import Range


class AttemptBase:
    """One run of the function of `transact`. Reads see one revision, and the writes of this attempt."""

    def __init__(self, connection: Connection, deadline: float) -> None:
        self._connection = connection
        self._deadline = deadline
        self._revision = 0
        self._read: dict[bytes, Item | None] = {}
        self._listed: set[bytes] = set()
        self._written: dict[bytes, Item | None] = {}
        self._failure: BaseException | None = None
        self._is_over = False

    def put(self, key: Data, value: Data, *, lease: LeaseLike | None = None) -> None:
        item = Item(to_bytes(key), to_bytes(value, "a value"), 0)
        item.lease = lease_id(lease)
        self._check_open()
        self._written[item.key] = item

    def delete(self, key: Data) -> None:
        self._check_open()
        self._written[to_bytes(key)] = None

    def __setitem__(self, key: Data, value: Data) -> None:
        self.put(key, value)

    def _check_open(self) -> None:
        if self._is_over:
            raise ClosedError("the transaction has ended")

    def _knows(self, keys: Range) -> bool:
        self._check_open()
        # No store has the empty key, and a member refuses to read it.
        if keys.kind == "key" and (not keys.first or keys.first in self._written or keys.first in self._read):
            return True
        return any(keys.first.startswith(prefix) for prefix in self._listed)

    def _fetch(self, keys: Range) -> Call[None]:
        def note(response: c.Response) -> None:
            self._revision = self._revision or response.revision
            if keys.kind == "key":
                self._read[keys.first] = None
            else:
                self._listed.add(keys.first)
            self._read.update((item.key, item) for item in _responses.items(response))

        return self._connection.call(lib.kvd_read, note, self._deadline - time.monotonic(), c_range(keys),
                                     c.ReadOptions(self._revision))

    @contextmanager
    def _reading(self) -> Iterator[None]:
        """The function may catch the error of a read. Nothing is committed then."""
        try:
            yield
        except BaseException as error:
            if self._failure is None:  # concurrent reads fail, or are cancelled, because of the first
                self._failure = error
            raise

    def _item(self, key: bytes) -> Item | None:
        return self._written[key] if key in self._written else self._read.get(key)

    def _items(self, prefix: bytes) -> list[Item]:
        known = {**self._read, **self._written}
        return [item for key in sorted(known) if key.startswith(prefix) and (item := known[key]) is not None]

    @contextmanager
    def _running(self) -> Iterator[None]:
        """A compaction of the revision that is being read counts as a conflict, whichever exception the function makes of it."""
        try:
            yield
        except Exception:
            if not isinstance(self._failure, CompactedError):
                raise
        finally:
            self._is_over = True

    def _check_has_run(self, result: object) -> None:
        """A generator or a coroutine that still has this attempt would use it after the commit. Others are mere results."""
        import inspect

        if inspect.isgenerator(result):
            frame = result.gi_frame
        elif inspect.isasyncgen(result):
            frame = result.ag_frame
        elif inspect.iscoroutine(result):
            frame = result.cr_frame
        else:
            return
        if frame is not None and any(value is self for value in frame.f_locals.values()):
            if inspect.iscoroutine(result):
                result.close()
            raise TypeError(f"the function of a transaction has returned a {type(result).__name__} instead of running it")

    def _commit(self) -> Call[bool] | bool:
        """False: a conflict."""
        if isinstance(self._failure, CompactedError):
            return False
        if self._failure is not None:
            raise self._failure
        if not self._written:
            return True
        commit = c_commit(self._read, self._listed, self._revision, self._written)
        return self._connection.call(lib.kvd_execute, _responses.yes, self._deadline - time.monotonic(), commit)


def schedule(connection: Connection, timeout: float | None) -> Iterator[tuple[float, float]]:
    """The deadline and the pause of each attempt. Random pauses let rivals take turns.

    Attempts are slow among many rivals, who need long pauses. Among few, a long pause would only starve the loser.
    """
    connection.handle()
    begun = time.monotonic()
    deadline = begun + (connection.timeout if timeout is None else duration(timeout))
    yield deadline, 0
    import random  # only after a conflict

    longest, limit = 0.001, 0.032
    while (left := deadline - time.monotonic()) > 0.005:
        limit = min(max(limit, 16 * (time.monotonic() - begun)), 1)
        pause = random.SystemRandom().uniform(0, min(longest, left / 2))  # the program's own sequence stays as it is
        begun = time.monotonic() + pause
        yield deadline, pause
        longest = min(4 * longest, limit)
    raise timed_out("the transaction was not committed in time: other clients have changed what it reads")
