"""The client for asyncio."""
import asyncio
import os
import sys
import tempfile
import threading
import unittest
from concurrent.futures import ThreadPoolExecutor

from test_api import WAIT, free_url, unreachable

import kvd.aio


async def cancel_until_done(task):
    while task.cancel():
        await asyncio.sleep(0)


class AioTest(unittest.IsolatedAsyncioTestCase):
    async def asyncSetUp(self):
        asyncio.get_running_loop().set_debug(False)
        self.store = await kvd.aio.Store(timeout=WAIT, sync=False)
        self.addAsyncCleanup(self.store.close)

    async def test_has_the_methods_of_the_blocking_client(self):
        def methods(kind):
            return {name for name in dir(kind) if not name.startswith("_")} - set(dir(dict))

        for name in ("Client", "Watch", "Observer", "Mirror", "Lease", "Claim", "Scan", "Attempt"):
            self.assertEqual(methods(getattr(kvd, name)), methods(getattr(kvd.aio, name)), name)

    async def test_many_calls_need_no_threads(self):
        store = self.store
        async with store.lock("door"):
            threads = len(os.listdir("/proc/self/task"))
            watches = await asyncio.gather(*(store.watch(f"k{n}/") for n in range(100)))
            waits = [asyncio.ensure_future(watch.__anext__()) for watch in watches]
            locks = [asyncio.create_task(store.acquire("door")) for _ in range(30)]
            async with store.mirror("door/") as queue:
                while len(page := queue.list()) < 31:  # the mirror may change between two reads
                    await queue.reach(page.revision + 1)
                self.assertLess(len(os.listdir("/proc/self/task")), threads + 10)
                for lock in locks:
                    lock.cancel()
                while len(page := queue.list()) > 1:  # those who gave up leave the queue
                    await queue.reach(page.revision + 1)
        await asyncio.gather(*(store.put(f"k{n}/", str(n)) for n in range(100)))
        self.assertEqual([int(event.value) for event in await asyncio.gather(*waits)], list(range(100)))
        self.assertEqual(len([item async for item in store.scan("k", 30)]), 100)

    async def test_cancelled_waits_lose_no_event(self):
        async def write():
            for n in range(100):
                await self.store.put("k", str(n))

        seen = []
        async with self.store.watch("k") as watch:
            writer = asyncio.create_task(write())
            deadline = asyncio.get_running_loop().time() + WAIT
            while len(seen) < 100 and asyncio.get_running_loop().time() < deadline:
                step = asyncio.ensure_future(watch.__anext__())
                await asyncio.sleep(0.0002)
                if not step.cancel():
                    seen.append(int(step.result().value))
            await writer
        self.assertEqual(seen, list(range(100)))

    async def test_transact(self):
        async def add(attempt):
            attempt["n"] = str(int(await attempt.get("n", b"0")) + 1)

        await asyncio.gather(*(self.store.transact(add) for _ in range(20)))
        self.assertEqual(await self.store.get("n", None), b"20")

    async def test_a_coroutine_gets_changes_in_their_order(self):
        seen = asyncio.Queue()

        async def on_change(changes):
            for event in changes.events:
                await asyncio.sleep(0.3 if event.value == b"1" else 0)
                seen.put_nowait(event.value)

        async with self.store.mirror("k", on_change=on_change) as mirror:
            await mirror.reach(await self.store.put("k", "1"))
            await self.store.put("k", "2")
            self.assertEqual([await asyncio.wait_for(seen.get(), WAIT) for _ in range(2)], [b"1", b"2"])

    async def test_callbacks_run_on_the_loop(self):
        seen = asyncio.Queue()
        async with self.store.campaign("chief", "me", on_lost=seen.put) as claim, self.store.observe("chief") as leaders:
            self.assertEqual((await leaders.__anext__()).value, b"me")
            async with self.store.mirror("chief", on_change=seen.put_nowait):
                self.assertEqual((await asyncio.wait_for(seen.get(), WAIT)).events[0].key, claim.key)
            await self.store.delete(claim.key)
            self.assertIsInstance(await asyncio.wait_for(seen.get(), WAIT), kvd.Error)
            self.assertIsInstance(await claim.wait_ended(), kvd.Error)

    async def test_task_that_is_cancelled_again_gives_its_lock_up(self):
        with kvd.Store(timeout=WAIT) as store:
            for steps in range(8):
                with store.watch("door", timeout=WAIT) as changes:
                    task = asyncio.ensure_future(kvd.aio.wrap(store).acquire("door", ttl=600))
                    await asyncio.sleep(0)
                    next(changes)  # blocks the loop, so the task does not learn of its lock
                    store.put("later", "")
                    task.cancel()
                    for _ in range(steps):
                        await asyncio.sleep(0)
                    await cancel_until_done(task)
                    self.assertTrue(task.cancelled())
                    self.assertTrue((await asyncio.to_thread(changes.next_changes, WAIT)).events[0].is_delete)

    async def test_cancelled_resume_leaves_the_lease(self):
        with kvd.Store(timeout=WAIT) as store:
            lease = store.grant_lease(600)
            for steps in range(4):
                task = asyncio.ensure_future(kvd.aio.wrap(store).resume_lease(lease))
                await asyncio.sleep(0)
                store.renew_lease(lease)  # blocks the loop, so the task does not learn of its result
                task.cancel()
                for _ in range(steps):
                    await asyncio.sleep(0)
                await cancel_until_done(task)
                self.assertTrue(task.cancelled())
            store.put("k", "", lease=lease)
            async with kvd.aio.wrap(store).resume_lease(lease):
                self.assertIn("k", store)
            self.assertNotIn("k", store)

    async def test_cancelled_close_still_closes(self):
        loop, busy = asyncio.get_running_loop(), threading.Event()
        loop.set_default_executor(pool := ThreadPoolExecutor(1))
        pool.submit(busy.wait, WAIT)
        task = asyncio.create_task(self.store.close())
        await asyncio.sleep(0)
        await cancel_until_done(task)
        busy.set()
        await asyncio.to_thread(int)  # runs after the close
        self.assertTrue(self.store.closed)

    async def test_transact_runs_again_after_a_compaction_in_concurrent_reads(self):
        async def gather(attempt):
            await asyncio.gather(attempt.get("b"), attempt.get("c"))

        async def group(attempt):
            async with asyncio.TaskGroup() as tasks:
                for key in "bcd":
                    tasks.create_task(attempt.get(key))

        for read in [gather, group] if sys.version_info >= (3, 11) else [gather]:
            runs = []

            async def body(attempt, read=read, runs=runs):
                runs.append(await attempt.get("a"))
                if len(runs) == 1:
                    await self.store.compact(await self.store.put("other", ""))
                await read(attempt)
                attempt["runs"] = str(len(runs))

            await self.store.transact(body)
            self.assertEqual(await self.store.get("runs", None), b"2")

    async def test_transact_refuses_a_function_that_does_not_run(self):
        async def generator(attempt):
            yield attempt.put("k", "v")

        async def write(attempt):
            attempt.put("k", "v")

        async def forgets_await(attempt):
            return write(attempt)

        for body in (generator, forgets_await):
            with self.assertRaises(TypeError):
                await self.store.transact(body)

    async def test_close_tries_again_after_a_failed_release(self):
        async with self.store.lock("door", ttl=600) as claim:
            with unreachable(claim), self.assertRaises(kvd.Error):
                await claim.release()
        self.assertEqual(await self.store.list_leases(), [])

    async def test_cancelled_release_goes_on(self):
        url = free_url()
        async with kvd.aio.Store(client_url=url, timeout=WAIT) as store:
            for method in ("release", "close"):
                async with kvd.aio.connect(url, timeout=WAIT) as client:
                    claim = await client.acquire("door", ttl=600)
                    task = asyncio.create_task(getattr(claim, method)())
                    await asyncio.sleep(0)
                    await cancel_until_done(task)
                    if method == "release":
                        await (await store.acquire("door", WAIT)).release()
                self.assertEqual(await store.list_leases(), [])

    async def test_timeouts_hold_beside_another_reader(self):
        async with self.store.watch("k", timeout=0.01) as watch:
            other = asyncio.create_task(watch.next_changes())
            await asyncio.sleep(0)
            with self.assertRaises(kvd.DeadlineExceededError):
                await asyncio.wait_for(watch.next_changes(0.01), WAIT)
            with self.assertRaises(StopAsyncIteration):
                await asyncio.wait_for(watch.__anext__(), WAIT)
            await self.store.put("k", "v")
            self.assertEqual((await other).events[0].value, b"v")

    async def test_readers_of_an_observer_time_out_together(self):
        async with self.store.observe("chief", 0.1) as leaders:
            steps = asyncio.gather(*(leaders.__anext__() for _ in range(20 * WAIT)), return_exceptions=True)
            self.assertLessEqual((await asyncio.wait_for(steps, WAIT)).count(None), 1)

    async def test_readers_share_the_events(self):
        async with self.store.watch("k", timeout=WAIT) as watch:
            steps = asyncio.gather(*(watch.__anext__() for _ in range(4)))
            await self.store.txn(then=[kvd.Put(f"k{n}") for n in range(3)])
            await self.store.put("k3", "")
            self.assertEqual(sorted(event.key for event in await steps), [b"k0", b"k1", b"k2", b"k3"])

    async def test_empty_key_is_missing(self):
        self.assertEqual((await self.store.get("", 5), await self.store.transact(lambda attempt: attempt.get(""))), (5, None))

    async def test_cancelled_start_frees_the_directory(self):
        with tempfile.TemporaryDirectory() as directory:
            options = {"name": "a", "cluster": {name: free_url() for name in "abc"}}
            with self.assertRaises(asyncio.TimeoutError):
                await asyncio.wait_for(kvd.aio.Store(directory, **options), 0.3)
            with self.assertRaises(kvd.DeadlineExceededError):
                await kvd.aio.Store(directory, start_timeout=0.1, **options)


if __name__ == "__main__":
    unittest.main()
