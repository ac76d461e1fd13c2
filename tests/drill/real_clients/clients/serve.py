"""The main loop of the client programs in Python. programs.py describes their input and output.

They use asyncio, because hundreds of threads that wait in a library take more CPU time than the members."""
import asyncio
import functools
import os
import sys

TAG_BYTES = 16


def say(*words):
    os.write(sys.stdout.fileno(), (" ".join(map(str, words)).replace("\n", " ")[:1000] + "\n").encode())


async def call(session, request, operation, words):
    try:
        if operation == "update":
            key, revision, size, tag = words
            value = tag.encode() + os.urandom(int(size) - TAG_BYTES)
            revision, stored = await session.update(key.encode(), int(revision), value)
            say(request, "ok", revision, stored[:TAG_BYTES].decode() or "none")
            return
        if operation == "list":
            say(request, "ok", await session.list(words[0].encode()))
            return
        if operation == "watch":
            await session.watch(words[0].encode(), int(words[1]), functools.partial(say, request, "event"))
        elif operation == "burst":
            await session.burst(words[0].encode(), int(words[1]), int(words[2]))
        elif operation != "ping":
            await session.keep(int(words[0]))
        say(request, "ok")
    except Exception as error:
        say(request, "error", error.details() if hasattr(error, "details") else repr(error))


async def serve(open_session):
    """`open_session(kind, endpoints, user, password, timeout)` returns an object with these coroutines:

    update(key, revision, value)    returns the key's revision and value after the call
    watch(prefix, revision, report) calls report(revision) for each event, until the watch ends
    keep(lease)                     renews the lease, until that fails
    list(prefix), burst(prefix, puts, cancels)    optional
    close()
    """
    sessions = {}
    lines = asyncio.StreamReader()
    await asyncio.get_running_loop().connect_read_pipe(lambda: asyncio.StreamReaderProtocol(lines), sys.stdin)
    async with asyncio.TaskGroup() as tasks:
        async for line in lines:
            request, name, operation, *words = line.decode().split()
            if operation == "open":
                kind, endpoints, user, password, timeout = words
                sessions[name] = open_session(kind, endpoints.split(","), user, password, int(timeout))
            elif operation == "close":
                tasks.create_task(sessions.pop(name).close())
            else:
                tasks.create_task(call(sessions[name], request, operation, words))
