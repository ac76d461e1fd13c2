// The scenarios. The first member leads when the traffic begins.
package robustness

import (
	"context"
	"fmt"
	"math/rand"
	"os"
	"slices"
	"syscall"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/protobuf/types/known/emptypb"
)

type scenario struct {
	name    string
	members string // a letter for each: k is kvd, e is etcd, r is a read replica
	victim  int
	fault   func(*round, *member)
}

// Words in a name also set the cluster up: see newRound. A "control" passes if the checker rejects its history.
var scenarios = []scenario{
	{"control-no-fsync", "k", 0, func(r *round, m *member) { shell("sync -f %s", m.disk); nap(500, 501); losePower(m); m.start() }},
	{"control-lost-event", "k", 0, func(*round, *member) {}},
	{"single-kill", "k", 0, thrice(kill)},
	{"single-power", "k", 0, thrice(blackout)},
	{"single-compact-defrag-kill", "k", 0, thrice(defragAndKill)},
	{"kill-leader", "kkk", 0, thrice(kill)},
	{"restart-leader", "kkk", 0, thrice(restart)},
	{"power-all", "kkk", 0, thrice(blackout)},
	{"compact-defrag-kill", "kkk", 0, thrice(defragAndKill)},
	{"pause-leader", "kkk", 0, thrice(pause)},
	{"cut-leader", "kkk", 0, thrice(isolate)},
	{"cut-one-link", "kkk", 0, func(r *round, m *member) { defer cut(m, r.others(m)[0])(); nap(3000, 5000) }},
	{"snapshot-follower", "kkk", 1, snapshot(nil)},
	{"snapshot-leader", "kkk", 0, snapshot(nil)},
	{"snapshot-kill-sender", "kkk", 1, snapshot(func(r *round, sender, _ *member) { nap(0, 20); kill(r, sender) })},
	{"snapshot-kill-receiver", "kkk", 1, snapshot(func(r *round, _, m *member) { nap(0, 100); kill(r, m) })},
	{"snapshot-power-receiver", "kkk", 1, snapshot(func(r *round, _, m *member) {
		r.expect(m, "received and saved database snapshot")
		nap(0, 60)
		losePower(m)
		m.start()
	})},
	{"snapshot-replica", "kkkr", 3, snapshot(nil)},
	{"log-from-disk", "kkk", 0, logFromDisk},
	{"log-after-restarts", "kkk", 0, logAfterRestarts},
	{"hang-leader-log", "kkk", 0, func(r *round, m *member) { hang(r, m, m.logDisk) }},
	{"hang-follower-log", "kkk", 1, func(r *round, m *member) { hang(r, m, m.logDisk) }},
	{"hang-leader-database", "kkk", 0, func(r *round, m *member) { hang(r, m, m.disk) }},
	{"repair-leader", "kkk", 0, repair},
	{"replace-leader", "kkk", 0, replace},
	{"replace-by-snapshot", "kkk", 1, func(r *round, m *member) { r.advance(m); replace(r, m); r.expect(m, applied) }},
	{"snapshot-then-power-all", "kkk", 1, func(r *round, m *member) { snapshot(nil)(r, m); blackout(r, m) }},
	{"five-kill-two", "kkkkk", 0, thrice(killTwo)},
	{"five-power-all", "kkkkk", 0, thrice(blackout)},
	{"five-cut-two", "kkkkk", 0, thrice(isolateTwo)},
	{"five-snapshot-one-down", "kkkkk", 1, snapshotWhileOneIsDown},
	{"five-replace-leader", "kkkkk", 0, replace},
	{"mixed-kill-leader", "kek", 0, thrice(kill)},
	{"mixed-pause-leader", "eke", 0, thrice(pause)},
	{"mixed-snapshot-to-etcd", "ekk", 0, snapshot(nil)},
	{"mixed-snapshot-from-etcd", "kee", 0, snapshot(nil)},
	{"mixed-log-to-etcd", "ekk", 0, logFromDisk},
	{"distant-cut-leader", "kkk", 0, thrice(isolate)},
	{"distant-five-cut-two", "kkkkk", 0, thrice(isolateTwo)},
	{"distant-mixed-pause-leader", "ekk", 0, thrice(pause)},
}

const applied, outOfService = `"applied snapshot"`, "this member is out of service"

func nap(least, most int) { time.Sleep(time.Duration(least+rand.Intn(most-least)) * time.Millisecond) }

func kill(_ *round, m *member)    { m.end(syscall.SIGKILL); nap(0, 500); m.start() }
func restart(_ *round, m *member) { m.end(syscall.SIGTERM); m.start() }
func pause(_ *round, m *member)   { m.signal(syscall.SIGSTOP); nap(800, 2500); m.signal(syscall.SIGCONT) }
func isolate(r *round, m *member) { defer cut(m, r.others(m)...)(); nap(800, 2500) }

func killTwo(r *round, m *member) {
	second := oneOf(r.others(m)...)
	second.end(syscall.SIGKILL)
	m.end(syscall.SIGKILL)
	nap(1500, 3000)
	m.start()
	second.start()
}

// The leader keeps one follower, so it goes on replicating entries that cannot be committed.
func isolateTwo(r *round, m *member) {
	others := r.others(m)
	defer cut(m, others[1:]...)()
	defer cut(others[0], others[1:]...)()
	nap(1500, 3000)
}

// The three that remain are a bare majority until the victim has its snapshot.
func snapshotWhileOneIsDown(r *round, m *member) {
	down, rest := r.others(m)[3], r.others(m)[:3]
	down.end(syscall.SIGKILL)
	heal := cut(m, r.others(m)...)
	r.advance(leaderOf(rest))
	heal()
	r.expect(m, applied)
	down.start()
	r.makeLeader(m)
}

// Each time at the member that leads then.
func thrice(fault func(*round, *member)) func(*round, *member) {
	return func(r *round, _ *member) {
		for range 3 {
			fault(r, leaderOf(r.members))
			r.awaitAll()
			nap(500, 1200)
		}
	}
}

func blackout(r *round, _ *member) {
	losePower(r.members...)
	for _, m := range r.members {
		m.start()
	}
}

func defrag(m *member) {
	m.call(func(ctx context.Context, c *clientv3.Client) (any, error) { return c.Defragment(ctx, m.url()) })
}

func defragAndKill(r *round, m *member) { defrag(m); nap(0, 30); kill(r, m) }

// A partition until the victim needs a snapshot. `meanwhile` runs when that is on its way. In the end the victim leads.
func snapshot(meanwhile func(r *round, sender, receiver *member)) func(*round, *member) {
	return func(r *round, m *member) {
		heal := cut(m, r.others(m)...)
		sender := leaderOf(r.others(m))
		r.advance(sender)
		r.ballast(sender, 16)
		heal()
		if meanwhile == nil {
			r.expect(m, applied)
		} else {
			r.expect(sender, "sending database snapshot")
			meanwhile(r, sender, m)
		}
		r.makeLeader(m)
	}
}

// The victim misses more than the 64 MiB of log that a leader keeps in memory.
func logFromDisk(r *round, m *member) {
	heal := cut(m, r.others(m)...)
	r.ballast(leaderOf(r.others(m)), 80)
	heal()
	r.makeLeader(m)
}

func logAfterRestarts(r *round, m *member) {
	heal := cut(m, r.others(m)...)
	r.advance(leaderOf(r.others(m)))
	for _, other := range r.others(m) {
		restart(r, other)
		await(other.name, other.serves)
	}
	heal()
	r.makeLeader(m)
}

func hang(r *round, m *member, disk string) {
	shell("mountpoint -q %[1]s; fsfreeze -f %[1]s", disk)
	defer shell("fsfreeze -u %s", disk)
	// A database stalls only when its buffers are full.
	for written := 0; disk == m.disk && written < 120 && m.logged(outOfService) == 0; written += 8 {
		r.ballast(r.others(m)[0], 8)
	}
	r.expect(m, outOfService)
	nap(1000, 3000)
}

// What `kvctl member repair` asks for.
func repair(r *round, m *member) {
	m.call(func(ctx context.Context, c *clientv3.Client) (any, error) {
		return nil, c.ActiveConnection().Invoke(ctx, "/kvdpb.Care/Repair", &emptypb.Empty{}, &emptypb.Empty{})
	})
	r.expect(m, applied)
	r.makeLeader(m)
}

func replace(r *round, m *member) {
	id, other := m.status().Header.MemberId, r.others(m)[0]
	r.changeMembers(other, len(r.members)-1, func(ctx context.Context, c *clientv3.Client) (any, error) { return c.MemberRemove(ctx, id) })
	nap(0, 1000)
	m.end(syscall.SIGKILL)
	must(0, os.RemoveAll(m.disk+"/data"))
	r.changeMembers(other, len(r.members), func(ctx context.Context, c *clientv3.Client) (any, error) {
		return c.MemberAdd(ctx, []string{m.peerURL()})
	})
	for _, other := range r.others(m) {
		await(other.name, other.serves)
	}
	m.flags = append(m.flags, "--initial-cluster-state=existing")
	m.start()
	r.makeLeader(m)
}

// Repeats the change until there are so many members.
func (r *round) changeMembers(at *member, count int, change func(context.Context, *clientv3.Client) (any, error)) {
	await("a change of members", func() bool {
		return at.call(func(ctx context.Context, c *clientv3.Client) (any, error) {
			if list, err := c.MemberList(ctx); err != nil || len(list.Members) == count {
				return nil, err
			}
			return change(ctx, c)
		})
	})
}

func (r *round) others(m *member) []*member {
	return slices.DeleteFunc(slices.Clone(r.members), func(other *member) bool { return other == m })
}

func (r *round) awaitAll() {
	for _, m := range r.members {
		await(m.name+" to serve", m.serves)
	}
}

func leaderOf(members []*member) *member {
	var found int
	await("a leader", func() bool { nap(50, 100); found = slices.IndexFunc(members, (*member).leads); return found >= 0 })
	return members[found]
}

func (r *round) makeLeader(m *member) {
	r.awaitAll()
	status := m.status()
	await(m.name+" to lead", func() bool {
		return status.IsLearner || m.leads() || leaderOf(r.members).call(func(ctx context.Context, c *clientv3.Client) (any, error) {
			return c.MoveLeader(ctx, status.Header.MemberId)
		})
	})
}

// Shows that the fault has come about.
func (r *round) expect(m *member, text string) {
	if !within(30*time.Second, func() bool { return m.logged(text) > 0 }) {
		r.missed = m.name + " has not logged " + text
	}
}

func (r *round) put(at *member, count, size int) {
	c := must(r.clients.NewClient(at.EndpointsGRPC()))
	defer c.Close()
	for i := range count {
		ctx, cancel := context.WithTimeout(context.Background(), 5*time.Second)
		c.Put(ctx, fmt.Sprint("ballast/", size, "/", i%8), randomValue(size))
		cancel()
	}
}

func (r *round) ballast(at *member, mebibytes int) { r.put(at, mebibytes, 1<<20) }

// kvd trims its log in memory every 1,000 entries, whatever --snapshot-count is.
func (r *round) advance(at *member) {
	goal := at.status().RaftIndex + 1100
	await("1,100 entries", func() bool { r.put(at, 50, 16); return at.status().RaftIndex >= goal })
}
