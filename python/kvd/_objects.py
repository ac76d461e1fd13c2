"""What a blocking client opens."""
from __future__ import annotations

import contextlib
import math
import threading
import time
from collections.abc import Iterator
from typing import TYPE_CHECKING, Any, TypeVar, overload

from . import _values
from ._arguments import Data, duration
from ._attempt import AttemptBase
from ._connection import Made
from ._errors import ClosedError, Error, timed_out
from ._feeds import Feed, ObserverBase, ScanBase, WatchBase
from ._holdings import ClaimBase, Holding, LeaseBase
from ._mirror import NO_DEFAULT, MirrorBase, item_or_value
from ._values import Event, Item

if TYPE_CHECKING:
    from typing_extensions import Self

    from ._values import Changes, Range

T = TypeVar("T")


class Closing:
    def close(self) -> None:
        raise NotImplementedError

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *exception: object) -> None:
        self.close()


class Scan(ScanBase, Iterator[Item]):
    """Iterates over Items. After an error the next step asks for the same page again."""

    def __next__(self) -> Item:
        while not self._items:
            if not self._more:
                raise StopIteration
            call = self._next_call()
            call.wait()
            self._collect(call)
        return self._items.popleft()


def _deadline(timeout: float | None) -> float:
    return math.inf if timeout is None else time.monotonic() + duration(timeout)


def _receive(feed: Feed[T], deadline: float) -> list[T]:
    """The next result, or none by the deadline."""
    call = feed._next_call()
    return [feed._collect(call)] if call.wait(deadline - time.monotonic()) else []


def _take_turn(turn: threading.Lock, left: float) -> bool:
    return turn.acquire(timeout=min(max(left, 0), threading.TIMEOUT_MAX))


class Watch(WatchBase, Closing, Iterator[Event]):
    """Iterates over Events. close() ends it, and so does closing the store."""

    def __init__(self, made: Made) -> None:
        super().__init__(made)
        self._turn = threading.Lock()

    def __next__(self) -> Event:
        since = time.monotonic()
        while not _take_turn(self._turn, self._idle_left(since)):
            if self._idle_left(since) <= 0 and not self._events:
                raise StopIteration
        try:
            with contextlib.suppress(ClosedError):
                while not self._events and (received := _receive(self, time.monotonic() + self._idle_left(since))):
                    self._add(received[0])
                if self._events:
                    return self._events.popleft()
        finally:
            self._turn.release()
        raise StopIteration

    def next_changes(self, timeout: float | None = None) -> Changes:
        """The next whole revisions, or a report of progress. After DeadlineExceededError the watch goes on."""
        deadline = _deadline(timeout)
        if _take_turn(self._turn, deadline - time.monotonic()):
            try:
                if self._events:
                    return self._drain()
                for changes in _receive(self, deadline):
                    self._add(changes)
                    return self._drain()
            finally:
                self._turn.release()
        raise timed_out("there was no change in time")


class Observer(ObserverBase, Closing, Iterator["Item | None"]):
    """Iterates over the leaders of an election. None: there is no leader."""

    def __init__(self, made: Made) -> None:
        super().__init__(made)
        self._turn = threading.Lock()

    def __next__(self) -> Item | None:
        since = time.monotonic()
        while not _take_turn(self._turn, self._idle_left(since)):
            if self._idle_left(since) <= 0:
                raise StopIteration
        try:
            with contextlib.suppress(ClosedError):
                for leader in _receive(self, time.monotonic() + self._idle_left(since)):
                    return leader
        finally:
            self._turn.release()
        raise StopIteration


class Mirror(MirrorBase, Closing):
    def reach(self, revision: int, *, timeout: float | None = None) -> None:
        """Waits until the mirror has this revision, for example to read what this program has written."""
        self._reach(revision, timeout).result()


class _Holding(Holding, Closing):
    def wait_ended(self, timeout: float | None = None) -> Error | None:
        """Waits until it is lost or given up, and returns the reason. None after the timeout."""
        call = self._ending()
        return call.error() if call.wait(None if timeout is None else duration(timeout)) else None

    def close(self) -> None:
        """Gives it up. If the cluster does not respond within 2 seconds, it is left to its TTL."""
        if (call := self._begin_close()) is not None:
            call.wait()
            self._let_go()


class Lease(LeaseBase, _Holding):
    """A lease that is renewed in the background."""

    def revoke(self, *, timeout: float | None = None) -> None:
        """As close, but raises an Error if the cluster has not confirmed it. A later close then tries again."""
        self._give_up(timeout).result()
        self._let_go()


class Claim(ClaimBase, _Holding):
    """A lock that this program holds, or its leadership of an election."""

    def proclaim(self, value: Data, *, timeout: float | None = None) -> None:
        """Changes the value that others see. Raises FailedPreconditionError if this program is not the owner any more."""
        self._proclaim(value, timeout).result()

    def release(self, *, timeout: float | None = None) -> None:
        """As close, but raises an Error if the cluster has not confirmed it. A later close then tries again."""
        self._give_up(timeout).result()
        self._let_go()


class Attempt(AttemptBase):
    def _load(self, keys: Range) -> bytes:
        if not self._knows(keys):
            with self._reading():
                self._fetch(keys).result()
        return keys.first

    @overload
    def get(self, key: Data) -> Item | None: ...

    @overload
    def get(self, key: Data, default: T) -> bytes | T: ...

    def get(self, key: Data, default: Any = NO_DEFAULT) -> Any:
        """An Item, or None. With a default it returns the value or the default, as a dict does."""
        return item_or_value(self._item(self._load(_values.Range.key(key))), default)

    def list(self, prefix: Data = "") -> list[Item]:
        """A key that another client adds to the prefix is a conflict too."""
        return self._items(self._load(_values.Range.prefix(prefix)))

    def __getitem__(self, key: Data) -> bytes:
        found = self.get(key)
        if found is None:
            raise KeyError(key)
        return found.value

    def __delitem__(self, key: Data) -> None:
        if key not in self:
            raise KeyError(key)
        self.delete(key)

    def __contains__(self, key: Data) -> bool:
        return self.get(key) is not None
