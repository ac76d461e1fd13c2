"""The methods of a client for the administration of a cluster. They have the form of those in _operations."""
from __future__ import annotations

import math
from collections.abc import Iterable
from typing import TYPE_CHECKING

from . import _responses
from ._arguments import Path, c_path, c_text, c_texts, choice, integer
from ._call import Call
from ._connection import Base
from ._library import lib
from ._options import c_range
from ._values import ACCESSES, Access, Keys

if TYPE_CHECKING:
    from ._values import MemberInfo, Permission, Status


def _member(id: int) -> int:
    return integer(id, "the ID of a member", 0)


def compact(self: Base, revision: int, *, timeout: float | None = None) -> Call[None]:
    """Drops the history before `revision`."""
    return self._connection.call(lib.kvd_compact, _responses.nothing, timeout, integer(revision, "revision"))


def defragment(self: Base, *, timeout: float | None = None) -> Call[None]:
    """Gives the disk space of compacted history back, on one member. By default it has no timeout."""
    return self._connection.call(lib.kvd_defragment, _responses.nothing, math.inf if timeout is None else timeout)


def snapshot(self: Base, path: Path, *, timeout: float | None = None) -> Call[int]:
    """Saves a backup for kvd.restore, kvutl or etcdutl, and returns its bytes. By default it has no timeout."""
    return self._connection.call(lib.kvd_snapshot, _responses.count, math.inf if timeout is None else timeout,
                                 c_path(path, "path"))


def status(self: Base, *, timeout: float | None = None) -> Call[Status]:
    """What the embedded member knows, or the one that a remote client uses now."""
    return self._connection.call(lib.kvd_get_status, _responses.status, timeout)


def members(self: Base, *, serializable: bool = False, timeout: float | None = None) -> Call[list[MemberInfo]]:
    """With `serializable` it works without a majority, and may be out of date."""
    return self._connection.call(lib.kvd_list_members, _responses.members, timeout, bool(serializable))


def add_member(self: Base, peer_urls: Iterable[str], *, learner: bool = False, timeout: float | None = None) -> Call[MemberInfo]:
    """Announces a member, which then starts with join="existing". A learner has no vote until promote_member."""
    return self._connection.call(lib.kvd_add_member, lambda response: _responses.members(response)[0], timeout,
                                 *c_texts(peer_urls, "peer_urls"), bool(learner))


def promote_member(self: Base, id: int, *, timeout: float | None = None) -> Call[None]:
    """Gives a learner a vote."""
    return self._connection.call(lib.kvd_promote_member, _responses.nothing, timeout, _member(id))


def update_member(self: Base, id: int, peer_urls: Iterable[str], *, timeout: float | None = None) -> Call[None]:
    """Changes the addresses at which the others reach a member."""
    return self._connection.call(lib.kvd_update_member, _responses.nothing, timeout, _member(id),
                                 *c_texts(peer_urls, "peer_urls"))


def remove_member(self: Base, id: int, *, timeout: float | None = None) -> Call[None]:
    """The member then ends by itself."""
    return self._connection.call(lib.kvd_remove_member, _responses.nothing, timeout, _member(id))


def move_leader(self: Base, id: int, *, timeout: float | None = None) -> Call[None]:
    """Makes this member the leader. The present leader must be the embedded member, or one of the endpoints."""
    return self._connection.call(lib.kvd_move_leader, _responses.nothing, timeout, _member(id))


def add_user(self: Base, user: str, password: str, *, timeout: float | None = None) -> Call[None]:
    """With an empty password the user can log in only with a certificate."""
    return self._connection.call(lib.kvd_add_user, _responses.nothing, timeout, c_text(user, "user"),
                                 c_text(password, "password"))


def remove_user(self: Base, user: str, *, timeout: float | None = None) -> Call[None]:
    return self._connection.call(lib.kvd_remove_user, _responses.nothing, timeout, c_text(user, "user"))


def change_password(self: Base, user: str, password: str, *, timeout: float | None = None) -> Call[None]:
    return self._connection.call(lib.kvd_change_password, _responses.nothing, timeout, c_text(user, "user"),
                                 c_text(password, "password"))


def users(self: Base, *, timeout: float | None = None) -> Call[list[str]]:
    return self._connection.call(lib.kvd_list_users, _responses.names, timeout)


def roles_of(self: Base, user: str, *, timeout: float | None = None) -> Call[list[str]]:
    return self._connection.call(lib.kvd_roles_of, _responses.names, timeout, c_text(user, "user"))


def grant_role(self: Base, user: str, role: str, *, timeout: float | None = None) -> Call[None]:
    return self._connection.call(lib.kvd_grant_role, _responses.nothing, timeout, c_text(user, "user"), c_text(role, "role"))


def revoke_role(self: Base, user: str, role: str, *, timeout: float | None = None) -> Call[None]:
    return self._connection.call(lib.kvd_revoke_role, _responses.nothing, timeout, c_text(user, "user"), c_text(role, "role"))


def add_role(self: Base, role: str, *, timeout: float | None = None) -> Call[None]:
    return self._connection.call(lib.kvd_add_role, _responses.nothing, timeout, c_text(role, "role"))


def remove_role(self: Base, role: str, *, timeout: float | None = None) -> Call[None]:
    return self._connection.call(lib.kvd_remove_role, _responses.nothing, timeout, c_text(role, "role"))


def roles(self: Base, *, timeout: float | None = None) -> Call[list[str]]:
    return self._connection.call(lib.kvd_list_roles, _responses.names, timeout)


def permissions_of(self: Base, role: str, *, timeout: float | None = None) -> Call[list[Permission]]:
    return self._connection.call(lib.kvd_permissions_of, _responses.permissions, timeout, c_text(role, "role"))


def grant_permission(self: Base, role: str, keys: Keys, access: Access, *, timeout: float | None = None) -> Call[None]:
    """For one key, or a Range."""
    return self._connection.call(lib.kvd_grant_permission, _responses.nothing, timeout, c_text(role, "role"), c_range(keys),
                                 choice(access, ACCESSES, "access"))


def revoke_permission(self: Base, role: str, keys: Keys, *, timeout: float | None = None) -> Call[None]:
    return self._connection.call(lib.kvd_revoke_permission, _responses.nothing, timeout, c_text(role, "role"), c_range(keys))


def enable_auth(self: Base, *, timeout: float | None = None) -> Call[None]:
    """Needs the user "root" with the role "root". A client that has a user logs in by itself afterwards."""
    return self._connection.call(lib.kvd_enable_auth, _responses.nothing, timeout)


def disable_auth(self: Base, *, timeout: float | None = None) -> Call[None]:
    return self._connection.call(lib.kvd_disable_auth, _responses.nothing, timeout)


def is_auth_enabled(self: Base, *, timeout: float | None = None) -> Call[bool]:
    return self._connection.call(lib.kvd_is_auth_enabled, _responses.yes, timeout)
