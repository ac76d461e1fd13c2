"""Waits for calls in asyncio. Each event loop polls one descriptor for all of them, and no call has a thread."""
from __future__ import annotations

import asyncio
import itertools
import weakref
from collections.abc import Callable, Coroutine, Generator
from ctypes import c_uint64
from typing import Any, Generic, Protocol, TypeVar

from ._call import Call, new_queue
from ._library import lib

T = TypeVar("T")


class _Queue:
    """Lives as long as the reader of its loop."""

    def __init__(self, loop: asyncio.AbstractEventLoop) -> None:
        self._handle = new_queue()
        self._waiting: dict[int, asyncio.Future[None]] = {}
        self._tags = itertools.count()
        self._buffer = (c_uint64 * 256)()
        loop.add_reader(lib.kvd_queue_fd(self._handle), self._deliver)

    def add(self, call: Call[Any], future: asyncio.Future[None]) -> None:
        tag = next(self._tags)
        self._waiting[tag] = future
        lib.kvd_queue_add(self._handle, call.handle, tag)

    def _deliver(self) -> None:
        for tag in self._buffer[:lib.kvd_queue_take(self._handle, self._buffer, len(self._buffer))]:
            future = self._waiting.pop(tag)
            if not future.done():
                future.set_result(None)


_queues: weakref.WeakKeyDictionary[asyncio.AbstractEventLoop, weakref.ref[_Queue]] = weakref.WeakKeyDictionary()


def _future_of(call: Call[Any]) -> asyncio.Future[None]:
    loop = asyncio.get_running_loop()
    if call.future is None or call.future.get_loop() is not loop:
        queue = _queues[loop]() if loop in _queues else None
        if queue is None:
            queue = _Queue(loop)
            _queues[loop] = weakref.ref(queue)
        call.future = loop.create_future()
        queue.add(call, call.future)
    future: asyncio.Future[None] = call.future
    return future


async def wait(call: Call[Any], timeout: float | None = None) -> bool:
    """Whether the call has ended. It goes on after the timeout, and when the task is cancelled."""
    done, _ = await asyncio.wait([_future_of(call)], timeout=timeout)
    return bool(done)


def keep_until_ended(call: Call[T], then: Callable[[Call[T]], None]) -> None:
    """Without a reference a call is cancelled. `then` runs on the loop, also if the task has been cancelled."""
    _future_of(call).add_done_callback(lambda _: then(call))


async def result(call: Call[T]) -> T:
    """Cancelling the task cancels the call."""
    try:
        # A local read has ended already. Other tasks get their turn all the same.
        await (asyncio.sleep(0) if call.wait(0) else _future_of(call))
        return call.outcome()
    finally:
        call.free()


def in_thread(function: Callable[[], None]) -> asyncio.Future[None]:
    """Unlike with asyncio.to_thread, `function` also runs if the task is cancelled before a thread is free."""
    return asyncio.shield(asyncio.get_running_loop().run_in_executor(None, function))


async def settled_result(call: Call[T]) -> T:
    """As Call.settled_result. A further cancellation ends the wait, and the call is freed all the same."""
    def settle() -> None:
        call.wait()
        call.free()  # waits if the call has made its object after all

    try:
        await wait(call)
    except asyncio.CancelledError:
        call.cancel()
        try:
            await wait(call)
        except asyncio.CancelledError:
            in_thread(settle)
            raise
        await in_thread(settle)
        raise
    try:
        return call.outcome()
    finally:
        call.free()


def on_this_loop(callback: Callable[[T], object]) -> Callable[[T], None]:
    """Makes a callback for any thread. If `callback` is a coroutine function, its calls become tasks that run in turn."""
    loop = asyncio.get_running_loop()
    tasks: set[asyncio.Task[Any]] = set()
    turn = asyncio.Lock()

    async def in_turn(coroutine: Coroutine[Any, Any, object]) -> None:
        async with turn:
            await coroutine

    def run(argument: T) -> None:
        returned = callback(argument)
        if asyncio.iscoroutine(returned):
            task = loop.create_task(in_turn(returned))
            tasks.add(task)
            task.add_done_callback(tasks.discard)
            task.add_done_callback(lambda _: returned.close())  # a task that is cancelled early never starts it

    def post(argument: T) -> None:
        try:
            loop.call_soon_threadsafe(run, argument)
        except RuntimeError:  # the loop is closed
            pass

    return post


class _Context(Protocol):
    async def __aexit__(self, *exception: object) -> None: ...


C = TypeVar("C", bound=_Context)


class Opening(Coroutine[Any, Any, C], Generic[C]):
    """A coroutine that opens an object. `async with` takes it too, and closes the object."""

    def __init__(self, coroutine: Coroutine[Any, Any, C]) -> None:
        self._coroutine = coroutine

    def send(self, value: Any) -> Any:
        return self._coroutine.send(value)

    def throw(self, *exception: Any) -> Any:
        return self._coroutine.throw(*exception)

    def close(self) -> None:
        self._coroutine.close()

    def __await__(self) -> Generator[Any, None, C]:
        return self._coroutine.__await__()

    async def __aenter__(self) -> C:
        self._opened = await self._coroutine
        return self._opened

    async def __aexit__(self, *exception: object) -> None:
        await self._opened.__aexit__(*exception)
