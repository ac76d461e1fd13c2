"""What happens when two sides of one cluster meet: docs/recovery-rules.md, "Split brain".

With a cluster file, with kubeadm's flags, or in the library:

rehearsal: a recovery on a spare machine stops nobody, and both sides report it.
regret: a recovery stops the old members, which count their own revisions, and is then taken back.
power: after a failover and a power failure, the old majority boots first and writes more, but does not take the cluster back.
"""
import os
import pathlib
import subprocess
import sys

sys.path.insert(0, os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
from lib import testing
from lib.bootstrap import Scratch
from pairs.installation import Installation
from pairs.supervised_member import SupervisedMember
from pairs.operators import SUPERSEDED, LibraryOperator, Operator
from pairs.settings import ClusterFile, KubeadmWithoutArchive, Library, Source

SETTINGS = {"cluster_file": (ClusterFile, Operator), "kubeadm": (KubeadmWithoutArchive, Operator),
            "library": (Library, LibraryOperator)}


def has_key(site, machine, key):
    return key.encode() in [pair.key for pair in site.wait("a read", lambda: site.client.read_all(machine)).kvs]


def put(site, machine, *keys):
    for key in keys:
        site.wait(f"{machine} takes {key}", lambda one=key: site.client.put(machine, one))


def recover_alone(site, machine):
    """All others are off, as if the machine were on another network."""
    site.power_off(*site.machines)
    done, said = site.run(site.setting.recover(machine, Source(site.backups[-1][0])))
    assert done, said
    site.boot(machine)


def await_exit(site, machine, *texts):
    """It also stays down."""
    site.wait(f"{machine} exits twice", lambda: machine.failures > 1)
    for run in machine.log().split("\n$ ")[:2]:
        assert all(text in run for text in texts), run


def rehearsal(site, _operator):
    setting, production = site.setting, list(site.machines)
    spare = SupervisedMember(production[0].data_dir.parent, "spare", setting.scheme, setting.environment)
    site.power_off(*production)
    done, said = site.run(setting.recover_elsewhere(spare, Source(site.backups[-1][0])))
    assert done, said
    site.machines = [*production, spare]
    site.boot(spare)
    put(site, spare, "trial/1", "trial/2")
    site.boot(*production)
    for machine, others in (production[0], [spare]), (spare, production):
        site.wait(f"the status of {machine} names the other side", lambda at=machine, named=others: any(
            f"member at {one.peer_url}" in site.kvctl(at, "status")[1] for one in named), 1)
        site.wait("its log does", lambda at=machine: "takes writes too" in at.log() and "systemctl disable" in at.log())
    put(site, production[1], "real")
    put(site, spare, "trial/3")
    assert not any(machine.failures for machine in site.machines) and not has_key(site, production[0], "trial/1")


def regret(site, _operator):
    spare, *production = site.machines
    put(site, production[0], "real/1", "real/2", "real/3")
    recover_alone(site, spare)
    put(site, spare, "trial")
    site.boot(*production)
    for machine in production:
        await_exit(site, machine, SUPERSEDED, "Take a recovery back")
    newest = next(machine for machine in production if "up to 3 revisions that" in machine.log())
    site.power_off(*production)
    done, said = site.run(site.setting.take_back(newest))
    assert not done and "has a quorum" in said, said

    revision = site.client.read_all(spare).header.revision
    site.power_off(spare)
    for _ in range(2):
        done, said = site.run(site.setting.take_back(newest))
        assert done, said
    site.boot(newest)
    assert has_key(site, newest, "real/3") and not has_key(site, newest, "trial")
    assert site.client.read_all(newest).header.revision > revision
    stopped = next(machine for machine in production if machine is not newest)
    site.boot(stopped)
    await_exit(site, stopped, f"{SUPERSEDED} {newest.peer_url}", "cannot tell how many")
    site.boot(spare)
    await_exit(site, spare, SUPERSEDED, "up to 1 revision that")
    put(site, newest, "real/4")


def power(site, operator):
    survivor, *majority = site.machines
    put(site, survivor, "first")
    site.power_off(*majority)
    operator.take_over(survivor)
    put(site, survivor, "new")
    site.power_off(survivor)
    site.boot(*majority)
    put(site, majority[0], "old", "old/2", "old/3")
    site.boot(survivor)
    for machine in majority:
        await_exit(site, machine, SUPERSEDED)
    assert "that the other side lacks" in majority[0].log() and "no revision" not in majority[0].log()
    assert has_key(site, survivor, "new") and not has_key(site, survivor, "old") and not survivor.failures


def main():
    stories = {"rehearsal": rehearsal, "regret": regret, "power": power}
    args = testing.arguments(__doc__, setting=list(SETTINGS), story=list(stories))
    make_setting, make_operator = SETTINGS[args.setting]
    with Scratch() as scratch:
        site = Installation(make_setting(args, pathlib.Path(scratch)), pathlib.Path(scratch))
        try:
            site.found(password="secret" if args.story == "regret" else None)
            site.power_off(*site.machines)
            site.boot(*site.machines)
            site.write(*site.machines)
            site.save_backup()
            stories[args.story](site, make_operator(site, None))
        except (AssertionError, StopIteration, subprocess.SubprocessError):
            print(site.report())
            raise
        finally:
            site.power_off(*site.machines)


main()
