"""The steps of `put(ttl=)`. A put never revokes a lease, because another thread or process may be giving it a key.

So that refreshes leave few leases, the puts of one key with one TTL take turns among eight IDs. A put does not keep the key's
present lease: the program may revoke the lease that it has just replaced.

The lower half of an ID is a checksum of the key and the TTL. So every process can tell these leases from the program's own.
"""
from __future__ import annotations

import contextlib
import os
import zlib
from collections.abc import Generator
from typing import Any

from . import _operations
from ._arguments import Data, to_bytes, whole_seconds
from ._call import Call
from ._connection import Base
from ._errors import FailedPreconditionError, NotFoundError, PermissionDeniedError
from ._options import LeaseLike
from ._txn import ModRevision, Put

# Yields calls, is sent their results or thrown their errors, and returns the revision.
Steps = Generator["Call[Any]", Any, int]

_TURN = 1 << 32  # the lowest bit of an ID above its checksum
_TURN_BITS = 7 * _TURN


def _new_id(checksum: int) -> int:
    return (int.from_bytes(os.urandom(4), "big") >> 2) * _TURN | checksum  # below the IDs that members reserve


def _refresh(client: Base, key: bytes, value: bytes, ttl: float, checksum: int, timeout: float | None) -> Steps:
    """Puts with the lease whose turn it is. Returns 0, and has not put, if the key needs a lease with a new ID."""
    found = yield _operations.get_item(client, key, 0, True, timeout)
    if found is None or found.lease % _TURN != checksum:
        return 0
    lease = (found.lease & ~_TURN_BITS) | ((found.lease + _TURN) & _TURN_BITS)
    try:
        if (yield _operations.describe_lease(client, lease, timeout=timeout)).keys:
            return 0  # a renewal would keep those keys longer
        yield _operations.renew_lease(client, lease, timeout=timeout)
    except NotFoundError:
        yield _operations.grant_lease(client, ttl, lease, timeout=timeout)
    # After another put, this may be the lease that the program has just replaced.
    unchanged = ModRevision(key) == found.mod_revision
    result = yield _operations.txn(client, [unchanged], [Put(key, value, lease=lease)], timeout=timeout)
    return int(result.revision) if result else 0


def put(client: Base, key: Data, value: Data, lease: LeaseLike | None, ttl: float, timeout: float | None) -> Steps:
    if lease is not None:
        raise ValueError("give a lease or a ttl, not both")
    seconds = whole_seconds(ttl, "ttl")
    if seconds <= 0:
        raise ValueError("ttl must be positive")
    key, value = to_bytes(key), to_bytes(value, "a value")  # a wrong type must leave no lease behind
    checksum = zlib.crc32(b"%d %s" % (seconds, key)) or 1
    # Another put has granted or revoked the lease meanwhile, or the user may write but not read. Nothing was put then.
    with contextlib.suppress(FailedPreconditionError, NotFoundError, PermissionDeniedError):
        if revision := (yield from _refresh(client, key, value, ttl, checksum, timeout)):
            return revision
    try:
        lease = yield _operations.grant_lease(client, ttl, _new_id(checksum), timeout=timeout)
    except FailedPreconditionError:  # the ID is in use
        lease = yield _operations.grant_lease(client, ttl, _new_id(checksum), timeout=timeout)
    return int((yield _operations.put(client, key, value, lease=lease, timeout=timeout)))
