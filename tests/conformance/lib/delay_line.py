"""Delays the packets that this network namespace routes. Its own packets, and packets to it, are not delayed.

  delay_line.py ROUND-TRIP-MS LOSS        LOSS: the share of the packets that is lost, from 0 to 1

Prints a line when it works, and runs until its input is closed. It uses a TUN device, because not every kernel has netem.
Run it only in a namespace of the test.
"""
import collections
import contextlib
import fcntl
import os
import pathlib
import random
import select
import struct
import subprocess
import sys
import time

DEVICE = "delay"
MOST_PACKETS = 20_000
TUNSETIFF, IFF_TUN, IFF_NO_PI = 0x400454CA, 0x1, 0x1000


def attach():
    device = os.open("/dev/net/tun", os.O_RDWR | os.O_NONBLOCK)
    fcntl.ioctl(device, TUNSETIFF, struct.pack("16sH22x", DEVICE.encode(), IFF_TUN | IFF_NO_PI))
    for setting, value in (("ip_forward", "1"), ("conf/all/rp_filter", "0"), (f"conf/{DEVICE}/rp_filter", "0")):
        pathlib.Path("/proc/sys/net/ipv4", setting).write_text(value, "ascii")
    # A rule that is added later comes before these, so a test can still cut a link.
    subprocess.run(["ip", "-batch", "-"], check=True, text=True, timeout=60, input=f"""
        link set {DEVICE} txqueuelen {MOST_PACKETS} up
        route add default dev {DEVICE} table 100
        rule add pref 30000 iif lo lookup main
        rule add pref 30001 iif {DEVICE} lookup main
        rule add pref 30002 lookup 100\n""")
    return device


def main():
    delay, loss = float(sys.argv[1]) / 2000, float(sys.argv[2])
    device, queue, rng = attach(), collections.deque(), random.Random(1)
    print("ready", flush=True)
    while True:
        timeout = max(queue[0][0] - time.monotonic(), 0) if queue else None
        if sys.stdin in select.select([device, sys.stdin], [], [], timeout)[0]:
            return
        with contextlib.suppress(BlockingIOError):
            for _ in range(64):
                packet = os.read(device, 2048)
                if rng.random() >= loss and len(queue) < MOST_PACKETS:
                    queue.append((time.monotonic() + delay, packet))
        while queue and queue[0][0] <= time.monotonic():
            os.write(device, queue.popleft()[1])


if __name__ == "__main__":
    main()
