"""What the machine needs for the parts of a request that no store can leave out: a sync and an HTTP/2 call.

Each function returns some of FIGURES, in microseconds. Files lie on the disk of the members' data directories.
"""
import multiprocessing
import os
import shutil
import statistics
import struct
import subprocess
import sys
import tempfile
import time

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "..", "tests", "conformance"))
from lib.bootstrap import accepts  # noqa: E402
from lib.cluster import free_port, wait_until  # noqa: E402

FIGURES = {
    "sync_p50_us": "append of 4 KiB and sync: median time",
    "log_sync_p50_us": "one put's record into an allocated file and sync: median time",
    "log_sync_cpu_us": "the same: CPU",
    "three_log_syncs_p50_us": "the same by three processes at once: median time",
    "echo_cpu_us": "HTTP/2 echo of 256 bytes, 256 in flight: CPU of the server",
    "single_echo_cpu_us": "the same, one at a time: CPU of the server",
}
RECORD_BYTES = 380  # a put of 256 bytes in the log


def time_syncs(size, count, allocated):
    """The median time of a sync, and the mean CPU time of a write and its sync."""
    data, times = os.urandom(size), []
    with tempfile.NamedTemporaryFile() as file:
        if allocated:
            os.posix_fallocate(file.fileno(), 0, size * count)
        cpu = time.process_time()
        for _ in range(count):
            os.write(file.fileno(), data)
            begin = time.perf_counter()
            os.fdatasync(file.fileno())
            times.append(time.perf_counter() - begin)
        return statistics.median(times) * 1e6, (time.process_time() - cpu) / count * 1e6


def sync():
    return {"sync_p50_us": time_syncs(4096, 100, False)[0]}


def log_syncs():
    like_the_log = (RECORD_BYTES, 1000, True)
    alone, cpu = time_syncs(*like_the_log)
    with multiprocessing.Pool(3) as pool:
        together = statistics.median(took for took, _ in pool.starmap(time_syncs, [like_the_log] * 3))
    return {"log_sync_p50_us": alone, "log_sync_cpu_us": cpu, "three_log_syncs_p50_us": together}


def echo_cpu_us(echo_server, calls, connections, streams):
    port = free_port()
    with tempfile.NamedTemporaryFile(buffering=0) as request, \
            subprocess.Popen([echo_server, str(port), "1"], stdout=subprocess.PIPE, text=True) as server:
        try:
            request.write(struct.pack(">BI", 0, 256) + bytes(256))
            wait_until("echo_server listens", lambda: accepts(port), 5)
            subprocess.run(["h2load", f"-n{calls}", f"-c{connections}", f"-m{streams}", "-d", request.name,
                            "-H", "content-type: application/grpc", "-H", "te: trailers",
                            f"http://127.0.0.1:{port}/bench.Echo/Call"], stdout=subprocess.DEVNULL, check=False, timeout=120)
        finally:
            server.terminate()
        report = server.communicate(timeout=10)[0]  # "N calls, X us of CPU each"
    assert report.startswith(f"{calls} calls"), f"echo_server: {report}"
    return float(report.split()[2])


def echo(echo_server):
    if not os.path.exists(echo_server) or shutil.which("h2load") is None:
        print("limits.py: leaving the echo out; it needs echo_server and h2load (nghttp2-client)")
        return {}
    return {"echo_cpu_us": echo_cpu_us(echo_server, 600_000, 16, 16),
            "single_echo_cpu_us": echo_cpu_us(echo_server, 20_000, 1, 1)}
