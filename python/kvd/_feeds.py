"""Scans, watches and observers, without their waits. A wait that is interrupted leaves its call under way, so nothing is lost."""
from __future__ import annotations

import math
import time
from collections import deque
from collections.abc import Callable
from typing import TYPE_CHECKING, Any, Generic, TypeVar

from . import _library as c
from . import _process, _responses, _values
from ._call import Call
from ._connection import Child, Made
from ._errors import ClosedError, Error
from ._library import lib
from ._values import Event, Item, Page

if TYPE_CHECKING:
    from ._values import Changes

T = TypeVar("T")


class ScanBase:
    """`revision` is that of all pages, and 0 before the first."""

    def __init__(self, made: Made) -> None:
        self._connection, self._handle, self._timeout_ms = made
        self._pending: Call[Page] | None = None
        self._items: deque[Item] = deque()
        self._more = True
        self.revision = 0

    def _next_call(self) -> Call[Page]:
        self._connection.handle()
        if self._pending is None:
            self._pending = Call(lib.kvd_cursor_next(self._handle, self._timeout_ms), _responses.page)
        return self._pending

    def _collect(self, call: Call[Page]) -> None:
        try:
            page = call.outcome()
        except Error:
            self._pending = None
            raise
        self._pending = None
        self._items.extend(page)
        self._more, self.revision = page.more, page.revision


class Feed(Child, Generic[T]):
    def __init__(self, made: Made, next_call: Any, cancel: Any, decode: Callable[[c.Response], T]) -> None:
        self._connection = made.connection
        self._handle: _process.Handle | None = made.handle
        self._idle_timeout: float | None = made.detail
        self._next, self._cancel, self._decode = next_call, cancel, decode
        self._pending: Call[T] | None = None
        self._active_at = -math.inf  # when a reader last got an event or a leader
        made.connection.adopt(self, keep=False)

    def _idle_left(self, since: float) -> float:
        """The seconds until a step that has begun at `since` ends the iteration. What other readers get prolongs them."""
        if self._idle_timeout is None:
            return math.inf
        return max(since, self._active_at) + self._idle_timeout - time.monotonic()

    def _open_handle(self) -> _process.Handle:
        _process.check_fork()
        handle = self._handle
        if handle is None:
            raise ClosedError("the watch is closed")
        return handle

    def _next_call(self) -> Call[T]:
        handle = self._open_handle()
        if self._pending is None:
            self._pending = Call(self._next(handle, c.FOREVER), self._decode)
        return self._pending

    def _collect(self, call: Call[T]) -> T:
        try:
            result = call.outcome()
        except Error:
            self._pending = None
            self._open_handle()
            raise
        self._pending = None
        return result

    def _end(self) -> None:
        handle, self._handle = self._handle, None
        if handle is not None and not _process.is_forked:
            self._cancel(handle)

    def close(self) -> None:
        """Ends the iteration, also in another thread or task."""
        self._end()


class WatchBase(Feed["Changes"]):
    def __init__(self, made: Made) -> None:
        super().__init__(made, lib.kvd_watcher_next, lib.kvd_watcher_cancel, _responses.changes)
        self._events: deque[Event] = deque()
        self._reported = 0

    @property
    def revision(self) -> int:
        """All changes up to this revision have been returned. A new watch can go on from the next one. 0: not known yet."""
        return self._events[0].mod_revision - 1 if self._events else self._reported

    def request_progress(self) -> None:
        """Asks for one report of progress. It comes when the watch has caught up with its member."""
        lib.kvd_watcher_request_progress(self._open_handle())

    def _add(self, changes: Changes) -> None:
        self._events.extend(changes.events)
        self._reported = changes.revision
        if changes.events:
            self._active_at = time.monotonic()

    def _drain(self) -> Changes:
        events, self._events = self._events, deque()
        return _values.Changes(list(events), self._reported)


class ObserverBase(Feed["Item | None"]):
    def __init__(self, made: Made) -> None:
        super().__init__(made, lib.kvd_observer_next, lib.kvd_observer_cancel, _responses.item)

    def _collect(self, call: Call[Item | None]) -> Item | None:
        leader = super()._collect(call)
        self._active_at = time.monotonic()
        return leader
