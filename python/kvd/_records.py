"""The values that are dataclasses. Making them takes long, so _values imports this module when a program first needs one."""
from __future__ import annotations

from dataclasses import dataclass

from ._arguments import Data, Path, to_bytes
from ._values import Access, Event, Item, Page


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
