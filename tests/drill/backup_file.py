"""Reads a backup, which is a bbolt file followed by its SHA-256, without any code of kvd."""
import hashlib
import struct

from store_model import deletion

BRANCH_PAGE = 1


def buckets(backup):
    """name -> [(key, value)]"""
    data, digest = backup[:-32], backup[-32:]
    assert hashlib.sha256(data).digest() == digest, "the backup's SHA-256 is wrong"
    page_size, = struct.unpack_from("<I", data, 24)
    root, = struct.unpack_from("<Q", data, 32)

    def rows(source, page):
        flags, count = struct.unpack_from("<HH", source, page + 8)
        for element in range(page + 16, page + 16 + 16 * count, 16):
            if flags & BRANCH_PAGE:
                yield from rows(data, struct.unpack_from("<Q", source, element + 8)[0] * page_size)
            else:
                offset, key_size, value_size = struct.unpack_from("<III", source, element + 4)
                value = element + offset + key_size
                yield source[element + offset:value], source[value:value + value_size]

    found = {}
    for name, header in rows(data, root * page_size):
        page, = struct.unpack_from("<Q", header)
        found[name.decode()] = list(rows(data, page * page_size) if page else rows(header, 16))
    return found


def varint(data, at):
    number = shift = 0
    while data[at] & 0x80:
        number |= (data[at] & 0x7f) << shift
        at, shift = at + 1, shift + 7
    return number | data[at] << shift, at + 1


def record(revision_key, message):
    """A row of the bucket "key", in the form of store_model."""
    fields, at = [b"", 0, 0, 0, b"", 0], 0
    while at < len(message):
        tag = message[at]
        value, at = varint(message, at + 1)
        if tag & 7 == 2:
            value, at = message[at:at + value], at + value
        fields[(tag >> 3) - 1] = value
    return deletion(fields[0], main_revision(revision_key)) if revision_key.endswith(b"t", 17) else tuple(fields)


def main_revision(revision_key):
    return int.from_bytes(revision_key[:8], "big")
