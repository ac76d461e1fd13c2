"""The values that calls take and return. All can be pickled."""
from __future__ import annotations

from collections.abc import Iterable
from typing import TYPE_CHECKING, Literal, NamedTuple, Union

from ._arguments import Data

if TYPE_CHECKING:
    from ._records import Changes as Changes
    from ._records import Erased as Erased
    from ._records import LeaseInfo as LeaseInfo
    from ._records import MemberInfo as MemberInfo
    from ._records import Permission as Permission
    from ._records import Range as Range
    from ._records import Status as Status
    from ._records import Tls as Tls
    from ._records import TxnResult as TxnResult
    from ._records import Written as Written
else:
    def __getattr__(name):
        """Other modules write _values.Range where they run, so that a short script does not wait for the dataclasses."""
        if name not in RECORDS:
            raise AttributeError(f"module {__name__!r} has no attribute {name!r}")
        from . import _records
        return globals().setdefault(name, getattr(_records, name))

RECORDS = ("Changes", "Erased", "LeaseInfo", "MemberInfo", "Permission", "Range", "Status", "Tls", "TxnResult", "Written")
KINDS = ("key", "prefix", "between", "from")
Keys = Union[Data, "Range"]


class _Item(NamedTuple):
    key: bytes
    value: bytes
    mod_revision: int


class Item(_Item):
    """A key with its value. It is a tuple of three; the further attributes are not in the tuple, as in os.stat_result."""

    create_revision: int = 0
    version: int = 0
    lease: int = 0


class _Event(NamedTuple):
    key: bytes
    value: bytes
    mod_revision: int
    is_delete: bool


class Event(_Event):
    """A change of a key. It is a tuple of four, with further attributes. `previous` is set only on request."""

    create_revision: int = 0
    version: int = 0
    lease: int = 0
    previous: Item | None = None


class Page(list[Item]):
    """A list of Items. A watch from `revision` + 1 misses nothing.

    `total` counts the keys of the whole range. `more`: the limit has left keys out.
    """

    def __init__(self, items: Iterable[Item] = (), revision: int = 0, total: int = 0, more: bool = False) -> None:
        super().__init__(items)
        self.revision = revision
        self.total = total
        self.more = more


Access = Literal["read", "write", "readwrite"]
ACCESSES: tuple[Access, ...] = ("read", "write", "readwrite")


class LeaderChange(NamedTuple):
    """`leader_id` is 0 during an election, and while the member has no majority."""

    leader_id: int
    is_leader: bool
