"""The recipes of docs/embedding-python.md for web servers, and a shared store whose serving worker is killed ten times.

KVD_PACKAGE: a folder with an installed package kvd, in place of that of the checkout.
"""
import concurrent.futures
import contextlib
import http.client
import itertools
import json
import os
import pathlib
import signal
import socket
import struct
import subprocess
import sys
import threading
import time
import urllib.request

sys.path.insert(0, os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
from lib import guide, python_packages, registry, testing
from lib.bootstrap import Scratch, is_ok
from lib.cluster import wait_until

URL = "http://127.0.0.1:8000/"
# The kernel's lock on a file is the witness: it has one holder, and ends with its process.
APPLICATION = """
import fcntl, kvd, time
store = kvd.Store("data", shared=True)

def app(request, respond):
    if request["PATH_INFO"].startswith("/lock"):
        with store.lock("door", 20, ttl=3), open("witness", "w") as witness:
            try:
                fcntl.flock(witness, fcntl.LOCK_EX | fcntl.LOCK_NB)
            except BlockingIOError:
                open("two-holders", "w").close()
            time.sleep(0.02)
    elif request["PATH_INFO"] != "/":
        store[request["PATH_INFO"]] = ""
    respond("200 OK", [("Content-Length", "0")])
    return []
"""


def get(path=""):
    with urllib.request.urlopen(URL + path, timeout=60) as response:
        return response.read()


@contextlib.contextmanager
def served(command, program, environment, after_stop=lambda directory: None):
    with Scratch() as directory, open(f"{directory}/log", "w") as log:
        pathlib.Path(directory, "web.py").write_text(program)
        with subprocess.Popen([python_packages.PYTHON, "-m", *command.split()], cwd=directory, env=environment, stdout=log,
                              stderr=log) as server:
            try:
                wait_until(f"{command} serves", lambda: is_ok(URL), 60)
                yield directory
            except BaseException:
                print(pathlib.Path(log.name).read_text()[-4000:])
                raise
            finally:
                server.terminate()
        after_stop(directory)


def expect_closed(directory):
    """The serving process removes its socket when it closes the store."""
    assert not os.path.exists(f"{directory}/data/shared/socket"), pathlib.Path(directory, "log").read_text()


def recipes(environment):
    page = guide.Page("embedding-python.md")
    for command, block in (("gunicorn -w 4 web:app", "# web.py, for WSGI"), ("gunicorn -w 4 -k", "# web.py, for WSGI"),
                           ("uvicorn", "# web.py, for ASGI")):
        with (served(page.take(command), page.block(block), environment, expect_closed),
              concurrent.futures.ThreadPoolExecutor(8) as pool):
            counts = list(pool.map(lambda _: int(get()), range(80)))
            assert len(set(counts)) == 80, counts
        testing.step(page.take(command))


def serving_process(directory):
    with socket.socket(socket.AF_UNIX) as probe, contextlib.suppress(OSError):
        probe.connect(f"{directory}/data/shared/socket")
        return struct.unpack("3i", probe.getsockopt(socket.SOL_SOCKET, socket.SO_PEERCRED, 12))[0]
    return None


def kills(environment, kvctl):
    done, numbers, is_over = {"put": {}, "lock": {}}, itertools.count(), threading.Event()

    def load(kind):
        while not is_over.is_set():
            path = f"{kind}/{next(numbers)}"
            with contextlib.suppress(OSError, http.client.HTTPException):
                get(path)
                done[kind]["/" + path] = time.monotonic()

    def await_work():
        before = {kind: len(paths) for kind, paths in done.items()}
        wait_until("writes and locks go on", lambda: all(len(done[kind]) > count + 20 for kind, count in before.items()), 60)

    with (served("gunicorn -w 4 --threads 4 web:app", APPLICATION, environment) as directory,
          concurrent.futures.ThreadPoolExecutor(6) as pool):
        loads = pool.map(load, ["put", "lock"] * 3)
        try:
            await_work()
            for _ in range(10):
                os.kill(wait_until("a worker serves", lambda: serving_process(directory), 60), signal.SIGKILL)
                await_work()
        finally:
            is_over.set()
        list(loads)
        listing = [kvctl, f"--endpoints=unix://{directory}/data/shared/socket", "get", "/put/", "--prefix"]
        assert done["put"].keys() <= set(subprocess.check_output([*listing, "--keys-only"], text=True).split())
        assert {kv["version"] for kv in json.loads(subprocess.check_output([*listing, "-w", "json"]))["kvs"]} == {1}
        assert not os.path.exists(f"{directory}/two-holders")
    pause = max(b - a for a, b in itertools.pairwise(sorted(done["put"].values())))
    testing.step(f"ten kills: {len(done['put'])} writes, each once; {len(done['lock'])} locks; longest pause {pause:.2f} s")


def main():
    args = testing.arguments(__doc__, part=["recipes", "kills"])
    servers = python_packages.install(args, "gunicorn==23.0.0", "gevent==25.9.1", "uvicorn==0.38.0")
    testing.enter_own_network()
    package = os.environ.get("KVD_PACKAGE")
    environment = {"PYTHONPATH": package} if package else registry.environment_of_tree(args)
    environment["PYTHONPATH"] += os.pathsep + servers
    if args.part == "recipes":
        recipes(environment)
    else:
        kills(environment, testing.need_helper(args, "kvctl"))


main()
