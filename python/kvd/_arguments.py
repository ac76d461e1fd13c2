"""Checks arguments, and gives them the types of kvd/c.h. ctypes alone would cut numbers and texts without an error."""
from __future__ import annotations

import math
import numbers
import operator
import os
from collections.abc import Iterable, Sequence
from ctypes import Array, c_char_p
from typing import Any, Union

from . import _library as c

Data = Union[str, bytes, bytearray, memoryview]
Path = Union[str, bytes, "os.PathLike[str]", "os.PathLike[bytes]"]


def wrong_type(what: str, expected: str, given: object) -> TypeError:
    return TypeError(f"{what} must be {expected}, not {type(given).__name__}")


def to_bytes(data: Any, what: str = "a key") -> bytes:
    if type(data) is bytes:
        return data
    if isinstance(data, str):
        return data.encode()
    # Numbers of NumPy have a buffer.
    if not isinstance(data, numbers.Number):
        try:
            return bytes(data if hasattr(data, "__bytes__") else memoryview(data))
        except TypeError:
            pass
    raise wrong_type(what, "str or bytes", data)


def c_bytes(data: Data, what: str = "a key") -> c.Bytes:
    raw = to_bytes(data, what)
    return c.Bytes(raw, len(raw))


def c_text(text: str | None, what: str) -> bytes:
    if text is None:
        return b""
    if not isinstance(text, str):
        raise wrong_type(what, "str", text)
    return _without_zero(text.encode(), what)


def c_path(path: Path | None, what: str) -> bytes | None:
    return None if path is None else _without_zero(os.fsencode(path), what)


def _without_zero(text: bytes, what: str) -> bytes:
    if b"\0" in text:
        raise ValueError(f"{what} must not contain a zero byte")
    return text


def c_texts(texts: Iterable[str], what: str) -> tuple[Array[c_char_p], int]:
    if isinstance(texts, (str, bytes)):
        raise wrong_type(what, "a list of str", texts)
    encoded = [c_text(text, f"each of {what}") for text in texts]
    return (c_char_p * len(encoded))(*encoded), len(encoded)


def integer(number: int, what: str, lowest: int = -2**63) -> int:
    """A number of 64 bits. With `lowest` 0 it has no sign."""
    try:
        number = operator.index(number)
    except TypeError:
        raise wrong_type(what, "int", number) from None
    if not lowest <= number < lowest + 2**64:
        raise OverflowError(f"{what} is out of range: {number}")
    return number


def duration(seconds: float, what: str = "timeout") -> float:
    if not isinstance(seconds, (int, float, numbers.Real)):
        raise wrong_type(what, "a number of seconds", seconds)
    if math.isnan(seconds):
        raise ValueError(f"{what} is not a number")
    return seconds


def whole_seconds(seconds: float, what: str) -> int:
    return integer(math.ceil(duration(seconds, what)), what)


def milliseconds(timeout: float | None) -> int:
    """None and math.inf: no limit."""
    if timeout is None or duration(timeout) > 1e12:
        return c.FOREVER
    return math.ceil(max(timeout, 0) * 1000)


def choice(name: str, names: Sequence[str], what: str) -> int:
    if not isinstance(name, str):
        raise wrong_type(what, "str", name)
    if name not in names:
        raise ValueError(f"{what} must be one of {', '.join(names)}, not {name!r}")
    return names.index(name)


def check_callable(function: object, what: str) -> None:
    import inspect  # here and elsewhere: it takes long, and a short script seldom needs it

    if not callable(function):
        raise wrong_type(what, "callable", function)
    if inspect.isgeneratorfunction(function) or inspect.isasyncgenfunction(function):
        raise TypeError(f"{what} must not be a generator function: calling it runs none of its code")
