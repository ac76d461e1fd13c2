// etcd's Go client, as a program for the drill. programs.py describes its input and output.
package main

import (
	"bufio"
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"log"
	"os"
	"runtime"
	"strconv"
	"strings"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
)

const tagBytes = 16

var output = log.New(os.Stdout, "", 0)

type session struct {
	ctx      context.Context
	cancel   context.CancelFunc
	timeout  time.Duration
	loggedIn chan struct{}
	client   *clientv3.Client
}

func number(text string) int64 {
	value, err := strconv.ParseInt(text, 10, 64)
	if err != nil {
		log.Fatal(err)
	}
	return value
}

// clientv3.New returns only after the login, which a member that is down cannot grant.
func open(endpoints, user, password string, timeout time.Duration) *session {
	s := &session{timeout: timeout, loggedIn: make(chan struct{})}
	s.ctx, s.cancel = context.WithCancel(context.Background())
	if user == "-" {
		user, password = "", ""
	}
	go func() {
		for s.ctx.Err() == nil {
			client, err := clientv3.New(clientv3.Config{Context: s.ctx, Endpoints: strings.Split(endpoints, ","),
				Username: user, Password: password, Logger: zap.NewNop()})
			if err == nil {
				s.client = client
				close(s.loggedIn)
				context.AfterFunc(s.ctx, func() { client.Close() })
				return
			}
			time.Sleep(100 * time.Millisecond)
		}
	}()
	return s
}

func (s *session) update(ctx context.Context, key string, revision, size int64, tag string) (string, error) {
	value := make([]byte, size)
	rand.Read(value)
	copy(value, tag)
	response, err := s.client.Txn(ctx).If(clientv3.Compare(clientv3.ModRevision(key), "=", revision)).
		Then(clientv3.OpPut(key, string(value))).Else(clientv3.OpGet(key)).Commit()
	if err != nil {
		return "", err
	}
	if response.Succeeded {
		return fmt.Sprint(response.Header.Revision, " ", tag), nil
	}
	for _, stored := range response.Responses[0].GetResponseRange().Kvs {
		return fmt.Sprint(stored.ModRevision, " ", string(stored.Value[:tagBytes])), nil
	}
	return "0 none", nil
}

func (s *session) watch(id, prefix string, revision int64) error {
	ctx, cancel := context.WithCancel(s.ctx)
	defer cancel()
	for response := range s.client.Watch(ctx, prefix, clientv3.WithPrefix(), clientv3.WithRev(revision)) {
		if err := response.Err(); err != nil {
			return err
		}
		for _, event := range response.Events {
			output.Println(id, "event", event.Kv.ModRevision)
		}
	}
	return errors.New("the watch has ended")
}

func (s *session) keep(lease int64) error {
	renewals, err := s.client.KeepAlive(s.ctx, clientv3.LeaseID(lease))
	if err != nil {
		return err
	}
	for range renewals {
	}
	return errors.New("the renewals have ended")
}

func (s *session) list(prefix string) (string, error) {
	ctx, cancel := context.WithTimeout(s.ctx, 10*s.timeout)
	defer cancel()
	response, err := s.client.Get(ctx, prefix, clientv3.WithPrefix())
	if err != nil {
		return "", err
	}
	return fmt.Sprint(len(response.Kvs)), nil
}

// Client.Watch would put all watches on one stream.
func (s *session) openWatch(ctx context.Context, key string) error {
	stream, err := pb.NewWatchClient(s.client.ActiveConnection()).Watch(ctx)
	if err != nil {
		return err
	}
	// Recv reports a failure of Send.
	stream.Send(&pb.WatchRequest{RequestUnion: &pb.WatchRequest_CreateRequest{
		CreateRequest: &pb.WatchCreateRequest{Key: []byte(key)}}})
	_, err = stream.Recv()
	return err
}

func (s *session) burst(ctx context.Context, prefix string, puts, cancels int64) error {
	results := make(chan error, puts*(cancels+1))
	await := func(count int64) (first error) {
		for range count {
			first = cmp.Or(first, <-results)
		}
		return first
	}
	groups := make([]context.CancelFunc, puts)
	for i := range groups {
		group, cancel := context.WithCancel(ctx)
		defer cancel()
		groups[i] = cancel
		for range cancels {
			go func() { results <- s.openWatch(group, prefix) }()
		}
	}
	if err := await(puts * cancels); err != nil {
		return err
	}
	for i, cancel := range groups {
		go func() {
			_, err := s.client.Put(ctx, fmt.Sprint(prefix, i), "value")
			results <- err
		}()
		cancel()
		runtime.Gosched() // so that puts and resets alternate on the connection
	}
	return await(puts)
}

func (s *session) call(id, operation string, words []string) (string, error) {
	ctx, cancel := context.WithTimeout(s.ctx, s.timeout)
	defer cancel()
	select {
	case <-s.loggedIn:
	case <-ctx.Done():
		return "", errors.New("no login")
	}
	switch operation {
	case "update":
		return s.update(ctx, words[0], number(words[1]), number(words[2]), words[3])
	case "watch":
		return "", s.watch(id, words[0], number(words[1]))
	case "list":
		return s.list(words[0])
	case "burst":
		return "", s.burst(ctx, words[0], number(words[1]), number(words[2]))
	case "ping":
		return "", nil
	case "keep":
		return "", s.keep(number(words[0]))
	}
	panic("no such operation: " + operation)
}

func main() {
	sessions := map[string]*session{}
	for lines := bufio.NewScanner(os.Stdin); lines.Scan(); {
		words := strings.Fields(lines.Text())
		id, name, operation, rest := words[0], words[1], words[2], words[3:]
		switch s := sessions[name]; operation {
		case "open":
			sessions[name] = open(rest[1], rest[2], rest[3], time.Duration(number(rest[4]))*time.Second)
		case "close":
			s.cancel()
			delete(sessions, name)
		default:
			go func() {
				if result, err := s.call(id, operation, rest); err != nil {
					output.Println(id, "error", strings.ReplaceAll(err.Error(), "\n", " "))
				} else {
					output.Println(id, "ok", result)
				}
			}()
		}
	}
}
