// Command work sends the requests that test_libraries.py describes through etcd's Go client, until
// standard input ends.
package main

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
)

const (
	attemptTimeout = 20 * time.Second
	retriesMax     = 5000
	retryPause     = 20 * time.Millisecond
)

// work is the state that the parts of a round share.
type work struct {
	name    string
	client  *clientv3.Client
	retries atomic.Int64

	puts             int
	increments       int
	lockedIncrements atomic.Int64
	transfers        atomic.Int64
	leaders          atomic.Int64
	terms            atomic.Int64
}

func main() {
	endpoints := strings.Split(os.Getenv("WORK_ENDPOINTS"), ",")
	client, err := clientv3.New(clientv3.Config{
		Endpoints:            endpoints,
		DialTimeout:          attemptTimeout,
		DialKeepAliveTime:    10 * time.Second,
		DialKeepAliveTimeout: 5 * time.Second,
		RejectOldCluster:     true,
		Logger:               zap.NewNop(), // It reports every retry.
	})
	check(err == nil, "cannot create the client: %v", err)
	w := &work{name: os.Getenv("WORK_NAME"), client: client}

	inputEnded := make(chan struct{})
	go func() {
		_, _ = io.Copy(io.Discard, os.Stdin)
		close(inputEnded)
	}()
	session := w.keepSession()
	watched := w.watchPuts()
	w.putSome()
	mirrored := w.mirrorPuts()
	w.useNaming(endpoints)
	leasing := w.newLeasing()
	for round := 0; ; round++ {
		together(
			w.putSome, w.increment, w.leaseEndsWithItsKey,
			w.incrementUnderLock, w.incrementUnderLock,
			func() { w.leadOnce("a") }, func() { w.leadOnce("b") },
			w.transfer, w.transfer, w.listPuts,
			func() { leasing.writeAndRead(round) },
		)
		say(map[string]any{"round": round})
		select {
		case <-inputEnded:
			w.finish(session, watched, mirrored)
			return
		default:
		}
	}
}

func (w *work) finish(session *keptSession, watched *watchedPuts, mirrored *mirroredPuts) {
	session.check()
	w.checkCounters()
	watched.waitFor(w.puts)
	mirrored.waitFor(w.puts)
	say(map[string]any{
		"done": true, "puts": w.puts, "increments": w.increments,
		"locked_increments": w.lockedIncrements.Load(), "transfers": w.transfers.Load(),
		"terms": w.terms.Load(), "told": watched.count(), "retries": w.retries.Load(),
	})
}

func (w *work) key(rest string) string { return w.name + "/" + rest }

// untilDone repeats `what` until it succeeds. It must be safe to do twice.
func (w *work) untilDone(name string, what func(context.Context) error) {
	for {
		ctx, cancel := context.WithTimeout(context.Background(), attemptTimeout)
		err := what(ctx)
		cancel()
		if err == nil {
			return
		}
		check(w.retries.Add(1) <= retriesMax, "%s: too many retries, the last one after: %v", name, err)
		time.Sleep(retryPause)
	}
}

func (w *work) put(key, value string) {
	w.untilDone("put", func(ctx context.Context) error {
		_, err := w.client.Put(ctx, key, value)
		return err
	})
}

// value returns the value of a key, or "" if it is missing.
func (w *work) value(key string) (value string) {
	w.untilDone("get", func(ctx context.Context) error {
		found, err := w.client.Get(ctx, key)
		if err == nil && len(found.Kvs) > 0 {
			value = string(found.Kvs[0].Value)
		}
		return err
	})
	return value
}

func together(parts ...func()) {
	var running sync.WaitGroup
	for _, part := range parts {
		running.Add(1)
		go func() {
			defer running.Done()
			part()
		}()
	}
	running.Wait()
}

var output sync.Mutex

func say(line map[string]any) {
	output.Lock()
	defer output.Unlock()
	_ = json.NewEncoder(os.Stdout).Encode(line)
}

// check ends the program with a failure unless `holds`.
func check(holds bool, format string, values ...any) {
	if !holds {
		fmt.Fprintf(os.Stderr, format+"\n", values...)
		os.Exit(1)
	}
}
