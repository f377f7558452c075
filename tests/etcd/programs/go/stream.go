//go:build !clientv3_5

package main

import (
	"context"

	clientv3 "go.etcd.io/etcd/client/v3"
)

// listPuts reads the puts in chunks, as the releases from 3.7 on can, and compares them with a plain read.
func (w *work) listPuts() {
	w.untilDone("stream", func(ctx context.Context) error {
		chunks, err := w.client.GetStream(ctx, w.key("put/"), clientv3.WithPrefix())
		if err != nil {
			return err
		}
		listed, err := clientv3.GetStreamToGetResponse(chunks)
		if err != nil {
			return err
		}
		plain, err := w.client.Get(ctx, w.key("put/"), clientv3.WithPrefix(), clientv3.WithRev(listed.Header.Revision))
		if err != nil {
			return err
		}
		check(listed.Count == plain.Count && len(listed.Kvs) == len(plain.Kvs) && !listed.More,
			"a stream has %d of %d keys, a read %d", len(listed.Kvs), listed.Count, len(plain.Kvs))
		for place, kv := range plain.Kvs {
			check(string(listed.Kvs[place].Key) == string(kv.Key), "key %d of a stream is %s", place, listed.Kvs[place].Key)
		}
		return nil
	})
}
