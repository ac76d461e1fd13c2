"""libkvd's client, through the Python package, as a program for the drill."""
import asyncio
import math

import kvd.aio
from serve import serve


class Session:
    def __init__(self, _kind, endpoints, user, password, timeout):
        self.client = kvd.aio.connect(*endpoints, user=user, password=password, timeout=timeout)

    async def update(self, key, revision, value):
        result = await self.client.txn([kvd.ModRevision(key) == revision], [kvd.Put(key, value)], [kvd.Get(key)])
        if result.succeeded:
            return result.revision, value
        return next(((item.mod_revision, item.value) for item in result.results[0]), (0, b""))

    async def watch(self, prefix, revision, report):
        async with self.client.watch(prefix, from_revision=revision) as events:
            async for event in events:
                report(event.mod_revision)

    async def keep(self, lease):
        renewals = await self.client.resume_lease(lease)
        raise await renewals.wait_ended(math.inf)

    async def close(self):
        await self.client.close()


asyncio.run(serve(Session))
