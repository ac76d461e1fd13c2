"""Counts the system calls that processes make on the files in a directory, and lets those of one kind fail for a while.

A seccomp filter hands each call to this process, so it also sees the calls that the C library makes by itself."""
import collections
import concurrent.futures
import contextlib
import ctypes
import fcntl
import os
import re
import select
import struct
import threading
import time

from lib import testing
from syncs import CONTINUE, NOTIF_RECV, NOTIF_SEND, NOTIFICATION, install_filter

# For each kind: the calls that take a descriptor, a path, and a directory with a path.
KINDS = {
    "open": ("", "open", "openat"),
    "read": ("read pread64", "", ""),
    "write": ("write pwrite64 pwritev", "", ""),
    "sync": ("fsync fdatasync sync_file_range", "", ""),
    "resize": ("fallocate ftruncate", "", ""),
    "rename": ("", "rename", "renameat renameat2"),
    "remove": ("", "unlink rmdir", "unlinkat"),
    "stat": ("fstat fstatfs", "stat lstat access statfs", "newfstatat statx faccessat faccessat2"),
    "list": ("getdents64", "", ""),
    "mkdir": ("", "mkdir", "mkdirat"),
    "link": ("", "link", "linkat"),
    "lock": ("flock", "", ""),
}
BY_DESCRIPTOR, BY_PATH, BY_BOTH = range(3)

# From the `count`th call of this kind on such a file, all calls of the kind fail. `file` is a name with N for each number.
Fault = collections.namedtuple("Fault", "kind error file count seconds")


def numbers_of(kinds):
    resolve = ctypes.CDLL("libseccomp.so.2").seccomp_syscall_resolve_name
    found = {resolve(name.encode()): (kind, form) for kind in kinds for form, names in enumerate(KINDS[kind])
             for name in names.split()}
    return {number: call for number, call in found.items() if number >= 0}  # the others are not of this CPU


def path_of(thread, form, arguments):
    def of_descriptor(number):
        return os.readlink(f"/proc/{thread}/fd/{number}" if number >= 0 else f"/proc/{thread}/cwd").removesuffix(" (deleted)")

    descriptor = ctypes.c_int(arguments[0]).value
    if form == BY_DESCRIPTOR:
        return of_descriptor(descriptor)
    with open(f"/proc/{thread}/mem", "rb", buffering=0) as memory:
        name = os.fsdecode(os.pread(memory.fileno(), 1024, arguments[form == BY_BOTH]).partition(b"\0")[0])
    name = re.sub(r"^/proc/thread-self/fd/(\d+)", lambda match: of_descriptor(int(match[1])), name)
    return os.path.normpath(os.path.join(of_descriptor(descriptor if form == BY_BOTH else -1), name))


class FileCalls:
    """Without a fault, it counts the calls of all kinds."""

    def __init__(self, directory, fault=None):
        self.directory, self.fault = os.path.realpath(directory) + "/", fault
        self.counts = collections.Counter()  # by kind and file
        self.failed = 0
        self.until = None
        self.calls = numbers_of([fault.kind] if fault else KINDS)
        self.closed = threading.Event()
        self.parent = concurrent.futures.ThreadPoolExecutor(1)
        self.listener = self.parent.submit(install_filter, list(self.calls)).result()
        if self.listener < 0:
            testing.skip("needs the notifications of seccomp, as in Linux 5.19")
        self.thread = threading.Thread(target=self.serve, daemon=True)
        self.thread.start()

    def launch(self, start):
        """Calls `start`. The process that it starts has its calls here."""
        return self.parent.submit(start).result()

    def close(self):
        self.parent.shutdown()
        self.closed.set()
        self.thread.join()
        os.close(self.listener)

    def error_for(self, thread, number, arguments):
        kind, form = self.calls[number]
        path = ""
        with contextlib.suppress(OSError):  # a wrong argument, or a process that has exited
            path = path_of(thread, form, arguments)
        if not path.startswith(self.directory):
            return 0
        file = re.sub(r"[0-9a-f]{16}|\d+", "N", os.path.basename(path))
        self.counts[kind, file] += 1
        if self.fault and self.until is None and file == self.fault.file and self.counts[kind, file] >= self.fault.count:
            self.until = time.monotonic() + self.fault.seconds
        if self.until is None or time.monotonic() > self.until:
            return 0
        self.failed += 1
        return self.fault.error

    def serve(self):
        poll = select.poll()
        poll.register(self.listener, select.POLLIN)
        while not self.closed.is_set():
            if not any(events & select.POLLIN for _, events in poll.poll(100)):
                continue
            with contextlib.suppress(FileNotFoundError):  # the process was killed
                call = NOTIFICATION.unpack(fcntl.ioctl(self.listener, NOTIF_RECV, bytes(NOTIFICATION.size)))
                error = self.error_for(call[1], call[3], call[6:])
                fcntl.ioctl(self.listener, NOTIF_SEND, struct.pack("QqiI", call[0], 0, -error, 0 if error else CONTINUE))
