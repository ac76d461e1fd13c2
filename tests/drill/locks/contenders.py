"""The kinds of clients that ask for a lock, or campaign. They run on the event loop.

    acquire(member)   one attempt. It raises Failed, and a cancellation gives it up
    release(member)   the same, after acquire has succeeded
    close()           ends the lease
"""
import asyncio
import contextlib

import grpc
import kvd.aio
from compatibility.locks import message, parse
from lib.calls import b64
from lib.cluster import clean_environment, tied
from referee import PASSWORD, USER, Failed, post


class Contender:
    def __init__(self, referee, name, campaigns):
        self.referee, self.name, self.campaigns = referee, name, campaigns
        self.verb = "campaign" if campaigns else "lock"
        self.lease = 0

    @property
    def key(self):
        return f"{self.name}/{self.lease:x}"

    def __str__(self):
        return f"{self.key if self.lease else self.name} ({type(self).__name__}, {self.verb})"

    async def close(self):
        if self.lease:
            await self.referee.revoke(self.lease)


class ServiceClient(Contender):
    """Calls the services of a member, always with the same lease. Its owner grants that."""

    def __init__(self, referee, name, campaigns):
        super().__init__(referee, name, campaigns)
        self.token = referee.token
        self.won = None


class Json(ServiceClient):
    async def acquire(self, member):
        path = "election/campaign" if self.campaigns else "lock/lock"
        self.won = await post(member, path, self.token, name=b64(self.name), lease=self.lease)

    async def release(self, member):
        if self.campaigns:
            await post(member, "election/resign", self.token, leader=self.won["leader"])
        else:
            await post(member, "lock/unlock", self.token, key=self.won["key"])


class Grpc(ServiceClient):
    async def call(self, member, method, request):
        try:
            return parse(await member.channel.unary_unary(method)(request, metadata=[("token", self.token)]))
        except grpc.RpcError as error:
            raise Failed(error.details()) from None

    async def acquire(self, member):
        method = "/v3electionpb.Election/Campaign" if self.campaigns else "/v3lockpb.Lock/Lock"
        self.won = (await self.call(member, method, message(f1=self.name.encode(), f2=self.lease)))[2]

    async def release(self, member):
        method = "/v3electionpb.Election/Resign" if self.campaigns else "/v3lockpb.Lock/Unlock"
        await self.call(member, method, message(f1=self.won))


class Go(Contender):
    """Each attempt has a new lease. The recipes delete their key themselves, and no server can tell that this comes late."""

    program = None  # the path of the built recipe.go
    process = None

    async def acquire(self, member):
        await self.close()
        self.lease = await self.referee.grant()
        self.process = await asyncio.create_subprocess_exec(
            *tied([self.program, self.verb, self.name, str(self.lease), member.endpoint, USER, PASSWORD]),
            stdin=asyncio.subprocess.PIPE, stdout=asyncio.subprocess.PIPE, env=clean_environment())
        if (said := await self.process.stdout.readline()) != b"held\n":
            raise Failed(said.decode())

    async def release(self, _member):
        await self.close()

    async def close(self):
        if process := self.process:
            self.process = None
            process.stdin.close()
            try:
                async with asyncio.timeout(1):
                    await process.wait()
            except TimeoutError:
                pass  # its member has the fault
            finally:
                if process.returncode is None:
                    process.kill()
        await super().close()


class Libkvd(Contender):
    """The library grants and renews a lease for each attempt, and changes to another member by itself."""

    claim = None

    async def acquire(self, member):
        store = member.library
        try:
            self.claim = await (store.campaign(self.name, "libkvd", ttl=5) if self.campaigns else store.acquire(self.name, ttl=5))
        except kvd.Error as error:
            raise Failed(error) from None
        self.lease = self.claim.lease

    async def release(self, _member):
        with contextlib.suppress(kvd.Error):  # the lease expires then
            await self.claim.release(timeout=1)


@contextlib.asynccontextmanager
async def connected(members):
    """Gives each member a gRPC `channel`, and a `library` client that has it as its first endpoint."""
    async with contextlib.AsyncExitStack() as stack:
        for i, member in enumerate(members):
            member.channel = await stack.enter_async_context(
                grpc.aio.insecure_channel(member.endpoint, [("grpc.enable_http_proxy", 0)]))
            urls = [each.client_url for each in members[i:] + members[:i]]
            member.library = await stack.enter_async_context(kvd.aio.connect(*urls, user=USER, password=PASSWORD))
        yield


SERVICE_KINDS = (Grpc, Json)
LASTING_KINDS = (*SERVICE_KINDS, Go)  # their leases outlast each fault
KINDS = (*LASTING_KINDS, Libkvd)
