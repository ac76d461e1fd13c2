"""Loads libkvd, and declares the structs and functions of kvd/c.h that the package uses."""
from __future__ import annotations

import ctypes
import os
from ctypes import CFUNCTYPE, POINTER, Structure, c_char_p, c_int, c_int64, c_size_t, c_uint64, c_void_p
from typing import Any

VERSION = "0.9.0"
_MINOR = VERSION.rpartition(".")[0]
_SONAME = "libkvd.so.0.8"  # as in cmake/KvdLibrary.cmake

PENDING = -1
FOREVER = 2**63 - 1


def _fields(kind: Any, names: str) -> list[tuple[str, Any]]:
    return [(name, kind) for name in names.split()]


def _array(name: str, count: str, kind: Any) -> list[tuple[str, Any]]:
    return [(name, POINTER(kind)), (count, c_size_t)]


class Bytes(Structure):
    """For arguments. It keeps its bytes alive."""
    _fields_ = [("data", c_char_p), ("size", c_size_t)]


class View(Structure):
    """The same for results: c_char_p would end at the first zero byte."""
    _fields_ = [("data", c_void_p), ("size", c_size_t)]


class Range(Structure):
    _fields_ = [("kind", c_int), *_fields(Bytes, "key end")]


class RangeView(Structure):
    _fields_ = [("kind", c_int), *_fields(View, "key end")]


class LeaseInfo(Structure):
    _fields_ = _fields(c_int64, "id ttl_s remaining_s")


class MemberStatus(Structure):
    _fields_ = [*_fields(c_uint64, "member_id cluster_id leader_id"), *_fields(c_int, "is_leader is_learner"),
                ("revision", c_int64), *_fields(c_uint64, "raft_term raft_index applied_index"),
                *_fields(c_int64, "database_bytes used_bytes"), ("version", View)]


class MemberInfo(Structure):
    _fields_ = [("id", c_uint64), ("name", View), *_array("peer_urls", "peer_url_count", View),
                *_array("client_urls", "client_url_count", View), ("is_learner", c_int)]


class Permission(Structure):
    _fields_ = [("keys", RangeView), ("access", c_int)]


class Response(Structure):
    pass


Response._fields_ = [
    *_fields(c_int64, "revision count"), *_fields(c_int, "more yes"), ("kvs", c_void_p), ("kv_count", c_size_t),
    ("changes", c_void_p), ("change_count", c_size_t), *_array("responses", "response_count", POINTER(Response)),
    *_array("leases", "lease_count", LeaseInfo), *_array("names", "name_count", View),
    *_array("members", "member_count", MemberInfo), *_array("permissions", "permission_count", Permission),
    ("status", POINTER(MemberStatus))]


class Failure(Structure):
    _fields_ = [("code", c_int), ("message", c_char_p), *_fields(c_int, "outcome_unknown is_compacted"),
                ("compact_revision", c_int64)]


class TlsFiles(Structure):
    _fields_ = _fields(c_char_p, "certificate key ca")


class Peer(Structure):
    _fields_ = _fields(c_char_p, "name url")


OnEnd = CFUNCTYPE(None, c_int, c_char_p, c_void_p)
OnChange = CFUNCTYPE(None, POINTER(Response), c_void_p)
OnDone = CFUNCTYPE(None, c_void_p)


class MemberOptions(Structure):
    _fields_ = [("data_dir", c_char_p), *_array("flags", "flag_count", c_char_p),
                *_fields(c_char_p, "user password name peer_url client_url"), *_array("cluster", "cluster_size", Peer),
                ("join", c_int), ("cluster_token", c_char_p), *_fields(TlsFiles, "peer_tls client_tls"),
                *_fields(c_int64, "history_revisions history_s"), ("no_sync", c_int),
                *_fields(c_int64, "quota_bytes election_timeout_ms"), ("on_end", OnEnd), ("context", c_void_p)]


class ClientOptions(Structure):
    _fields_ = [*_array("endpoints", "endpoint_count", c_char_p), *_fields(c_char_p, "user password"), ("tls", TlsFiles),
                *_fields(c_char_p, "ca_pem certificate_pem key_pem")]


OnLeader = CFUNCTYPE(None, c_uint64, c_int, c_void_p)


class MoreOptions(Structure):
    _fields_ = [("size", c_size_t), ("prefix", Bytes), ("server_name", c_char_p), *_fields(c_int, "shared no_wait"),
                *_array("join_urls", "join_url_count", c_char_p), ("on_leader", OnLeader), ("context", c_void_p)]


class ReadOptions(Structure):
    _fields_ = [*_fields(c_int64, "revision limit"), *_fields(c_int, "reverse keys_only count_only serializable sort_by"),
                *_fields(c_int64, "min_mod_revision max_mod_revision min_create_revision max_create_revision")]


class WriteOptions(Structure):
    _fields_ = [("lease", c_int64), *_fields(c_int, "previous keep_value keep_lease")]


class Compare(Structure):
    _fields_ = [("keys", Range), *_fields(c_int, "target relation"), ("number", c_int64), ("value", Bytes)]


class CompareView(Structure):
    _fields_ = [("keys", RangeView), *_fields(c_int, "target relation"), ("number", c_int64), ("value", View)]


class Txn(Structure):
    pass


class Op(Structure):
    _fields_ = [("kind", c_int), ("keys", Range), ("value", Bytes), ("read", ReadOptions), ("write", WriteOptions),
                ("txn", POINTER(Txn))]


Txn._fields_ = [*_array("conditions", "condition_count", Compare), *_array("then", "then_count", Op),
                *_array("otherwise", "otherwise_count", Op)]


class WatchOptions(Structure):
    _fields_ = [("from_revision", c_int64), *_fields(c_int, "previous progress no_puts no_deletes")]


class ClaimOptions(Structure):
    _fields_ = [("ttl_s", c_int64), *_fields(c_int, "no_wait keep_renewing")]


# The functions that take a handle, these arguments and a timeout, and return a kvd_call.
_CALLS: dict[str, list[Any]] = {
    "read": [Range, POINTER(ReadOptions)],
    "read_key": [Bytes, POINTER(ReadOptions)],
    "write": [Bytes, Bytes, POINTER(WriteOptions)],
    "erase": [Range, c_int],
    "execute": [POINTER(Txn)],
    "watch_range": [Range, POINTER(WatchOptions)],
    "open_mirror": [Range, OnChange, c_void_p],
    "grant_lease": [c_int64, c_int64],
    "campaign": [Bytes, Bytes, POINTER(ClaimOptions)],
    "claim_proclaim leader_of observe": [Bytes],
    "mirror_reach renew_lease describe_lease revoke_lease open_session resume_session compact": [c_int64],
    "list_members": [c_int],
    "add_member": [POINTER(c_char_p), c_size_t, c_int],
    "update_member": [c_uint64, POINTER(c_char_p), c_size_t],
    "promote_member remove_member move_leader": [c_uint64],
    "snapshot remove_user add_role remove_role roles_of permissions_of": [c_char_p],
    "add_user change_password grant_role revoke_role": [c_char_p, c_char_p],
    "grant_permission": [c_char_p, Range, c_int],
    "revoke_permission": [c_char_p, Range],
    "cursor_next watcher_next observer_next list_leases session_revoke claim_release defragment get_status": [],
    "list_users list_roles enable_auth disable_auth is_auth_enabled wait_ready leave": [],
}

# The others: the type of the result, then those of the arguments.
_FUNCTIONS: dict[str, list[Any]] = {
    "error": [c_char_p],
    "call_wait": [c_int, c_void_p, c_int64],
    "call_response": [POINTER(Response), c_void_p],
    "call_failure": [POINTER(Failure), c_void_p],
    "call_notify": [None, c_void_p, OnDone, c_void_p],
    "take_member take_watcher take_mirror take_session take_claim take_observer": [c_void_p, c_void_p],
    "member_client mirror_status session_ended claim_ended": [c_void_p, c_void_p],
    "call_cancel call_free queue_free halt stop close_client disconnect cursor_free": [None, c_void_p],
    "watcher_request_progress watcher_cancel watcher_free observer_cancel observer_free": [None, c_void_p],
    "mirror_free session_detach session_free claim_free": [None, c_void_p],
    "queue_fd session_is_alive claim_is_held": [c_int, c_void_p],
    "mirror_revision mirror_size session_id session_ttl_s claim_lease": [c_int64, c_void_p],
    "queue_new": [c_void_p],
    "queue_add": [None, c_void_p, c_void_p, c_uint64],
    "queue_take": [c_size_t, c_void_p, POINTER(c_uint64), c_size_t],
    "member_client_url member_peer_url": [c_char_p, c_void_p],
    "recover": [c_void_p, c_char_p, POINTER(MemberOptions), POINTER(MoreOptions), c_int64, c_char_p, c_char_p, c_int64],
    "start_member_with fail_over take_back": [c_void_p, POINTER(MemberOptions), POINTER(MoreOptions), c_int64],
    "restore": [c_void_p, c_char_p, POINTER(MemberOptions), c_int64, c_int, c_int64],
    "open_client_with": [c_int, POINTER(ClientOptions), POINTER(MoreOptions), POINTER(c_void_p)],
    "scan": [c_void_p, c_void_p, Range, POINTER(ReadOptions)],
    "mirror_get mirror_list mirror_keys": [c_void_p, c_void_p, Bytes],
    "mirror_contains": [c_int, c_void_p, Bytes],
    "claim_guard": [CompareView, c_void_p],
    "set_log_level set_log_socket": [None, c_int],
    "run_log_handler": [None, OnDone, c_void_p],
    "set_log_handler": [None, c_void_p, c_void_p],
}


def _open() -> ctypes.CDLL:
    bundled = os.path.join(os.path.dirname(os.path.abspath(__file__)), "libkvd.so")
    if os.environ.get("KVD_LIBRARY"):
        paths = [os.environ["KVD_LIBRARY"]]
    elif os.path.exists(bundled):
        paths = [bundled]
    else:
        # The loader knows /usr/local/lib only after ldconfig.
        paths = [_SONAME, f"/usr/local/lib/{_SONAME}"]
    errors = []
    for path in paths:
        try:
            return ctypes.CDLL(path)
        except OSError as error:
            errors.append(str(error))
    raise ImportError(f"kvd cannot load its library: {'; '.join(errors)}. Install the package with pip, or set KVD_LIBRARY")


def _major_and_minor(version: str) -> list[int]:
    return [int(part) for part in version.split(".")[:2]]


def _load() -> ctypes.CDLL:
    library = _open()
    library.kvd_version.restype = c_char_p
    version = library.kvd_version().decode()
    if _major_and_minor(version) < _major_and_minor(VERSION):
        raise ImportError(f"the package kvd {VERSION} needs libkvd {_MINOR} or newer, but {library._name} is {version}")
    calls = {names: [c_void_p, c_void_p, *arguments, c_int64] for names, arguments in _CALLS.items()}
    for names, (result, *arguments) in {**calls, **_FUNCTIONS}.items():
        for name in names.split():
            function = getattr(library, "kvd_" + name)
            function.restype, function.argtypes = result, arguments
    return library


lib = _load()
