"""The blocking client, and the store inside this process."""
from __future__ import annotations

import time
from collections.abc import Callable, ItemsView, Iterable, Iterator, MutableMapping, ValuesView
from contextlib import contextmanager
from typing import TYPE_CHECKING, Any, TypeVar, cast, overload

from . import _admin, _connection, _operations, _process
from ._arguments import Data, Path, check_callable, to_bytes
from ._attempt import schedule
from ._call import Call, Calls
from ._connection import Base, Connection, Made, StoreBase, immediate, named_like
from ._errors import Error
from ._mirror import NO_DEFAULT, item_or_value
from ._objects import Attempt, Claim, Closing, Lease, Mirror, Observer, Scan, Watch
from ._options import StoreOptions
from ._txn import Get, Put, missing
from ._values import Item, Page

if TYPE_CHECKING:
    from typing_extensions import Concatenate, ParamSpec, Unpack

    P = ParamSpec("P")

T = TypeVar("T")


def _result(calls: Calls[T]) -> T:
    if isinstance(calls, Call):
        return calls.result()
    try:
        call = next(calls)
        while True:
            try:
                result = call.result()
            except Error as error:
                call = calls.throw(error)
            else:
                call = calls.send(result)
    except StopIteration as end:
        return cast(T, end.value)


def _blocking(operation: Callable[Concatenate[Base, P], Calls[T]]) -> Callable[Concatenate[Base, P], T]:
    def method(self: Base, /, *arguments: P.args, **options: P.kwargs) -> T:
        return _result(operation(self, *arguments, **options))

    return named_like(operation, method)


def _opening(operation: Callable[Concatenate[Base, P], Call[Made]],
             kind: Callable[[Made], T]) -> Callable[Concatenate[Base, P], T]:
    return immediate(operation, lambda call: kind(call.settled_result()), kind)


class _Items(ItemsView[bytes, bytes]):
    _mapping: Client

    def __iter__(self) -> Iterator[tuple[bytes, bytes]]:
        return ((item.key, item.value) for item in self._mapping.scan())


class _Values(ValuesView[bytes]):
    _mapping: Client

    def __iter__(self) -> Iterator[bytes]:
        return (item.value for item in self._mapping.scan())

    def __contains__(self, value: object) -> bool:
        return any(value == one for one in self)


class Client(Base, Closing, MutableMapping[Data, Any]):
    """A client of a cluster, and a mapping of its keys to their values. Any thread may use it.

    Keys and values are bytes; str is encoded as UTF-8. Unlike a dict, a client is always true and equals only itself.
    """

    def __init__(self, connection: Connection) -> None:
        """kvd.connect and kvd.Store make clients."""
        self._connection = connection

    def close(self) -> None:
        """Gives up leases and locks, ends watches and the calls of other threads, and stops an embedded member."""
        self._connection.close()

    @overload
    def get(self, key: Data, *, revision: int = 0, serializable: bool = False, timeout: float | None = None) -> Item | None: ...

    @overload
    def get(self, key: Data, default: T, *, revision: int = 0, serializable: bool = False,
            timeout: float | None = None) -> bytes | T: ...

    def get(self, key: Data, default: Any = NO_DEFAULT, *, revision: int = 0, serializable: bool = False,
            timeout: float | None = None) -> Any:
        """An Item, or None. With a default it returns the value or the default, as a dict does."""
        if default is not NO_DEFAULT and _operations.is_empty_key(self, key):
            return default
        call = _operations.get_item(self, key, revision, serializable, timeout, not _process.has_gevent())
        return item_or_value(call.result(), default)

    def transact(self, body: Callable[[Attempt], T], *, timeout: float | None = None) -> T:
        """Runs `body`, commits its writes, and returns its result. After a conflict it runs `body` again, until the timeout.

        An exception of `body` ends the call without a write.
        """
        import inspect

        check_callable(body, "the function of a transaction")
        attempts = schedule(self._connection, timeout)
        while True:
            deadline, pause = next(attempts)
            if pause:
                time.sleep(pause)
            attempt = Attempt(self._connection, deadline)
            with attempt._running():
                result = body(attempt)
                if inspect.isawaitable(result):
                    if inspect.iscoroutine(result):
                        result.close()  # or Python warns that it was never awaited
                    raise TypeError("an async function needs the client of kvd.aio")
                attempt._check_has_run(result)
            commit = attempt._commit()
            if commit if isinstance(commit, bool) else commit.result():
                return result

    @contextmanager
    def lock(self, name: Data, timeout: float | None = 3600, *, ttl: float = 15, wait: bool = True,
             on_lost: Callable[[Error], object] | None = None) -> Iterator[Claim]:
        """Holds a lock that one program at a time can have, for a `with` block. The options are those of `acquire`.

        Without `on_lost`, renewals go on through an outage of any length.
        """
        with Claim(_operations.lock(self, name, timeout, ttl=ttl, wait=wait, on_lost=on_lost).settled_result()) as claim:
            yield claim

    def __getitem__(self, key: Data) -> bytes:
        found: bytes | None = self.get(key, None)
        if found is None:
            raise KeyError(key)
        return found

    def __contains__(self, key: Data) -> bool:  # type: ignore[override]
        return self.get(key, None) is not None

    def __setitem__(self, key: Data, value: Data) -> None:
        self.put(key, value)

    def __delitem__(self, key: Data) -> None:
        if _operations.is_empty_key(self, key) or not self.delete(key):
            raise KeyError(key)

    def __iter__(self) -> Iterator[bytes]:
        return (item.key for item in self.scan(keys_only=True))

    def __reversed__(self) -> Iterator[bytes]:
        return (item.key for item in self.scan(keys_only=True, reverse=True))

    def __len__(self) -> int:
        return self.count()

    def __bool__(self) -> bool:
        return True

    __eq__ = object.__eq__
    __hash__ = object.__hash__

    def items(self) -> ItemsView[bytes, bytes]:
        """Each iteration reads one revision."""
        return _Items(self)

    def values(self) -> ValuesView[bytes]:
        """Each iteration reads one revision."""
        return _Values(self)

    def pop(self, key: Data, default: Any = NO_DEFAULT) -> Any:
        """Is atomic: only one client gets the value."""
        if not _operations.is_empty_key(self, key):
            for item in self.erase(to_bytes(key), previous=True).previous:
                return item.value
        if default is NO_DEFAULT:
            raise KeyError(key)
        return default

    def popitem(self) -> tuple[bytes, bytes]:
        """Takes the last key. Only one client gets it."""
        while last := self.list(limit=1, reverse=True, keys_only=True):
            for item in self.erase(last[0].key, previous=True).previous:
                return item.key, item.value
        raise KeyError("the store is empty")

    def setdefault(self, key: Data, default: Data = b"") -> bytes:  # type: ignore[override]
        """Is atomic: all clients get the same value."""
        found = self.txn([missing(key)], [Put(key, default)], [Get(key)]).results[0]
        return found[0].value if isinstance(found, Page) else to_bytes(default)

    def clear(self) -> None:
        """Deletes all keys at once."""
        self.delete_prefix("")

    put = _blocking(_operations.put)
    put_if = _blocking(_operations.put_if)
    write = _blocking(_operations.write)
    list = _blocking(_operations.list_items)
    count = _blocking(_operations.count)
    delete = _blocking(_operations.delete)
    delete_prefix = _blocking(_operations.delete_prefix)
    erase = _blocking(_operations.erase)
    txn = _blocking(_operations.txn)
    grant_lease = _blocking(_operations.grant_lease)
    renew_lease = _blocking(_operations.renew_lease)
    describe_lease = _blocking(_operations.describe_lease)
    revoke_lease = _blocking(_operations.revoke_lease)
    list_leases = _blocking(_operations.list_leases)
    leader = _blocking(_operations.leader)
    scan = immediate(_operations.scan, Scan)
    watch = _opening(_operations.watch, Watch)
    mirror = _opening(_operations.mirror, Mirror)
    lease = _opening(_operations.lease, Lease)
    resume_lease = _opening(_operations.resume_lease, Lease)
    acquire = _opening(_operations.acquire, Claim)
    campaign = _opening(_operations.campaign, Claim)
    observe = _opening(_operations.observe, Observer)

    compact = _blocking(_admin.compact)
    defragment = _blocking(_admin.defragment)
    snapshot = _blocking(_admin.snapshot)
    status = _blocking(_admin.status)
    members = _blocking(_admin.members)
    add_member = _blocking(_admin.add_member)
    promote_member = _blocking(_admin.promote_member)
    update_member = _blocking(_admin.update_member)
    remove_member = _blocking(_admin.remove_member)
    move_leader = _blocking(_admin.move_leader)
    add_user = _blocking(_admin.add_user)
    remove_user = _blocking(_admin.remove_user)
    change_password = _blocking(_admin.change_password)
    users = _blocking(_admin.users)
    roles_of = _blocking(_admin.roles_of)
    grant_role = _blocking(_admin.grant_role)
    revoke_role = _blocking(_admin.revoke_role)
    add_role = _blocking(_admin.add_role)
    remove_role = _blocking(_admin.remove_role)
    roles = _blocking(_admin.roles)
    permissions_of = _blocking(_admin.permissions_of)
    grant_permission = _blocking(_admin.grant_permission)
    revoke_permission = _blocking(_admin.revoke_permission)
    enable_auth = _blocking(_admin.enable_auth)
    disable_auth = _blocking(_admin.disable_auth)
    is_auth_enabled = _blocking(_admin.is_auth_enabled)


class Store(Client, StoreBase):
    """A member in this process, and its client. Without `directory` it is in memory. It returns when the member serves.

    It has no network port unless `peer_url`, `client_url`, `cluster` or `flags` say so. `flags` are those of the program kvd.
    With `shared`, any number of processes open the directory. With `join=[peer URLs]`, it becomes a member of that store.
    """

    def __init__(self, directory: Path | None = None, flags: Iterable[str] = (), **options: Unpack[StoreOptions]) -> None:
        super().__init__(_connection.start(directory, flags, type(self), **options).settled_result())

    def wait_ready(self, timeout: float | None = None) -> None:
        """Waits until the member can write."""
        self._wait_ready(timeout).settled_result()

    def leave(self, timeout: float | None = 60) -> None:
        """Gives up leases and locks, removes this member from its cluster, and closes the store."""
        self._leave(timeout).settled_result()
        self.close()


def _settled(call: Call[int]) -> int:
    return call.settled_result()


connect = immediate(_connection.connect, Client)
failover = immediate(_connection.failover, _settled)
recover = immediate(_connection.recover, _settled)
restore = immediate(_connection.restore, _settled)
take_back = immediate(_connection.take_back, _settled)
