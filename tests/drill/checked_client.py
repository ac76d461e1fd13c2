"""A client of one member that compares every read with a model. A wrong response is an AssertionError, an error of the
member is Refused, and a member that hangs is a TimeoutError."""
import base64
import contextlib
import http.client
import json
import re
import urllib.error
import urllib.request

import backup_file
from lib.cluster import wait_until
from store_model import deletion, replay

TIMEOUT = 60
RESERVED_LEASES = b"kvd"  # members keep their own agreements in leases whose IDs begin so


class Refused(Exception):
    pass


def b64(data):
    return base64.b64encode(data).decode()


ALL_KEYS = {"key": b64(b"\0"), "range_end": b64(b"\0")}


def record_of(kv):
    return (base64.b64decode(kv["key"]), int(kv.get("create_revision", 0)), int(kv["mod_revision"]), int(kv.get("version", 0)),
            base64.b64decode(kv.get("value", "")), int(kv.get("lease", 0)))


def compare(what, found, expected):
    if found != expected:
        differing = sorted(set(found) ^ set(expected))[:3]
        raise AssertionError(f"{what}: {len(found)} records, expected {len(expected)}; "
                             f"differing: {[str(item)[:80] for item in differing]}")


class CheckedClient:
    """`serializable`: reads do not ask the leader, as a learner requires. Thread-safe."""

    def __init__(self, member, model, serializable=False):
        self.member = member
        self.model = model
        self.options = {"serializable": serializable}

    def messages(self, path, request, timeout=TIMEOUT):
        try:
            with contextlib.closing(http.client.HTTPConnection("127.0.0.1", self.member.client_port, timeout=timeout)) as link:
                link.request("POST", "/v3/" + path, json.dumps(request))
                response = link.getresponse()
                for line in response:
                    message = json.loads(line) if response.status == 200 else {"error": line}
                    if "error" in message:
                        raise Refused(message["error"])
                    yield message.get("result", message)
        except (ConnectionError, http.client.HTTPException, json.JSONDecodeError) as error:
            raise Refused(error) from None

    def call(self, path, **request):
        for message in self.messages(path, request):
            return message
        raise Refused("no response")

    def revision(self, timeout=TIMEOUT):
        """The member's revision; None while it does not serve. A member accepts connections before it serves."""
        try:
            response, = self.messages("kv/range", {"key": b64(b"-"), **self.options}, timeout)
            return int(response["header"]["revision"])
        except (Refused, TimeoutError, ValueError):
            return None

    def write(self, operations):
        """The model changes first, because concurrent reads may see the transaction before its response arrives."""
        self.model.apply(operations)
        requests = [{"request_put": {"key": b64(key), "value": b64(rest[0]), "lease": rest[1]}} if kind == "put" else
                    {"request_delete_range": {"key": b64(key), "range_end": b64(rest[0])}} for kind, key, *rest in operations]
        revision = int(self.call("kv/txn", success=requests)["header"]["revision"])
        assert revision == self.model.revision, f"a write got revision {revision}, expected {self.model.revision}"

    def check_list(self, at_least, revision=0, limit=0, in_txn=False):
        """`at_least`: a revision that was acknowledged before the call. A list in a transaction reads the table of latest
        records. Other lists of this size go through the key index."""
        request = {**ALL_KEYS, **self.options, "revision": revision, "limit": limit}
        response = self.call("kv/txn", success=[{"request_range": request}]) if in_txn else self.call("kv/range", **request)
        current = int(response["header"]["revision"])
        assert at_least <= current <= self.model.revision, f"a list has revision {current}, expected {at_least} or later"
        if in_txn:
            response = response["responses"][0]["response_range"]
        expected = self.model.records_at(revision or current)
        compare(f"list at {revision or current}", [record_of(kv) for kv in response.get("kvs", [])], expected[:limit or None])
        assert int(response.get("count", 0)) == len(expected), "a list has a wrong count"

    def check_get(self, expected):
        response = self.call("kv/range", key=b64(expected[0]), **self.options)
        compare("get", [record_of(kv) for kv in response.get("kvs", [])], [expected])

    def check_watch(self, first):
        """Each response is checked, so that a hole counts even if an error follows."""
        expected = self.model.events(first, self.model.revision)
        seen = 0
        with contextlib.closing(self.messages("watch", {"create_request": {**ALL_KEYS, "start_revision": first}})) as stream:
            while seen < len(expected):
                response = next(stream, {"canceled": True})
                assert "compact_revision" not in response, f"a watch from {first} is compacted"
                if response.get("canceled"):
                    raise Refused(response)
                events = [deletion(*record_of(e["kv"])[0:3:2]) if e.get("type") == "DELETE" else record_of(e["kv"])
                          for e in response.get("events", [])]
                compare(f"watch from {first}", events, expected[seen:seen + len(events)])
                seen += len(events)

    def check_backup(self, at_least):
        parts = list(self.messages("maintenance/snapshot", {}))
        backup = b"".join(base64.b64decode(part.get("blob", "")) for part in parts)
        if len(backup) % 512 != 32:
            raise Refused("the backup ends before its SHA-256")
        buckets = backup_file.buckets(backup)
        records = [backup_file.record(*row) for row in buckets["key"]]
        compacted = backup_file.main_revision(dict(buckets["meta"]).get(b"scheduledCompactRev", b""))
        revision = max(1, compacted, records[-1][2] if records else 0)
        assert revision >= at_least, f"a backup has revision {revision}, expected {at_least} or later"
        compare("keys of a backup", sorted(replay({}, records).values()), self.model.records_at(revision))
        compare("history of a backup", [r for r in records if r[2] > compacted], self.model.events(compacted + 1, revision))
        leases = [int.from_bytes(key, "big") for key, _ in buckets["lease"] if not key.startswith(RESERVED_LEASES)]
        compare("leases of a backup", leases, sorted(self.model.leases))

    def check_leases(self):
        compare("leases", sorted(int(lease["ID"]) for lease in self.call("lease/leases").get("leases", [])),
                sorted(self.model.leases))

    def defragment(self):
        """Returns when the engine has flushed and compacted."""
        def finished():
            try:
                with urllib.request.urlopen(self.member.client_url + "/metrics", timeout=TIMEOUT) as page:
                    return re.search(rb"^etcd_disk_backend_defrag_duration_seconds_count .*", page.read(), re.M)[0]
            except (urllib.error.URLError, ConnectionError, http.client.HTTPException) as error:
                raise Refused(error) from None

        before = finished()
        self.call("maintenance/defragment")
        wait_until("the end of a defragmentation", lambda: finished() != before, TIMEOUT, pause=0.02)

    def hash(self, revision):
        """(hash, compact revision)"""
        response = self.call("maintenance/hashkv", revision=revision)
        return response.get("hash", 0), int(response.get("compact_revision", 0))
