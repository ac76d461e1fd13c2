"""The case `manifest` of helm_cluster.py: deploy/kubernetes/statefulset.yaml is applied over the file's earlier version, and
members join, vote, lose their data, leave, are switched off and come back."""
import os

from lib.releases import ROOT
from lib.workloads import Members, Writer

MANIFEST = os.path.join(ROOT, "deploy", "kubernetes", "statefulset.yaml")
EARLIER = os.path.join(ROOT, "tests", "conformance", "fixtures", "statefulset-before-chart.yaml")


def scale(members, replicas):
    members.kubectl("scale", "statefulset", "kvd", f"--replicas={replicas}")


def apply_over_earlier(members, writer):
    members.kubectl("apply", "-f", EARLIER)
    members.await_members(3)
    writer.check("three pods of the earlier file have formed a cluster")
    ids = [members.member_id(i) for i in range(3)]
    with writer.without_pause():
        # Kubernetes before 1.34 ignores that line, so the rollout must do without it.
        members.succeed("sh", "-c", 'grep -v minReadySeconds: "$0" | kubectl apply -f -', MANIFEST)
        members.await_members(3)
    members.kubectl("apply", "-f", MANIFEST)
    assert [members.member_id(i) for i in range(3)] == ids
    writer.check("the present file is applied over it, and the members are the same")


def operate(members, writer):
    scale(members, 5)
    members.await_members(5)
    writer.check("two more have joined, and vote")

    former_id = members.member_id(1)
    members.lose_volumes(1)
    members.await_members(5)
    assert members.member_id(1) != former_id
    writer.check("a member that has lost its data has joined again")

    scale(members, 3)
    members.await_members(3)
    writer.check("two have left")

    ids = [members.member_id(i) for i in range(3)]
    scale(members, 0)
    members.await_no_pods()
    scale(members, 3)
    members.await_members(3)
    assert [members.member_id(i) for i in range(3)] == ids
    writer.check("switched off and on again, the cluster has its data")

    scale(members, 4)
    members.await_members(4)
    writer.check("a member that had left has joined again, on its old volume")


def manifest(cluster, _helm):
    members = Members(cluster, "manifest", "kvd")
    with Writer(members, service="kvd-client") as writer:
        apply_over_earlier(members, writer)
        operate(members, writer)
    scale(members, 0)
