"""The commands of docs/tenants.md, on three members with authentication. One tenant runs away, and is named to the operator
and to nobody else. Another one moves. tenants_kubernetes.py has real API servers.

The same tenant on a small disk without a quota is refused before the others are."""
import json
import os
import subprocess
import sys

sys.path.insert(0, os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
from lib import http2, tenants, testing
from lib.bootstrap import Scratch, fetch
from lib.cluster import free_port, wait_until
from lib.stored_keys import protobuf_object

MIB = 1 << 20


def put(connection, key, value):
    """Whether it has succeeded."""
    return bool(connection.finish(connection.send("/etcdserverpb.KV/Put", http2.message((1, key), (2, value))))[0])


def run_away(host, size, turns):
    """Rewrites one key at all members in turn, beside another tenant. Returns how often that succeeds, and a refusal."""
    culprit = [http2.Connection(port, tls=host.tls("tenant-a")) for port in host.ports]
    writes = 0
    with http2.Connection(host.ports[0], tls=host.tls("tenant-b")) as other:
        for turn in range(turns):
            assert put(other, b"/tenant-b/state", os.urandom(8192)), "its history exceeds its limit too, but by little"
            writes += put(culprit[turn % len(culprit)], b"/tenant-a/state", os.urandom(size))
    again = f"head -c {size} /dev/urandom | {host.kvctl_of('tenant-a')} put /tenant-a/state"
    return writes, wait_until("a refusal", lambda: host.attempt(again).stderr, 60)


def names(host, metrics_url):
    # The store is 80 % full, which needs attention.
    said = host.follow("kvctl status", **{"kvctl status": "kvctl status || test $? = 1"})
    assert 'A limit refuses writes: the prefix "/tenant-a/" may take 1 MiB' in said and '"/tenant-b/"' not in said, said
    fill = {limit["prefix"]: limit["fill"] for limit in json.loads(host.run("kvctl limit list -w json"))["limits"]}
    assert fill["/tenant-a/"] > 0.95 and fill["/tenant-b/"] < 0.8, fill
    assert any('"msg":"a limit refuses writes","prefix":"/tenant-a/"' in member.log() for member in host.members)
    for page in (host.get("prometheus", "/metrics"), fetch(metrics_url + "/metrics")[2]):
        assert all(f'kvd_limit_history_bytes{{prefix="/{name}/",user=""}}' in page for name in ("tenant-a", "tenant-b")), page
    testing.step("the status, the list, the log and the metrics name the tenant")

    other = host.kvctl_of("tenant-b")
    member = json.loads(host.run("kvctl member list -w json"))["members"][0]["ID"]
    pages = [host.get("tenant-b", path) for path in ("/metrics", f"/ui/members/{member:x}/metrics", "/ui/recent.json")]
    outputs = [host.attempt(f"{other} {command}") for command in ("limit list", "status", "top --once", "usage")]
    assert "/tenant-b/" in pages[0] and "/tenant-b/" in outputs[0].stdout, outputs[0]
    assert not any("tenant-a" in text for text in pages + [done.stdout + done.stderr for done in outputs])
    testing.step("another tenant sees only its own limit")


def watches(host):
    watch = http2.message((1, http2.message((1, b"/tenant-a/"), (2, b"/tenant-a0"), (3, 1))))
    with http2.Connection(host.ports[1], window=0, tls=host.tls("tenant-a")) as stalled:
        stalled.send_data(stalled.begin("/etcdserverpb.Watch/Watch"), http2.framed(watch), flags=0)
        behind = wait_until("top has the watch", lambda: json.loads(host.run("kvctl top -w json"))["behind"], 30, 0.3)
        assert [(one["name"], one["key"]) for one in behind] == [("tenant-a at 127.0.0.1", "/tenant-a/")], behind
        assert "tenant-a at 127.0.0.1 is " in host.attempt("kvctl status").stdout
        assert 'kvd_limit_watches_behind{prefix="/tenant-a/",user=""} 1' in host.get("prometheus", "/metrics", member=1)
    testing.step("a client that does not read its watch is named")


def recover(host):
    with http2.Connection(host.ports[0], tls=host.tls("tenant-a")) as own:
        marked = protobuf_object("Pod", "shop", "web", annotations={"state": "x" * (MIB // 4)}, deleting=True)
        assert put(own, b"/tenant-a/state", marked)
    host.run(f"{host.kvctl_of('tenant-a')} del /tenant-a/state")
    host.compact()
    create = f"head -c 500000 /dev/zero | {host.kvctl_of('tenant-a')} put /tenant-a/new"
    wait_until("the tenant writes again", lambda: host.attempt(create).returncode == 0, 30, 0.2)
    testing.step("the tenant deletes, and writes after a compaction")


def move(args, old, scratch):
    own = old.kvctl_of("tenant-b")
    lease = old.run(f"{own} lease grant 600").split()[1]
    old.run(f"{own} put /tenant-b/masterleases/1 x --lease {lease}; {own} put /tenant-b/pods/early 1; {own} del /tenant-b/lease")
    with tenants.Host(args, old.page, f"{scratch}/other", 1) as new:
        tenants.move(old, new, "tenant-b", "1MiB", stop=lambda: old.run(f"{own} put /tenant-b/pods/last 2"))
        keys = new.run("kvctl get /tenant --prefix --keys-only").split()
        assert keys == ["/tenant-b/pods/early", "/tenant-b/pods/last", "/tenant-b/state"], keys
        assert new.run("kvctl get /tenant-b/pods/ --prefix --print-value-only").split() == ["1", "2"]
        assert new.run("kvctl get /tenant-b/state --hex") == old.run("kvctl get /tenant-b/state --hex")
        copy = old.script("$ kvctl snapshot save", "tenant-b", **{tenants.NEW_CLUSTER: new.urls[0]})
        for typo, code, error in (("/tenant-b/x/", 1, "there is nothing"), ("/tenant-/", 1, "denied"),
                                  ("/tenant-b", 128, "ends with a slash")):
            done = old.attempt(copy.replace("--prefix /tenant-b/", f"--prefix {typo}"))
            assert done.returncode == code and error in done.stderr, done
        old.shows("$ kvctl tenant remove", "tenant-b", answer="yes")
        assert "tenant-b" not in old.run("kvctl limit list; kvctl role list; kvctl get / --prefix --keys-only")
        assert "of a removed tenant" in old.attempt(old.script("$ kvctl tenant add", "tenant-b")).stderr
        old.run(old.page.take("kvctl user delete", fill={"tenant-a": "tenant-b"}))
        assert "tenant-b" not in old.run("kvctl user list")
    testing.step("a tenant moves")


def back_in_time(args, page, directory):
    archive = f"{directory}/archive"
    os.makedirs(archive)
    with tenants.Host(args, page, directory, 1, f"--backup-to=file://{archive}", "--backup-sync-interval=1s") as host:
        host.shows("$ kvctl tenant add")
        host.shows("$ kvctl tenant list")
        own, listing = host.kvctl_of("tenant-a"), "kvctl get /tenant-a/ --prefix"
        host.run(f"{own} put /tenant-a/namespaces/shop 1; {own} put /tenant-a/secrets/shop/db 2")
        archived = f"kvctl history /tenant-a/ --prefix --from {archive}"  # waits until the archive has the last write
        wait_until("a base", lambda: host.attempt(archived).returncode == 0, 60, 0.2)
        before, now = host.run(listing), host.run("date -u +%FT%T.%3NZ").strip()
        host.run(f"kvctl put /other key; {archived}; {own} del /tenant-a/ --prefix")
        host.run(f"{own} put /tenant-a/clusterrolebindings/intruder 3")
        host.shows("$ kvctl undo", answer="yes", **{"2026-12-17T04:00Z": now, "/mnt/backup/kvd": archive})
        assert host.run(listing) == before
    testing.step("a tenant is added, and put back in time")


def other_limits(host):
    host.follow("kvctl limit set")
    assert json.loads(host.run("kvctl tenant list -w json"))["tenants"][0]["maxBytes"] == 2 << 30
    assert host.follow("$ kvctl limit set") == "OK\nOK\n"
    limits = json.loads(host.run("kvctl limit list -w json"))["limits"]
    assert {limit.get("prefix") or limit["user"] for limit in limits if limit["writesPerSecond"] == 500} == {"/team1/", "alice"}
    testing.step("any prefix and any user can have a limit")


def small_disk(args, page, directory):
    os.mkdir(directory)
    subprocess.run(["mount", "-t", "tmpfs", "-o", "size=800m", "none", directory], check=True)
    try:
        with tenants.Host(args, page, directory, 1) as host:
            for tenant in ("tenant-a", "tenant-b"):
                host.add(tenant, "2MiB")
            writes, refusal = run_away(host, MIB, 600)
            assert "of history" in refusal and writes > 100, (writes, refusal)
            host.run(f"head -c 500000 /dev/urandom | {host.kvctl_of('tenant-b')} put /tenant-b/new")
            assert "disk is nearly full" not in host.members[0].log()
            testing.step(f"without a quota, the tenant is refused after {writes} MiB on a disk of 800 MiB")
    finally:
        subprocess.run(["umount", directory], check=True)


def main():
    args = testing.arguments(__doc__)
    testing.enter_own_network()
    page, metrics_url = tenants.page(), f"http://127.0.0.1:{free_port()}"
    with Scratch() as scratch:
        host = tenants.Host(args, page, f"{scratch}/first", 3, f"--quota-backend-bytes={64 * MIB}")
        plain = host.command
        host.command = lambda n: plain(n) + ([f"--listen-metrics-urls={metrics_url}"] if n == 0 else [])
        with host:
            for tenant in ("tenant-a", "tenant-b"):
                host.add(tenant, "1MiB")
            writes, refusal = run_away(host, MIB // 4, 300)
            assert 'the prefix "/tenant-a/" may take 1 MiB' in refusal and writes > 150, (writes, refusal)
            names(host, metrics_url)
            watches(host)
            recover(host)
            move(args, host, scratch)
            other_limits(host)
        back_in_time(args, page, f"{scratch}/archived")
        small_disk(args, page, f"{scratch}/small")
    page.names_only("kvctl status", "kvctl top", "kvctl limit set")
    page.finish()


if __name__ == "__main__":
    main()
