"""What an asyncio client opens. The classes of the same names in _objects have the documentation."""
from __future__ import annotations

import asyncio
import contextlib
import math
import time
from collections.abc import AsyncIterator, Callable
from typing import TYPE_CHECKING, Any, TypeVar, overload

from . import _loop, _values
from ._arguments import Data, duration
from ._attempt import AttemptBase
from ._call import Call
from ._errors import ClosedError, Error, timed_out
from ._feeds import Feed, ObserverBase, ScanBase, WatchBase
from ._holdings import ClaimBase, Holding, LeaseBase
from ._mirror import NO_DEFAULT, MirrorBase, item_or_value
from ._values import Event, Item

if TYPE_CHECKING:
    from typing_extensions import Self

    from ._values import Changes, Range

T = TypeVar("T")


class _Closing:
    """For objects whose close() does not wait for the cluster."""

    def close(self) -> None:
        raise NotImplementedError

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(self, *exception: object) -> None:
        self.close()


class Scan(ScanBase, AsyncIterator[Item]):
    async def __anext__(self) -> Item:
        while not self._items:
            if not self._more:
                raise StopAsyncIteration
            call = self._next_call()
            await _loop.wait(call)
            if call is self._pending:  # or another task has taken it
                self._collect(call)
        return self._items.popleft()


async def _ended_call(feed: Feed[T], left: Callable[[], float]) -> Call[T] | None:
    """The call of the feed when it has ended, or None when no seconds are `left`.

    All readers wait for the same call, so none delays the timeout of another. The first one that wakes collects it.
    """
    call = feed._next_call()
    while not await _loop.wait(call, None if left() == math.inf else left()):
        if left() <= 0:
            return None
    return call


class Watch(WatchBase, _Closing, AsyncIterator[Event]):
    async def _receive(self, left: Callable[[], float]) -> bool:
        """Whether there is something to return: events, or a report of progress that this task has collected."""
        while not self._events:
            call = await _ended_call(self, left)
            if call is None:
                return False
            if call is self._pending:
                self._add(self._collect(call))
                break
        return True

    async def __anext__(self) -> Event:
        since = time.monotonic()
        with contextlib.suppress(ClosedError):
            while await self._receive(lambda: self._idle_left(since)):
                if self._events:
                    return self._events.popleft()
        raise StopAsyncIteration

    async def next_changes(self, timeout: float | None = None) -> Changes:
        deadline = math.inf if timeout is None else time.monotonic() + duration(timeout)
        if not await self._receive(lambda: deadline - time.monotonic()):
            raise timed_out("there was no change in time")
        return self._drain()


class Observer(ObserverBase, _Closing, AsyncIterator["Item | None"]):
    async def __anext__(self) -> Item | None:
        since = time.monotonic()
        with contextlib.suppress(ClosedError):
            while (call := await _ended_call(self, lambda: self._idle_left(since))) is not None:
                if call is self._pending:
                    return self._collect(call)
        raise StopAsyncIteration


class Mirror(MirrorBase, _Closing):
    async def reach(self, revision: int, *, timeout: float | None = None) -> None:
        await _loop.result(self._reach(revision, timeout))


class _Holding(Holding):
    async def wait_ended(self, timeout: float | None = None) -> Error | None:
        call = self._ending()
        return call.error() if await _loop.wait(call, None if timeout is None else duration(timeout)) else None

    async def close(self) -> None:
        if (call := self._begin_close()) is not None:
            # A cancelled task must still give its lock up, so the call lives until it has ended.
            _loop.keep_until_ended(call, lambda _: self._let_go())
            await _loop.wait(call)

    async def _give_up_confirmed(self, timeout: float | None) -> None:
        def ended(call: Call[None]) -> None:
            if call.error() is None:
                self._let_go()

        call = self._give_up(timeout)
        _loop.keep_until_ended(call, ended)
        await _loop.wait(call)
        call.outcome()

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(self, *exception: object) -> None:
        await self.close()


class Lease(LeaseBase, _Holding):
    async def revoke(self, *, timeout: float | None = None) -> None:
        await self._give_up_confirmed(timeout)


class Claim(ClaimBase, _Holding):
    async def proclaim(self, value: Data, *, timeout: float | None = None) -> None:
        await _loop.result(self._proclaim(value, timeout))

    async def release(self, *, timeout: float | None = None) -> None:
        await self._give_up_confirmed(timeout)


class Attempt(AttemptBase):
    def __init__(self, *arguments: Any) -> None:
        super().__init__(*arguments)
        self._turn = asyncio.Lock()  # the first read chooses the revision of the others

    async def _load(self, keys: Range) -> bytes:
        async with self._turn:
            if not self._knows(keys):
                with self._reading():
                    await _loop.result(self._fetch(keys))
        return keys.first

    @overload
    async def get(self, key: Data) -> Item | None: ...

    @overload
    async def get(self, key: Data, default: T) -> bytes | T: ...

    async def get(self, key: Data, default: Any = NO_DEFAULT) -> Any:
        return item_or_value(self._item(await self._load(_values.Range.key(key))), default)

    async def list(self, prefix: Data = "") -> list[Item]:
        return self._items(await self._load(_values.Range.prefix(prefix)))
