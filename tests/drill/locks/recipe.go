// One attempt with a recipe of etcd's Go client. Arguments: lock|campaign NAME LEASE ENDPOINT USER PASSWORD.
//
// The program prints "held" or the error. It gives up, or releases, at the end of its input.
package main

import (
	"context"
	"fmt"
	"io"
	"os"
	"strconv"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/concurrency"
	"go.uber.org/zap"
)

func check(err error) {
	if err != nil {
		fmt.Println(err)
		os.Exit(1)
	}
}

func main() {
	wanted, giveUp := context.WithCancel(context.Background())
	go func() {
		io.Copy(io.Discard, os.Stdin)
		giveUp()
	}()
	lease, err := strconv.ParseInt(os.Args[3], 10, 64)
	check(err)
	client, err := clientv3.New(clientv3.Config{Endpoints: os.Args[4:5], Username: os.Args[5], Password: os.Args[6],
		Logger: zap.NewNop()})
	check(err)
	session, err := concurrency.NewSession(client, concurrency.WithLease(clientv3.LeaseID(lease)))
	check(err)
	var release func(context.Context) error
	if os.Args[1] == "lock" {
		mutex := concurrency.NewMutex(session, os.Args[2])
		check(mutex.Lock(wanted))
		release = mutex.Unlock
	} else {
		election := concurrency.NewElection(session, os.Args[2])
		check(election.Campaign(wanted, "go"))
		release = election.Resign
	}
	fmt.Println("held")
	<-wanted.Done()
	check(release(context.Background()))
}
