"""The five events, the recipe for each, and the slips that an operator makes in it.

After an event, the machines that are on form the cluster. The others have superseded data, or none.

too_many   the command runs on more machines than it should
too_few    a machine starts without its step of the recipe
no_stop    machines still run during the command
early      the old majority boots after the command, and before the successor
late       the old machines boot after the successor
asleep     the old machines stay off with their data during the next event
"""
import re
import shlex

from lib.members import initial_cluster
from pairs.settings import Source

EVENTS = ("failover", "file", "archive", "disk", "disks")
SUPERSEDED = "the cluster has failed over to the member at"
CANCELLED = "the recovery of this member was cancelled"


def named_revision(said):
    found = set(re.findall(r"[Ww]rites after revision (\d+)", said))
    assert len(found) == 1, f"the command must name one revision after which writes are lost: {said}"
    return int(found.pop())


class Operator:
    """Runs `kvctl failover` on a running machine, and a restore on a stopped one."""

    FAILOVER_SLIPS = ("too_many", "too_few", "no_stop", "late", "asleep")
    RESTORE_SLIPS = ("too_many", "too_few", "no_stop", "early", "late", "asleep")

    def __init__(self, site, rng):
        self.site = site
        self.setting = site.setting
        self.rng = rng
        self.successor = site.machines[0]
        self.members = list(site.machines)  # those whose data are of the present history
        self.rejoiners = []  # survivors of the last recovery, which set their data aside by themselves
        self.majority = len(site.machines) // 2 + 1

    @classmethod
    def slips(cls, event):
        own = {"failover": cls.FAILOVER_SLIPS, "disk": ("too_many",), "disks": ("too_many", "too_few")}
        return ("none", *own.get(event, cls.RESTORE_SLIPS))

    def handle(self, event, slip):
        self.site.note(f"=== {event}, with the slip {slip}")
        # Machines that have slept through the first event boot after the second one.
        has_sleepers = len(self.members) < len(self.site.machines)
        if event == "failover":
            self.lose_quorum(slip)
        elif event == "disk":
            self.lose_disk(slip)
        elif event == "disks":
            self.lose_all_disks(slip)
        else:
            file, revision = self.rng.choice(self.site.backups)
            self.restore(Source(file) if event == "file" else Source(to_revision=self.rng.choice([None, revision])), slip)
        if slip != "asleep":
            self.bring_back(self.majority if has_sleepers or slip == "late" else 1 if slip == "too_few" else 0)

    def bring_back(self, old_boots):
        """The other machines join. Up to `old_boots` of them first start with their old data."""
        absent = self.site.others(*self.members)
        self.rng.shuffle(absent)
        self.site.boot(*[machine for machine in absent if machine.has_data and not machine.is_on][:old_boots])
        for machine in absent:
            if machine.is_on:
                self.await_refusal(machine, SUPERSEDED)
        self.site.write(*self.members)
        for machine in absent:
            self.join(machine)
        self.site.await_copies()
        self.members = list(self.site.machines)

    def join(self, machine):
        self.clear(machine)
        self.site.boot(machine)

    def copy_disks(self):
        self.site.power_off(*self.site.machines)
        for machine in self.site.machines:
            machine.copy_disk()
        self.site.boot(*self.site.machines)

    def boot_copies(self):
        """A majority of the first history returns for a while. No member that can stop it was the last successor."""
        staying = self.rejoiners + self.rng.sample(self.site.others(self.successor, *self.rejoiners),
                                                   len(self.site.machines) - self.majority - len(self.rejoiners))
        majority = self.site.others(*staying)
        self.site.note(f"=== {majority} boot from copies of their first disks")
        for machine in majority:
            machine.swap_disk_and_copy()
        self.site.boot(*majority)
        for machine in majority:
            self.await_refusal(machine, SUPERSEDED)
        for machine in majority:
            machine.swap_disk_and_copy()
        self.site.boot(*majority)

    def clear(self, machine):
        machine.set_data_aside()

    def await_refusal(self, machine, *reasons):
        """The member exits, also after a restart, and keeps its data."""
        self.site.wait(f"{machine} exits with {reasons}", lambda: any(reason in machine.log() for reason in reasons))
        failures = machine.failures

        def has_failed_again():
            assert not self.site.try_write(machine), f"{machine} takes writes after {reasons}"
            return machine.failures > max(failures, 1)

        self.site.wait(f"{machine} stays down", has_failed_again)
        assert machine.has_data, f"{machine} has given up its data"

    def succeed(self, machine, kept, exact):
        self.site.ledger.recover(kept, exact)
        self.successor, self.members, self.rejoiners = machine, [machine], []
        self.site.write(machine)

    def lose_quorum(self, slip):
        # If the recovered voters are lost, a machine that has missed the first recovery takes over.
        survivor, rival = self.rng.sample(self.site.others(*self.members) or self.members, 2)
        if slip == "no_stop" and survivor in self.members:
            self.fail_over_beside_quorum(survivor)
        if self.majority > 2 and survivor in self.members and slip in ("none", "too_few", "late"):
            self.fail_over_together(survivor, rival)
            return
        for machine in [survivor, rival] if slip == "too_many" else [survivor]:
            unknown = [] if machine in self.members else self.members
            self.fail_over(machine)
            # A failover cannot replace a recovery that its machine has missed, so the manual has the operator set that aside.
            for one in unknown:
                self.clear(one)

    def fail_over_beside_quorum(self, survivor):
        done, said = self.site.kvctl(survivor, "failover", "--yes")
        assert not done and "quorum" in said, said

    def fail_over(self, survivor):
        self.site.power_off(*self.site.others(survivor))
        # After a kill, the plan may name writes that are still in the survivor's log. Those must stay.
        kept = max(named_revision(self.take_over(survivor)), self.site.has_written[survivor])
        self.succeed(survivor, kept, exact=False)

    def fail_over_together(self, *survivors):
        """They reboot during the outage. The one that does not take over joins by itself."""
        self.site.power_off(*self.site.machines)
        self.site.boot(*survivors)
        self.site.wait("a plan for both", lambda: "joins again" in self.site.kvctl(survivors[0], "failover", "--dry-run")[1], 2)
        said = self.take_over(survivors[0])
        chosen = next(one for one in survivors if re.search(rf"{one} \|.*takes over", said))
        self.succeed(chosen, max(named_revision(said), *(self.site.has_written[one] for one in survivors)), exact=False)
        self.members = list(survivors)
        self.rejoiners = [one for one in survivors if one is not chosen]

    def take_over(self, survivor):
        if not survivor.is_on:
            self.site.boot(survivor)
        self.site.wait("a plan", lambda: self.site.kvctl(survivor, "failover", "--dry-run")[0], 2)
        done, said = self.site.kvctl(survivor, "failover", "--yes")
        assert done, said
        return said

    def lose_disk(self, slip):
        self.successor.lose_disk()
        self.members.remove(self.successor)
        if not self.members:
            self.restore(Source(), slip)
        elif slip == "too_many":
            self.restore_beside_quorum(self.successor, Source())

    def lose_all_disks(self, slip):
        self.site.power_off(*self.members)
        for machine in self.members:
            machine.lose_disk()
        if slip == "too_few" and len(self.members) > 1:
            self.start_empty()
        self.members = []
        self.restore(self.rng.choice([Source(), Source(self.site.backups[-1][0])]), slip)

    def start_empty(self):
        def is_refused():
            assert not any(self.site.try_write(machine) for machine in self.members), "an empty cluster takes writes"
            return any(machine.failures and self.setting.refusal_without_data in machine.log() for machine in self.members)

        for machine in self.members:
            machine.boot(self.setting.first_service(machine))
        self.site.wait("no cluster is founded over the archive", is_refused)

    def restore_beside_quorum(self, machine, source):
        self.site.power_off(machine)
        self.site.write(*self.site.running())
        done, said = self.recover(machine, source)
        assert not done and "has a quorum" in said, f"a restore beside a quorum: {said}"
        self.site.write(*self.site.running())

    def recover(self, machine, source):
        """Runs the command, and follows its advice if the machine has newer data than the archive."""
        done, said = self.site.run(self.setting.recover(machine, source))
        if source == Source() and not done and "are newer than the archive" in said:
            point = int(re.search(r"to[-_]revision[ =](\d+)", said)[1])
            return self.site.run(self.setting.recover(machine, Source(to_revision=point)))
        if source == Source() and done and machine in self.members:
            assert named_revision(said) >= self.site.has_written[machine], f"{machine} drops its newer data unasked: {said}"
        return done, said

    def kept_revision(self, source, said):
        """A command that named too low a revision would excuse any loss."""
        kept = named_revision(said)
        least = source.to_revision or dict(self.site.backups).get(source.file, self.site.backups[-1][1])
        assert kept == least if source.to_revision else kept >= least, f"{source} has revision {least}: {said}"
        return kept

    def make_successor(self, machine, source):
        done, said = self.recover(machine, source)
        assert done, said
        return self.kept_revision(source, said)

    def restore(self, source, slip):
        machine, *others = self.rng.sample(self.site.machines, len(self.site.machines))
        peers = [one for one in others if one in self.members]
        if slip == "no_stop" and peers:
            self.restore_beside_quorum(machine, source)
        # A forgotten minority is no quorum, as soon as it has noticed that.
        forgotten = peers[1:self.majority] if slip == "no_stop" else []
        self.site.power_off(*self.site.others(*forgotten))
        for one in forgotten:
            self.site.wait("the end of the quorum", lambda at=one: self.site.kvctl(at, "failover", "--dry-run")[0], 2)
        if slip == "early" and peers:
            self.make_successor(machine, source)
            self.start_beside_quorum(machine, peers)
        chosen = [machine, *others[:self.rng.randint(1, 2)]] if slip == "too_many" else [machine]
        self.start_successors({one: self.make_successor(one, source) for one in chosen})

    def start_beside_quorum(self, machine, quorum):
        self.members = quorum
        self.site.boot(*quorum)
        self.site.write(*quorum)
        self.site.boot(machine)
        self.await_refusal(machine, CANCELLED)
        self.site.power_off(machine)
        self.site.check()
        self.site.power_off(*quorum)
        self.site.boot(machine)
        self.await_refusal(machine, CANCELLED)
        self.site.power_off(machine)

    def start_successors(self, kept):
        """Starts them together, or one first. The first that serves must be the only one. `kept`: machine -> revision."""
        order = self.rng.sample(list(kept), len(kept))
        first = order[:self.rng.choice([1, len(order)])]
        self.site.boot(*first)
        winner = self.site.wait("a successor serves", lambda: next(filter(self.site.serves, first), None))
        self.succeed(winner, kept[winner], exact=True)
        self.site.boot(*order[len(first):])
        losers = [machine for machine in order if machine is not winner]

        def have_failed():
            assert not any(map(self.site.serves, losers)), f"a second successor serves beside {winner}"
            return all(machine.failures for machine in losers)

        self.site.wait(f"{losers} yield to {winner}", have_failed)
        for machine in losers:
            self.await_refusal(machine, CANCELLED, SUPERSEDED)
            self.clear(machine)


class StaticOperator(Operator):
    """Lets a member join with the command that it prints."""

    def command_to_join(self, machine):
        """The member starts with its old data, with data that are set aside, or with an empty disk."""
        if self.rng.random() < 0.5:
            machine.set_data_aside()
        machine.power_off()
        self.site.boot(machine)
        self.site.wait(f"{machine} exits", lambda: machine.failures)
        printed = re.findall(r"`kvctl ([^`]* member recover [^`]*)`", machine.log())
        assert printed, f"{machine} names no next step"
        # Without data, it knows only the members in its settings, which may all be down.
        if not machine.has_data and machine.joins and "cannot fetch cluster info" in machine.log():
            return shlex.split(printed[-1].replace("CLIENT-URL-OF-ANOTHER-MEMBER", self.members[0].client_url))
        return shlex.split(printed[-1])

    def join(self, machine):
        command = self.site.kvctl_command(*self.command_to_join(machine))
        machine.power_off()
        if self.rng.random() < 0.3:
            assert "did not catch up in time" in self.site.run([*command, "--wait=0s"])[1]
        with self.site.started(command) as (process, read):
            self.site.wait("the settings", lambda: "ETCD_INITIAL_CLUSTER_STATE" in read() or process.poll() is not None)
            assert "ETCD_INITIAL_CLUSTER_STATE" in read(), read()
            machine.joins = initial_cluster(read())
            self.site.boot(machine)
            self.site.wait(f"{machine} votes", lambda: process.poll() is not None)
            assert process.returncode == 0, read()


class KubeadmOperator(StaticOperator):
    """Takes the command from docs/recovery-kubeadm.md."""

    def command_to_join(self, machine):
        return [f"--endpoints={self.members[0].client_url}", "member", "recover", machine.name,
                f"--peer-urls={machine.peer_url}", *self.setting.directories(machine)]


class LibraryOperator(Operator):
    """Fails over on a closed store."""

    def fail_over_beside_quorum(self, survivor):
        self.site.power_off(survivor)
        self.site.write(*self.site.running())
        done, said = self.site.run(self.setting.fail_over(survivor))
        assert not done and "has a quorum" in said, f"a failover beside a quorum: {said}"

    def take_over(self, survivor):
        self.site.power_off(survivor)
        done, said = self.site.run(self.setting.fail_over(survivor))
        assert done, said
        self.site.boot(survivor)
        return said


class ChartOperator(Operator):
    """Restores by deleting all volumes. The init container always runs in each pod, and stays for later starts."""

    RESTORE_SLIPS = ("too_few", "no_stop")

    def __init__(self, site, rng):
        super().__init__(site, rng)
        self._restored = set()  # revisions

    def clear(self, machine):
        machine.lose_disk()

    def start_empty(self):
        self.setting.start_from = None
        super().start_empty()

    def restore_beside_quorum(self, machine, source):
        self.setting.start_from = source
        machine.lose_disk()
        self.site.boot(machine)
        self.site.await_copies()
        self.members = list(self.site.machines)
        self.site.check()

    def restore(self, source, slip):
        first, *others = self.site.machines
        if slip == "no_stop" and len(self.members) > 1:
            self.restore_beside_quorum(first, source)
        self.site.power_off(*self.site.machines)
        self.setting.start_from = source
        if slip == "too_few" and len(self.members) > 1:
            self.keep_volume(self.rng.choice(others))
        for machine in self.site.machines:
            machine.lose_disk()
        self.site.boot(*self.site.machines)
        if (source.to_revision or dict(self.site.backups).get(source.file)) in self._restored:
            self.confirm_repetition(first)
        self.site.wait("the first pod serves", lambda: self.site.serves(first))
        kept = self.kept_revision(source, first.log())
        if source.arguments():
            self._restored.add(kept)
        self.succeed(first, kept, exact=True)
        self.members = list(self.site.machines)

    def confirm_repetition(self, first):
        """A value that was left in the release must not drop the writes since its restore."""
        advice = self.site.wait("a refusal", lambda: first.failures and re.search(r"--again=\w+", first.log()))
        self.setting.extra_args = [advice[0]]
        self.site.power_off(first)
        self.site.boot(first)

    def keep_volume(self, keeper):
        first = self.site.machines[0]
        for machine in self.site.others(keeper):
            machine.lose_disk()
        self.site.boot(*self.site.machines)
        self.site.wait("the init container declines", lambda: "nothing is restored" in first.log())
        assert not self.site.try_write(first), f"{first} takes writes, although {keeper} has the only data"
        self.site.power_off(*self.site.machines)
