"""deploy/helm/kvd without a cluster: `helm lint`, what `helm template` makes of the values, the values that it refuses, and
whether deploy/kubernetes/statefulset.yaml is up to date."""
import json
import os
import pathlib
import shutil
import socket
import subprocess
import sys

import yaml

sys.path.insert(0, os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
from lib import conda, testing
from lib.bootstrap import Scratch
from lib.deployment import DEPLOY
from lib.helm import restore_recipe
from lib.releases import ROOT

CHART = os.path.join(DEPLOY, "helm", "kvd")
PRESET = os.path.join(CHART, "bitnami-values.yaml")
# The kinds of values that the charts of APISIX, Milvus and Mayastor pass to their dependency etcd, also for their own use.
PARENTS = {
    "apisix": {"prefix": "/apisix", "timeout": 30, "service": {"port": 2379}, "containerSecurityContext": {"enabled": False},
               "auth": {"rbac": {"create": False, "rootPassword": ""}, "tls": {"enabled": False}},
               "autoCompactionMode": "periodic", "autoCompactionRetention": "1h"},
    "milvus": {"name": "etcd", "pdb": {"create": False}, "service": {"port": 2379, "peerPort": 2380},
               "auth": {"rbac": {"enabled": False, "create": False}, "token": {"enabled": False}},
               "persistence": {"storageClass": None, "accessMode": "ReadWriteOnce", "size": "10Gi"},
               "readinessProbe": {"periodSeconds": 20}, "extraEnvVars": [{"name": "ETCD_HEARTBEAT_INTERVAL", "value": "500"}]},
    "mayastor": {"externalUrl": "", "localpvScConfig": {"enabled": True}, "client": {}, "peer": {}, "debug": False,
                 "podLabels": {"app": "etcd"}, "persistence": {"storageClass": "local", "reclaimPolicy": "Delete"},
                 "removeMemberOnContainerTermination": False, "autoCompactionRetention": 1000000, "podAntiAffinityPreset": "hard",
                 "auth": {"rbac": {"create": False, "enabled": False, "allowNoneAuthentication": True}},
                 "volumePermissions": {"enabled": True, "image": {"repository": "tools", "tag": "4.1.0"}},
                 "service": {"port": 2379, "nodePorts": {"clientPort": 31379, "peerPort": ""}}},
}
# Values, and a part of the message for each problem in them.
REFUSED = [
    ({"replicas": 3, "replicaCount": -1, "logLevel": "loud", "backup": {"retention": "7", "url": "/mnt"}},
     ["replicas", "replicaCount", "logLevel", "retention", "url"]),
    ({"image": {"repository": "bitnamilegacy/etcd", "tag": "3.6.4-debian-12-r3"}, "command": ["sh"], "configuration": "a: b",
      "diagnosticMode": {"enabled": True}, "disasterRecovery": {"enabled": True}, "defrag": {"enabled": True},
      "resourcesPreset": "micro", "podManagementPolicy": "OrderedReady", "automountServiceAccountToken": False,
      "lifecycleHooks": {"preStop": {"sleep": {"seconds": 1}}}, "service": {"nodePorts": {"peer": 32380}},
      "metrics": {"podMonitor": {"scheme": "https"}}, "auth": {"rbac": {"allowNoneAuthentication": False}}},
     ["is an image of etcd", "image.tag:", "command, args:", "configuration,", "diagnosticMode", "disasterRecovery", "defrag",
      "resourcesPreset", "podManagementPolicy", "automountServiceAccountToken", "preStop", "nodePorts", "podMonitor.scheme",
      "allowNoneAuthentication"]),
    ({"extraEnvVars": [{"name": "ETCD_INITIAL_CLUSTER_STATE", "value": "new"}, {"name": "ETCD_CFG_X", "value": "1"}],
      "extraArgs": ["--force-new-cluster", "--log-level=debug"], "fullnameOverride": "x" * 53, "containerPorts": {"peer": 2379},
      "auth": {"rbac": {"create": True, "enabled": False}, "peer": {"useAutoTLS": True, "existingSecret": "s"},
               "client": {"certManager": {"enabled": True}}, "token": {"type": "jwt", "signMethod": "ES256"}},
      "backup": {"enabled": True}, "startFromSnapshot": {"enabled": True}, "startupProbe": {"enabled": False},
      "startFromArchive": {"enabled": True, "url": "s3://b", "toTime": "2026-01-01T00:00Z", "toRevision": 5},
      "volumePermissions": {"enabled": True}, "replicaCount": 2, "persistence": {"enabled": False},
      "metrics": {"podMonitor": {"enabled": True}, "serviceMonitor": {"enabled": True}}},
     ["ETCD_INITIAL_CLUSTER_STATE decides", "read ETCD_CFG_X", "--force-new-cluster decides", "sets ETCD_LOG_LEVEL",
      "52 characters", "must differ", "auth.rbac.enabled is false", "set only one of useAutoTLS", "authenticate nobody",
      "need secureTransport", "issuerRef.name", "only RSA keys", "backup: set either", "startFromSnapshot: set",
      "startupProbe:", "Enable only one of", "toTime and toRevision", "has chown", "two members", "twice"]),
    ({"fullnameOverride": "shop.eu", "replicaCount": 0, "client": {"secureTransport": True}, "auth": {"rbac": {"create": True}},
      "persistentVolumeClaimRetentionPolicy": {"enabled": True, "whenScaled": "Delete"},
      "preferLastPodAsLeader": True, "extraArgs": ["--leader-priority=1", "--join-user=second"],
      "extraEnvVars": [{"name": "ETCDCTL_ENDPOINTS", "value": "shop:2379"}, {"name": "ETCDCTL_USER", "value": "app"}]},
     ["is no host name", "would delete all data", "would have no TLS", "sets ETCDCTL_ENDPOINTS", "sets ETCDCTL_USER",
      "a leader priority too", "--join-user=second decides"]),
]


def run(*command):
    return subprocess.run(command, capture_output=True, text=True, timeout=120, check=False)


def template(scratch, values, *flags, chart=CHART):
    with open(f"{scratch}/values.json", "w", encoding="utf-8") as file:
        json.dump(values, file)
    return run("helm", "template", "shop", chart, "--namespace=prod", *flags, "--values", file.name)


def render(scratch, values, *flags, chart=CHART):
    """The objects by (kind, name)."""
    done = template(scratch, values, *flags, chart=chart)
    assert done.returncode == 0, done.stderr
    return {(item["kind"], item["metadata"]["name"]): item for item in yaml.load_all(done.stdout, yaml.CSafeLoader) if item}


def variables(stateful_set):
    listed = stateful_set["spec"]["template"]["spec"]["containers"][0]["env"]
    found = {variable["name"]: variable.get("value") for variable in listed}
    assert len(found) == len(listed), listed
    return found


def check_files(kvd):
    linted = run("helm", "lint", "--strict", CHART)
    assert linted.returncode == 0, linted.stdout
    with open(f"{CHART}/Chart.yaml", encoding="utf-8") as file:
        chart = yaml.safe_load(file)
    assert chart["version"] == chart["appVersion"] and chart["appVersion"] in run(kvd, "--version").stdout, chart
    made = run(os.path.join(ROOT, "scripts", "statefulset-manifest.sh"))
    assert made.returncode == 0, made.stderr
    with open(f"{DEPLOY}/kubernetes/statefulset.yaml", encoding="utf-8") as file:
        assert file.read() == made.stdout, "run scripts/statefulset-manifest.sh > deploy/kubernetes/statefulset.yaml"
    testing.step("the chart passes lint, has kvd's version, and statefulset.yaml is up to date")


def check_refusals(scratch):
    for values, problems in REFUSED:
        done = template(scratch, values)
        missing = [problem for problem in problems if problem not in done.stderr]
        assert done.returncode != 0 and not missing, (missing, done.stderr)
    testing.step("each value that cannot be honoured is named")


def check_targets(scratch):
    def archive(**backup):
        objects = render(scratch, {"backup": backup})
        url = variables(objects["StatefulSet", "shop-kvd"]).get("ETCD_BACKUP_TO")
        assert (("CronJob", "shop-kvd-verify") in objects) == (url is not None)
        return url

    assert [archive(url="s3://b/p"), archive(existingClaim="saved")] == ["s3://b/p", "file:///mnt/backup"]
    assert archive() is None and archive(url="s3://b/p", enabled=False) is None
    assert "backup: set either" in template(scratch, {"backup": {"url": "s3://b/p", "existingClaim": "saved"}}).stderr
    for name in ("startFromArchive", "startFromSnapshot"):
        assert f"Set {name}.enabled" in template(scratch, {name: {"existingClaim": "saved"}}).stderr
        render(scratch, {name: {"existingClaim": "saved", "enabled": False}})
    both = {"backup": {"existingClaim": "saved"}, "startFromArchive": {"enabled": True, "existingClaim": "saved"}}
    volumes = render(scratch, both)["StatefulSet", "shop-kvd"]["spec"]["template"]["spec"]["volumes"]
    assert sum("persistentVolumeClaim" in volume for volume in volumes) == 1, volumes
    testing.step("a target turns the archive on, and no source of a restore is ignored")


def check_publishing(scratch):
    for service in ({"type": "LoadBalancer"}, {"type": "NodePort"}, {"externalIPs": ["192.0.2.1"]}):
        for auth in ({}, {"client": {"secureTransport": True}}, {"rbac": {"create": False, "rootPassword": "unused"}}):
            done = template(scratch, {"service": service, "auth": auth})
            assert "allowNoneAuthentication to true" in done.stderr, (service, auth)
    for auth in ({"rbac": {"rootPassword": "given"}}, {"rbac": {"allowNoneAuthentication": True}},
                 {"client": {"secureTransport": True, "enableAuthentication": True}},
                 {"client": {"secureTransport": True, "existingSecret": "own", "caFilename": "ca.pem"}}):
        render(scratch, {"service": {"type": "LoadBalancer"}, "auth": auth})
    render(scratch, {"service": {"type": "LoadBalancer", "enabled": False}})
    testing.step("the Service publishes no members without a login")


def overlay(below, above):
    return {**below, **{key: overlay(below.get(key, {}), value) if isinstance(value, dict) else value
                        for key, value in above.items()}}


def check_parents(scratch):
    parent = f"{scratch}/parent"
    shutil.copytree(CHART, f"{parent}/charts/kvd", symlinks=True)
    with open(f"{parent}/Chart.yaml", "w", encoding="utf-8") as file:
        json.dump({"apiVersion": "v2", "name": "parent", "version": "1.0.0",
                   "dependencies": [{"name": "kvd", "alias": "etcd", "version": "*", "condition": "etcd.enabled"}]}, file)
    with open(PRESET, encoding="utf-8") as file:
        preset = {**yaml.safe_load(file), "enabled": True, "replicaCount": 3}
    sets = {}
    for name, values in PARENTS.items():
        objects = render(scratch, {"etcd": overlay(preset, values), "global": {"other": 1}}, chart=parent)
        sets[name] = objects["StatefulSet", "shop-etcd"]
        found = variables(sets[name])
        assert found["ETCD_INITIAL_ADVERTISE_PEER_URLS"] == "http://$(MY_POD_NAME).shop-etcd-headless.prod.svc.cluster.local:2380"
        assert found["ETCD_DATA_DIR"] == "/bitnami/etcd/data" and "ETCDCTL_PASSWORD" not in found
        assert objects["Service", "shop-etcd"]["spec"]["ports"] == [{"name": "client", "port": 2379, "targetPort": "client"}]
        assert sets[name]["spec"]["template"]["spec"]["securityContext"]["runAsUser"] == 1001
    assert variables(sets["milvus"])["ETCD_HEARTBEAT_INTERVAL"] == "500" and "ETCD_AUTH_TOKEN" not in variables(sets["milvus"])
    assert sets["milvus"]["spec"]["volumeClaimTemplates"] == [{"metadata": {"name": "data"}, "spec": {
        "accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "10Gi"}}}}]
    pod = sets["mayastor"]["spec"]["template"]
    assert variables(sets["mayastor"])["ETCD_AUTO_COMPACTION_RETENTION"] == "1000000"
    assert pod["metadata"]["labels"]["app"] == "etcd"
    assert list(pod["spec"]["affinity"]["podAntiAffinity"]) == ["requiredDuringSchedulingIgnoredDuringExecution"]
    assert pod["spec"]["initContainers"][0]["command"] == ["chown", "-R", "1001:1001", "/bitnami/etcd"]
    testing.step("as the dependency etcd, the chart takes the values of APISIX, Milvus and Mayastor")


def check_monitoring(scratch, objects):
    jobs = [objects["ServiceMonitor", name]["spec"]["endpoints"][0]["relabelings"][0]["replacement"]
            for name in ("shop-kvd", "shop-kvd-replica")]
    assert jobs == ["prod/shop-kvd", "prod/shop-kvd-replica"]
    spec = objects["PrometheusRule", "shop-kvd"]["spec"]
    with open(f"{scratch}/rules.json", "w", encoding="utf-8") as file:
        json.dump(spec, file)
    checked = run("promtool", "check", "rules", file.name)
    assert checked.returncode == 0, checked.stdout + checked.stderr
    rules = {rule["alert"]: rule["expr"] for group in spec["groups"] for rule in group["rules"]}
    assert rules.pop("Own") == 'up{namespace="prod"} == 0'
    assert all('job=~"prod/shop-kvd' in expression for expression in rules.values()), rules
    assert jobs[1] in rules["KvdMemberDown"] and jobs[1] not in rules["KvdMajorityLost"]
    replica_only = {"interval": "1m", "input_series": [{"series": f'up{{job="{job}"}}', "values": values}
                                                       for job, values in zip(jobs, ("1+0x10 stale", "1+0x30"), strict=True)]}
    replica_only["promql_expr_test"] = [
        {"expr": f'count(ALERTS{{alertname="KvdNoMembers",alertstate="firing",job="{jobs[0]}"}}) or vector(0)', "eval_time": time,
         "exp_samples": [{"labels": "{}", "value": firing}]} for time, firing in (("15m", 0), ("25m", 1))]
    pathlib.Path(scratch, "test.json").write_text(json.dumps({"rule_files": [file.name], "tests": [replica_only]}))
    tested = run("promtool", "test", "rules", f"{scratch}/test.json")
    assert tested.returncode == 0, tested.stdout + tested.stderr
    assert json.loads(objects["ConfigMap", "shop-kvd-dashboard"]["data"]["kvd.json"])["panels"]


def check_options(scratch):
    own_rule = {"alert": "Own", "expr": 'up{namespace="{{ .Release.Namespace }}"} == 0'}
    objects = render(scratch, {
        "readReplicas": {"replicaCount": 2, "nodeSelector": {"zone": "b"}}, "nodeSelector": {"zone": "a"},
        "selectorLabels": {"app.kubernetes.io/name": "kvd", "app.kubernetes.io/instance": "shop"},
        "backup": {"enabled": True, "url": "s3://b/p?endpoint=http://s3:9000&region=r", "existingSecret": "aws"},
        "extraEnvVars": [{"name": "ETCD_LOG_LEVEL", "value": "warn"}], "pdb": {"minAvailable": "51%"},
        "networkPolicy": {"allowExternal": False},
        "metrics": {"serviceMonitor": {"enabled": True}, "dashboard": {"enabled": True},
                    "prometheusRule": {"enabled": True, "rules": [own_rule]}}}, "--api-versions=security.openshift.io/v1")
    voters, replicas = (objects["StatefulSet", name] for name in ("shop-kvd", "shop-kvd-replica"))
    job = objects["CronJob", "shop-kvd-verify"]["spec"]["jobTemplate"]["spec"]["template"]
    for other in (replicas["spec"]["template"], job):
        assert not voters["spec"]["selector"]["matchLabels"].items() <= other["metadata"]["labels"].items()
    assert [item["spec"]["template"]["spec"]["nodeSelector"]["zone"] for item in (voters, replicas)] == ["a", "b"]
    assert variables(voters)["ETCD_LOG_LEVEL"] == "warn" and "ETCD_BACKUP_TO" not in variables(replicas)
    assert f"--from={variables(voters)['ETCD_BACKUP_TO']}" in job["spec"]["containers"][0]["command"]
    assert job["spec"]["containers"][0]["envFrom"] == [{"secretRef": {"name": "aws"}}]
    assert "runAsUser" not in voters["spec"]["template"]["spec"]["securityContext"]
    assert objects["PodDisruptionBudget", "shop-kvd"]["spec"].keys() == {"minAvailable", "selector"}
    rules = objects["NetworkPolicy", "shop-kvd"]["spec"]["ingress"]
    assert [rule["ports"] for rule in rules if "from" not in rule] == [[{"port": 2381}]]
    check_monitoring(scratch, objects)
    testing.step("replicas, an object store, OpenShift, the network policy, the alerts and the dashboard")


def check_without_cluster(scratch):
    values = {"auth": {"rbac": {"create": True}, "token": {"type": "jwt"}, "client": {"secureTransport": True}}}
    first, second = render(scratch, values), render(scratch, values)
    changed = [name for name in first if first[name] != second[name]]
    assert len(changed) == 6 and all(first[name].get("immutable") for name in changed), changed
    assert "immutable" not in render(scratch, {"auth": {"rbac": {"rootPassword": "given"}}})["Secret", "shop-kvd"]
    assert first["Secret", "shop-kvd-client-ca"]["metadata"]["annotations"] == {"helm.sh/resource-policy": "keep"}
    assert "would replace that of Bitnami's release" in template(scratch, {}, "--values", PRESET).stderr
    render(scratch, {"auth": {"rbac": {"rootPassword": "given"}}}, "--values", PRESET)
    for own in ([], [{"name": "data", "mountPath": "/tmp"}]):
        pod = render(scratch, {"extraVolumeMounts": own})["StatefulSet", "shop-kvd"]["spec"]["template"]["spec"]
        assert [mount["mountPath"] for mount in pod["containers"][0]["volumeMounts"]].count("/tmp") == 1
    testing.step("what differs between two renderings cannot replace the first one's")


def check_variables(scratch):
    objects = render(scratch, {
        "readReplicas": {"replicaCount": 1}, "extraEnvVars": [{"name": "KVD_LOG_LEVEL", "value": "warn"}],
        "auth": {"rbac": {"existingSecret": "2026", "existingSecretPasswordKey": "1"}}})
    replicas = objects["StatefulSet", "shop-kvd-replica"]
    assert variables(replicas)["ETCDCTL_ENDPOINTS"] == "http://127.0.0.1:2379" and "ETCD_LOG_LEVEL" not in variables(replicas)
    for name in ("ETCDCTL_PASSWORD", "ETCD_JOIN_PASSWORD"):
        password = {"name": name, "valueFrom": {"secretKeyRef": {"name": "2026", "key": "1"}}}
        assert password in replicas["spec"]["template"]["spec"]["containers"][0]["env"]
    testing.step("the hook's endpoint is the pod's own, a KVD_ variable replaces the chart's, and names stay strings")


def check_leader_priority(scratch):
    values = {"preferLastPodAsLeader": True, "readReplicas": {"replicaCount": 1}, "extraArgs": ["--leader-priority-delay=1m"]}
    objects = render(scratch, values, "--kube-version=1.28.0-eks")
    number = {"fieldRef": {"fieldPath": "metadata.labels['apps.kubernetes.io/pod-index']"}}
    voter = objects["StatefulSet", "shop-kvd"]["spec"]["template"]["spec"]["containers"][0]
    assert {"name": "ETCD_LEADER_PRIORITY", "valueFrom": number} in voter["env"]
    assert "ETCD_LEADER_PRIORITY" not in variables(objects["StatefulSet", "shop-kvd-replica"])
    assert "since Kubernetes 1.28" in template(scratch, values, "--kube-version=1.27.9").stderr
    testing.step("the number of a voter's pod is its leader priority")


def check_rollout_pause(scratch):
    def pauses(version, name="shop-kvd", **values):
        spec = render(scratch, values, f"--kube-version={version}")["StatefulSet", name]["spec"]
        return spec.get("minReadySeconds"), spec["template"]["spec"]["containers"][0]["readinessProbe"].get("initialDelaySeconds")

    assert pauses("1.34.0-eks") == (35, None)
    assert pauses("1.33.4") == (35, 35)
    assert pauses("1.33.4", readinessProbe={"initialDelaySeconds": 60}) == (35, 60)
    assert pauses("1.33.4", replicaCount=1) == pauses("1.33.4", minReadySeconds=0) == (None, None)
    assert pauses("1.33.4", "shop-kvd-replica", readReplicas={"replicaCount": 2}) == (None, None)
    testing.step("a rollout waits after each voter, also where Kubernetes ignores minReadySeconds")


def check_restore_recipe(scratch):
    os.symlink(DEPLOY, f"{scratch}/deploy")
    values = pathlib.Path(f"{scratch}/values.yaml")
    values.write_text("replicaCount: 5\n")
    with socket.socket() as closed:
        closed.bind(("127.0.0.1", 0))
        shell = f"cd {scratch}; export KUBECONFIG=none HELM_KUBEAPISERVER=http://127.0.0.1:{closed.getsockname()[1]}; set -x\n"

        def trace_of_failed(commands):
            done = run("bash", "-c", shell + commands)
            assert done.returncode != 0, done
            return done.stderr

        assert "helm get values" in trace_of_failed(restore_recipe("", "helm get values"))
        assert values.read_text() == "replicaCount: 5\n"
        for time in ("2027-01-02T7:50", "2027-13-02T07:50Z", "yesterday"):
            assert "helm uninstall" not in trace_of_failed(restore_recipe(time)), time
        for time in ("", "2027-01-02T07:50Z", "2027-01-02T07:50:30.5+01:00"):
            trace = trace_of_failed(restore_recipe(time))
            assert "helm uninstall" in trace and "kubectl" not in trace, trace
    testing.step("the restore recipe keeps the saved values, and deletes nothing after an error")


def main():
    args = testing.arguments(__doc__)
    testing.need_program("promtool")
    os.environ["PATH"] = f"{conda.helm(args.work_dir)}:{os.environ['PATH']}"
    with Scratch() as scratch:
        check_files(args.implementation.binary)
        check_refusals(scratch)
        check_targets(scratch)
        check_publishing(scratch)
        check_parents(scratch)
        check_options(scratch)
        check_without_cluster(scratch)
        check_variables(scratch)
        check_leader_priority(scratch)
        check_rollout_pause(scratch)
        check_restore_recipe(scratch)


main()
