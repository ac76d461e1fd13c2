"""A local copy of keys, without its waits."""
from __future__ import annotations

import weakref
from collections.abc import Callable, ItemsView, Iterator, Mapping, ValuesView
from typing import TYPE_CHECKING, Any, TypeVar, overload

from . import _library as c
from . import _process, _responses
from ._arguments import Data, c_bytes, integer
from ._call import Call
from ._connection import Child, Made
from ._errors import ClosedError
from ._library import lib
from ._logs import logger
from ._values import Item, Page

if TYPE_CHECKING:
    from ._values import Changes

T = TypeVar("T")

NO_DEFAULT: Any = object()


def item_or_value(found: Item | None, default: Any) -> Any:
    """What `get` returns."""
    if default is NO_DEFAULT:
        return found
    return default if found is None else found.value


class Listener:
    """The library calls `callback` as long as this object lives."""

    def __init__(self, callback: Callable[[Changes], object]) -> None:
        self.callback = callback
        reference = weakref.ref(self)
        self.number = _process.add_callback(lambda changes: (alive := reference()) and alive.callback(changes))
        weakref.finalize(self, _process.callbacks.pop, self.number, None)


def _report_changes(response: Any, number: int) -> None:
    callback = _process.callbacks.get(number)
    if callback is not None:
        _process.this_thread.is_library = True
        try:
            callback(_responses.changes(response[0]))
        except Exception:
            logger.exception("on_change of a mirror has failed")


on_change = c.OnChange(_report_changes)


class MirrorBase(Child, Mapping[Data, bytes]):
    """A read-only mapping. It is always a state that the range has had, at `revision`. Reads make no call."""

    def __init__(self, made: Made) -> None:
        self._connection = made.connection
        self._handle: _process.Handle | None = made.handle
        self._listener = made.detail
        made.connection.adopt(self, keep=made.detail is not None)

    def _open_handle(self) -> _process.Handle:
        _process.check_fork()
        handle = self._handle
        if handle is None:
            raise ClosedError("the mirror is closed")
        return handle

    def _reach(self, revision: int, timeout: float | None) -> Call[None]:
        return Call(lib.kvd_mirror_reach(self._open_handle(), integer(revision, "revision"),
                                         self._connection.milliseconds(timeout)), _responses.nothing)

    def _end(self) -> None:
        self._listener = self._handle = None
        if not _process.is_forked:
            self._connection.forget(self)

    def close(self) -> None:
        """Waits for an on_change that is running."""
        self._end()

    @property
    def revision(self) -> int:
        return int(lib.kvd_mirror_revision(self._open_handle()))

    def check(self) -> None:
        """Raises UnavailableError while the mirror looks for a member with a leader. After another Error it changes no more."""
        Call(lib.kvd_mirror_status(self._open_handle()), _responses.nothing).outcome()

    @overload  # type: ignore[override]
    def get(self, key: Data) -> Item | None: ...

    @overload
    def get(self, key: Data, default: T) -> bytes | T: ...

    def get(self, key: Data, default: Any = NO_DEFAULT) -> Any:
        """An Item, or None. With a default it returns the value or the default, as a dict does."""
        return item_or_value(Call(lib.kvd_mirror_get(self._open_handle(), c_bytes(key)), _responses.item).outcome(), default)

    def list(self, prefix: Data = "") -> Page:
        """The Items with the prefix, and their revision."""
        return Call(lib.kvd_mirror_list(self._open_handle(), c_bytes(prefix, "a prefix")), _responses.page).outcome()

    def __getitem__(self, key: Data) -> bytes:
        found = self.get(key)
        if found is None:
            raise KeyError(key)
        return found.value

    def __contains__(self, key: Data) -> bool:  # type: ignore[override]
        return bool(lib.kvd_mirror_contains(self._open_handle(), c_bytes(key)))

    def __iter__(self) -> Iterator[bytes]:
        return (item.key for item in Call(lib.kvd_mirror_keys(self._open_handle(), c_bytes("")), _responses.items).outcome())

    def __len__(self) -> int:
        return int(lib.kvd_mirror_size(self._open_handle()))

    def _copy(self) -> dict[bytes, bytes]:
        return {item.key: item.value for item in self.list()}

    def items(self) -> ItemsView[bytes, bytes]:
        """Of one revision. The view does not change."""
        return self._copy().items()

    def values(self) -> ValuesView[bytes]:
        """Of one revision. The view does not change."""
        return self._copy().values()

    __eq__ = object.__eq__
    __hash__ = object.__hash__
