"""A program on etcd3gw, which OpenStack uses: Python over the JSON gateway."""
import os
import sys
import threading

sys.path.insert(0, os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
from lib import testing
from lib.cluster import Cluster
from lib.python_packages import install


def program(client):
    assert client.put("/app/name", "kvd") and client.get("/app/name") == [b"kvd"]
    assert client.create("/app/new", "1") and not client.create("/app/new", "2")
    assert client.replace("/app/new", "1", "2") and not client.replace("/app/new", "1", "3")
    values = [(value, metadata["key"]) for value, metadata in client.get_prefix("/app/", sort_order="descend")]
    assert values == [(b"2", b"/app/new"), (b"kvd", b"/app/name")], values
    lease = client.lease(ttl=60)
    client.put("/app/leased", "v", lease=lease)
    assert lease.keys() == [b"/app/leased"] and lease.refresh() == 60 and lease.ttl() in (59, 60)
    assert lease.revoke() and client.get("/app/leased") == []
    with client.lock("door", ttl=60) as lock:
        assert lock.is_acquired() and not client.lock("door").acquire()

    events, cancel = client.watch_prefix("/watch/")
    threading.Thread(target=lambda: (client.put("/watch/a", "1"), client.delete("/watch/a"))).start()
    assert next(events)["kv"]["value"] == b"1" and next(events)["type"] == "DELETE"
    cancel()
    assert client.delete_prefix("/app/") and len(client.members()) == 1 and client.status()["version"]


def main():
    args = testing.arguments(__doc__)
    sys.path.append(install(args, "etcd3gw==2.7.0"))
    import etcd3gw
    with Cluster(args.implementation, 1) as cluster:
        program(etcd3gw.client(host="127.0.0.1", port=cluster.members[0].client_port, timeout=30))
    testing.step("the program has ended")


if __name__ == "__main__":
    main()
