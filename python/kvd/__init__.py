"""A store inside a Python program, or a client of a cluster of kvd or etcd.

    import kvd

    with kvd.Store() as store:                # in memory; kvd.Store("directory") keeps its data
        store["greeting"] = b"hello"
        for event in store.watch("greeting", from_revision=1, timeout=1):
            print(event.key, event.value)

    with kvd.connect("10.0.0.1:2379") as store: ...

Keys and values are bytes; str is encoded as UTF-8. Times are in seconds. kvd.aio has the same for asyncio.
A process that is forked after the first Store or call cannot use kvd. The log goes to the logger "kvd".
"""
import importlib
from typing import TYPE_CHECKING

from . import _values
from ._client import Client, Store, connect, failover, recover, restore, take_back
from ._errors import (AbortedError, AlreadyExistsError, CancelledError, ClosedError, CompactedError, DataLossError,
                      DeadlineExceededError, Error, FailedPreconditionError, ForkError, InternalError, InvalidArgumentError,
                      NotFoundError, OutOfRangeError, PermissionDeniedError, ResourceExhaustedError, UnauthenticatedError,
                      UnavailableError, UnimplementedError, UnknownError)
from ._library import VERSION as __version__
from ._objects import Attempt, Claim, Lease, Mirror, Observer, Scan, Watch
from ._txn import (Condition, CreateRevision, Delete, Get, LeaseId, ModRevision, Operation, Put, Txn, Value, Version, exists,
                   missing)
from ._values import Event, Item, LeaderChange, Page

__all__ = ["Client", "Store", "connect", "failover", "recover", "restore", "take_back",
           "AbortedError", "AlreadyExistsError", "CancelledError", "ClosedError",
           "CompactedError", "DataLossError", "DeadlineExceededError", "Error", "FailedPreconditionError", "ForkError",
           "InternalError", "InvalidArgumentError", "NotFoundError", "OutOfRangeError", "PermissionDeniedError",
           "ResourceExhaustedError", "UnauthenticatedError", "UnavailableError", "UnimplementedError", "UnknownError", "Attempt",
           "Claim", "Lease", "Mirror", "Observer", "Scan", "Watch", "Condition", "CreateRevision", "Delete", "Get", "LeaseId",
           "ModRevision", "Operation", "Put", "Txn", "Value", "Version", "exists", "missing", "Changes", "Erased", "Event",
           "Item", "LeaseInfo", "MemberInfo", "Page", "Permission", "Range", "Status", "Tls", "TxnResult", "Written",
           "LeaderChange", "__version__"]

if TYPE_CHECKING:
    from . import aio as aio
    from ._values import Changes, Erased, LeaseInfo, MemberInfo, Permission, Range, Status, Tls, TxnResult, Written
else:
    def __getattr__(name):
        """Imports kvd.aio and the dataclasses on their first use, because they take long."""
        if name in _values.RECORDS:
            return globals().setdefault(name, getattr(_values, name))
        if name == "aio":
            return importlib.import_module(".aio", __name__)
        raise AttributeError(f"module 'kvd' has no attribute {name!r}")

    def __dir__():
        return sorted({*globals(), *__all__})

# Tracebacks name the exceptions as programs import them.
for _name in __all__:
    if _name.endswith("Error"):
        globals()[_name].__module__ = __name__
