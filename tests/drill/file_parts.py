"""The kinds of files in a data directory, and the kinds of blocks in each."""
import os
import struct

from backup_file import varint

TABLE_FOOTER = 53
BLOCK_TRAILER = 5


def table_parts(data):
    """RocksDB's block-based table, format 5."""
    footer = len(data) - TABLE_FOOTER
    parts = {"footer": (footer, len(data))}
    at = footer + 1
    for name in ("metaindex", "index"):
        offset, at = varint(data, at)
        size, at = varint(data, at)
        parts[name] = (offset, offset + size + BLOCK_TRAILER)
    at, end = parts["metaindex"][0], parts["metaindex"][1] - BLOCK_TRAILER
    end -= 4 + 4 * struct.unpack_from("<I", data, end - 4)[0]
    key = b""
    while at < end:
        shared, at = varint(data, at)
        own, at = varint(data, at)
        size, at = varint(data, at)
        key, at = key[:shared] + data[at:at + own], at + own
        offset, after = varint(data, at)
        name = "filter" if b"filter" in key else key.decode().split(".")[-1]
        parts[name] = (offset, offset + varint(data, after)[0] + BLOCK_TRAILER)
        at += size
    blocks = min(begin for begin, _ in parts.values())
    return {**parts, "first block": (0, min(blocks, 1000)), "data": (0, blocks),
            "block trailer": (blocks - BLOCK_TRAILER, blocks)}


def blob_parts(data):
    return {"header": (0, 30), "record header": (30, 62), "key": (62, 80), "values": (80, len(data) - 32),
            "footer": (len(data) - 32, len(data))}


def manifest_parts(data):
    """A record has a checksum, a length and a type. These manifests are shorter than one block of 32 KiB."""
    starts = [0]
    while (following := starts[-1] + 7 + struct.unpack_from("<H", data, starts[-1] + 4)[0]) < len(data):
        starts.append(following)
    return {"first record": (0, 7), "last length": (starts[-1] + 4, starts[-1] + 6), "last record": (starts[-1], len(data)),
            "records": (0, len(data))}


def log_parts(data):
    return {"head": (0, 64), "records": (0, len(data)), "last records": (max(0, len(data) - 200), len(data))}


def used_bytes(path):
    """Without the zeros that the log has allocated ahead."""
    with open(path, "rb") as file:
        if not path.endswith((".wal", ".tmp")):
            return file.read()
        data = b""
        while (chunk := file.read(1 << 18)).strip(b"\0"):
            data += chunk
        return data.rstrip(b"\0")


def files_by_kind(data_dir):
    """kind -> sorted paths of the files that are not empty."""
    kinds = {}
    for folder, _, names in os.walk(data_dir):
        for name in names:
            path = os.path.join(folder, name)
            if os.path.getsize(path) and not name.endswith(".tmp"):
                kinds.setdefault(os.path.splitext(name)[1][1:] or name.split("-")[0], []).append(path)
    return {kind: sorted(paths) for kind, paths in sorted(kinds.items())}


def parts_of(kind, path):
    """name -> (first byte, end)"""
    data = used_bytes(path)
    parse = {"sst": table_parts, "blob": blob_parts, "MANIFEST": manifest_parts, "wal": log_parts}.get(kind)
    return parse(data) if parse else {"all": (0, len(data))}
