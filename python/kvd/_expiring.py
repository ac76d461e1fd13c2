"""The steps of `put(ttl=)`. Each put has a new lease, and revokes the lease of the put that it replaces.

The lower half of a lease's ID is a checksum of its key. So every process can tell these leases from the program's own.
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
from ._errors import Error, FailedPreconditionError, PermissionDeniedError
from ._options import LeaseLike

# Yields calls, is sent their results or thrown their errors, and returns the revision.
Steps = Generator["Call[Any]", Any, int]


def _new_id(checksum: int) -> int:
    return (int.from_bytes(os.urandom(4), "big") >> 2) << 32 | checksum  # below the IDs that members reserve


def put(client: Base, key: Data, value: Data, lease: LeaseLike | None, ttl: float, timeout: float | None) -> Steps:
    if lease is not None:
        raise ValueError("give a lease or a ttl, not both")
    if whole_seconds(ttl, "ttl") <= 0:
        raise ValueError("ttl must be positive")
    key, value = to_bytes(key), to_bytes(value, "a value")  # a wrong type must leave no lease behind
    checksum = zlib.crc32(key) or 1
    try:
        lease = yield _operations.grant_lease(client, ttl, _new_id(checksum), timeout=timeout)
    except FailedPreconditionError:  # the ID is in use
        lease = yield _operations.grant_lease(client, ttl, _new_id(checksum), timeout=timeout)
    try:
        written = yield _operations.write(client, key, value, lease=lease, previous=True, timeout=timeout)
    except PermissionDeniedError:  # the user may be allowed to write, but not to read
        return int((yield _operations.put(client, key, value, lease=lease, timeout=timeout)))
    replaced = written.previous and written.previous.lease
    if replaced and replaced & 0xFFFFFFFF == checksum:
        with contextlib.suppress(Error):  # the put has succeeded, and the lease also expires by itself
            # The program may have given it further keys.
            if not (yield _operations.describe_lease(client, replaced, timeout=timeout)).keys:
                yield _operations.revoke_lease(client, replaced, timeout=timeout)
    return int(written.revision)
