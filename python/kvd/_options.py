"""The options of reads, writes, members and clients, and their structs in kvd/c.h."""
from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping, Sequence
from ctypes import sizeof
from typing import TYPE_CHECKING, Literal, Protocol, TypedDict, Union

from . import _library as c
from . import _values
from ._arguments import (Data, Path, c_bytes, c_path, c_text, c_texts, choice, duration, integer, milliseconds, whole_seconds,
                         wrong_type)
from ._errors import Error, error_of
from ._values import KINDS, Keys, LeaderChange

if TYPE_CHECKING:
    from typing_extensions import TypeIs

    from ._values import Range, Tls

_ORDERS = ("key", "version", "create_revision", "mod_revision", "value")


class _HasId(Protocol):
    @property
    def id(self) -> int: ...


LeaseLike = Union[int, _HasId]


class ScanOptions(TypedDict, total=False):
    revision: int
    reverse: bool
    keys_only: bool
    serializable: bool
    min_mod_revision: int
    max_mod_revision: int
    min_create_revision: int
    max_create_revision: int


class ReadOptions(ScanOptions, total=False):
    count_only: bool
    sort_by: Literal["key", "version", "create_revision", "mod_revision", "value"]


class MemberOptions(TypedDict, total=False):
    name: str | None
    peer_url: str | None
    client_url: str | None
    cluster: Mapping[str, str] | None
    join: Literal["new", "existing", "auto"] | Sequence[str]
    shared: bool
    prefix: Data
    cluster_token: str | None
    peer_tls: Tls | None
    client_tls: Tls | None
    history_revisions: int
    history_seconds: float
    sync: bool
    quota_bytes: int
    election_timeout: float
    user: str | None
    password: str | None


class StartOptions(MemberOptions, total=False):
    start_timeout: float | None
    on_end: Callable[[Error | None], object] | None
    on_leader: Callable[[LeaderChange], object] | None
    wait: bool


class StoreOptions(StartOptions, total=False):
    timeout: float
    data_dir: Path | None


def is_range(keys: Keys) -> TypeIs[Range]:
    """Text needs no dataclasses."""
    return not isinstance(keys, (str, bytes)) and isinstance(keys, _values.Range)


def c_range(keys: Keys, default: int = 0) -> c.Range:
    """Text stands for one key."""
    if is_range(keys):
        return c.Range(choice(keys.kind, KINDS, "the kind of a range"), c_bytes(keys.first), c_bytes(keys.end))
    return c.Range(default, c_bytes(keys))


def c_prefix(keys: Keys) -> c.Range:
    """Text stands for a prefix."""
    return c_range(keys, KINDS.index("prefix"))


def lease_id(lease: LeaseLike | None) -> int:
    return 0 if lease is None else integer(getattr(lease, "id", lease), "a lease")  # type: ignore[arg-type]


def read_options(limit: int = 0, *, revision: int = 0, reverse: bool = False, keys_only: bool = False, count_only: bool = False,
                 serializable: bool = False, sort_by: str = "key", min_mod_revision: int = 0, max_mod_revision: int = 0,
                 min_create_revision: int = 0, max_create_revision: int = 0) -> c.ReadOptions:
    bounds = (min_mod_revision, max_mod_revision, min_create_revision, max_create_revision)
    return c.ReadOptions(integer(revision, "revision"), integer(limit, "limit"), bool(reverse), bool(keys_only), bool(count_only),
                         bool(serializable), choice(sort_by, _ORDERS, "sort_by"),
                         *[integer(bound, "a bound of revisions") for bound in bounds])


def write_options(lease: LeaseLike | None, previous: bool = False, keep_value: bool = False,
                  keep_lease: bool = False) -> c.WriteOptions:
    return c.WriteOptions(lease_id(lease), bool(previous), bool(keep_value), bool(keep_lease))


def c_tls(tls: Tls | None, what: str) -> c.TlsFiles:
    if tls is None:
        return c.TlsFiles()
    if not isinstance(tls, _values.Tls):
        raise wrong_type(what, "kvd.Tls", tls)
    paths = [c_path(path, what) for path in (tls.certificate, tls.key, tls.ca)]
    if b"" in paths:  # without its CA, a port would admit everybody
        raise ValueError(f"a path of {what} is empty; pass None for a file that is not used")
    return c.TlsFiles(*paths)


def member_options(directory: Path | None, flags: Iterable[str], *, name: str | None = None, peer_url: str | None = None,
                   client_url: str | None = None, cluster: Mapping[str, str] | None = None, join: str | Sequence[str] = "new",
                   cluster_token: str | None = None, peer_tls: Tls | None = None, client_tls: Tls | None = None,
                   history_revisions: int = 0, history_seconds: float = 0, sync: bool = True, quota_bytes: int = 0,
                   election_timeout: float = 0, user: str | None = None, password: str | None = None, shared: bool = False,
                   prefix: Data = b"", **unknown: object) -> tuple[c.MemberOptions, c.MoreOptions]:
    if unknown:
        raise TypeError(f"a store has no option {min(unknown)!r}; it has {', '.join(sorted(StoreOptions.__annotations__))}")
    more = c.MoreOptions(sizeof(c.MoreOptions), c_bytes(prefix, "prefix"), None, bool(shared))
    if not isinstance(join, str):
        more.join_urls, more.join_url_count = c_texts(join, "join")
        if not more.join_url_count and peer_url:  # in C, an empty list is no list, and would found a store
            more.join_urls, more.join_url_count = c_texts([peer_url], "join")
        join = "new"
    if not isinstance(cluster, (Mapping, type(None))):
        raise wrong_type("cluster", "a dict of names and peer URLs", cluster)
    if not isinstance(sync, int):  # None must not switch it off
        raise wrong_type("sync", "bool", sync)
    for seconds, what in ((history_seconds, "history_seconds"), (election_timeout, "election_timeout")):
        if seconds is not None and duration(seconds, what) < 0:  # rounding could make it 0, which is the default
            raise error_of(3, f"{what} must not be negative".encode())
    peers = [c.Peer(c_text(peer, "a name"), c_text(url, "a peer URL")) for peer, url in (cluster or {}).items()]
    return c.MemberOptions(
        c_path(directory, "directory"), *c_texts(flags, "flags"), c_text(user, "user"), c_text(password, "password"),
        c_text(name, "name"), c_text(peer_url, "peer_url"), c_text(client_url, "client_url"), (c.Peer * len(peers))(*peers),
        len(peers), choice(join, ("new", "existing", "auto"), "join"), c_text(cluster_token, "cluster_token"),
        c_tls(peer_tls, "peer_tls"), c_tls(client_tls, "client_tls"), integer(history_revisions, "history_revisions"),
        whole_seconds(history_seconds, "history_seconds"), not sync, integer(quota_bytes, "quota_bytes"),
        milliseconds(election_timeout)), more
