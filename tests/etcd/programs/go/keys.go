package main

import (
	"context"
	"fmt"
	"strconv"
	"strings"
	"sync"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/leasing"
	"go.etcd.io/etcd/client/v3/mirror"
)

func (w *work) putSome() {
	for range 20 {
		w.put(w.key("put/"+strconv.Itoa(w.puts)), strconv.Itoa(w.puts))
		w.puts++
	}
}

// increment increments the counter in a transaction, and copies it in a nested one. Its value names the
// last write, so that a read resolves an unknown outcome.
func (w *work) increment() {
	key, copied, mark := w.key("counter"), w.key("nested"), strconv.Itoa(w.increments)
	w.untilDone("increment", func(ctx context.Context) error {
		before, err := w.client.Get(ctx, key)
		if err != nil {
			return err
		}
		count, revision := 0, int64(0)
		if len(before.Kvs) > 0 {
			value, last, _ := strings.Cut(string(before.Kvs[0].Value), " ")
			if last == mark {
				return nil
			}
			count, _ = strconv.Atoi(value)
			revision = before.Kvs[0].ModRevision
		}
		after := fmt.Sprintf("%d %s", count+1, mark)
		first := clientv3.Compare(clientv3.CreateRevision(copied), "=", 0)
		nested := clientv3.OpTxn([]clientv3.Cmp{first},
			[]clientv3.Op{clientv3.OpPut(copied, after)},
			[]clientv3.Op{clientv3.OpPut(copied, after, clientv3.WithPrevKV())})
		done, err := w.client.Txn(ctx).
			If(clientv3.Compare(clientv3.ModRevision(key), "=", revision)).
			Then(clientv3.OpPut(key, after), nested).
			Else(clientv3.OpGet(key)).
			Commit()
		if err != nil {
			return err
		}
		check(done.Succeeded, "only this program writes the counter")
		inner := done.Responses[1].GetResponseTxn()
		check(inner.Succeeded == (count == 0), "the nested comparison gave %v at %d", inner.Succeeded, count)
		return nil
	})
	w.increments++
}

func (w *work) checkCounters() {
	counted, _, _ := strings.Cut(w.value(w.key("counter")), " ")
	check(counted == strconv.Itoa(w.increments), "the counter is %s after %d increments", counted, w.increments)
	check(w.value(w.key("nested")) == w.value(w.key("counter")), "a nested transaction was lost")
	locked := w.value(w.key("locked"))
	check(locked == strconv.FormatInt(w.lockedIncrements.Load(), 10), "updates were lost under the lock: %s", locked)
	check(w.balance("a")+w.balance("b") == 0, "a transfer was half done")
}

// watchedPuts are the keys whose puts arrived at a watch.
type watchedPuts struct {
	sync.Mutex
	seen map[string]bool
}

// watchPuts watches the puts. The library continues a watch whose connection breaks.
func (w *work) watchPuts() *watchedPuts {
	watched := &watchedPuts{seen: map[string]bool{}}
	last := int64(0)
	responses := w.client.Watch(clientv3.WithRequireLeader(context.Background()), w.key("put/"),
		clientv3.WithPrefix(), clientv3.WithRev(1))
	go func() {
		for {
			for response := range responses {
				for _, event := range response.Events {
					check(event.Kv.ModRevision > last, "%s at revision %d after %d", event.Kv.Key, event.Kv.ModRevision, last)
					last = event.Kv.ModRevision
					watched.add(string(event.Kv.Key))
				}
			}
			// The library ends a watch that requires a leader when there is none.
			time.Sleep(retryPause)
			responses = w.client.Watch(clientv3.WithRequireLeader(context.Background()), w.key("put/"),
				clientv3.WithPrefix(), clientv3.WithRev(last+1))
		}
	}()
	return watched
}

func (p *watchedPuts) add(key string) {
	p.Lock()
	defer p.Unlock()
	p.seen[key] = true
}

func (p *watchedPuts) count() int {
	p.Lock()
	defer p.Unlock()
	return len(p.seen)
}

func (p *watchedPuts) waitFor(puts int) {
	for p.count() < puts {
		time.Sleep(retryPause)
	}
}

// mirroredPuts is a copy of the puts, made by the library's mirror.
type mirroredPuts struct{ watchedPuts }

func (w *work) mirrorPuts() *mirroredPuts {
	mirrored := &mirroredPuts{watchedPuts{seen: map[string]bool{}}}
	var syncer mirror.Syncer
	w.untilDone("mirror", func(ctx context.Context) error {
		syncer = mirror.NewSyncer(w.client, w.key("put/"), 0)
		base, failures := syncer.SyncBase(ctx)
		for page := range base {
			for _, kv := range page.Kvs {
				mirrored.add(string(kv.Key))
			}
		}
		return <-failures
	})
	check(mirrored.count() == w.puts, "the mirror began with %d of %d keys", mirrored.count(), w.puts)
	go func() {
		for response := range syncer.SyncUpdates(context.Background()) {
			for _, event := range response.Events {
				mirrored.add(string(event.Kv.Key))
			}
		}
		check(false, "the mirror ended")
	}()
	return mirrored
}

// leasingPair are two caches of the same keys. A write through one must end the other's right to cache.
type leasingPair struct {
	w           *work
	left, right clientv3.KV
}

func (w *work) newLeasing() *leasingPair {
	open := func() (cache clientv3.KV) {
		w.untilDone("leasing", func(context.Context) (err error) {
			cache, _, err = leasing.NewKV(w.client, w.key("leasing/"))
			return err
		})
		return cache
	}
	return &leasingPair{w, open(), open()}
}

func (p *leasingPair) writeAndRead(round int) {
	key := p.w.key("leased")
	for step, caches := range [][2]clientv3.KV{{p.left, p.right}, {p.right, p.left}} {
		value := fmt.Sprintf("%d %d", round, step)
		p.w.untilDone("leasing put", func(ctx context.Context) error {
			_, err := caches[0].Put(ctx, key, value)
			return err
		})
		for range 2 { // The second read comes from the cache.
			p.w.untilDone("leasing get", func(ctx context.Context) error {
				found, err := caches[1].Get(ctx, key)
				if err == nil {
					check(string(found.Kvs[0].Value) == value, "a cache returned %s instead of %s", found.Kvs[0].Value, value)
				}
				return err
			})
		}
	}
}
