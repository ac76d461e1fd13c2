"""A single member meets damage that keeps it from starting. The operator runs the command of its message. Only what
the damage has destroyed may be missing, and the command has to name it."""
import argparse
import glob
import json
import os
import pathlib
import random
import re
import sys

HERE = os.path.dirname(os.path.abspath(__file__))
sys.path[:0] = [HERE, os.path.join(os.path.dirname(HERE), "conformance")]

import file_parts  # noqa: E402
from checked_client import CheckedClient, b64  # noqa: E402
from lib.cluster import Cluster, Implementation  # noqa: E402
from scene import step  # noqa: E402
from self_repair import database, forget_start_of_log, kvutl  # noqa: E402
from store_model import Model  # noqa: E402

RANDOM = random.Random(1)


def call(member, path, **request):
    return CheckedClient(member, Model()).call(path, **request)


def put(member, key, size=3000):
    value = RANDOM.randbytes(size)
    call(member, "kv/put", key=b64(key.encode()), value=b64(value))
    return value


def records(member):
    return {kv["key"]: kv for kv in call(member, "kv/range", key="AA==", range_end="AA==")["kvs"]}


def destroy(paths, value, copies):
    """`copies`: a slice of the places that have the value. A latest record lies before its copy in the history."""
    places = [(path, found.start()) for path in sorted(paths)
              for found in re.finditer(re.escape(value[1000:1016]), pathlib.Path(path).read_bytes())]
    assert places[copies], "the value is in no file"
    for path, offset in places[copies]:
        with open(path, "r+b") as file:
            os.pwrite(file.fileno(), bytes(16), offset)


def follow_advice(member):
    member.start()
    assert member.ended() == 1, member.log_tail()
    command = re.search(r"`kvutl (salvage [^`]*)`", json.loads(member.log_tail(1))["msg"])[1].split()
    done = kvutl(member, *command)
    assert done.returncode == 0, done
    assert "exists" in kvutl(member, *command).stderr
    member.start()
    member.wait_healthy()
    assert "stop it first" in kvutl(member, "salvage", member.data_dir, "other.db").stderr
    return done.stdout


def run(implementation, place):
    with Cluster(implementation, 1) as cluster:
        (member,) = cluster.members
        lease = call(member, "lease/grant", TTL=600)["ID"]
        call(member, "kv/put", key=b64(b"leased"), lease=lease)
        values = [put(member, f"key{number:03}") for number in range(100)]
        large = put(member, "large", 100_000)
        put(member, "key020")
        call(member, "kv/deleterange", key=b64(b"key051"))
        forget_start_of_log(member)
        put(member, "only-in-the-log")
        expected = records(member)
        last = put(member, "last")
        if place != "log":
            expected = records(member)
        member.kill()
        tables = file_parts.files_by_kind(database(member))["sst"]
        if place == "log":
            destroy(member.wal(), last, slice(None))
        elif place == "history and large value":
            destroy(tables, values[20], slice(None))
            destroy(glob.glob(database(member) + "/*.blob"), large, slice(None))
            del expected[b64(b"large")]
        else:
            destroy(tables, values[50], slice(1) if place == "latest record" else slice(None))
        said = follow_advice(member)
        found = records(member)
        if place == "both copies":
            first, last = re.search(r'Lost: .* keys between "key(\d+)" and "key(\d+)"', said).groups()
            assert int(first) < 50 < int(last) <= int(first) + 15, said
            for number in range(int(first) + 1, int(last)):
                for keys in (expected, found):
                    keys.pop(b64(b"key%03d" % number), None)
        else:
            texts = {"log": "Lost: any writes after", "latest record": "No current data are lost"}
            assert texts.get(place, 'Lost: the key "large"') in said, said
        assert found == expected, sorted(found.keys() ^ expected.keys())
        assert int(call(member, "lease/timetolive", ID=lease)["TTL"]) > 0
        step(f"damage in the {place}: {len(found)} keys are kept")


def damaged_switch(implementation):
    """The block that says whether authentication is on is lost."""
    with Cluster(implementation, 1, ["--bcrypt-cost=4"]) as cluster:
        (member,) = cluster.members
        put(member, "secret")
        cluster.kvctl("--user=root:word", "auth", "enable", "--create-root")
        member.stop()
        intact = kvutl(member, "salvage", member.data_dir, "intact.db")
        assert intact.returncode == 0, intact
        for path in file_parts.files_by_kind(database(member))["sst"]:
            data = pathlib.Path(path).read_bytes()
            pathlib.Path(path).write_bytes(data.replace(b"Enabled", b"Damaged"))
        done = kvutl(member, "salvage", member.data_dir, "salvaged.db", "--restore")
        assert done.returncode == 1 and "kvctl auth enable" in done.stderr, done
        assert os.path.exists(f"{cluster.directory}/salvaged.db") and not os.path.exists(f"{member.data_dir}/before-salvage")
        step("a salvage that may have lost the authentication fails, and restores nothing")


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--bin-dir", default="build/release/bin")
    implementation = Implementation("kvd", os.path.abspath(parser.parse_args().bin_dir))
    for place in ("log", "history and large value", "latest record", "both copies"):
        run(implementation, place)
    damaged_switch(implementation)


if __name__ == "__main__":
    main()
