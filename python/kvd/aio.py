"""kvd for asyncio. The methods are those of kvd.Client, as coroutines. Cancelling a task cancels its call.

    async with kvd.aio.Store() as store, store.watch("jobs/") as jobs:
        await store.put("jobs/1", b"mail")
        async for event in jobs: ...

A method that opens an object works with `await` and with `async with`. Callbacks run on the event loop.
"""
from __future__ import annotations

import asyncio
import functools
import inspect
from collections.abc import Awaitable, Callable, Coroutine, Generator, Iterable
from typing import TYPE_CHECKING, Any, TypeVar, cast, overload

from . import _admin, _client, _connection, _loop, _operations
from ._aio_objects import Attempt, Claim, Lease, Mirror, Observer, Scan, Watch
from ._arguments import Data, Path, check_callable, wrong_type
from ._attempt import schedule
from ._call import Call, Calls
from ._connection import Base, Connection, Made, StoreBase, immediate, named_like
from ._errors import Error
from ._loop import C, Opening
from ._mirror import NO_DEFAULT, item_or_value
from ._options import StoreOptions
from ._values import Item

if TYPE_CHECKING:
    from typing_extensions import Concatenate, ParamSpec, Self, Unpack

    P = ParamSpec("P")

__all__ = ["Attempt", "Claim", "Client", "Lease", "Mirror", "Observer", "Scan", "Store", "Watch", "connect", "failover",
           "recover", "restore", "take_back", "wrap"]

T = TypeVar("T")


async def _result(calls: Calls[T]) -> T:
    if isinstance(calls, Call):
        return await _loop.result(calls)
    try:
        call = next(calls)
        while True:
            try:
                result = await _loop.result(call)
            except Error as error:
                call = calls.throw(error)
            else:
                call = calls.send(result)
    except StopIteration as end:
        return cast(T, end.value)


def _awaited(operation: Callable[P, Calls[T]],
             wait: Callable[[Any], Awaitable[T]] = _result) -> Callable[P, Coroutine[Any, Any, T]]:
    async def method(*arguments: P.args, **options: P.kwargs) -> T:
        return await wait(operation(*arguments, **options))

    return named_like(operation, method)


def _opening(operation: Callable[Concatenate[Base, P], Call[Made]],
             kind: Callable[[Made], C]) -> Callable[Concatenate[Base, P], Opening[C]]:
    async def opened(made: Callable[[], Call[Made]]) -> C:
        return kind(await _loop.settled_result(made()))

    def method(self: Base, /, *arguments: P.args, **options: P.kwargs) -> Opening[C]:
        return Opening(opened(lambda: operation(self, *arguments, **options)))

    return named_like(operation, method, kind)


class Client(Base):
    """A client of a cluster. Its objects belong to the event loop that has opened them."""

    _relay = _relay_in_order = staticmethod(_loop.on_this_loop)

    def __init__(self, connection: Connection) -> None:
        """connect, wrap and Store make clients."""
        self._connection = connection

    async def close(self) -> None:
        """Gives up leases and locks, ends watches and the calls of other tasks, and stops an embedded member."""
        await _loop.in_thread(self._connection.close)

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(self, *exception: object) -> None:
        await self.close()

    @overload
    async def get(self, key: Data, *, revision: int = 0, serializable: bool = False,
                  timeout: float | None = None) -> Item | None: ...

    @overload
    async def get(self, key: Data, default: T, *, revision: int = 0, serializable: bool = False,
                  timeout: float | None = None) -> bytes | T: ...

    async def get(self, key: Data, default: Any = NO_DEFAULT, *, revision: int = 0, serializable: bool = False,
                  timeout: float | None = None) -> Any:
        """An Item, or None. With a default it returns the value or the default, as a dict does."""
        if default is not NO_DEFAULT and _operations.is_empty_key(self, key):
            return default
        call = _operations.get_item(self, key, revision, serializable, timeout)
        self._connection.wait_briefly(call)
        return item_or_value(await _loop.result(call), default)

    async def transact(self, body: Callable[[Attempt], Awaitable[T]], *, timeout: float | None = None) -> T:
        """Runs `body`, commits its writes, and returns its result. After a conflict it runs `body` again, until the timeout."""
        check_callable(body, "the function of a transaction")
        attempts = schedule(self._connection, timeout)
        while True:
            deadline, pause = next(attempts)
            await asyncio.sleep(pause)
            attempt = Attempt(self._connection, deadline)
            with attempt._running():
                running = body(attempt)
                if not inspect.isawaitable(running):
                    raise TypeError("the function of a transaction must be async")
                result = await running
                attempt._check_has_run(result)
            commit = attempt._commit()
            if commit if isinstance(commit, bool) else await _loop.result(commit):
                return result

    put = _awaited(_operations.put)
    put_if = _awaited(_operations.put_if)
    write = _awaited(_operations.write)
    list = _awaited(_operations.list_items)
    count = _awaited(_operations.count)
    delete = _awaited(_operations.delete)
    delete_prefix = _awaited(_operations.delete_prefix)
    erase = _awaited(_operations.erase)
    txn = _awaited(_operations.txn)
    grant_lease = _awaited(_operations.grant_lease)
    renew_lease = _awaited(_operations.renew_lease)
    describe_lease = _awaited(_operations.describe_lease)
    revoke_lease = _awaited(_operations.revoke_lease)
    list_leases = _awaited(_operations.list_leases)
    leader = _awaited(_operations.leader)
    scan = immediate(_operations.scan, Scan)
    watch = _opening(_operations.watch, Watch)
    mirror = _opening(_operations.mirror, Mirror)
    lease = _opening(_operations.lease, Lease)
    resume_lease = _opening(_operations.resume_lease, Lease)
    acquire = _opening(_operations.acquire, Claim)
    lock = _opening(_operations.lock, Claim)
    campaign = _opening(_operations.campaign, Claim)
    observe = _opening(_operations.observe, Observer)

    compact = _awaited(_admin.compact)
    defragment = _awaited(_admin.defragment)
    snapshot = _awaited(_admin.snapshot)
    status = _awaited(_admin.status)
    members = _awaited(_admin.members)
    add_member = _awaited(_admin.add_member)
    promote_member = _awaited(_admin.promote_member)
    update_member = _awaited(_admin.update_member)
    remove_member = _awaited(_admin.remove_member)
    move_leader = _awaited(_admin.move_leader)
    add_user = _awaited(_admin.add_user)
    remove_user = _awaited(_admin.remove_user)
    change_password = _awaited(_admin.change_password)
    users = _awaited(_admin.users)
    roles_of = _awaited(_admin.roles_of)
    grant_role = _awaited(_admin.grant_role)
    revoke_role = _awaited(_admin.revoke_role)
    add_role = _awaited(_admin.add_role)
    remove_role = _awaited(_admin.remove_role)
    roles = _awaited(_admin.roles)
    permissions_of = _awaited(_admin.permissions_of)
    grant_permission = _awaited(_admin.grant_permission)
    revoke_permission = _awaited(_admin.revoke_permission)
    enable_auth = _awaited(_admin.enable_auth)
    disable_auth = _awaited(_admin.disable_auth)
    is_auth_enabled = _awaited(_admin.is_auth_enabled)


class Store(Client, StoreBase):
    """A member in this process, with the options of kvd.Store. `await` or `async with` starts it."""

    def __init__(self, directory: Path | None = None, flags: Iterable[str] = (), **options: Unpack[StoreOptions]) -> None:
        self._start = functools.partial(_connection.start, directory, flags, type(self), **options)
        self._is_started = False

    @functools.cached_property
    def _connection(self) -> Connection:  # type: ignore[override]
        """The start replaces it."""
        raise RuntimeError("the store has not started: use `await` or `async with`")

    async def __aenter__(self) -> Self:
        if not self._is_started:
            self._is_started = True
            try:
                self._connection = await _loop.settled_result(self._start())
            except BaseException:
                self._is_started = False
                raise
        return self

    def __await__(self) -> Generator[Any, None, Self]:
        return self.__aenter__().__await__()

    async def wait_ready(self, timeout: float | None = None) -> None:
        """Waits until the member can write."""
        await _loop.settled_result(self._wait_ready(timeout))

    async def leave(self, timeout: float | None = 60) -> None:
        """Gives up leases and locks, removes this member from its cluster, and closes the store."""
        await _loop.settled_result(self._leave(timeout))
        await self.close()


def wrap(client: _client.Client) -> Client:
    """The asyncio form of a blocking client or store. Closing one closes both."""
    if not isinstance(client, _client.Client):
        raise wrong_type("client", "a kvd.Client", client)
    return Client(client._connection)


connect = immediate(_connection.connect, Client)
failover = _awaited(_connection.failover, _loop.settled_result)
recover = _awaited(_connection.recover, _loop.settled_result)
restore = _awaited(_connection.restore, _loop.settled_result)
take_back = _awaited(_connection.take_back, _loop.settled_result)
