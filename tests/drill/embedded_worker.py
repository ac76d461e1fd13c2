"""One process of embedded_steps.py. Usage: DIRECTORY OPTIONS_AS_JSON JOURNAL [leave]

It counts up two keys until its input ends: one in a transaction, and one under a lock. The journal gets each acknowledged
value."""
import json
import os
import select
import sys
import uuid

import kvd


def count_in_a_transaction(store):
    marker = f"counted/{uuid.uuid4()}"

    def count(attempt):
        value = int(attempt.get("counter", b"0")) + 1
        attempt.put("counter", str(value))
        attempt.put(marker, str(value))
        return value

    return marker, store.transact(count)


def count_under_the_lock(store):
    """Nothing compares the counter, so two holders would write the same value."""
    marker = f"locked/{uuid.uuid4()}"
    with store.acquire("door", 3, ttl=3) as claim:
        value = int(store.get("guarded", b"0")) + 1
        done = store.txn([claim.guard], [kvd.Put("guarded", str(value)), kvd.Put(marker, str(value))])
        return (marker, value) if done else None


def main():
    directory, options, journal_path, *leaves = sys.argv[1:]
    journal = os.open(journal_path, os.O_WRONLY | os.O_CREAT | os.O_APPEND)
    with kvd.Store(directory, timeout=3, wait=False, history_revisions=1000, **json.loads(options)) as store:
        if leaves:
            store.wait_ready(90)
            store.leave(timeout=90)
            return
        while not select.select([sys.stdin], [], [], 0.15)[0]:
            for work in (count_in_a_transaction, count_under_the_lock):
                try:
                    if acknowledged := work(store):
                        os.write(journal, "{} {}\n".format(*acknowledged).encode())
                except kvd.Error as error:
                    print(work.__name__, error, file=sys.stderr, flush=True)


if __name__ == "__main__":
    main()
