"""A call of the library that is under way. The blocking and the asyncio clients differ only in how they wait for it."""
from __future__ import annotations

import math
import select
import time
from collections.abc import Callable, Generator
from typing import Any, Generic, TypeVar, Union

from . import _library as c
from . import _process
from ._errors import CompactedError, Error, error_of
from ._library import lib

T = TypeVar("T")

_SLICE_MS = 100  # of a wait, after which Python handles signals


def new_queue() -> _process.Handle:
    pointer = lib.kvd_queue_new()
    if not pointer:
        raise OSError("kvd cannot make an eventfd: the process has too many open files")
    return _process.Handle(pointer, lib.kvd_queue_free)


class Call(Generic[T]):
    """`decode` gets the kvd_response. With `take` it gets the pointer of the object that the call has made."""

    _queue: _process.Handle | None = None  # for gevent

    def __init__(self, pointer: int, decode: Callable[[Any], T], take: Callable[[Any], int] | None = None) -> None:
        self.handle = _process.Handle(pointer, lib.kvd_call_free)
        self._decode = decode
        self._take = take
        self.future: Any = None  # for asyncio

    def _is_pending_after(self, slice_ms: int) -> bool:
        # Greenlets share a thread, which must not block. The thread of callbacks fills the queue, so it cannot wait for it.
        if not slice_ms or not _process.has_gevent() or hasattr(_process.this_thread, "is_library"):
            return bool(lib.kvd_call_wait(self.handle, slice_ms) == c.PENDING)
        if self._is_pending_after(0):
            if self._queue is None:
                self._queue = new_queue()
                lib.kvd_queue_add(self._queue, self.handle, 0)
            poller = select.poll()
            poller.register(lib.kvd_queue_fd(self._queue), select.POLLIN)
            poller.poll(slice_ms)
        return self._is_pending_after(0)

    def wait(self, timeout: float | None = None) -> bool:
        """Whether the call has ended."""
        deadline = math.inf if timeout is None else time.monotonic() + timeout
        left = math.inf if timeout is None else timeout
        while self._is_pending_after(math.ceil(min(max(left, 0) * 1000, _SLICE_MS))):
            left = deadline - time.monotonic()
            if left <= 0:
                return False
        return True

    def error(self) -> Error | None:
        """Of a call that has ended."""
        pointer = lib.kvd_call_failure(self.handle)
        if not pointer:
            return None
        failure = pointer[0]
        error = error_of(failure.code, failure.message)
        if failure.is_compacted:
            error = CompactedError(error.code, str(error))
            error.compact_revision = failure.compact_revision
        error.outcome_unknown = bool(failure.outcome_unknown)
        return error

    def outcome(self) -> T:
        """Of a call that has ended."""
        response = lib.kvd_call_response(self.handle)
        if not response:
            raise self.error() or AssertionError("a call has neither a response nor a failure")
        return self._decode(self._take(self.handle) if self._take else response[0])

    def cancel(self) -> None:
        lib.kvd_call_cancel(self.handle)

    def free(self) -> None:
        """Cancels the call. A traceback may keep this object for long, and a lock must not be taken meanwhile."""
        del self.handle

    def result(self) -> T:
        try:
            while self._is_pending_after(_SLICE_MS):
                pass
            return self.outcome()
        finally:
            self.free()

    def settled_result(self) -> T:
        """After Ctrl-C it waits until the call has given back what it has: a directory, or a place in the queue of a lock."""
        try:
            self.wait()
        except BaseException:
            try:
                self.cancel()
                self.wait()
            finally:  # Ctrl-C may come again
                self.free()
            raise
        return self.result()


# A generator yields one call after the other, and is sent their results or thrown their errors.
Calls = Union[Call[T], Generator[Call[Any], Any, T]]
