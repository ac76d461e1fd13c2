"""Copies a kvd_response into Python values."""
from __future__ import annotations

import struct
import sys
from collections.abc import Iterable
from ctypes import addressof, c_char, string_at
from typing import Any

from . import _library as c
from ._values import (ACCESSES, KINDS, Changes, Erased, Event, Item, LeaseInfo, MemberInfo, Page, Permission, Range, Status,
                      Written)

_KEY_VALUE = struct.Struct("PNPNqqqq")  # c.KeyValue. This is several times as fast as its fields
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
    return Written(response.revision, item(response))


def erased(response: c.Response) -> Erased:
    return Erased(response.revision, response.count, items(response))


def _event(change: c.Change) -> Event:
    now = _items_at(addressof(change.kv), 1)[0]
    event = Event(*now, bool(change.is_delete))
    event.create_revision, event.version, event.lease = now.create_revision, now.version, now.lease
    if change.previous:
        event.previous = _items_at(addressof(change.previous.contents), 1)[0]
    return event


def changes(response: c.Response) -> Changes:
    return Changes([_event(change) for change in response.changes[:response.change_count]], response.revision)


def lease(response: c.Response) -> LeaseInfo:
    info = response.leases[0]
    return LeaseInfo(info.id, info.ttl_s, info.remaining_s, [raw(key) for key in response.names[:response.name_count]])


def lease_ids(response: c.Response) -> list[int]:
    return [info.id for info in response.leases[:response.lease_count]]


def names(response: c.Response) -> list[str]:
    return _texts(response.names[:response.name_count])


def status(response: c.Response) -> Status:
    of = response.status[0]
    return Status(of.member_id, of.cluster_id, of.leader_id, bool(of.is_leader), bool(of.is_learner), of.revision, of.raft_term,
                  of.raft_index, of.applied_index, of.database_bytes, of.used_bytes, _texts([of.version])[0], names(response))


def members(response: c.Response) -> list[MemberInfo]:
    return [MemberInfo(member.id, _texts([member.name])[0], _texts(member.peer_urls[:member.peer_url_count]),
                       _texts(member.client_urls[:member.client_url_count]), bool(member.is_learner))
            for member in response.members[:response.member_count]]


def permissions(response: c.Response) -> list[Permission]:
    return [Permission(Range(KINDS[one.keys.kind], raw(one.keys.key), raw(one.keys.end)), ACCESSES[one.access])
            for one in response.permissions[:response.permission_count]]
