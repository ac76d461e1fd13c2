"""What the clients of each member get, and what each judge of health says."""
import concurrent.futures
import contextlib
import dataclasses
import http.client
import json
import os

import yaml
from lib import calls, releases

TIMEOUT = 10  # seconds; more than the timeout of a request
KEY = calls.b64("drill/key")
FAILURES = (OSError, ValueError, KeyError, http.client.HTTPException)
STATE_OF_ALERT = {"KvdClusterDown": "down", "KvdMajorityLost": "down", "KvdProblem": "needsAttention"}


def shipped_rules():
    with open(os.path.join(releases.ROOT, "deploy", "monitoring", "kvd-alerts.yml")) as file:
        rules = yaml.safe_load(file)["groups"][0]["rules"]
    return [(rule["alert"], rule["expr"]) for rule in rules if rule["alert"] in STATE_OF_ALERT]


@contextlib.contextmanager
def response_of(member, method, path, body=None):
    with contextlib.closing(http.client.HTTPConnection(member.endpoint, timeout=TIMEOUT)) as connection:
        connection.request(method, path, body and json.dumps(body))
        yield connection.getresponse()


def messages(member, path, body, count=1):
    """The first messages of the response; fewer after a failure."""
    found = []
    with contextlib.suppress(*FAILURES), response_of(member, "POST", "/v3/" + path, body) as response:
        while response.status == 200 and len(found) < count:
            found.append(json.loads(response.readline()))
    return found


def is_ready(member):
    with contextlib.suppress(*FAILURES), response_of(member, "GET", "/readyz") as response:
        return response.status == 200
    return False


@dataclasses.dataclass
class Observation:
    failed: dict  # by member: the kinds of calls that have failed
    ready: dict  # by member
    states: dict  # by judge
    status: dict  # of kvctl

    def __str__(self):
        members = ", ".join(f"{member.name} {'ready' if self.ready[member] else 'not ready'} and fails {sorted(failed)}"
                            for member, failed in self.failed.items())
        codes = sorted({problem["code"] for problem in self.status["problems"]})
        return f"{members}; {self.states}; spare {self.status['spareVoters']}; {codes}"


class Witness:
    """The clients of the members in `readers` only read and watch."""

    def __init__(self, stage, prometheus, readers):
        self.cluster, self.prometheus, self.readers = stage.cluster, prometheus, readers
        member = self.cluster.members[1]
        self.lease = stage.ask(member, "lease/grant", TTL=3600)["ID"]
        self.revision = int(stage.ask(member, "kv/put", key=KEY)["header"]["revision"])

    def write(self, member):
        for response in messages(member, "kv/put", {"key": KEY}):
            self.revision = max(self.revision, int(response["header"]["revision"]))
            return True
        return False

    def read(self, member):
        return bool(messages(member, "kv/range", {"key": KEY}))

    def watch(self, member):
        found = messages(member, "watch", {"create_request": {"key": KEY, "start_revision": self.revision}}, 2)
        return any(message.get("result", {}).get("events") for message in found)

    def renew(self, member):
        return any("TTL" in message.get("result", {}) for message in messages(member, "lease/keepalive", {"ID": self.lease}))

    def status(self):
        endpoints = ",".join(member.endpoint for member in self.cluster.members)
        return json.loads(self.cluster.kvctl("status", "-w", "json", "--endpoints", endpoints, "--command-timeout=10s",
                                             check=False, timeout=180).stdout)

    def page(self, member):
        """What the page of this member shows; operations/ui.py tests the browser."""
        for response in messages(member, "kvd/problems", {"with_verdict": True}):
            return response["verdict"]["state"]
        return "down"

    def observe(self):
        members = self.cluster.members
        with concurrent.futures.ThreadPoolExecutor(32) as pool:
            tried = {member: {call.__name__: pool.submit(call, member)
                              for call in (self.read, self.watch, *(() if member in self.readers else (self.write, self.renew)))}
                     for member in members}
            ready = {member: pool.submit(is_ready, member) for member in members}
            pages = {member: pool.submit(self.page, member) for member in members}
            status = self.status()
        failed = {member: {name for name, call in tried[member].items() if not call.result()} for member in members}
        # The page of a member that is cut off asks one that serves.
        serving = [member for member in members if not failed[member]] or members
        states = {"status": status["state"].replace("unknown", "down"),
                  **{f"page of {member.name}": pages[member].result() for member in serving},
                  "alerts": min((STATE_OF_ALERT[name] for name in self.prometheus.firing()), default="healthy")}
        return Observation(failed, {member: probe.result() for member, probe in ready.items()}, states, status)
