// The load of `bench/sagas.py`: sagas of two steps, whose service does nothing.
package main

import (
	"encoding/json"
	"flag"
	"fmt"
	"io"
	"net/http"
	"os"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/dtm-labs/dtm/client/dtmcli"
)

func load(arguments []string) {
	flags := flag.NewFlagSet("load", flag.ExitOnError)
	clients := flags.Int("clients", 1, "each waits for the result of one saga at a time")
	duration := flags.Duration("duration", time.Second, "of the run")
	waiting := flags.Int64("waiting", 0, "instead, submit this many sagas whose second step is not ready for an hour")
	must(flags.Parse(arguments))
	dtmcli.GetRestyClient().SetTransport(&http.Transport{MaxIdleConnsPerHost: *clients})

	var calls, submitted, failures atomic.Int64
	service := serve(func(response http.ResponseWriter, request *http.Request) {
		io.Copy(io.Discard, request.Body)
		calls.Add(1)
		if *waiting > 0 && request.URL.Path == "/money/take" {
			response.WriteHeader(http.StatusTooEarly)
		}
	})
	payload, began := map[string]any{"account": "customer-0001", "amount": 30}, time.Now()
	latencies := make([][]time.Duration, *clients)
	var running sync.WaitGroup
	for client := range *clients {
		running.Go(func() {
			for number := submitted.Add(1); number <= *waiting || *waiting == 0 && time.Since(began) < *duration; number = submitted.Add(1) {
				saga := dtmcli.NewSaga(flags.Arg(client%flags.NArg()), fmt.Sprintf("order-%x-%d", began.UnixMicro(), number))
				saga.Add(service+"/stock/take", service+"/stock/return", payload).Add(service+"/money/take", service+"/money/return", payload)
				saga.WaitResult, saga.RetryInterval = *waiting == 0, 3600
				sent := time.Now()
				if err := saga.Submit(); err == nil {
					latencies[client] = append(latencies[client], time.Since(sent))
				} else if failures.Add(1) == 1 {
					fmt.Fprintln(os.Stderr, err)
				}
			}
		})
	}
	running.Wait()
	seconds, all := time.Since(began).Seconds(), slices.Concat(latencies...)
	for calls.Load() < 2*int64(len(all)) {
		time.Sleep(10 * time.Millisecond)
	}
	slices.Sort(all)
	milliseconds := func(percent int) float64 { return all[len(all)*percent/100].Seconds() * 1000 }
	must(json.NewEncoder(os.Stdout).Encode(map[string]any{
		"per_second": float64(len(all)) / seconds, "p50_ms": milliseconds(50), "p99_ms": milliseconds(99), "failures": failures.Load(),
	}))
}
