"""What an asyncio client opens. The classes of the same names in _objects have the documentation."""
from __future__ import annotations

import asyncio
import contextlib
import time
from collections.abc import AsyncIterator
from typing import TYPE_CHECKING, Any, TypeVar, overload

from . import _loop
from ._arguments import Data, duration
from ._attempt import AttemptBase
from ._call import Call
from ._connection import Made
from ._errors import ClosedError, Error, timed_out
from ._feeds import Feed, ObserverBase, ScanBase, WatchBase
from ._holdings import ClaimBase, Holding, LeaseBase
from ._mirror import NO_DEFAULT, MirrorBase, item_or_value
from ._values import Changes, Event, Item, Range

if TYPE_CHECKING:
    from typing_extensions import Self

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


def _deadline(timeout: float | None) -> float | None:
    return None if timeout is None else time.monotonic() + duration(timeout)


async def _receive(feed: Feed[T], deadline: float | None) -> list[T]:
    """The next result, or none by the deadline."""
    call = feed._next_call()
    return [feed._collect(call)] if await _loop.wait(call, None if deadline is None else deadline - time.monotonic()) else []


class Watch(WatchBase, _Closing, AsyncIterator[Event]):
    def __init__(self, made: Made) -> None:
        super().__init__(made)
        self._turn = asyncio.Lock()

    async def __anext__(self) -> Event:
        async with self._turn:
            with contextlib.suppress(ClosedError):
                deadline = _deadline(self._idle_timeout)
                while not self._events and (received := await _receive(self, deadline)):
                    self._add(received[0])
            if not self._events:
                raise StopAsyncIteration
            return self._events.popleft()

    async def next_changes(self, timeout: float | None = None) -> Changes:
        async with self._turn:
            if not self._events:
                received = await _receive(self, _deadline(timeout))
                if not received:
                    raise timed_out("there was no change in time")
                self._add(received[0])
            return self._drain()


class Observer(ObserverBase, _Closing, AsyncIterator["Item | None"]):
    def __init__(self, made: Made) -> None:
        super().__init__(made)
        self._turn = asyncio.Lock()

    async def __anext__(self) -> Item | None:
        async with self._turn:
            with contextlib.suppress(ClosedError):
                for leader in await _receive(self, _deadline(self._idle_timeout)):
                    return leader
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
        return item_or_value(self._item(await self._load(Range.key(key))), default)

    async def list(self, prefix: Data = "") -> list[Item]:
        return self._items(await self._load(Range.prefix(prefix)))
