package main

import (
	"context"
	"errors"
	"strconv"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/concurrency"
)

const leaseSeconds = 5

// keptSession is a session with a key that must outlive the leaders.
type keptSession struct {
	*concurrency.Session
	w *work
}

func (w *work) newSession(seconds int) (session *concurrency.Session) {
	w.untilDone("session", func(context.Context) (err error) {
		session, err = concurrency.NewSession(w.client, concurrency.WithTTL(seconds))
		return err
	})
	return session
}

func (w *work) keepSession() *keptSession {
	session := w.newSession(leaseSeconds)
	w.untilDone("put", func(ctx context.Context) error {
		_, err := w.client.Put(ctx, w.key("session"), "alive", clientv3.WithLease(session.Lease()))
		return err
	})
	return &keptSession{session, w}
}

func (s *keptSession) check() {
	select {
	case <-s.Done():
		check(false, "the session was lost")
	default:
	}
	check(s.w.value(s.w.key("session")) == "alive", "the key of a session that was kept alive is gone")
}

func (w *work) leaseEndsWithItsKey() {
	var lease clientv3.LeaseID
	w.untilDone("grant", func(ctx context.Context) error {
		granted, err := w.client.Grant(ctx, 60)
		if err == nil {
			lease = granted.ID
		}
		return err
	})
	w.untilDone("put", func(ctx context.Context) error {
		_, err := w.client.Put(ctx, w.key("brief"), "here", clientv3.WithLease(lease))
		return err
	})
	w.untilDone("revoke", func(ctx context.Context) error {
		_, err := w.client.Revoke(ctx, lease)
		if errors.Is(err, rpctypes.ErrLeaseNotFound) {
			return nil // An earlier attempt revoked it.
		}
		return err
	})
	check(w.value(w.key("brief")) == "", "a key outlived its lease")
}

func (w *work) incrementUnderLock() {
	session := w.newSession(60)
	defer session.Close() // If it fails, the lease expires.
	mutex := concurrency.NewMutex(session, w.key("lock"))
	w.untilDone("lock", mutex.Lock)
	count, _ := strconv.Atoi(w.value(w.key("locked")))
	w.put(w.key("locked"), strconv.Itoa(count+1))
	w.lockedIncrements.Add(1)
	w.untilDone("unlock", mutex.Unlock)
}

func (w *work) leadOnce(candidate string) {
	session := w.newSession(60)
	defer session.Close()
	election := concurrency.NewElection(session, w.key("election"))
	w.untilDone("campaign", func(ctx context.Context) error { return election.Campaign(ctx, candidate) })
	check(w.leaders.Add(1) == 1, "there are two leaders")
	proclaimed := candidate + " leads"
	w.untilDone("proclaim", func(ctx context.Context) error { return election.Proclaim(ctx, proclaimed) })
	w.untilDone("observe", func(ctx context.Context) error {
		seen, open := <-election.Observe(ctx)
		if !open {
			return errors.New("the observer ended")
		}
		check(string(seen.Kvs[0].Value) == proclaimed, "the leader's value is %s, not %s", seen.Kvs[0].Value, proclaimed)
		return nil
	})
	w.leaders.Add(-1)
	w.terms.Add(1)
	w.untilDone("resign", election.Resign)
}

// transfer moves 1 from account a to account b. Whether a failed attempt did it does not matter for the sum.
func (w *work) transfer() {
	w.untilDone("transfer", func(ctx context.Context) error {
		move := func(stm concurrency.STM) error {
			for account, change := range map[string]int{"a": -1, "b": 1} {
				balance, _ := strconv.Atoi(stm.Get(w.key("account/" + account)))
				stm.Put(w.key("account/"+account), strconv.Itoa(balance+change))
			}
			return nil
		}
		_, err := concurrency.NewSTM(w.client, move, concurrency.WithAbortContext(ctx))
		return err
	})
	w.transfers.Add(1)
}

func (w *work) balance(account string) int {
	balance, _ := strconv.Atoi(w.value(w.key("account/" + account)))
	return balance
}
