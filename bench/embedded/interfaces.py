#!/usr/bin/python3
"""The CPU time of one call through each interface, in microseconds. docs/benchmarks.md has the method.

The first table compares with SQLite. The second has the calls of a shared store. The third has each feature in each interface,
on a small and a large input.
"""
import argparse
import asyncio
import base64
import ctypes
import functools
import http.client
import json
import os
import pathlib
import resource
import shutil
import sqlite3
import statistics
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable
from contextlib import ExitStack, chdir, closing
from typing import Any, NamedTuple

import kvd
import kvd.aio

ROUNDS = 5
SERVE = "import kvd, sys\nwith kvd.Store(sys.argv[1], shared=True, sync=False): print(flush=True), sys.stdin.read()"
# The path is absolute, because the scripts run in another directory.
SCRIPT_ENVIRONMENT = os.environ | {"PYTHONPATH": str(pathlib.Path(kvd.__file__).parents[1]), "PYTHONDONTWRITEBYTECODE": ""}


class Task(NamedTuple):
    """`times` calls of one kind. Those of a single key take the keys in turn."""

    name: str
    times: int
    prefix: str
    key_count: int
    value_bytes: int = 256

    def keys(self) -> list[str]:
        return [f"{self.prefix}{number}" for number in range(self.key_count)]


GET, PUT, LOCK = Task("get", 5000, "small/", 1000), Task("put", 2000, "small/", 1000), Task("lock", 300, "small/", 1)
FEATURES = {
    "get of 256 bytes": GET, "get of 100 kB": Task("get", 200, "large/", 10, 100_000),
    "put of 256 bytes": PUT, "put of 100 kB": Task("put", 50, "large/", 10, 100_000),
    "list of 10 keys": Task("list", 1000, "few/", 10), "list of 10,000 keys": Task("list", 3, "many/", 10_000),
    "transaction of 2 puts": Task("txn", 500, "small/", 2), "transaction of 100 puts": Task("txn", 30, "small/", 100),
    "replay of 10,000 events": Task("replay", 2, "many/", 10_000),
    "grant and revocation": Task("lease", 500, "small/", 1), "lock and release": LOCK}

Calls = dict[str, Callable[[Task, str], object]]
Interface = Callable[[Task], float | None]  # returns the microseconds of one call; None if it has no such call


def cpu_seconds(*running: int) -> float:
    """Of this process, of its children that have ended, and of the processes `running`."""
    threads = (stat for pid in running for stat in pathlib.Path(f"/proc/{pid}/task").glob("*/schedstat"))
    others = sum(int(stat.read_text().split()[0]) for stat in threads) / 1e9
    return time.process_time() + sum(resource.getrusage(resource.RUSAGE_CHILDREN)[:2]) + others


def interface(calls: Calls, clock: Callable[[], float] = cpu_seconds, most: int = sys.maxsize) -> Interface:
    def measure(task: Task) -> float | None:
        if (call := calls.get(task.name)) is None:
            return None
        keys = (task.keys() * (task.times // task.key_count + 1))[:min(task.times, most)]
        began = clock()
        for key in keys:
            call(task, key)
        return (clock() - began) / len(keys) * 1e6

    return measure


def native(module: ctypes.CDLL, stack: ExitStack, name: str, path: str, sync: bool) -> Interface:
    module.OpenCalls.restype = ctypes.c_void_p
    calls = ctypes.c_void_p(module.OpenCalls(name.encode(), path.encode(), sync))
    stack.callback(module.CloseCalls, calls)

    def measure(task: Task) -> float:
        began = cpu_seconds()
        module.RepeatCall(calls, task.name.encode(), task.times, task.prefix.encode(), task.key_count, task.value_bytes)
        return (cpu_seconds() - began) / task.times * 1e6

    return measure


def python_calls(store: kvd.Store) -> Calls:
    def replay(task: Task, _: str) -> None:
        with store.watch(task.prefix, from_revision=1) as events:
            for _number in range(task.key_count):
                next(events)

    return {"get": lambda _, key: store[key], "put": lambda task, key: store.put(key, b"v" * task.value_bytes),
            "list": lambda task, _: store.list(task.prefix)[task.key_count - 1], "replay": replay,
            "txn": lambda task, _: store.txn(then=[kvd.Put(key, b"v" * task.value_bytes) for key in task.keys()]),
            "lease": lambda *_: store.revoke_lease(store.grant_lease(60)), "lock": lambda *_: store.acquire("lock").release()}


def sqlite_calls(stack: ExitStack, path: str, sync: bool) -> Calls:
    database = stack.enter_context(closing(sqlite3.connect(path, isolation_level=None)))
    database.execute(f"PRAGMA synchronous = {'FULL' if sync else 'OFF'}")
    return {"get": lambda _, key: database.execute("SELECT value FROM kv WHERE key = ?", (key,)).fetchone()[0],
            "put": lambda task, key: database.execute("REPLACE INTO kv VALUES (?, ?)", (key, b"v" * task.value_bytes))}


def json_calls(connection: http.client.HTTPConnection) -> Calls:
    def text(plain: str) -> str:
        return base64.b64encode(plain.encode()).decode()

    def send(path: str, **fields: object) -> http.client.HTTPResponse:
        connection.request("POST", f"/v3/{path}", json.dumps(fields).encode())
        response = connection.getresponse()
        assert response.status == 200, response.read()
        return response

    def post(path: str, **fields: object) -> Any:
        return json.load(send(path, **fields))

    def put(task: Task, key: str) -> dict[str, str]:
        return {"key": text(key), "value": text("v" * task.value_bytes)}

    def interval(task: Task) -> dict[str, str]:
        return {"key": text(task.prefix), "range_end": text(task.prefix + "~")}

    def replay(task: Task, _: str) -> None:
        lines, seen = send("watch", create_request=interval(task) | {"start_revision": "1"}), 0
        while seen < task.key_count:
            seen += len(json.loads(next(lines))["result"].get("events", ()))
        connection.close()

    return {"get": lambda _, key: post("kv/range", key=text(key))["kvs"], "put": lambda *given: post("kv/put", **put(*given)),
            "list": lambda task, _: post("kv/range", **interval(task))["kvs"][task.key_count - 1], "replay": replay,
            "txn": lambda task, _: post("kv/txn", success=[{"request_put": put(task, key)} for key in task.keys()]),
            "lease": lambda *_: post("lease/revoke", ID=post("lease/grant", TTL=60)["ID"])}


def tool_calls(program: pathlib.Path, url: str) -> Calls:
    def run(*words: str, given: str = "") -> str:
        return subprocess.run([program, "--endpoints", url, *words], input=given, text=True, capture_output=True,
                              check=True).stdout

    def txn(task: Task, _: str) -> str:
        return run("txn", given="\n" + "".join(f"put {key} {'v' * task.value_bytes}\n" for key in task.keys()) + "\n\n")

    return {"get": lambda _, key: run("get", key), "put": lambda task, key: run("put", key, given="v" * task.value_bytes),
            "list": lambda task, _: run("get", "--prefix", task.prefix), "txn": txn,
            "lease": lambda *_: run("lease", "revoke", run("lease", "grant", "60").split()[1]),
            "lock": lambda *_: run("lock", "lock", "true")}


def script(program: str) -> Interface:
    """With the bytecode of its modules, as after an installation."""
    command = [sys.executable, "-S", "-X", "pycache_prefix=bytecode", "-c", program]
    return interface({"get": lambda *_: subprocess.run(command, env=SCRIPT_ENVIRONMENT, check=True)}, most=2)


def medians(*cells: tuple[Interface, Task]) -> list[float | None]:
    """The cells take turns, because the speed of a machine changes. The first round only warms up."""
    rounds = [[measure(task) for measure, task in cells] for _ in range(ROUNDS + 1)][1:]
    return [None if None in column else statistics.median(column) for column in zip(*rounds, strict=True)]


def show(label: str, figures: list[float | None]) -> None:
    cells = ("–" if figure is None else f"{figure:,.{int(figure < 100)}f}" for figure in figures)
    print("|", " | ".join([label, *cells]), "|", flush=True)


def prepare() -> None:
    with kvd.Store("kvd", sync=False) as store:
        for task in (FEATURES[name] for name in ("list of 10,000 keys", "list of 10 keys", "get of 100 kB", "get of 256 bytes")):
            for key in task.keys():
                store[key] = b"v" * task.value_bytes
    with kvd.Store("script") as store:
        store["small/0"] = b"v" * GET.value_bytes
    with closing(sqlite3.connect("sqlite")) as database, database:
        database.executescript("PRAGMA journal_mode = WAL; CREATE TABLE kv (key TEXT PRIMARY KEY, value BLOB)")
        database.executemany("INSERT INTO kv VALUES (?, ?)", ((key, b"v" * GET.value_bytes) for key in GET.keys()))


def copy_of(name: str) -> str:
    path = os.path.join(tempfile.mkdtemp(dir="."), name)
    (shutil.copytree if os.path.isdir(name) else shutil.copy)(name, path)
    return path


def guest_of_shared_store(stack: ExitStack) -> tuple[kvd.Store, Callable[[], float]]:
    """A store that another process serves, and the clock of both processes."""
    path = copy_of("kvd")
    serving = stack.enter_context(subprocess.Popen([sys.executable, "-c", SERVE, path], stdin=subprocess.PIPE,
                                                   stdout=subprocess.PIPE, env=SCRIPT_ENVIRONMENT))
    assert serving.stdout and serving.stdout.readline()
    return stack.enter_context(kvd.Store(path, shared=True, sync=False)), functools.partial(cpu_seconds, serving.pid)


def compare_shared_calls() -> None:
    async def get_in_asyncio(task: Task) -> float:
        keys, began = task.keys(), clock()
        for key in keys:
            await wrapped.get(key)
        return (clock() - began) / len(keys) * 1e6

    def rewrite(_: Task, key: str) -> None:
        store.transact(lambda attempt: attempt.put(key, attempt[key]))

    with ExitStack() as stack:
        store, clock = guest_of_shared_store(stack)
        wrapped, reads, writes = kvd.aio.wrap(store), GET._replace(times=1000), PUT._replace(times=1000)
        cells = {"SQLite's put": (interface(sqlite_calls(stack, copy_of("sqlite"), False)), writes),
                 "put": (interface(python_calls(store), clock), writes),
                 "get": (interface({"get": lambda _, key: store.get(key)}, clock), reads),
                 "get in asyncio": (lambda task: asyncio.run(get_in_asyncio(task)), reads),
                 "list of one key": (interface({"get": lambda _, key: store.list(key, 1)}, clock), reads),
                 "transact on one key": (interface({"put": rewrite}, clock), writes)}
        times = dict(zip(cells, medians(*cells.values()), strict=True))
    print("\n| call of a shared store from Python | beside | its time | the other's | ratio |\n|---|---|--:|--:|--:|")
    for name, beside in (("put", "SQLite's put"), ("get in asyncio", "get"), ("list of one key", "get"),
                         ("transact on one key", "get")):
        own, other = times[name], times[beside]
        assert own and other
        show(f"{name} | {beside}", [own, other, own / other])


def compare_with_sqlite(module: ctypes.CDLL) -> None:
    def row(label: str, *cells: tuple[Interface, Task]) -> None:
        own, other = medians(*cells)
        assert own and other
        show(label, [own, other, own / other])

    print("| call | kvd | SQLite | ratio |\n|---|--:|--:|--:|")
    for sync, suffix, put in ((False, "", PUT), (True, ", synced", PUT._replace(times=200))):
        with ExitStack() as stack:
            in_c = native(module, stack, "SQLite", copy_of("sqlite"), sync)
            in_python = interface(sqlite_calls(stack, copy_of("sqlite"), sync))
            pairs = {name: (native(module, stack, name, copy_of("kvd"), sync), in_c) for name in ("C++", "C")}
            pairs["Python"] = interface(python_calls(stack.enter_context(kvd.Store(copy_of("kvd"), sync=sync)))), in_python
            if not sync:
                guest, clock = guest_of_shared_store(stack)
                pairs["Python, shared store"] = interface(python_calls(guest), clock), in_python
            for name, (own, other) in pairs.items():
                for task in (put,) if sync else (GET, put):
                    row(f"{name}: {task.name}{suffix}", (own, task), (other, task))
            row(f"C++: lock and release{suffix}, beside its own put", (pairs["C++"][0], LOCK), (pairs["C++"][0], put))
    row("script: import, open, get", (script("import kvd; kvd.Store('script')['small/0']"), GET),
        (script("import sqlite3; sqlite3.connect('sqlite').execute('SELECT * FROM kv WHERE key = ?', ['small/0']).fetchone()"),
         GET))


def compare_interfaces(module: ctypes.CDLL, tools: list[pathlib.Path]) -> None:
    with ExitStack() as stack:
        columns = {name: native(module, stack, name, copy_of("kvd"), False) for name in ("C++", "C")}
        columns["Python"] = interface(python_calls(stack.enter_context(kvd.Store(copy_of("kvd"), sync=False))))
        url = stack.enter_context(kvd.Store(copy_of("kvd"), sync=False, client_url="127.0.0.1:0")).client_url or ""
        connection = stack.enter_context(closing(http.client.HTTPConnection(url.removeprefix("http://"))))
        columns["JSON"] = interface(json_calls(connection), lambda: time.process_time() - time.thread_time(), most=200)
        columns |= {tool.name: interface(tool_calls(tool, url), most=1) for tool in tools}
        print(f"\n| call | {' | '.join(columns)} |\n|---|{'--:|' * len(columns)}")
        for label, task in FEATURES.items():
            show(label, medians(*((column, task) for column in columns.values())))


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--build", type=pathlib.Path, default="build/release")
    parser.add_argument("--directory", default=".", help="on the disk to measure")
    parser.add_argument("--shared", action="store_true", help="only the calls of a shared store")
    args = parser.parse_args()
    build = args.build.resolve()
    with tempfile.TemporaryDirectory(dir=os.path.abspath(args.directory)) as directory, chdir(directory):
        prepare()
        if args.shared:
            return compare_shared_calls()
        module = ctypes.CDLL(build / "bench" / "libinterface_calls.so")
        compare_with_sqlite(module)
        compare_shared_calls()
        compare_interfaces(module, [build / "bin" / "kvctl", *sorted(build.parent.glob("etcd/3.7.*/etcdctl"))[-1:]])


if __name__ == "__main__":
    main()
