"""What outlasts a restart or a recovery: the call for the former voters, and the alarm NOSPACE. Also the shipped alerts."""
import json
import os
import re
import shutil
import subprocess
import sys
import tempfile

import yaml

sys.path.insert(0, os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
from lib import calls, metrics, releases, testing
from lib.cluster import Cluster, wait_until

PATIENCE = 60
ALERTS = os.path.join(releases.ROOT, "deploy", "monitoring", "kvd-alerts.yml")


def status(cluster):
    return json.loads(cluster.kvctl("status", "-w", "json", check=False).stdout)


def await_missing_voters(cluster, member, expected):
    """In `kvctl status`, in the page's verdict and in the metric."""
    def codes(problems):
        return [problem["code"] for problem in problems]

    def agree():
        verdict = calls.call(member, "kvd/problems", {"with_verdict": True})[1]["verdict"]
        family = metrics.scrape(member).get("kvd_problems")
        return {"votersMissing" in codes(status(cluster)["problems"]), "votersMissing" in codes(verdict.get("problems", [])),
                bool(family and family.value(code="votersMissing"))} == {expected}

    wait_until(f"voters are missing: {expected}", agree, PATIENCE, 0.2)


def restart(cluster, member, *flags):
    if member.alive():
        member.stop()
    member.extra_args = list(flags)
    member.start()
    wait_until("a read", lambda: cluster.kvctl("get", "a", endpoint=member, check=False).returncode == 0, PATIENCE)


def raise_alarm(member, of):
    alarm = {"action": "ACTIVATE", "alarm": "NOSPACE", "memberID": str(of.status()["header"]["member_id"])}
    assert calls.call(member, "maintenance/alarm", alarm)[0] == 200


def change_members(cluster, *words):
    wait_until(str(words), lambda: cluster.kvctl("member", *words, check=False).returncode == 0, PATIENCE, 0.3)


def recover(args, cluster, backup):
    first = cluster.members[0]
    for member in cluster.members:
        member.kill()
    subprocess.run([testing.need_helper(args, "kvutl"), "recover", backup, "--data-dir", first.data_dir, "--name", first.name,
                    "--initial-advertise-peer-urls", first.peer_url, "--initial-cluster", f"{first.name}={first.peer_url}"],
                   check=True, capture_output=True, timeout=PATIENCE)
    cluster.founders = [first]
    restart(cluster, first)


def former_voters(args):
    with Cluster(args.implementation, 2) as cluster:
        first, second = cluster.members
        raise_alarm(first, of=second)
        backup = os.path.join(cluster.directory, "backup.db")
        cluster.settle()
        cluster.kvctl("snapshot", "save", backup, endpoint=first)
        recover(args, cluster, backup)
        cluster.kvctl("put", "a", "1")
        testing.step("the alarm of a former member does not outlast a recovery")

        await_missing_voters(cluster, first, True)
        restart(cluster, first)
        await_missing_voters(cluster, first, True)
        shutil.rmtree(second.data_dir)
        second.joins = ",".join(f"{member.name}={member.peer_url}" for member in cluster.members)
        change_members(cluster, "add", second.name, f"--peer-urls={second.peer_url}")
        second.start()
        wait_until("all copies", lambda: status(cluster)["copiesAreBack"], PATIENCE, 0.2)
        wait_until("the count", lambda: metrics.scrape(first)["kvd_cluster_awaited_voters"].value() == 0, PATIENCE)
        change_members(cluster, "remove", second.name)
        restart(cluster, first)
        wait_until("the count", lambda: "kvd_cluster_awaited_voters" in metrics.scrape(first), PATIENCE)
        await_missing_voters(cluster, first, False)
        testing.step("a recovered cluster asks for its voters until they are back, and may then shrink")

    with Cluster(args.implementation) as cluster:
        backup = os.path.join(cluster.directory, "backup.db")
        cluster.kvctl("snapshot", "save", backup)
        recover(args, cluster, backup)
        wait_until("all copies", lambda: status(cluster)["copiesAreBack"], PATIENCE, 0.2)
        testing.step("the only voter is all copies")


def alarms_at_a_start(args):
    with Cluster(args.implementation, 2) as cluster:
        first, second = cluster.members
        raise_alarm(first, of=second)
        raise_alarm(first, of=first)
        assert cluster.kvctl("put", "a", "1", check=False).returncode != 0
        second.kill()
        restart(cluster, first, "--force-new-cluster")
        cluster.kvctl("put", "a", "1")
        report = status(cluster)
        assert report["members"][0]["history"] and "votersMissing" not in str(report), report
        testing.step("a start without a quota ends its alarm, and that of a removed member, before the first write")


def runbooks():
    with open(ALERTS) as rules, open(os.path.join(releases.ROOT, "docs", "monitoring.md")) as page:
        alerts, sections = yaml.safe_load(rules)["groups"][0]["rules"], re.split(r"\n##+ ", page.read())[1:]
    text_at = {re.sub(r"[^\w-]", "", text.splitlines()[0].lower().replace(" ", "-")): text for text in sections}
    for alert in alerts:
        assert re.search(rf"\b{alert['alert']}\b", text_at[alert["annotations"]["runbook_url"].split("monitoring.md#")[1]]), alert
    testing.step("each alert links the section that describes it")


def leader_changes():
    def case(started, firing):
        series = [{"series": f'{name}{{job="kvd",instance="m{number}"}}', "values": values} for number in range(3)
                  for name, values in (("etcd_server_leader_changes_seen_total", "1+0x60 2+1x5 7+0x20"),
                                       ("process_start_time_seconds", started))]
        return {"interval": "1m", "input_series": series, "promql_expr_test": [{
            "expr": 'count(ALERTS{alertname="KvdLeaderChanges",alertstate="firing"}) or vector(0)', "eval_time": "71m",
            "exp_samples": [{"labels": "{}", "value": firing}]}]}

    with tempfile.NamedTemporaryFile("w") as file:
        json.dump({"rule_files": [ALERTS], "tests": [case("0+0x90", 1), case("0+0x60 3660+0x30", 0)]}, file)
        file.flush()
        subprocess.run(["promtool", "test", "rules", file.name], check=True, timeout=120)
    testing.step("the changes of the leader in a rolling restart fire no alert")


def main():
    args = testing.arguments(__doc__)
    testing.need_program("promtool")
    former_voters(args)
    alarms_at_a_start(args)
    runbooks()
    leader_changes()


if __name__ == "__main__":
    main()
