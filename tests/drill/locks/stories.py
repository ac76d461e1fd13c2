"""What clients do with one lock during one fault. All stories of a round run side by side on the event loop."""
import asyncio
import contextlib
import random

from contenders import KINDS, LASTING_KINDS, SERVICE_KINDS
from lib.calls import b64
from referee import PATIENCE, Failed, eventually, log_in, post


async def give_up(task):
    task.cancel()
    await asyncio.gather(task, return_exceptions=True)


async def succeeds(call, seconds):
    with contextlib.suppress(Failed, TimeoutError):
        async with asyncio.timeout(seconds):
            await call
        return True
    return False


class Story:
    """A round calls before, during, after and finish. `victim` has the fault, and `others` have a quorum without it.
    A broken promise raises AssertionError."""

    holder_kinds = KINDS

    def __init__(self, referee, name, rng, victim, others):
        self.referee, self.name, self.rng, self.victim, self.others = referee, name, rng, victim, others
        self.clients = []
        self.holder = self.client = self.call = None

    async def contender(self, kinds):
        client = self.rng.choice(kinds)(self.referee, self.name, campaigns=self.rng.random() < 0.5)
        if isinstance(client, SERVICE_KINDS):
            client.lease = await self.referee.grant()
        self.clients.append(client)
        return client

    async def acquire(self, client):
        member = self.rng.choice(self.others)

        async def attempt():
            await client.acquire(member)
            return True

        await eventually(f"the free lock reaches {client}", attempt)
        await self.referee.confirm(client)

    async def release(self, client):
        member = self.rng.choice(self.others)
        await self.referee.confirm(client)
        await eventually(f"{client} releases", lambda: succeeds(client.release(member), 5))

    async def wait_at(self, member):
        """Returns the client's call, when it has ended or the member has applied its key."""
        call = asyncio.create_task(self.client.acquire(member))

        async def waits():
            return call.done() or await self.referee.exists(self.client.key)

        await eventually(f"{self.client} waits", waits)
        await self.referee.await_write(member)
        return call

    async def before(self):
        self.holder = await self.contender(self.holder_kinds)
        await self.acquire(self.holder)
        self.client = await self.contender(SERVICE_KINDS)

    async def during(self):
        pass

    async def after(self):
        pass

    async def finish(self):
        """Nobody holds the lock or waits for it, but the leases still live."""
        last = await self.contender(KINDS)
        await self.acquire(last)
        await self.release(last)
        for client in self.clients:
            await client.close()


class Repeats(Story):
    """A waiter gives its call up, and gets the lock at another member."""

    async def before(self):
        await super().before()
        self.call = await self.wait_at(self.victim)

    async def during(self):
        await self.release(self.holder)
        await give_up(self.call)
        await self.acquire(self.client)

    async def after(self):
        await self.release(self.client)


class EntersLate(Story):
    """The first call can reach the log only after its repetition."""

    async def during(self):
        await self.release(self.holder)
        await succeeds(self.client.acquire(self.victim), self.rng.uniform(0.2, 1))
        await self.acquire(self.client)

    async def after(self):
        await self.release(self.client)
        await self.client.close()  # the outcome of its first write is unknown


class ReleasesLate(Story):
    """A holder gives its release up, perhaps repeats it, and gets the lock again."""

    async def before(self):
        self.client = await self.contender(SERVICE_KINDS)
        await self.acquire(self.client)

    async def during(self):
        await succeeds(self.client.release(self.victim), self.rng.uniform(0.2, 1))
        if self.rng.random() < 0.5:
            await succeeds(self.client.release(self.others[0]), 5)
        await self.acquire(self.client)

    async def after(self):
        await self.release(self.client)


class GivesUp(Story):
    """A waiter goes for good, perhaps after a repetition. Its lease lives on."""

    holder_kinds = LASTING_KINDS

    async def before(self):
        await super().before()
        self.call = await self.wait_at(self.victim)

    async def during(self):
        await give_up(self.call)
        if self.rng.random() < 0.5:
            await succeeds(self.client.acquire(self.others[0]), self.rng.uniform(0.2, 1))

    async def after(self):
        await self.release(self.holder)


class LeaseExpires(Story):
    holder_kinds = LASTING_KINDS

    async def before(self):
        await super().before()
        self.client.lease = await self.referee.grant(2)
        self.call = await self.wait_at(self.rng.choice([self.victim, *self.others]))

    async def after(self):
        await self.referee.await_deletion(self.client.key)
        await self.release(self.holder)
        assert not await succeeds(self.call, PATIENCE), f"{self.client} has succeeded after its lease had expired"


class TokenExpires(Story):
    async def before(self):
        await super().before()
        members = [self.victim, *self.others]
        issuer = next(member for member in members if member.has_short_tokens)
        self.client.token = await eventually("a login", lambda: log_in(issuer))
        self.call = await self.wait_at(self.rng.choice(members))

    async def after(self):
        async def is_refused():
            return not await succeeds(post(self.others[0], "kv/range", self.client.token, key=b64("probe")), PATIENCE)

        await eventually("the token expires", is_refused)
        await self.release(self.holder)
        if await succeeds(self.call, PATIENCE):
            self.client.token = self.referee.token
            await self.release(self.client)


class Crowd(Story):
    """Clients of all kinds take turns at any member, and repeat each call that times out."""

    async def before(self):
        self.is_over = False
        for kind in (*KINDS, *SERVICE_KINDS):
            await self.contender([kind])
        self.call = asyncio.gather(*(self.take_turns(client, random.Random(self.rng.random())) for client in self.clients))

    async def take_turns(self, client, rng):
        def attempt(call):
            return succeeds(call(rng.choice([self.victim, *self.others])), rng.choice((0.05, 0.3, 1, 3)))

        try:
            while not self.is_over:
                await eventually(f"{client} gets its turn", lambda: attempt(client.acquire))
                await self.referee.confirm(client)
                await asyncio.sleep(rng.uniform(0, 0.2))
                await self.referee.confirm(client)
                await eventually(f"{client} releases", lambda: attempt(client.release))
        finally:
            await client.close()

    async def after(self):
        self.is_over = True
        await self.call


STORIES = (Crowd, *(Repeats, EntersLate, ReleasesLate, GivesUp, LeaseExpires, TokenExpires) * 3)
