"""Three real API servers with their controller managers share three members, as `kvctl tenant add` sets them up. A client of the
first writes at three times its tenant's rate. Then somebody adds a binding there and deletes a namespace, and the tenant is
put back in time. No controller manager may lose its election, and the other tenants must fail no request."""
import concurrent.futures
import contextlib
import datetime
import json
import os
import sys
import time

sys.path.insert(0, os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
from lib import conda, tenants, testing
from lib.bootstrap import Process, Scratch
from lib.cluster import wait_until
from load.tenants_kubernetes import HOSTS, Api, Bystander, config_map, start_plane

RATE, WRITERS = 20, 30
CONTROLLERS = ("namespace-controller,garbage-collector-controller,deployment-controller,replicaset-controller,"
               "serviceaccount-controller,root-ca-certificate-publisher-controller")
KINDS = "namespaces,clusterrolebindings,configmaps,secrets,serviceaccounts,services,deployments,replicasets,pods"


def election(plane):
    """Who leads, and since when."""
    return plane.kubectl("-n", "kube-system", "get", "lease", "kube-controller-manager", "-o",
                         "jsonpath={.spec.holderIdentity}{.spec.acquireTime}", check=False)


def objects(plane):
    """All but their resource versions, which an undo makes anew, and the time at which a controller has last seen them."""
    found = {}
    for one in json.loads(plane.kubectl("get", KINDS, "-A", "-o", "json"))["items"]:
        del one["metadata"]["resourceVersion"]
        for condition in one.get("status", {}).get("conditions", []):
            condition.pop("lastUpdateTime", None)
        found[one["kind"], one["metadata"].get("namespace"), one["metadata"]["name"]] = one
    return found


def pods(plane):
    return len(plane.kubectl("-n", "shop", "get", "pods", "-o", "name").split())


@contextlib.contextmanager
def unnoticed(planes, what):
    others = [Bystander(planes[name]) for name in ("tenant-b", "tenant-c")]
    for other in others:
        other.start()
    yield
    for other in others:
        other.stopped.set()
        other.join(100)
    results = sorted(others[0].results + others[1].results)
    errors = [error for _, error in results if error]
    testing.step(f"{what}: the others fail {len(errors)} of {len(results)} requests, "
                 f"with a p99 of {results[len(results) * 99 // 100][0] * 1000:.0f} ms")
    assert len(results) > 20 and not errors, errors[:3]


def overrun(plane, seconds):
    """Each writer waits for its response, so together they ask for three times the rate only while nothing slows them."""
    def write(number):
        api, name, path, errors = Api(plane), f"busy-{number}", "/api/v1/namespaces/default/configmaps", []
        errors.append(api.ask("POST", path, config_map(name, 100)))
        while (begun := time.monotonic()) < end:
            errors.append(api.ask("PUT", f"{path}/{name}", config_map(name, 100)))
            time.sleep(max(0, begun + WRITERS / (3 * RATE) - time.monotonic()))
        return errors

    end = time.monotonic() + seconds
    with concurrent.futures.ThreadPoolExecutor(WRITERS) as pool:
        errors = [error for own in pool.map(write, range(WRITERS)) for error in own]
    passed = errors.count("")
    testing.step(f"the busy client has made {passed} writes in {seconds} s, and {len(errors) - passed} have failed")
    assert RATE * seconds / 2 < passed <= RATE * (seconds + 2) + WRITERS, "the load or the limit has not worked"


def back_in_time(host, plane, archive):
    for line in ("create namespace shop", "-n shop create secret generic db --from-literal=password=hunter2",
                 "-n shop create service clusterip web --tcp=80", "-n shop create deployment web --image=app:1 --replicas=3"):
        plane.kubectl(*line.split())
    wait_until("the deployment has its pods", lambda: pods(plane) == 3, 120, 1)
    time.sleep(5)  # for the controllers' last changes of a status
    before, then = objects(plane), datetime.datetime.now(datetime.UTC).isoformat(timespec="milliseconds")
    time.sleep(3)  # the archive knows the time of a write to about a second
    for line in ("create clusterrolebinding intruder --clusterrole=cluster-admin --user=intruder", "create namespace later",
                 "-n later create deployment miner --image=app:1", "label configmap busy-0 changed=yes",
                 "delete namespace shop --wait=false"):
        plane.kubectl(*line.split())
    wait_until("the namespace has gone", lambda: not plane.kubectl("get", "namespace", "shop", check=False), 180, 1)
    undo = host.script("$ kvctl undo", **{"2026-12-17T04:00Z": then, "/mnt/backup/kvd": archive})
    begun = time.monotonic()
    said = host.run(f"{undo} --yes 2>&1")
    testing.step(f"the undo has taken {time.monotonic() - begun:.1f} s:\n{said}")
    after = objects(plane)
    differing = [(before.get(key), after.get(key)) for key in before | after if before.get(key) != after.get(key)]
    assert not differing, differing
    assert plane.kubectl("auth", "can-i", "delete", "nodes", "--as=intruder", check=False).startswith("no")
    plane.kubectl("-n", "shop", "scale", "deployment", "web", "--replicas=5")
    wait_until("the controller manager makes pods", lambda: pods(plane) == 5, 120, 1)
    testing.step(f"{len(after)} objects equal those of that time, and the controller manager works on")


def main():
    args = testing.arguments(__doc__, seconds=300)
    programs = conda.kubernetes(args.work_dir)
    testing.enter_own_network(*HOSTS.values())
    with Scratch() as scratch, Scratch() as archive, contextlib.ExitStack() as stack:
        host = stack.enter_context(tenants.Host(args, tenants.page(), f"{scratch}/store", 3, f"--backup-to=file://{archive}",
                                                "--backup-sync-interval=1s"))
        planes, managers = {}, {}
        stack.callback(lambda: [plane.stop() for plane in planes.values()])
        for name in HOSTS:
            planes[name] = start_plane(scratch, programs, name, host.add(name))
            managers[name] = stack.enter_context(Process(scratch, f"{name}-controllers", [
                f"{programs}/kube-controller-manager", f"--kubeconfig={planes[name].context}", "--secure-port=0",
                f"--controllers={CONTROLLERS}"]))
        leaders = {name: wait_until("a leader", lambda plane=plane: election(plane), 120, 1) for name, plane in planes.items()}

        def check_elections():
            for name, manager in managers.items():
                assert manager.process.poll() is None and election(planes[name]) == leaders[name], manager.log()[-2000:]
            testing.step("each controller manager still leads")

        host.run(f"kvctl tenant add tenant-a --writes-per-second={RATE} --output {host.pki}")
        with unnoticed(planes, "a client at three times its rate"):
            overrun(planes["tenant-a"], args.seconds)
        check_elections()
        with unnoticed(planes, "a tenant goes back in time"):
            back_in_time(host, planes["tenant-a"], archive)
        check_elections()


if __name__ == "__main__":
    main()
