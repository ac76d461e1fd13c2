"""The values that calls take and return. All can be pickled."""
from __future__ import annotations

from collections.abc import Iterable
from dataclasses import dataclass
from typing import Literal, NamedTuple, Union

from ._arguments import Data, Path, to_bytes

KINDS = ("key", "prefix", "between", "from")


@dataclass(frozen=True)
class Range:
    """Some keys, in the order of their bytes. Make one with a class method."""

    kind: str
    first: bytes
    end: bytes = b""

    @classmethod
    def key(cls, key: Data) -> Range:
        return cls("key", to_bytes(key))

    @classmethod
    def prefix(cls, prefix: Data) -> Range:
        return cls("prefix", to_bytes(prefix, "a prefix"))

    @classmethod
    def between(cls, first: Data, end: Data) -> Range:
        """From `first` on, and before `end`."""
        return cls("between", to_bytes(first), to_bytes(end))

    @classmethod
    def starting_at(cls, first: Data) -> Range:
        return cls("from", to_bytes(first))


Keys = Union[Data, Range]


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


@dataclass(frozen=True)
class Changes:
    """All changes up to `revision` have been reported. A report of progress has no events."""

    events: list[Event]
    revision: int


@dataclass(frozen=True)
class Written:
    revision: int
    previous: Item | None


@dataclass(frozen=True)
class Erased:
    revision: int
    count: int
    previous: list[Item]


@dataclass(frozen=True)
class TxnResult:
    """Is true if the conditions held. `results` has one for each operation that was done."""

    succeeded: bool
    revision: int
    results: list[Page | Written | Erased | TxnResult]

    def __bool__(self) -> bool:
        return self.succeeded


@dataclass(frozen=True)
class LeaseInfo:
    """In seconds. Only describe_lease sets `keys`."""

    id: int
    ttl: int
    remaining: int
    keys: list[bytes]


@dataclass(frozen=True)
class Status:
    """What one member knows. `leader_id` is 0 without a leader. `errors` has alarms, and "no leader"."""

    member_id: int
    cluster_id: int
    leader_id: int
    is_leader: bool
    is_learner: bool
    revision: int
    raft_term: int
    raft_index: int
    applied_index: int
    database_bytes: int
    used_bytes: int
    version: str
    errors: list[str]


@dataclass(frozen=True)
class MemberInfo:
    """`name` is empty until the member has started."""

    id: int
    name: str
    peer_urls: list[str]
    client_urls: list[str]
    is_learner: bool


Access = Literal["read", "write", "readwrite"]
ACCESSES: tuple[Access, ...] = ("read", "write", "readwrite")


@dataclass(frozen=True)
class Permission:
    keys: Range
    access: Access


@dataclass(frozen=True)
class Tls:
    """The paths of PEM files. The other side needs a certificate of `ca`."""

    certificate: Path | None = None
    key: Path | None = None
    ca: Path | None = None


class LeaderChange(NamedTuple):
    """`leader_id` is 0 during an election, and while the member has no majority."""

    leader_id: int
    is_leader: bool
