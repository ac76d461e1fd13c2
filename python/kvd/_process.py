"""What belongs to the whole process: the rule for fork, the clean-up at exit, and the callbacks that the library knows."""
from __future__ import annotations

import atexit
import ctypes
import itertools
import os
import sys
import threading
import weakref
from collections.abc import Callable
from typing import Any, Protocol

from . import _logs
from ._errors import ForkError


class Closable(Protocol):
    def handles(self) -> list[Handle | None]: ...

    def close(self) -> None: ...


class Handle:
    """A pointer that is freed with its last reference. A call into the library has one, so close() needs no lock."""

    # After a fork the objects belong to the parent. At exit, daemon threads may still be in the library.
    frees = True

    def __init__(self, pointer: int, free: Callable[[int], object] | None, owner: Handle | None = None) -> None:
        self._as_parameter_ = pointer
        self._free = free
        self._owner = owner

    def view(self) -> Handle:
        """For use through a weak reference. One to this handle still returns it while another thread runs __del__."""
        return Handle(self._as_parameter_, None, self)

    def __del__(self) -> None:
        if self.frees and self._free is not None:
            self._free(self._as_parameter_)

    def __reduce__(self) -> Any:
        raise TypeError("a store, a client and what they have opened cannot be copied or pickled")


is_forked = False
_lock = threading.Lock()
_forwarder: _logs.Forwarder | None = None
_open: weakref.WeakSet[Closable] = weakref.WeakSet()
kept: set[Closable] = set()  # members that serve others run on without a reference

# The library gets a number as the context of a callback. A late call then finds nothing, instead of freed memory.
callbacks: dict[int, Callable[..., object]] = {}
_numbers = itertools.count(1)
this_thread = threading.local()  # has `is_library` on threads that run on_change


def add_callback(callback: Callable[..., object]) -> int:
    number = next(_numbers)
    callbacks[number] = callback
    return number


def has_gevent() -> bool:
    return "gevent.monkey" in sys.modules and sys.modules["gevent.monkey"].is_module_patched("select")


def on_new_thread(callback: Callable[[Any], object], argument: object) -> None:
    if has_gevent():  # its threads are greenlets, which would not run on a thread of the library
        sys.modules["gevent.monkey"].get_original("_thread", "start_new_thread")(callback, (argument,))
    else:
        threading.Thread(target=callback, args=(argument,), name="kvd-callback", daemon=True).start()


def check_fork() -> None:
    if is_forked:
        raise ForkError("kvd cannot be used in a child forked after the first Store or call: its threads are not copied. "
                        "Open the store in each worker, with shared=True and without gunicorn's --preload, or use "
                        "multiprocessing.get_context('spawn')")


def before_open(has_log_outputs: bool = False) -> None:
    global _forwarder
    check_fork()
    with _lock:
        if _forwarder is None:
            _forwarder = _logs.Forwarder()
        _forwarder.follow_level()
        if has_log_outputs:
            _forwarder.leave_to_library()


def close_at_exit(closable: Closable) -> None:
    with _lock:
        _open.add(closable)


def _skip_static_destructors() -> None:
    """Those of RocksDB wait for threads that a child does not have. The process then ends after Python has shut down."""
    libc = ctypes.CDLL(None)
    if hasattr(libc, "on_exit"):
        libc.on_exit(libc["_exit"], None)  # it gets the exit code as its argument


def _after_fork() -> None:
    global is_forked
    if _forwarder is not None:
        is_forked = True
        Handle.frees = False
        _skip_static_destructors()


def _at_exit() -> None:
    if is_forked or _forwarder is None:
        return
    with _lock:
        still_open = list(_open)
    handles = [closable.handles() for closable in still_open]  # a callback of one store may wait for another store
    # Clients first, which may have to release locks at a member of this process.
    for closable in sorted(still_open, key=lambda one: one in kept):
        closable.close()
    handles.clear()
    Handle.frees = False
    _forwarder.stop()


os.register_at_fork(after_in_child=_after_fork)
atexit.register(_at_exit)
