"""Delays the syncs of a process, holds them, or lets one fail. A seccomp filter hands each sync to this process.

faults.cc cannot do that for etcd, which is linked statically. strace cannot change a delay while the process runs."""
import concurrent.futures
import contextlib
import ctypes
import errno
import fcntl
import os
import platform
import select
import struct
import threading
import time

from lib import testing

# seccomp, fsync, fdatasync
SYSTEM_CALLS = {"x86_64": (317, 74, 75), "aarch64": (277, 82, 83)}
# From <linux/seccomp.h>.
SET_MODE_FILTER, NEW_LISTENER, WAIT_KILLABLE = 1, 1 << 3, 1 << 5
RET_USER_NOTIF, RET_ALLOW = 0x7FC00000, 0x7FFF0000
NOTIF_RECV, NOTIF_SEND, CONTINUE = 0xC0502100, 0xC0182101, 1
NOTIFICATION = struct.Struct("QIIiIQ6Q")


def install_filter(calls=None):
    """For the calling thread, and the processes that it starts. `calls` replace the syncs. Returns the listener, or -1."""
    seccomp, *syncs = SYSTEM_CALLS[platform.machine()]
    calls = calls or syncs
    load, jump_if_equal, give = 0x20, 0x15, 0x06
    program = [(load, 0, 0, 0), *((jump_if_equal, len(calls) - at, 0, call) for at, call in enumerate(calls)),
               (give, 0, 0, RET_ALLOW), (give, 0, 0, RET_USER_NOTIF)]
    code = ctypes.create_string_buffer(b"".join(struct.pack("HBBI", *line) for line in program))
    # As with a real disk, only SIGKILL interrupts a sync.
    return ctypes.CDLL(None).syscall(seccomp, SET_MODE_FILTER, NEW_LISTENER | WAIT_KILLABLE,
                                     struct.pack("HP", len(program), ctypes.addressof(code)))


class Syncs:
    """Any thread may set these attributes:

    seconds   how long a sync takes; math.inf holds each until this is lowered
    fails     a function of a file's path; the first sync for which it is true gets EIO, and resets it to None
    """

    def __init__(self):
        self.seconds = 0
        self.fails = None
        self.longest = 0  # seconds that a sync has waited here
        self.closed = threading.Event()
        self.parent = concurrent.futures.ThreadPoolExecutor(1)
        self.listener = self.parent.submit(install_filter).result()
        if self.listener < 0:
            testing.skip("needs the notifications of seccomp, as in Linux 5.19")
        self.thread = threading.Thread(target=self.serve, daemon=True)
        self.thread.start()

    def launch(self, start):
        """Calls `start`. The process that it starts has its syncs here."""
        self.parent.submit(start).result()

    def close(self):
        self.closed.set()
        self.thread.join()
        self.parent.shutdown()
        os.close(self.listener)

    def respond(self, identity, error=0):
        with contextlib.suppress(FileNotFoundError):  # the process was killed
            fcntl.ioctl(self.listener, NOTIF_SEND, struct.pack("QqiI", identity, 0, -error, 0 if error else CONTINUE))

    def receive(self, waiting):
        with contextlib.suppress(FileNotFoundError):
            fields = NOTIFICATION.unpack(fcntl.ioctl(self.listener, NOTIF_RECV, bytes(NOTIFICATION.size)))
            identity, thread, descriptor = fields[0], fields[1], fields[6]
            if self.fails and self.fails(os.readlink(f"/proc/{thread}/fd/{descriptor}")):
                self.fails = None
                self.respond(identity, errno.EIO)
            else:
                waiting[identity] = time.monotonic()

    def serve(self):
        waiting = {}
        poll = select.poll()
        poll.register(self.listener, select.POLLIN)
        while not self.closed.is_set():
            if poll.poll(10 if waiting else 100):
                self.receive(waiting)
            for identity, since in list(waiting.items()):
                waited = time.monotonic() - since
                self.longest = max(self.longest, waited)
                if waited >= self.seconds:
                    del waiting[identity]
                    self.respond(identity)
