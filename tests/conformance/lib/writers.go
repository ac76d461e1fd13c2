// Writers, a watch and a lease on etcd's Go client. Nothing is repeated here: each error of the client is a failure.
//
//	writers COUNT ENDPOINT...
//
// With $CLIENT_FILES it uses TLS. The value is the path of the files of `kvutl client`, without .pem, .key and -ca.pem.
// For each line on standard input it prints a Report. At the end of the input it stops, checks that each acknowledged
// write has taken effect exactly once and has reached the watch, and prints a last Report.
package main

import (
	"bufio"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"fmt"
	"log"
	"os"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
)

const (
	prefix  = "writers/"
	clients = 4
	timeout = 30 * time.Second
)

type Report struct {
	Writes   int64    `json:"writes"`
	Failures []string `json:"failures"`
}

var (
	writes, events atomic.Int64
	stopping       atomic.Bool
	mutex          sync.Mutex
	failures       = []string{}
)

func fail(format string, values ...any) {
	mutex.Lock()
	defer mutex.Unlock()
	failures = append(failures, fmt.Sprintf(format, values...))
}

func report() {
	mutex.Lock()
	defer mutex.Unlock()
	if err := json.NewEncoder(os.Stdout).Encode(Report{writes.Load(), failures}); err != nil {
		log.Fatal(err)
	}
}

// Changes a key that has been written `version` times: by a put or a transaction, with or without asking for a leader.
func writeOnce(client *clientv3.Client, key string, version int64) error {
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	if version%4 >= 2 {
		ctx = clientv3.WithRequireLeader(ctx)
	}
	value := strconv.FormatInt(version, 10)
	if version%2 == 0 {
		_, err := client.Put(ctx, key, value)
		return err
	}
	unchanged := clientv3.Compare(clientv3.Version(key), "=", version)
	response, err := client.Txn(ctx).If(unchanged).Then(clientv3.OpPut(key, value)).Commit()
	if err == nil && !response.Succeeded {
		return fmt.Errorf("the key does not have version %d", version)
	}
	return err
}

func write(client *clientv3.Client, key string) {
	var version int64
	for ; !stopping.Load(); version++ {
		if err := writeOnce(client, key, version); err != nil {
			fail("%s: %v", key, err)
			return
		}
		writes.Add(1)
	}
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	if stored, err := client.Get(ctx, key); err != nil || len(stored.Kvs) != 1 || stored.Kvs[0].Version != version {
		fail("%s after %d writes: %v, %v", key, version, stored, err)
	}
}

// Nothing else writes keys, so the revisions have no gaps.
func watch(client *clientv3.Client, next int64) {
	ctx := clientv3.WithRequireLeader(context.Background())
	for response := range client.Watch(ctx, prefix, clientv3.WithPrefix(), clientv3.WithRev(next)) {
		if err := response.Err(); err != nil {
			fail("watch: %v", err)
		}
		for _, event := range response.Events {
			if event.Kv.ModRevision != next {
				fail("watch: revision %d instead of %d", event.Kv.ModRevision, next)
			}
			next = event.Kv.ModRevision + 1
			events.Add(1)
		}
	}
	fail("the watch has ended")
}

func keepAlive(client *clientv3.Client, lease clientv3.LeaseID) {
	renewals, err := client.KeepAlive(clientv3.WithRequireLeader(context.Background()), lease)
	if err == nil {
		for range renewals {
		}
	}
	fail("the renewals of the lease have ended: %v", err)
}

func tlsConfig(stem string) *tls.Config {
	if stem == "" {
		return nil
	}
	pair, err := tls.LoadX509KeyPair(stem+".pem", stem+".key")
	if err != nil {
		log.Fatal(err)
	}
	pem, err := os.ReadFile(stem + "-ca.pem")
	cas := x509.NewCertPool()
	if err != nil || !cas.AppendCertsFromPEM(pem) {
		log.Fatal("no CAs: ", err)
	}
	return &tls.Config{Certificates: []tls.Certificate{pair}, RootCAs: cas}
}

func main() {
	count, err := strconv.Atoi(os.Args[1])
	if err != nil {
		log.Fatal(err)
	}
	var all [clients]*clientv3.Client
	config := clientv3.Config{Endpoints: os.Args[2:], TLS: tlsConfig(os.Getenv("CLIENT_FILES")), Logger: zap.NewNop()}
	for i := range all {
		if all[i], err = clientv3.New(config); err != nil {
			log.Fatal(err)
		}
	}
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	lease, err := all[0].Grant(ctx, 20)
	if err != nil {
		log.Fatal(err)
	}
	go keepAlive(all[0], lease.ID)
	go watch(all[1], lease.Revision+1)
	var writers sync.WaitGroup
	for i := range count {
		writers.Go(func() { write(all[i%clients], prefix+strconv.Itoa(i)) })
	}
	for lines := bufio.NewScanner(os.Stdin); lines.Scan(); {
		report()
	}
	stopping.Store(true)
	writers.Wait()
	for end := time.Now().Add(timeout); events.Load() < writes.Load() && time.Now().Before(end); {
		time.Sleep(10 * time.Millisecond)
	}
	if events.Load() != writes.Load() {
		fail("the watch has got %d events for %d writes", events.Load(), writes.Load())
	}
	report()
}
