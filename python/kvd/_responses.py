"""Copies a kvd_response into Python values."""
from __future__ import annotations

import struct
import sys
from collections.abc import Iterable
from ctypes import c_char, string_at
from typing import TYPE_CHECKING, Any

from . import _library as c
from . import _values
from ._values import ACCESSES, KINDS, Event, Item, Page

if TYPE_CHECKING:
    from ._values import Changes, Erased, LeaseInfo, MemberInfo, Permission, Status, Written

_KEY_VALUE = struct.Struct("PNPNqqqq")  # kvd_kv. This is several times as fast as the fields of a Structure
_CHANGE = struct.Struct(f"i{_KEY_VALUE.format}P0q")  # kvd_change
# The address space. A slice of it copies bytes as string_at does, but without a foreign call.
_MEMORY: Any = (c_char * sys.maxsize).from_address(0)


def raw(view: c.View) -> bytes:
    return string_at(view.data, view.size)


def _texts(views: Iterable[c.View]) -> list[str]:
    return [raw(view).decode(errors="replace") for view in views]


def _items_at(address: int, count: int) -> list[Item]:
    found, memory, new = [], _MEMORY, tuple.__new__
    for key, key_size, value, value_size, created, changed, version, lease in _KEY_VALUE.iter_unpack(
            memory[address:address + count * _KEY_VALUE.size]):
        one = new(Item, (memory[key:key + key_size], memory[value:value + value_size], changed))
        one.__dict__ = {"create_revision": created, "version": version, "lease": lease}
        found.append(one)
    return found


def items(response: c.Response) -> list[Item]:
    return _items_at(response.kvs, response.kv_count) if response.kv_count else []


def item(response: c.Response) -> Item | None:
    return items(response)[0] if response.kv_count else None


def nothing(_: c.Response) -> None:
    return None


def revision(response: c.Response) -> int:
    return int(response.revision)


def count(response: c.Response) -> int:
    return int(response.count)


def yes(response: c.Response) -> bool:
    return bool(response.yes)


def page(response: c.Response) -> Page:
    return Page(items(response), response.revision, response.count, bool(response.more))


def written(response: c.Response) -> Written:
    return _values.Written(response.revision, item(response))


def erased(response: c.Response) -> Erased:
    return _values.Erased(response.revision, response.count, items(response))


def changes(response: c.Response) -> Changes:
    events, memory, new, address = [], _MEMORY, tuple.__new__, response.changes or 0
    for is_delete, key, key_size, value, value_size, created, changed, version, lease, previous in _CHANGE.iter_unpack(
            memory[address:address + response.change_count * _CHANGE.size]):
        event = new(Event, (memory[key:key + key_size], memory[value:value + value_size], changed, bool(is_delete)))
        event.__dict__ = {"create_revision": created, "version": version, "lease": lease}
        if previous:
            event.previous = _items_at(previous, 1)[0]
        events.append(event)
    return _values.Changes(events, response.revision)


def lease(response: c.Response) -> LeaseInfo:
    info = response.leases[0]
    return _values.LeaseInfo(info.id, info.ttl_s, info.remaining_s, [raw(key) for key in response.names[:response.name_count]])


def lease_ids(response: c.Response) -> list[int]:
    return [info.id for info in response.leases[:response.lease_count]]


def names(response: c.Response) -> list[str]:
    return _texts(response.names[:response.name_count])


def status(response: c.Response) -> Status:
    of = response.status[0]
    return _values.Status(of.member_id, of.cluster_id, of.leader_id, bool(of.is_leader), bool(of.is_learner), of.revision,
                          of.raft_term, of.raft_index, of.applied_index, of.database_bytes, of.used_bytes,
                          _texts([of.version])[0], names(response))


def members(response: c.Response) -> list[MemberInfo]:
    return [_values.MemberInfo(member.id, _texts([member.name])[0], _texts(member.peer_urls[:member.peer_url_count]),
                               _texts(member.client_urls[:member.client_url_count]), bool(member.is_learner))
            for member in response.members[:response.member_count]]


def permissions(response: c.Response) -> list[Permission]:
    return [_values.Permission(_values.Range(KINDS[one.keys.kind], raw(one.keys.key), raw(one.keys.end)), ACCESSES[one.access])
            for one in response.permissions[:response.permission_count]]
