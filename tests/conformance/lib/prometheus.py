"""A Prometheus on loopback that scrapes the members of a cluster each second."""
import json
import os
import shutil
import subprocess
import urllib.parse
import urllib.request

from lib import testing
from lib.cluster import die_with_parent, free_port, wait_until


class Prometheus:
    """`rules`: (name of the alert, expression) of alerts that fire at once. `job`: how to scrape, if not plain members."""

    def __init__(self, cluster, rules, job=None):
        for program in ("prometheus", "promtool"):
            if shutil.which(program) is None:
                testing.skip(f"there is no {program}; it is in Debian's package prometheus")
        self.directory = os.path.join(cluster.directory, "prometheus")
        os.mkdir(self.directory)
        self.url = f"http://127.0.0.1:{free_port()}"
        alerts = [{"alert": name, "expr": expression, "for": "0s"} for name, expression in rules]
        self.write("rules.json", {"groups": [{"name": "alerts", "interval": "1s", "rules": alerts}]})
        config = self.write("prometheus.json", {
            "global": {"scrape_interval": "1s", "scrape_timeout": "1s"},
            "rule_files": ["rules.json"],
            "scrape_configs": [{"job_name": "etcd", **(job or {"static_configs": [{"targets": [m.endpoint for m in cluster.members]}]})}]})
        checked = subprocess.run(["promtool", "check", "config", config], capture_output=True, text=True, check=False)
        assert checked.returncode == 0, checked.stdout + checked.stderr
        with open(os.path.join(self.directory, "log"), "wb") as log:
            self.process = subprocess.Popen(
                ["prometheus", "--config.file", config, "--storage.tsdb.path", os.path.join(self.directory, "data"),
                 "--web.listen-address", self.url.removeprefix("http://")],
                stdout=log, stderr=log, preexec_fn=die_with_parent)

    def __enter__(self):
        wait_until("prometheus is ready", lambda: self.firing() is not None, 30)
        return self

    def __exit__(self, *_):
        self.process.terminate()
        self.process.wait(20)

    def write(self, name, content):
        """As JSON, which is also YAML."""
        path = os.path.join(self.directory, name)
        with open(path, "w") as file:
            json.dump(content, file)
        return path

    def get(self, path, **query):
        try:
            with urllib.request.urlopen(f"{self.url}/api/v1/{path}?{urllib.parse.urlencode(query)}", timeout=10) as answer:
                return json.load(answer)["data"]
        except OSError:
            return None

    def firing(self):
        """The names of the alerts that fire now, or None before the rules are known."""
        groups = (self.get("rules") or {}).get("groups")
        if not groups:
            return None
        rules = groups[0]["rules"]
        broken = [rule for rule in rules if rule["health"] == "err"]
        assert not broken, broken
        return {rule["name"] for rule in rules if rule["state"] == "firing"}
