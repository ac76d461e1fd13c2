"""The drill's own view of the cluster, and its verdicts. It runs on the event loop, and asks only members without a fault."""
import asyncio
import base64
import collections
import json

from lib.calls import b64

USER, PASSWORD = "root", "drill"
PATIENCE = 90  # seconds for what has to happen
LONG_LEASE = 3600  # outlasts a round, so an expiry cannot hide a key that was left behind
NO_LEASE = "requested lease not found"


class Failed(Exception):
    """A call has ended with an error."""


async def post(member, path, token, **body):
    """One JSON call. Cancelling it closes its connection."""
    reader, writer = await asyncio.open_connection(*member.endpoint.split(":"))
    try:
        text = json.dumps(body)
        login = f"Authorization: {token}\r\n" if token else ""
        writer.write(f"POST /v3/{path} HTTP/1.0\r\nHost: {member.endpoint}\r\n{login}"
                     f"Content-Length: {len(text)}\r\n\r\n{text}".encode())
        head, _, response = (await reader.read()).partition(b"\r\n\r\n")
    except ConnectionError as error:
        raise Failed(error) from None
    finally:
        writer.close()
    if head.split()[1:2] != [b"200"]:
        raise Failed(response.decode())
    return json.loads(response)


async def log_in(member):
    return (await post(member, "auth/authenticate", None, name=USER, password=PASSWORD))["token"]


async def eventually(what, attempt):
    """Repeats `attempt()` until its result is true, and returns that."""
    last = None
    clock = asyncio.get_running_loop().time
    deadline = clock() + PATIENCE
    while clock() < deadline:
        try:
            async with asyncio.timeout_at(deadline):
                if result := await attempt():
                    return result
        except (Failed, TimeoutError) as error:
            last = error
        await asyncio.sleep(0.1)
    raise AssertionError(f"not within {PATIENCE} s: {what}; last error: {last!r}")


def queue_of(name):
    return {"key": b64(name + "/"), "range_end": b64(name + "0"), "sort_target": "CREATE", "sort_order": "ASCEND"}


def keys_in(response):
    return [base64.b64decode(kv["key"]).decode() for kv in response.get("kvs", [])]


class Referee:
    def __init__(self, member, token):
        self.member, self.token = member, token
        self.confirmed = collections.Counter()  # holds, by the kind of client

    async def ask(self, path, member=None, **body):
        """Repeats the call until it succeeds. Returns None if its lease has ended."""
        async def attempt():
            try:
                async with asyncio.timeout(3):
                    return [await post(member or self.member, path, self.token, **body)]
            except Failed as error:
                if NO_LEASE not in str(error):
                    raise
                return [None]

        return (await eventually(path, attempt))[0]

    async def grant(self, seconds=LONG_LEASE):
        return int((await self.ask("lease/grant", TTL=seconds))["ID"])

    async def revoke(self, lease):
        await self.ask("lease/revoke", ID=lease)

    async def await_write(self, member):
        """Afterwards the member has a quorum, and has applied all earlier writes."""
        await self.ask("kv/put", member, key=b64("probe"))

    async def exists(self, key):
        return "kvs" in await self.ask("kv/range", key=b64(key))

    async def await_deletion(self, key):
        async def is_gone():
            return not await self.exists(key)

        await eventually(f"{key} is deleted", is_gone)

    async def confirm(self, client):
        """The client was told that it holds its lock, and has not begun to release it. So its lease has ended, or nobody else
        can get the lock. One transaction shows both, because its put needs the lease."""
        response = await self.ask("kv/txn", success=[{"request_put": {"key": b64("alive"), "lease": client.lease}},
                                                     {"request_range": queue_of(client.name)}])
        if response:
            queue = keys_in(response["responses"][1]["response_range"])
            assert queue[:1] == [client.key], f"{client} holds the lock with a live lease, but it is open to others: {queue}"
            self.confirmed[type(client).__name__] += 1
