"""A member whose peer port is behind a link of limited speed."""
import contextlib
import socket
import threading
import time

from lib.cluster import Member


class LinkedMember(Member):
    """The link carries snapshots. `received`: their bytes so far. `flip_at`: the byte in which a bit flips."""

    def __init__(self, cluster, name, bytes_per_second):
        super().__init__(cluster, name)
        self.bytes_per_second, self.received, self.flip_at = bytes_per_second, 0, -1
        self.listener = socket.create_server(("127.0.0.1", 0))
        self.link_port = self.listener.getsockname()[1]

    @property
    def peer_url(self):
        return f"http://127.0.0.1:{self.link_port}"

    def command(self):
        return [*super().command(), f"--listen-peer-urls=http://127.0.0.1:{self.peer_port}"]

    def __enter__(self):
        threading.Thread(target=self.accept, daemon=True).start()
        return self

    def __exit__(self, *details):
        self.listener.shutdown(socket.SHUT_RDWR)
        self.listener.close()

    def accept(self):
        with contextlib.suppress(OSError):
            while True:
                threading.Thread(target=self.connect, args=self.listener.accept()[:1], daemon=True).start()

    def connect(self, near):
        with near, contextlib.suppress(OSError), socket.create_connection(("127.0.0.1", self.peer_port)) as far:
            back = threading.Thread(target=self.copy, args=(far, near), daemon=True)
            back.start()
            self.copy(near, far)
            back.join()

    def copy(self, source, sink):
        due, is_snapshot = 0, False
        with contextlib.suppress(OSError):
            while data := bytearray(source.recv(1 << 18)):
                is_snapshot = is_snapshot or data.startswith(b"POST /raft/snapshot")
                if is_snapshot:
                    if 0 <= self.flip_at - self.received < len(data):
                        data[self.flip_at - self.received] ^= 1
                    self.received += len(data)
                sink.sendall(data)
                due = max(due, time.monotonic() - 0.05) + len(data) / self.bytes_per_second
                time.sleep(max(0, due - time.monotonic()))
        with contextlib.suppress(OSError):
            sink.shutdown(socket.SHUT_RDWR)
