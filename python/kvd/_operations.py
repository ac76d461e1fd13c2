"""The methods of a client for keys, watches, leases and elections. Each starts its call; the client then waits for it.

`timeout` is in seconds. None is the client's default, and math.inf is no limit.
"""
from __future__ import annotations

import contextlib
import math
from collections.abc import Callable, Generator, Iterable
from typing import TYPE_CHECKING, Any

from . import _library as c
from . import _mirror, _responses, _values
from ._arguments import Data, c_bytes, check_callable, duration, integer, to_bytes, whole_seconds
from ._call import Call, Calls
from ._connection import Base, Made
from ._errors import Error, error_of
from ._library import lib
from ._options import LeaseLike, ReadOptions, ScanOptions, c_prefix, c_range, lease_id, read_options, write_options
from ._process import Handle
from ._txn import Condition, ModRevision, Operation, Put, Txn
from ._values import Item, Keys, Page

if TYPE_CHECKING:
    from typing_extensions import Unpack

    from ._values import Changes, Erased, LeaseInfo, TxnResult, Written


def _ttl_seconds(ttl: float) -> int:
    if (seconds := whole_seconds(ttl, "ttl")) <= 0:
        raise ValueError("ttl must be positive")
    return seconds


def _with_ttl(operation: Callable[..., Any], self: Base, key: Data, value: Data, lease: LeaseLike | None, ttl: float,
              timeout: float | None, **options: Any) -> Generator[Call[Any], Any, Any]:
    """A grant and a write. The key's former lease stays, because another thread or process may be giving it a key."""
    if lease is not None or options.get("keep_lease"):
        raise ValueError("give a lease or a ttl, not both")
    key, value = to_bytes(key), to_bytes(value, "a value")  # a wrong type must leave no lease behind
    lease = yield grant_lease(self, _ttl_seconds(ttl), timeout=timeout)
    try:
        if result := (yield operation(self, key, value, lease=lease, timeout=timeout, **options)):
            return result
    except Error as error:
        if not error.outcome_unknown:
            yield from _drop_unused(self, lease, timeout)
        raise
    yield from _drop_unused(self, lease, timeout)
    return result


def _drop_unused(self: Base, lease: LeaseLike, timeout: float | None) -> Generator[Call[Any], Any, None]:
    with contextlib.suppress(Error):  # it expires then
        yield revoke_lease(self, lease, timeout=timeout)


def put(self: Base, key: Data, value: Data, *, lease: LeaseLike | None = None, ttl: float | None = None,
        timeout: float | None = None) -> Calls[int]:
    """Returns the store's new revision. With a lease, the key is deleted when that ends.

    With `ttl` the key gets a new lease for so many seconds. The grant and the put each have the timeout.
    """
    if ttl is not None:
        return _with_ttl(put, self, key, value, lease, ttl, timeout)
    return self._connection.call(lib.kvd_write, _responses.revision, timeout, c_bytes(key), c_bytes(value, "a value"),
                                 None if lease is None else write_options(lease))


def put_if(self: Base, key: Data, value: Data, mod_revision: int = 0, *, lease: LeaseLike | None = None,
           ttl: float | None = None, timeout: float | None = None) -> Calls[bool]:
    """Puts only if the key has not changed since; 0: only if it does not exist. Returns whether it has put."""
    if ttl is not None:
        return _with_ttl(put_if, self, key, value, lease, ttl, timeout, mod_revision=integer(mod_revision, "mod_revision"))
    whole = Txn([ModRevision(key) == mod_revision], [Put(key, value, lease=lease)])
    return self._connection.call(lib.kvd_execute, _responses.yes, timeout, whole._txn)


def write(self: Base, key: Data, value: Data = b"", *, lease: LeaseLike | None = None, ttl: float | None = None,
          previous: bool = False, keep_value: bool = False, keep_lease: bool = False,
          timeout: float | None = None) -> Calls[Written]:
    """`put` with all options. `keep_value` changes only the lease of a key, and `keep_lease` only its value."""
    if ttl is not None:
        return _with_ttl(write, self, key, value, lease, ttl, timeout, previous=previous, keep_value=keep_value,
                         keep_lease=keep_lease)
    return self._connection.call(lib.kvd_write, _responses.written, timeout, c_bytes(key), c_bytes(value, "a value"),
                                 write_options(lease, previous, keep_value, keep_lease))


def is_empty_key(self: Base, key: Data) -> bool:
    """No store has this key, and a member refuses to look for it. A mapping reports it as missing."""
    if to_bytes(key):
        return False
    self._connection.handle()  # a closed client raises for any key
    return True


def get_item(self: Base, key: Data, revision: int, serializable: bool, timeout: float | None,
             may_block: bool = False) -> Call[Item | None]:
    options = None if revision == 0 and not serializable else read_options(revision=revision, serializable=serializable)
    if may_block:
        return self._connection.call(lib.kvd_read_key, _responses.item, timeout, c_bytes(key), options)
    return self._connection.call(lib.kvd_read, _responses.item, timeout, c.Range(0, c_bytes(key)), options)


def list_items(self: Base, prefix: Keys = "", limit: int = 0, *, timeout: float | None = None,
               **options: Unpack[ReadOptions]) -> Call[Page]:
    """The Items with the prefix or in the Range, in the order of their keys, and the revision at which they were read."""
    reading = read_options(limit, **options) if options else c.ReadOptions(0, integer(limit, "limit"))  # several times as fast
    return self._connection.call(lib.kvd_read, _responses.page, timeout, c_prefix(prefix), reading)


def count(self: Base, prefix: Keys = "", *, revision: int = 0, serializable: bool = False,
          timeout: float | None = None) -> Call[int]:
    """The number of keys with the prefix or in the Range."""
    return self._connection.call(lib.kvd_read, _responses.count, timeout, c_prefix(prefix),
                                 read_options(count_only=True, revision=revision, serializable=serializable))


def scan(self: Base, prefix: Keys = "", page_size: int = 1000, *, timeout: float | None = None,
         **options: Unpack[ScanOptions]) -> Made:
    """Iterates over the Items with the prefix or in the Range. It reads pages, all at one revision. `timeout` is for each."""
    connection = self._connection
    timeout_ms = connection.milliseconds(timeout)
    cursor = lib.kvd_scan(connection.handle(), c_prefix(prefix), read_options(page_size, **options))
    return Made(connection, Handle(cursor, lib.kvd_cursor_free), timeout_ms)


def delete(self: Base, key: Data, *, timeout: float | None = None) -> Call[bool]:
    """Returns whether the key existed."""
    return self._connection.call(lib.kvd_erase, lambda response: response.count > 0, timeout, c.Range(0, c_bytes(key)), False)


def delete_prefix(self: Base, prefix: Data, *, timeout: float | None = None) -> Call[int]:
    """Returns the number of deleted keys."""
    return self._connection.call(lib.kvd_erase, _responses.count, timeout, c_range(_values.Range.prefix(prefix)), False)


def erase(self: Base, keys: Keys, *, previous: bool = False, timeout: float | None = None) -> Call[Erased]:
    """Deletes one key, or a Range. With `previous`, the result has the deleted Items."""
    return self._connection.call(lib.kvd_erase, _responses.erased, timeout, c_range(keys), bool(previous))


def txn(self: Base, when: Iterable[Condition] = (), then: Iterable[Operation] = (), otherwise: Iterable[Operation] = (), *,
        timeout: float | None = None) -> Call[TxnResult]:
    """Does the operations of `then` if all conditions hold, and else those of `otherwise`. All writes get one revision."""
    whole = Txn(when, then, otherwise)
    return self._connection.call(lib.kvd_execute, whole._result, timeout, whole._txn)


def watch(self: Base, prefix: Keys, from_revision: int = 0, timeout: float | None = None, *, previous: bool = False,
          progress: bool = False, puts: bool = True, deletes: bool = True, open_timeout: float | None = None) -> Call[Made]:
    """An iterator of the Events with the prefix or in the Range. It ends when there was none for `timeout` seconds.

    `from_revision` 0: changes from now on. `open_timeout` limits this call.
    """
    if isinstance(prefix, _values.Range) and prefix == _values.Range.key(""):  # a member would watch the key "\0"
        raise error_of(3, b"etcdserver: key is not provided")
    options = c.WatchOptions(integer(from_revision, "from_revision"), bool(previous), bool(progress), not puts, not deletes)
    idle = None if timeout is None else duration(timeout)
    return self._connection.make("watcher", idle, lib.kvd_watch_range, open_timeout, c_prefix(prefix), options)


def mirror(self: Base, prefix: Keys = "", *, on_change: Callable[[Changes], object] | None = None,
           timeout: float | None = None) -> Call[Made]:
    """A copy of the keys with the prefix or in the Range, which follows their changes. Returns when it has all keys.

    `on_change` gets all keys first and then each change, in their order, after the mirror has changed.
    """
    if on_change is None:
        return self._connection.make("mirror", None, lib.kvd_open_mirror, timeout, c_prefix(prefix), c.OnChange(), None)
    check_callable(on_change, "on_change")
    listener = _mirror.Listener(self._relay_in_order(on_change))
    return self._connection.make("mirror", listener, lib.kvd_open_mirror, timeout, c_prefix(prefix), _mirror.on_change,
                                 listener.number)


def grant_lease(self: Base, ttl: float, id: int = 0, *, timeout: float | None = None) -> Call[LeaseInfo]:
    """A lease that nothing renews. It ends after `ttl` seconds. `id` 0: the member chooses one."""
    return self._connection.call(lib.kvd_grant_lease, _responses.lease, timeout, whole_seconds(ttl, "ttl"), integer(id, "id"))


def renew_lease(self: Base, lease: LeaseLike, *, timeout: float | None = None) -> Call[LeaseInfo]:
    """Starts the TTL again. Raises NotFoundError if the lease has ended."""
    return self._connection.call(lib.kvd_renew_lease, _responses.lease, timeout, lease_id(lease))


def describe_lease(self: Base, lease: LeaseLike, *, timeout: float | None = None) -> Call[LeaseInfo]:
    """The remaining time and the keys. Raises NotFoundError if the lease has ended."""
    return self._connection.call(lib.kvd_describe_lease, _responses.lease, timeout, lease_id(lease))


def revoke_lease(self: Base, lease: LeaseLike, *, timeout: float | None = None) -> Call[None]:
    """Ends the lease, and deletes its keys. Raises NotFoundError if it has ended."""
    return self._connection.call(lib.kvd_revoke_lease, _responses.nothing, timeout, lease_id(lease))


def list_leases(self: Base, *, timeout: float | None = None) -> Call[list[int]]:
    """The IDs of all leases."""
    return self._connection.call(lib.kvd_list_leases, _responses.lease_ids, timeout)


def _on_lost(self: Base, callback: Callable[[Error], object] | None) -> Callable[[Error], object] | None:
    if callback is None:
        return None
    check_callable(callback, "on_lost")
    return self._relay(callback)


def lease(self: Base, ttl: float, *, on_lost: Callable[[Error], object] | None = None,
          timeout: float | None = None) -> Call[Made]:
    """A new lease that is renewed until it or the client is closed. `on_lost` gets the reason if it ends before."""
    return self._connection.make("session", _on_lost(self, on_lost), lib.kvd_open_session, timeout, whole_seconds(ttl, "ttl"))


def resume_lease(self: Base, lease: LeaseLike, *, on_lost: Callable[[Error], object] | None = None,
                 timeout: float | None = None) -> Call[Made]:
    """As `lease`, for one that exists: for example after a restart of this program."""
    return self._connection.make("session", _on_lost(self, on_lost), lib.kvd_resume_session, timeout, lease_id(lease))


def campaign(self: Base, election: Data, value: Data, timeout: float | None = None, *, ttl: float = 15, wait: bool = True,
             keep_renewing: bool = False, on_lost: Callable[[Error], object] | None = None) -> Call[Made]:
    """Waits as `acquire` does until this program leads the election. `value` tells others about it."""
    return self._connection.make("claim", _on_lost(self, on_lost), lib.kvd_campaign, math.inf if timeout is None else timeout,
                                 c_bytes(election, "a name"), c_bytes(value, "a value"),
                                 c.ClaimOptions(_ttl_seconds(ttl), not wait, bool(keep_renewing)))


def acquire(self: Base, name: Data, timeout: float | None = None, *, ttl: float = 15, wait: bool = True,
            keep_renewing: bool = False, on_lost: Callable[[Error], object] | None = None) -> Call[Made]:
    """Waits for a lock, by default without a limit. After a crash of this program, others wait `ttl` seconds for it.

    With wait=False it raises AlreadyExistsError if another program holds the lock. With `keep_renewing`, renewals go on
    through an outage of any length.
    """
    return campaign(self, name, b"", timeout, ttl=ttl, wait=wait, keep_renewing=keep_renewing, on_lost=on_lost)


def lock(self: Base, name: Data, timeout: float | None = 3600, *, ttl: float = 15, wait: bool = True,
         on_lost: Callable[[Error], object] | None = None) -> Call[Made]:
    """`acquire` for a block that runs to its end. Without `on_lost`, it has `keep_renewing`."""
    return acquire(self, name, timeout, ttl=ttl, wait=wait, keep_renewing=on_lost is None, on_lost=on_lost)


def leader(self: Base, election: Data, *, timeout: float | None = None) -> Call[Item | None]:
    """The key and value of the leader of an election, or of the holder of a lock. None if there is none."""
    return self._connection.call(lib.kvd_leader_of, _responses.item, timeout, c_bytes(election, "a name"))


def observe(self: Base, election: Data, timeout: float | None = None, *, open_timeout: float | None = None) -> Call[Made]:
    """An iterator of what `leader` returns: now, and after each change. It ends when there was none for `timeout` seconds."""
    idle = None if timeout is None else duration(timeout)
    return self._connection.make("observer", idle, lib.kvd_observe, open_timeout, c_bytes(election, "a name"))
