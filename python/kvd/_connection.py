"""A client of the library, with its member if it has one, and the objects that it has opened."""
from __future__ import annotations

import contextlib
import functools
import math
import threading
import time
import types
import weakref
from collections.abc import Callable, Iterable
from ctypes import byref, c_void_p, sizeof
from typing import TYPE_CHECKING, Any, NamedTuple, TypeVar

from . import _library as c
from . import _process, _responses
from ._arguments import Data, Path, c_bytes, c_path, c_text, c_texts, check_callable, duration, integer, milliseconds
from ._call import Call
from ._errors import ClosedError, Error, error_of
from ._library import lib
from ._options import MemberOptions, StartOptions, c_tls, member_options
from ._process import Handle
from ._values import LeaderChange

if TYPE_CHECKING:
    from typing_extensions import ParamSpec, Unpack

    from ._values import Tls

    P = ParamSpec("P")

T = TypeVar("T")
R = TypeVar("R")

DEFAULT_TIMEOUT = 5.0
CLOSE_TIMEOUT = 2.0  # for giving up leases and locks, which otherwise expire


class Made(NamedTuple):
    """A new object of the library. The blocking and the asyncio clients give it classes of their own."""

    connection: Connection
    handle: Handle
    detail: Any


class Child:
    """What a connection ends when it closes."""

    _handle: Handle | None

    def _end(self) -> Call[None] | None:
        """May return a call that the connection is to wait for."""
        raise NotImplementedError


_kept: set[Child] = set()  # and with them their connections


class Connection:
    def __init__(self, client: Handle, member: Handle | None, timeout: float, place: str, is_shared: bool = False) -> None:
        self.place = place
        self._waits_briefly_from = 0 if is_shared else math.inf
        self._is_used = member is not None
        self._client: Handle | None = client
        self._member = member
        self.timeout = timeout
        self._timeout_ms = milliseconds(timeout)
        self._lock = threading.RLock()
        self._closing = threading.RLock()
        self._children: weakref.WeakSet[Child] = weakref.WeakSet()
        self._queued: weakref.WeakSet[Handle] = weakref.WeakSet()  # the calls that wait for a lock or an election
        self._cancellable: weakref.WeakSet[Handle] = weakref.WeakSet()  # views of those that are not being freed
        _process.close_at_exit(self)

    @property
    def is_closed(self) -> bool:
        return self._client is None

    def handle(self) -> Handle:
        _process.check_fork()
        client = self._client
        if client is None:
            raise ClosedError("the store is closed")
        if not self._is_used:
            _process.before_open()
            self._is_used = True
        return client

    def member(self) -> Handle:
        _process.check_fork()
        member = self._member
        if member is None:
            raise ClosedError("the store is closed")
        return member

    def milliseconds(self, timeout: float | None) -> int:
        """None: the default of this connection."""
        return self._timeout_ms if timeout is None else milliseconds(timeout)

    def call(self, function: Any, decode: Callable[[c.Response], T], timeout: float | None, *arguments: Any) -> Call[T]:
        return Call(function(self.handle(), *arguments, self.milliseconds(timeout)), decode)

    def wait_briefly(self, read: Call[Any]) -> None:
        """For an event loop. The server of a shared store usually responds in less time than it takes to wake the loop.

        After a slow read the next ones do not wait, so a slow or suspended server takes only 1 % of the loop's time.
        """
        begun = time.monotonic()
        if begun >= self._waits_briefly_from:
            read.wait(0.001)
            if time.monotonic() > begun + 0.00025:
                self._waits_briefly_from = begun + 0.1

    def make(self, kind: str, detail: Any, function: Any, timeout: float | None, *arguments: Any) -> Call[Made]:
        """For a call that makes a kvd_KIND."""
        free = getattr(lib, f"kvd_{kind}_free")
        _process.check_fork()  # a child may have got the lock in its held state
        with self._lock:  # or `close` could miss a claim that is already in its queue
            call = Call(function(self.handle(), *arguments, self.milliseconds(timeout)),
                        lambda pointer: Made(self, Handle(pointer, free), detail), getattr(lib, f"kvd_take_{kind}"))
            if kind == "claim":
                self._queued.add(call.handle)
                call.handle = call.handle.view()
                self._cancellable.add(call.handle)
        return call

    def adopt(self, child: Child, keep: bool) -> None:
        """`keep`: the child goes on without a reference, until it is closed."""
        with self._lock:
            if not self.is_closed:
                self._children.add(child)
                if keep:
                    _kept.add(child)
                return
        if (call := child._end()) is not None:
            call.wait()
        raise ClosedError("the store is closed")

    def forget(self, child: Child) -> None:
        with self._lock:
            self._children.discard(child)
            _kept.discard(child)

    def _leave_queues(self, deadline: float) -> None:
        """A key that stays in the queue of a lock blocks it for a TTL. Only its own thread or task may wait for such a call."""
        while self._queued and time.monotonic() < deadline:
            with self._lock:
                list(map(lib.kvd_call_cancel, self._cancellable))
            time.sleep(0.005)

    def handles(self) -> list[Handle | None]:
        """Freeing a handle can wait for a running callback. So a close keeps them until it has ended that callback's waits."""
        with self._lock:
            return [self._client, self._member, *(child._handle for child in self._children)]

    def close(self) -> None:
        if _process.is_forked:
            return
        # A second thread returns only when the directory is free. But the first one waits for a running on_change.
        if not self._closing.acquire(blocking=not hasattr(_process.this_thread, "is_library")):
            return
        try:
            self._close()
        finally:
            self._closing.release()

    def _close(self) -> None:
        with self._lock:
            handles = self.handles()
            client, self._client = self._client, None
            member, self._member = self._member, None
            children = list(self._children)
        if client is None:
            return
        try:
            deadline = time.monotonic() + CLOSE_TIMEOUT
            self._leave_queues(deadline)
            for call in [child._end() for child in children]:
                if call is not None:
                    call.wait(deadline - time.monotonic())
        finally:
            lib.kvd_close_client(client)
            if member is not None:
                lib.kvd_halt(member)
            _process.kept.discard(self)
            handles.clear()


def _report_end(code: int, why: bytes, number: int) -> None:
    with contextlib.suppress(KeyError):
        _process.callbacks.pop(number)(error_of(code, why) if code else None)


def _report_leader(leader_id: int, is_leader: int, number: int) -> None:
    _process.this_thread.is_library = True
    if (callback := _process.callbacks.get(number)) is not None:
        callback(LeaderChange(leader_id, bool(is_leader)))


_on_end = c.OnEnd(_report_end)
_on_leader = c.OnLeader(_report_leader)


def start(directory: Path | None, flags: Iterable[str], kind: type[Base], *, timeout: float = DEFAULT_TIMEOUT,
          start_timeout: float | None = None, on_end: Callable[[Error | None], object] | None = None,
          on_leader: Callable[[LeaderChange], object] | None = None, wait: bool = True, data_dir: Path | None = None,
          **options: Unpack[MemberOptions]) -> Call[Connection]:
    if directory is not None and data_dir is not None:
        raise TypeError("directory and data_dir are the same option")
    directory = data_dir if directory is None else directory
    settings, more = member_options(directory, flags, **options)
    more.no_wait = not wait
    start_ms = milliseconds(start_timeout)
    duration(timeout)
    number = 0
    if on_end is not None:
        check_callable(on_end, "on_end")
        settings.on_end = _on_end
        settings.context = number = _process.add_callback(kind._relay(on_end))
    if on_leader is not None:
        check_callable(on_leader, "on_leader")
        more.on_leader = _on_leader
        more.context = _process.add_callback(kind._relay_in_order(on_leader))

    def started(pointer: int) -> Connection:
        member = Handle(pointer, lib.kvd_stop)
        weakref.finalize(member, _process.callbacks.pop, number, None)
        weakref.finalize(member, _process.callbacks.pop, more.context, None)
        connection = Connection(Handle(lib.kvd_member_client(member), None, member), member, timeout,
                                str(directory or "in memory"), bool(more.shared))
        if settings.flag_count or settings.peer_url or settings.client_url or settings.cluster_size:
            _process.kept.add(connection)
        return connection

    _process.before_open(any(flag.lstrip(b"-").startswith(b"log-outputs") for flag in settings.flags[:settings.flag_count]))
    return Call(lib.kvd_start_member_with(settings, more, start_ms), started, lib.kvd_take_member)


def _closed_member(directory: Path, flags: Iterable[str], timeout: float | None,
                   options: StartOptions) -> tuple[c.MemberOptions, c.MoreOptions, int]:
    """The structs and the milliseconds for a recovery, which takes the options of the member's start."""
    if "data_dir" in options:
        raise TypeError("directory and data_dir are the same option")
    only_for_start = StartOptions.__annotations__.keys() - MemberOptions.__annotations__.keys()
    rest: dict[str, Any] = {name: value for name, value in options.items() if name not in only_for_start}
    return *member_options(directory, flags, **rest), milliseconds(options.get("start_timeout") if timeout is None else timeout)


def restore(snapshot: Path, directory: Path, flags: Iterable[str] = (), *, bump_revision: int | None = None,
            skip_hash_check: bool = False, timeout: float | None = None, **options: Unpack[StartOptions]) -> Call[int]:
    """Makes a data directory from a backup, and returns its revision. A Store with the same options then runs it.

    Without `cluster`, restore one member, as with `recover`. With `cluster`, restore each member. Their revision is then raised
    by `bump_revision`, by default 1,000,000,000, so that no client goes on from what it has cached. If that cluster has been
    restored since the backup was made, the default repeats the revisions and fencing tokens of that restore.
    """
    if bump_revision is not None and integer(bump_revision, "bump_revision") < 0:
        raise ValueError("bump_revision must not be negative")
    settings, _, limit = _closed_member(directory, flags, timeout, options)
    arguments = (c_path(snapshot, "snapshot"), settings, -1 if bump_revision is None else bump_revision,
                 bool(skip_hash_check), limit)
    _process.before_open()
    return Call(lib.kvd_restore(*arguments), _responses.revision)


def failover(directory: Path, flags: Iterable[str] = (), *, timeout: float | None = None,
             **options: Unpack[StartOptions]) -> Call[int]:
    """After the loss of a majority, makes a closed member the only voter. A Store with the same options then runs it.

    Returns the last revision of its data; later writes are dropped. It fails while a majority responds.
    """
    arguments = _closed_member(directory, flags, timeout, options)
    _process.before_open()
    return Call(lib.kvd_fail_over(*arguments), _responses.revision)


def take_back(directory: Path, flags: Iterable[str] = (), *, timeout: float | None = None,
              **options: Unpack[StartOptions]) -> Call[int]:
    """As `failover`, for a member that has given way to another side. That side must be stopped."""
    arguments = _closed_member(directory, flags, timeout, options)
    _process.before_open()
    return Call(lib.kvd_take_back(*arguments), _responses.revision)


def recover(source: Path, directory: Path, flags: Iterable[str] = (), *, to_revision: int | None = None,
            to_time: str | None = None, timeline: str | None = None, timeout: float | None = None,
            **options: Unpack[StartOptions]) -> Call[int]:
    """As `failover`, but with the data of a backup file, or of the archive at a URL. The old data stay in the directory.

    `to_time` is like "2026-12-17T04:00:30Z". Without it and `to_revision`, the call fails if the old data are newer than
    the archive.
    """
    settings, more, limit = _closed_member(directory, flags, timeout, options)
    arguments = (c_path(source, "source"), settings, more,
                 0 if to_revision is None else integer(to_revision, "to_revision", 1), c_text(to_time, "to_time"),
                 c_text(timeline, "timeline"), limit)
    _process.before_open()
    return Call(lib.kvd_recover(*arguments), _responses.revision)


def connect(*endpoints: str, user: str | None = None, password: str | None = None, tls: Tls | None = None,
            ca_pem: str | None = None, certificate_pem: str | None = None, key_pem: str | None = None,
            timeout: float = DEFAULT_TIMEOUT, server_name: str | None = None, prefix: Data = b"") -> Connection:
    """A client of a running cluster of kvd or etcd. It does not wait for a connection: the first call does.

    `tls` names PEM files; the three others are PEM texts in their place. `timeout` is the default for each call, in seconds.
    The members' certificates must be for `server_name`, if it is set. `prefix` is put before each key.
    """
    options = c.ClientOptions(*c_texts(endpoints, "the endpoints"), c_text(user, "user"), c_text(password, "password"),
                              c_tls(tls, "tls"), c_text(ca_pem, "ca_pem"), c_text(certificate_pem, "certificate_pem"),
                              c_text(key_pem, "key_pem"))
    duration(timeout)
    more = c.MoreOptions(sizeof(c.MoreOptions), c_bytes(prefix, "prefix"), c_text(server_name, "server_name"))
    _process.check_fork()
    client = c_void_p()
    if code := lib.kvd_open_client_with(options, more, byref(client)):
        raise error_of(code, lib.kvd_error())
    return Connection(Handle(client.value or 0, lib.kvd_disconnect), None, timeout, ",".join(map(str, endpoints)))


def _check_not_async(callback: object) -> None:
    import inspect

    if inspect.iscoroutinefunction(callback):
        raise TypeError("an async function needs the client of kvd.aio")


class Base:
    """What the blocking and the asyncio clients share."""

    _connection: Connection

    @staticmethod
    def _relay(callback: Callable[[Any], object]) -> Callable[[Any], object]:
        """For callbacks that run once. Their own thread lets them do anything, also close the store."""
        _check_not_async(callback)
        return lambda argument: _process.on_new_thread(callback, argument)

    @staticmethod
    def _relay_in_order(callback: Callable[[Any], object]) -> Callable[[Any], object]:
        _check_not_async(callback)
        return callback

    @property
    def closed(self) -> bool:
        return self._connection.is_closed

    def __repr__(self) -> str:
        if "_connection" not in vars(self):
            return f"<kvd.{type(self).__name__}, not started>"
        return f"<kvd.{type(self).__name__} {self._connection.place}{', closed' if self.closed else ''}>"


class StoreBase(Base):
    @property
    def client_url(self) -> str | None:
        """With the port that the system has chosen for port 0."""
        return lib.kvd_member_client_url(self._connection.member()).decode() or None

    @property
    def peer_url(self) -> str | None:
        return lib.kvd_member_peer_url(self._connection.member()).decode() or None

    def _wait_ready(self, timeout: float | None) -> Call[None]:
        return Call(lib.kvd_wait_ready(self._connection.member(), milliseconds(timeout)), _responses.nothing)

    def _leave(self, timeout: float | None) -> Call[None]:
        return Call(lib.kvd_leave(self._connection.member(), milliseconds(timeout)), _responses.nothing)


def named_like(model: Callable[..., Any], function: T, result: object = None) -> T:
    """Gives a wrapper the documentation and the arguments of `model`. It returns the class `result`, or what the Call gives."""
    returns = model.__annotations__["return"]
    if isinstance(result, type):
        returns = result.__name__
    elif returns.startswith(("Call[", "Calls[")):
        returns = returns.partition("[")[2][:-1]
    # `inspect` shows the signature of __wrapped__. So it is not needed until somebody asks.
    shown = types.FunctionType(model.__code__, model.__globals__, None, model.__defaults__, model.__closure__)
    shown.__kwdefaults__, shown.__annotations__ = model.__kwdefaults__, {**model.__annotations__, "return": returns}
    functools.update_wrapper(function, model, ("__name__", "__qualname__", "__doc__"))  # type: ignore[arg-type]
    vars(function)["__wrapped__"] = shown
    return function


def immediate(function: Callable[P, R], finish: Callable[[R], T], result: object = None) -> Callable[P, T]:
    """A function with the same arguments, which returns finish(result)."""
    def finished(*arguments: P.args, **options: P.kwargs) -> T:
        return finish(function(*arguments, **options))

    return named_like(function, finished, result or finish)
