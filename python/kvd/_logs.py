"""Gives the log of the library to the logger "kvd".

The threads of a member must not wait for the GIL or for a handler, so the lines come through a socket.
"""
from __future__ import annotations

import logging
import signal
import socket
import sys
import threading

from ._library import OnDone, lib

logger = logging.getLogger("kvd")

_LEVELS = {"debug": logging.DEBUG, "info": logging.INFO, "warn": logging.WARNING, "error": logging.ERROR}
_LONGEST_LINE = 1 << 20


def _emit(line: str) -> None:
    if not logger.hasHandlers():
        print(f"{line}\n", end="", file=sys.stderr, flush=True)  # one write, because processes may share stderr
        return
    import json

    try:
        fields = json.loads(line)
    except ValueError:
        fields = {"msg": line}
    details = "".join(f" {name}={value}" for name, value in fields.items() if name not in ("level", "ts", "msg", "caller"))
    logger.log(_LEVELS.get(fields.get("level"), logging.ERROR), "%s%s", fields.get("msg"), details, extra={"kvd": fields})


class Forwarder:
    def __init__(self) -> None:
        self._reader, self._writer = socket.socketpair(socket.AF_UNIX, socket.SOCK_SEQPACKET)
        self._writer.setsockopt(socket.SOL_SOCKET, socket.SO_SNDBUF, _LONGEST_LINE // 2)  # Linux doubles it
        self._reader.settimeout(None)  # whatever socket.setdefaulttimeout says
        self._thread = threading.Thread(target=self._forward, name="kvd-log", daemon=True)
        before = signal.pthread_sigmask(signal.SIG_BLOCK, signal.valid_signals())  # the thread inherits the mask
        try:
            self._thread.start()
        finally:
            signal.pthread_sigmask(signal.SIG_SETMASK, before)
        self._level = logging.WARNING  # the library's default
        lib.kvd_set_log_socket(self._writer.fileno())

    def follow_level(self) -> None:
        """The library makes only the lines that the logger takes. An earlier --log-level stays until the logger's changes."""
        if self._level != logger.getEffectiveLevel():
            self._level = logger.getEffectiveLevel()
            lib.kvd_set_log_level(sum(level < self._level for level in _LEVELS.values()))

    def leave_to_library(self) -> None:
        lib.kvd_set_log_handler(None, None)

    def _forward(self) -> None:
        buffer = memoryview(bytearray(_LONGEST_LINE))

        def emit(size: int) -> None:
            try:
                _emit(str(buffer[:size], "utf-8", "replace"))
            except Exception:  # a filter or stderr has failed; the next line may get through
                sys.excepthook(*sys.exc_info())

        handler = OnDone(emit)
        with self._reader:
            while size := self._reader.recv_into(buffer):
                lib.kvd_run_log_handler(handler, size)

    def stop(self) -> None:
        self.leave_to_library()
        self._writer.shutdown(socket.SHUT_WR)  # a forked child has the socket too, so close would not end the reader
        self._writer.close()
        self._thread.join(2)
