"""The commands in docs/auth.md do what the page says."""
import os
import re
import subprocess
import sys

sys.path.insert(0, os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
from lib import guide, testing
from lib.bootstrap import Process, Scratch
from lib.cluster import Cluster, adjacent_ports, clean_environment, wait_until
from lib.releases import released_etcd


def with_certificates(path):
    """"Turn authentication on", whose blocks show each command with its whole output."""
    with Scratch() as scratch:
        file, port = f"{scratch}/cluster.yaml", adjacent_ports()[0]

        def attempt(command):
            return subprocess.run(["bash", "-c", command], env={**clean_environment(), "PATH": path}, cwd=scratch,
                                  capture_output=True, text=True, timeout=60, check=False)

        made = attempt(f"kvutl init m1=127.0.0.1:{port} && kvutl client --cluster-file {file} apiserver --output .")
        assert made.returncode == 0, made
        with Process(scratch, "m1", ["env", f"PATH={path}", "kvd", f"--cluster-file={file}", f"--data-dir={scratch}/m1"]):
            member = f"KVCTL_CLUSTER_FILE={file}"
            wait_until("the member serves", lambda: attempt(f"{member} kvctl endpoint health").returncode == 0, 60)
            session = "".join(block for language, block in guide.Page("auth.md").blocks if language == "console")
            for command, output in re.findall(r"^\$ (.*)\n(.*\n)", session, re.MULTILINE):
                done = attempt(f"{member} {command}")
                assert done.stdout == output, done
            client = (f"kvctl --endpoints https://127.0.0.1:{port} --cacert kvd-apiserver-ca.pem --cert kvd-apiserver.pem "
                      "--key kvd-apiserver.key")
            assert attempt(f"{client} put /registry/pods/shop/web 1").stdout == "OK\n"
            assert "permission denied" in attempt(f"{client} get /other").stderr
    testing.step("the API server's certificate opens only its prefix")


def main():
    args = testing.arguments(__doc__, server=["etcd", "kvd"])
    testing.need_helper(args, "kvctl")
    server = released_etcd("3.7") if args.server == "etcd" else args.implementation
    with Cluster(server, 1) as cluster:
        environment = {**clean_environment(), "KVCTL_ENDPOINTS": cluster.endpoints,
                       "PATH": os.path.abspath(args.bin_dir) + os.pathsep + os.environ["PATH"]}
        failing = {"kvctl auth can app get other": 7, "kvctl auth can monitor put app/config": 7, "kvctl get team2/x": 1}
        guide.check("auth.md", environment, cluster.directory,
                    [(command, f"status=0; {command} || status=$?; test $status = {code}") for command, code in failing.items()])
    if args.server == "kvd":
        with_certificates(environment["PATH"])


if __name__ == "__main__":
    main()
