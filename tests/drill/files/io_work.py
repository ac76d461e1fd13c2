"""The work of io_errors.py, which makes a store use each kind of file. Usage: JOURNAL library DIRECTORY, or JOURNAL remote URLS

It checks the keys in the journal, and adds those that the store acknowledges. A call that fails is repeated."""
import contextlib
import locale
import pathlib
import random
import sys
import time

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[3] / "python"))

import kvd

PATIENCE = 120


def persist(call, *arguments, **options):
    deadline = time.monotonic() + PATIENCE
    while True:
        try:
            return call(*arguments, **options)
        except kvd.Error:
            if time.monotonic() > deadline:
                raise
            time.sleep(0.2)


def value_of(key):
    """Some are in tables, and some in the files of large values."""
    rng = random.Random(key)
    return rng.randbytes(rng.choice((100, 3000, 20_000)))


def check(store, journal):
    found = {item.key.decode(): item.value for item in persist(store.list, "key/")}
    wrong = [key for key in journal.read_text().split() if found.get(key) != value_of(key)]
    assert not wrong, f"acknowledged writes are lost: {wrong}"


def work(store, journal):
    keys = journal.read_text().split()
    for key in keys[-8:]:  # the applier reads these values from the disk
        assert persist(store.txn, [kvd.Value(key) == value_of(key)], [kvd.Put(key, value_of(key))]), f"{key} is lost"
    check(store, journal)
    with journal.open("a", buffering=1) as acknowledged:
        for number in range(len(keys), len(keys) + 34):
            key = f"key/{number}"
            persist(store.put, "filler", bytes(1_000_000))  # so that the log begins a new file
            revision = persist(store.put, key, value_of(key), ttl=3600 if number % 17 == 0 else None)
            print(key, file=acknowledged)
            if number % 17 == 12:
                with contextlib.suppress(kvd.Error):
                    store.compact(revision)
                persist(store.defragment, timeout=30)
    check(store, journal)


def main():
    journal, mode, where = sys.argv[1:]
    locale.setlocale(locale.LC_ALL, "")  # the drill asks for German messages of the system
    if mode == "library":
        store = persist(kvd.Store, where, ["--max-wals=1"], timeout=10)
    else:
        store = persist(kvd.connect, *where.split(","), timeout=10)
    with store:
        work(store, pathlib.Path(journal))


if __name__ == "__main__":
    main()
