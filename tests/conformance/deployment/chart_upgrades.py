"""An upgrade of the chart that forgets values drops no archive, key, audit log or rule for the network, unless a value says so.
locked_ports.py does the same for certificates and passwords."""
import json
import os
import sys

sys.path.insert(0, os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
from lib import testing
from lib.bootstrap import Scratch
from lib.chart_objects import API_HOST, chart_on_api_server, install_programs

ARCHIVE = {"backup.existingClaim": "archive"}
BALANCER = {"service.type": "LoadBalancer", "auth.rbac.allowNoneAuthentication": "true"}
NO_AUDIT_LOG = '--set-json=extraEnvVars=[{"name": "ETCD_AUDIT_LOG", "value": ""}]'
# The values that stay, those that are forgotten, a part of the refusal, and the flag that drops them on purpose.
CASES = [
    ({}, ARCHIVE, "stop writing their archive", "--set=backup.enabled=false"),
    (ARCHIVE, {"backup.encryptionKeySecret": "key"}, "the key of their archive", "--set=backup.encryptionKeySecret="),
    ({}, {"auth.client.secureTransport": "true"}, "would lose TLS", "--set=auth.client.secureTransport=false"),
    ({}, {"extraArgs": "{--audit-log,/tmp/audit}"}, "would lose ETCD_AUDIT_LOG", NO_AUDIT_LOG),
    ({}, {"extraEnvVarsCM": "more"}, "would lose ETCD_AUDIT_LOG", NO_AUDIT_LOG),
    ({}, {"networkPolicy.allowExternal": "false"}, "every pod would reach", "--set=networkPolicy.allowExternal=true"),
    (BALANCER, {"service.loadBalancerSourceRanges": "{192.0.2.0/24}"}, "every address would reach",
     "--set-json=service.loadBalancerSourceRanges=[]"),
]


def forgotten_values(new_release):
    for kept, forgotten, cause, on_purpose in CASES:
        release = new_release()
        release.kubectl("create", "configmap", "more", "--from-literal=KVD_AUDIT_LOG=/tmp/audit")
        assert release.apply(kept | forgotten) == ""
        refusal = release.apply(kept)
        assert cause in refusal and refusal.count("\n- ") == 1, (forgotten, refusal)
        for flags in (["--reset-then-reuse-values"], [on_purpose], []):
            refusal = release.apply(kept, *flags)
            assert refusal == "", (forgotten, flags, refusal)
        testing.step(f"{', '.join(forgotten)} ends only on purpose")


def open_port(release):
    urls = {"extraEnvVars[0].name": "ETCD_LISTEN_CLIENT_URLS", "extraEnvVars[0].value": r"http://0.0.0.0:2379\,http://127.0.0.1:4001"}
    for values in (urls, urls, {"containerPorts.client": "3379"}):
        assert release.apply(values) == "", values
    testing.step("a port that was open is no reason to refuse, also with a second URL or a new number")


def password_with_line_end(release):
    """The variable makes the release look like Bitnami's, whose image drops the line end of its password file."""
    values = {"auth.rbac.existingSecret": "root"}
    release.kubectl("create", "secret", "generic", "root", "--from-literal=etcd-root-password=word\n")
    assert release.apply(values) == "" and release.apply(values) == ""
    release.kubectl("set", "env", "statefulset/kvd", "ETCD_ROOT_PASSWORD_FILE=/password")
    assert "the Secret root has a line end" in release.apply(values)
    release.kubectl("patch", "secret", "root", "--patch", json.dumps({"stringData": {"etcd-root-password": "word"}}))
    assert release.apply(values) == ""
    testing.step("a takeover is refused while the password has a line end")


def main():
    args = testing.arguments(__doc__)
    install_programs(args)
    testing.enter_own_network(API_HOST)
    with Scratch() as scratch, chart_on_api_server(args, scratch) as new_release:
        forgotten_values(new_release)
        open_port(new_release())
        password_with_line_end(new_release())


main()
