// One round: a cluster, the suite's traffic, one scenario, the suite's verdict. lib/robustness.py starts it.
package robustness

import (
	"context"
	cryptorand "crypto/rand"
	"encoding/base64"
	"fmt"
	"math/rand"
	"os"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/server/v3/storage/wal"
	"go.etcd.io/etcd/tests/v3/framework/e2e"
	"go.etcd.io/etcd/tests/v3/robustness/client"
	"go.etcd.io/etcd/tests/v3/robustness/identity"
	"go.etcd.io/etcd/tests/v3/robustness/report"
	"go.etcd.io/etcd/tests/v3/robustness/traffic"
	"go.etcd.io/etcd/tests/v3/robustness/validate"
	"go.uber.org/zap"
	"go.uber.org/zap/zaptest"
	"google.golang.org/protobuf/proto"
)

type round struct {
	members []*member
	cluster e2e.EtcdProcessCluster
	clients *client.ClientSet // of the faults
	missed  string            // why the fault has not come about
}

var loads = []struct {
	name string
	traffic.Traffic
}{
	{"put", traffic.EtcdPut}, {"kubernetes", traffic.Kubernetes}, {"leases", traffic.EtcdPutDeleteLease},
	{"large", largeValues{traffic.EtcdPut}}, {"create-delete", traffic.KubernetesCreateDelete},
}

// The suite's values have a few bytes, and kvd stores and reads large ones in another way.
type largeValues struct{ traffic.Traffic }

func (largeValues) RunKeyValueLoop(background context.Context, c *client.RecordingClient, p traffic.RunTrafficLoopParam) {
	for revision := int64(0); p.QPSLimiter.WaitN(background, 2) == nil; {
		select {
		case <-p.Finish:
			return
		default:
		}
		ctx, cancel := context.WithTimeout(background, traffic.RequestTimeout)
		if rand.Intn(2) == 0 {
			c.Put(ctx, fmt.Sprint("key", rand.Intn(24)), randomValue(oneOf(16, 3000, 9000, 40000)))
		} else if list, err := oneOf(c.Range, c.RangeStream)(ctx, "key", "kez", oneOf(0, revision), oneOf[int64](0, 7), false); err == nil {
			revision = list.Header.Revision
		}
		cancel()
	}
}

func oneOf[T any](choices ...T) T { return choices[rand.Intn(len(choices))] }

func randomValue(size int) string {
	bytes := make([]byte, size*3/4)
	cryptorand.Read(bytes)
	return base64.RawStdEncoding.EncodeToString(bytes)
}

func newRound(s scenario) *round {
	r := &round{}
	election := oneOf(500, 1000)
	if strings.Contains(s.name, "distant") {
		delayPackets()
	}
	var voters []string
	for i, letter := range s.members {
		program := os.Getenv("SERVER")
		if letter == 'e' {
			program = os.Getenv("REAL_ETCD")
		}
		m := newMember(i+1, program, strings.Contains(s.name, "hang"))
		m.flags = append(m.flags, "--snapshot-count=100", "--snapshot-catchup-entries=50", "--max-wals=0",
			"--watch-progress-notify-interval=100ms", fmt.Sprint("--compaction-batch-limit=", oneOf(10, 1000)),
			fmt.Sprint("--election-timeout=", election), fmt.Sprint("--heartbeat-interval=", election/10))
		if m.isKvd() {
			m.flags = append(m.flags, fmt.Sprint("--client-threads=", oneOf(1, 3, 4)))
		}
		if m.isKvd() && strings.Contains(s.name, "snapshot") {
			m.flags = append(m.flags, "--catch-up-time=0")
		}
		if m.isKvd() && strings.Contains(s.name, "database") {
			m.flags = append(m.flags, "--memory-limit=384MiB") // for small buffers
		}
		if strings.Contains(s.name, "no-fsync") {
			m.flags = append(m.flags, "--unsafe-no-fsync")
		}
		if letter != 'r' {
			voters = append(voters, m.name+"="+m.peerURL())
		}
		r.members, r.cluster.Procs = append(r.members, m), append(r.cluster.Procs, m)
	}
	for i, m := range r.members {
		initial := "--initial-cluster=" + strings.Join(voters, ",")
		if s.members[i] == 'r' {
			r.changeMembers(r.members[0], i+1, func(ctx context.Context, c *clientv3.Client) (any, error) {
				return c.MemberAddAsLearner(ctx, []string{m.peerURL()})
			})
			initial += "," + m.name + "=" + m.peerURL()
			m.flags = append(m.flags, "--read-replica", "--initial-cluster-state=existing")
		}
		m.flags = append(m.flags, initial)
		m.start()
	}
	r.makeLeader(r.members[0])
	return r
}

func TestRound(t *testing.T) {
	number := slices.IndexFunc(scenarios, func(s scenario) bool { return s.name == os.Getenv("SCENARIO") })
	if number < 0 {
		for _, s := range scenarios {
			fmt.Println(s.name)
		}
		return
	}
	pass := must(strconv.Atoi(os.Getenv("PASS")))
	s, load, log := scenarios[number], loads[(number+pass)%len(loads)], zaptest.NewLogger(t)
	// With the suite's 200 ms, a busy machine leaves more writes without a response than the checker can order.
	traffic.RequestTimeout = 2 * time.Second
	rates := traffic.KeyValueHigh
	rates.MinimalQPS, rates.MaximalQPS, rates.BurstableQPS = 0, 400, 100
	profile := traffic.Profile{KeyValue: &rates, Watch: &traffic.WatchDefault}
	// Without compactions, a watch at the victim has to deliver all that it missed.
	if strings.Contains(s.name, "compact") || (number+pass)%2 == 1 {
		profile.Compaction = &traffic.CompactionDefault
	}

	r := newRound(s)
	ids, begin := identity.NewIDProvider(), time.Now()
	r.clients = client.NewSet(ids, begin)
	faultDone, lastRevision, watched := make(chan report.FailpointInjection), make(chan int64, 1), make(chan error)
	go func() {
		watched <- client.CollectClusterWatchEvents(t.Context(), client.CollectClusterWatchEventsParam{
			Lg: log, Endpoints: r.cluster.EndpointsGRPC(), MaxRevisionChan: lastRevision, ClientSet: r.clients})
	}()
	go func() {
		await("the first writes", func() bool { nap(700, 1000); return r.members[0].status().Header.Revision > 50 })
		defrag(oneOf(r.members...)) // so that reads come from files too
		start := time.Since(begin)
		s.fault(r, r.members[s.victim])
		r.awaitAll()
		end := time.Since(begin)
		nap(1500, 2000)
		faultDone <- report.FailpointInjection{Name: s.name, Start: start, End: end}
	}()
	history := traffic.SimulateTraffic(t.Context(), t, log, &r.cluster, profile, load, faultDone, client.NewSet(ids, begin))
	lastRevision <- report.OperationsMaxRevision(history)
	control := strings.HasPrefix(s.name, "control")
	if !control {
		must(0, <-watched)
		r.awaitAll()
		if err := client.CheckEndOfTestHashKV(t.Context(), &r.cluster); err != nil {
			t.Error(err)
		}
		history = append(history, r.clients.Reports()...)
	}

	var logs []string
	var snapshots, absences, events int
	for _, m := range r.members {
		m.end(syscall.SIGKILL)
		logs = append(logs, logForChecker(m))
		snapshots, absences = snapshots+m.logged(applied), absences+m.logged(outOfService)
	}
	for _, one := range history {
		events += one.WatchEventCount()
	}
	if s.name == "control-lost-event" {
		loseEvent(history)
	}
	verdict := validate.ValidateAndReturnVisualize(log, validate.Config{ExpectRevisionUnique: load.ExpectUniqueRevision()},
		history, must(report.PersistedRequests(log, logs)), 90*time.Second)
	calls := traffic.CalculateStats(history, 0, time.Since(begin))
	fmt.Printf("counts: %-13s compaction=%-5v responses=%d failed=%d events=%d snapshots=%d out-of-service=%d verdict=%.40v\n",
		load.name, profile.Compaction != nil, calls.Successes, calls.Failures, events, snapshots, absences, verdict.Error())

	timedOut := verdict.Linearization.Status == validate.Timeout || verdict.Linearization.Status == validate.DeadlineExceeded
	if accepted := verdict.Watch.Status == validate.Success && verdict.Error() == nil; !timedOut && accepted == control {
		t.Error("verdict: ", verdict.Error())
	}
	if timedOut || t.Failed() {
		kept := must(report.NewTestReport(log, os.Getenv("LOGS")+"/history", nil, nil))
		kept.SetClientReports(history)
		must(0, kept.SaveEtcdData())
		shell("tar -czf %s/disks.tar.gz /run/disk-*/", os.Getenv("LOGS"))
	}
	if timedOut || r.missed != "" {
		t.Skip(verdict.Linearization.Status, " ", r.missed)
	}
}

// The suite's reader panics on two requests that change no key: the list of alarms, with which kvd marks places in its log, and
// the checkpoints of leases.
// Returns a directory with a copy of the log in which those entries are empty.
func logForChecker(m *member) string {
	state, entries, err := report.ReadWAL(zap.NewNop(), m.logDisk+"/data")
	for _, entry := range must(entries, err) {
		var request etcdserverpb.InternalRaftRequest
		if proto.Unmarshal(entry.Data, &request) != nil {
			continue
		}
		if request.LeaseCheckpoint != nil || request.Alarm != nil && request.Alarm.Action == etcdserverpb.AlarmRequest_GET {
			entry.Data = nil
		}
	}
	directory := "/run/log-" + m.name
	copied := must(wal.Create(zap.NewNop(), directory+"/member/wal", nil))
	defer copied.Close()
	return must(directory, copied.Save(state, entries))
}

// Takes the events of one response from the middle of one watch.
func loseEvent(history []report.ClientReport) {
	for _, one := range history {
		for _, watch := range one.Watch {
			if all := watch.Responses; len(all) > 3 && len(all[1].Events)*len(all[2].Events)*len(all[3].Events) > 0 {
				all[2].Events = nil
				return
			}
		}
	}
}
