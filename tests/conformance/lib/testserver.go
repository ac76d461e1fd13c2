// The test server of Kubernetes' storage tests (k8s.io/apiserver/pkg/storage/etcd3/testserver), for a server program.
//
// `go test -overlay` puts this file in the place of the suite's own, which links an etcd into the test. PROOF_SERVER names
// the program: kvd, or an etcd for comparison. PROOF_MEMBERS=3 starts a cluster of three.
package testserver

import (
	"context"
	"fmt"
	"net"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/kubernetes"
	"go.etcd.io/etcd/server/v3/embed"
	"go.uber.org/zap/zapcore"
	"go.uber.org/zap/zaptest"

	storagetesting "k8s.io/apiserver/pkg/storage/testing"
)

const startLimit = 60 * time.Second

// freeURL returns an address of this machine that nothing listens on. The certificates of the suites are for "localhost".
func freeURL(t testing.TB) url.URL {
	listener, err := net.Listen("tcp", "localhost:0")
	if err != nil {
		t.Fatalf("no free port: %v", err)
	}
	defer listener.Close()
	port := strconv.Itoa(listener.Addr().(*net.TCPAddr).Port)
	return url.URL{Scheme: "http", Host: net.JoinHostPort("localhost", port)}
}

// NewTestConfig returns the settings of one member with its own addresses and data directory.
func NewTestConfig(t testing.TB) *embed.Config {
	config := embed.NewConfig()
	peer, client := freeURL(t), freeURL(t)
	config.ListenPeerUrls, config.AdvertisePeerUrls = []url.URL{peer}, []url.URL{peer}
	config.ListenClientUrls, config.AdvertiseClientUrls = []url.URL{client}, []url.URL{client}
	config.InitialCluster = config.InitialClusterFromName(config.Name)
	config.Dir = t.TempDir()
	config.UnsafeNoFsync = true
	return config
}

func joined(urls []url.URL) string {
	var texts []string
	for _, u := range urls {
		texts = append(texts, u.String())
	}
	return strings.Join(texts, ",")
}

// flags returns the command line for the settings that the suites change.
func flags(config *embed.Config) []string {
	result := []string{
		"--name=" + config.Name,
		"--data-dir=" + filepath.Join(config.Dir, config.Name),
		"--listen-peer-urls=" + joined(config.ListenPeerUrls),
		"--initial-advertise-peer-urls=" + joined(config.AdvertisePeerUrls),
		"--listen-client-urls=" + joined(config.ListenClientUrls),
		"--advertise-client-urls=" + joined(config.AdvertiseClientUrls),
		"--initial-cluster=" + config.InitialCluster,
		"--max-request-bytes=" + strconv.FormatUint(uint64(config.MaxRequestBytes), 10),
		"--max-txn-ops=" + strconv.FormatUint(uint64(config.MaxTxnOps), 10),
		"--watch-progress-notify-interval=" + config.WatchProgressNotifyInterval.String(),
		"--log-level=error",
	}
	if config.UnsafeNoFsync {
		result = append(result, "--unsafe-no-fsync")
	}
	if config.QuotaBackendBytes != 0 {
		result = append(result, "--quota-backend-bytes="+strconv.FormatInt(config.QuotaBackendBytes, 10))
	}
	if tls := config.ClientTLSInfo; tls.CertFile != "" {
		result = append(result, "--cert-file="+tls.CertFile, "--key-file="+tls.KeyFile)
		if tls.TrustedCAFile != "" {
			result = append(result, "--trusted-ca-file="+tls.TrustedCAFile)
		}
		if tls.ClientCertAuth {
			result = append(result, "--client-cert-auth")
		}
	}
	return result
}

// start runs a member until the test ends.
func start(t testing.TB, config *embed.Config) {
	program := os.Getenv("PROOF_SERVER")
	if program == "" {
		t.Fatal("PROOF_SERVER must name the server program")
	}
	output, err := os.Create(filepath.Join(config.Dir, config.Name+".log"))
	if err != nil {
		t.Fatal(err)
	}
	command := exec.Command(program, flags(config)...)
	command.Stdout, command.Stderr = output, output
	if err := command.Start(); err != nil {
		t.Fatalf("cannot start %s: %v", program, err)
	}
	t.Cleanup(func() {
		command.Process.Kill()
		command.Wait()
		output.Close()
		if t.Failed() {
			log, _ := os.ReadFile(output.Name())
			t.Logf("output of member %s:\n%s", config.Name, log)
		}
	})
}

// others returns the settings of the members that join the first one, which gets the names of all.
func others(t testing.TB, first *embed.Config, count int) []*embed.Config {
	all := []*embed.Config{first}
	for i := 1; i < count; i++ {
		config := *first
		config.Name = fmt.Sprintf("%s-%d", first.Name, i)
		peer, client := freeURL(t), freeURL(t)
		client.Scheme = first.ListenClientUrls[0].Scheme
		config.ListenPeerUrls, config.AdvertisePeerUrls = []url.URL{peer}, []url.URL{peer}
		config.ListenClientUrls, config.AdvertiseClientUrls = []url.URL{client}, []url.URL{client}
		all = append(all, &config)
	}
	var names []string
	for _, config := range all {
		names = append(names, config.Name+"="+joined(config.AdvertisePeerUrls))
	}
	for _, config := range all {
		config.InitialCluster = strings.Join(names, ",")
	}
	return all[1:]
}

// RunEtcd starts a cluster that ends with the test, and returns a client of it. Without settings it uses NewTestConfig.
func RunEtcd(t testing.TB, config *embed.Config) *kubernetes.Client {
	t.Helper()
	if config == nil {
		config = NewTestConfig(t)
	}
	members := []*embed.Config{config}
	if count, _ := strconv.Atoi(os.Getenv("PROOF_MEMBERS")); count > 1 {
		members = append(members, others(t, config, count)...)
	}
	var endpoints []string
	for _, member := range members {
		start(t, member)
		endpoints = append(endpoints, joined(member.AdvertiseClientUrls))
	}

	tls, err := config.ClientTLSInfo.ClientConfig()
	if err != nil {
		t.Fatal(err)
	}
	client, err := kubernetes.New(clientv3.Config{
		Endpoints:   endpoints,
		TLS:         tls,
		DialTimeout: 10 * time.Second,
		Logger:      zaptest.NewLogger(t, zaptest.Level(zapcore.ErrorLevel)).Named("client"),
	})
	if err != nil {
		t.Fatal(err)
	}
	// A linearizable read succeeds once the cluster has a leader.
	deadline, cancel := context.WithTimeout(context.Background(), startLimit)
	defer cancel()
	for {
		attempt, end := context.WithTimeout(deadline, 2*time.Second)
		_, err = client.KV.Get(attempt, "ready")
		end()
		if err == nil {
			break
		}
		if deadline.Err() != nil {
			t.Fatalf("the servers did not answer within %v: %v", startLimit, err)
		}
		time.Sleep(20 * time.Millisecond)
	}
	// The suites read these recorders to count requests.
	recorder := storagetesting.NewKubernetesRecorder(client.Kubernetes)
	client.KV, client.Kubernetes = storagetesting.NewKVRecorder(client.KV, recorder), recorder
	return client
}
