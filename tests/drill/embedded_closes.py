"""The serving process of a shared store closes in order many times, under 16 writers. No put may fail or take effect twice."""
import argparse
import asyncio
import itertools
import pathlib
import sys
import tempfile

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[2] / "python"))

import kvd.aio  # noqa: E402

WRITERS = 16


async def write(store, prefix, stop):
    """Returns the number of puts. Some are too large for gRPC's default buffer of repeats."""
    for number in itertools.count():
        if stop.is_set():
            return number
        await store.put(f"{prefix}/{number}", bytes(300_000 if prefix.endswith("/0") else 10))


async def close_again_and_again(directory, closes):
    def opened():
        return kvd.aio.Store(directory, shared=True, timeout=120)

    serving, puts = await opened(), 0
    for close in range(closes):
        other, stop = await opened(), asyncio.Event()
        writers = asyncio.gather(*(write(other, f"{close}/{number}", stop) for number in range(WRITERS)))
        await asyncio.sleep(0.03)
        await serving.close()
        stop.set()
        written = sum(await writers)
        page = await other.list(keys_only=True)
        assert [item.version for item in page] == [1] * written, f"close {close}: a put is lost, or has taken effect twice"
        await other.delete_prefix("")
        await other.compact((await other.status()).revision)
        serving, puts = other, puts + written
    await serving.close()
    print(f"{closes} closes, {puts} puts, none failed, and each key has version 1")


if __name__ == "__main__":
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--closes", type=int, default=500)
    with tempfile.TemporaryDirectory() as folder:
        asyncio.run(close_again_and_again(folder, parser.parse_args().closes))
