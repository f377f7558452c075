package main

import (
	"context"
	"fmt"
	"log"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/plain"
	"github.com/twmb/franz-go/pkg/sasl/scram"
)

func franzOptions(options ...kgo.Opt) []kgo.Opt {
	options = append(options, kgo.SeedBrokers(brokers...))
	if settings := tlsSettings(); settings != nil {
		options = append(options, kgo.DialTLSConfig(settings))
	}
	if mechanism == "PLAIN" {
		options = append(options, kgo.SASL(plain.Auth{User: user, Pass: password}.AsMechanism()))
	} else if mechanism != "" {
		options = append(options, kgo.SASL(scram.Auth{User: user, Pass: password}.AsSha256Mechanism()))
	}
	return options
}

func franzClient(options ...kgo.Opt) *kgo.Client {
	return must(kgo.NewClient(franzOptions(options...)...))
}

func franzProduce(codec string) {
	codecs := map[string]kgo.CompressionCodec{
		"none": kgo.NoCompression(), "gzip": kgo.GzipCompression(), "snappy": kgo.SnappyCompression(),
		"lz4": kgo.Lz4Compression(), "zstd": kgo.ZstdCompression(),
	}
	client := franzClient(kgo.ProducerBatchCompression(codecs[codec]), kgo.AllowAutoTopicCreation())
	defer client.Close()
	for key, value := range messages {
		client.Produce(context.Background(), &kgo.Record{Topic: topic, Key: key, Value: value},
			func(_ *kgo.Record, err error) {
				check(err)
				fmt.Printf("%s\n", key)
			})
	}
	check(client.Flush(context.Background()))
}

// The default producer is idempotent.
func franzReport(string) {
	client := franzClient()
	for key, value := range messages {
		client.Produce(context.Background(), &kgo.Record{Topic: topic, Key: key, Value: value},
			func(it *kgo.Record, err error) { printOutcome(key, it.Offset, err) })
	}
}

func franzConsume(group string) {
	client := franzClient(kgo.ConsumerGroup(group), kgo.ConsumeTopics(topic), kgo.SessionTimeout(sessionTimeout),
		kgo.HeartbeatInterval(heartbeatInterval))
	defer client.Close()
	for running := untilEndOfInput(); running.Err() == nil; {
		fetches := client.PollFetches(running)
		fetches.EachError(func(_ string, _ int32, err error) { log.Print(err) })
		fetches.EachRecord(func(it *kgo.Record) { printMessage(it.Partition, it.Offset, it.Key, it.Value) })
	}
	check(client.CommitUncommittedOffsets(context.Background()))
}

func franzCopy(id string) {
	session := must(kgo.NewGroupTransactSession(franzOptions(kgo.ConsumerGroup(id), kgo.ConsumeTopics(topic),
		kgo.SessionTimeout(sessionTimeout), kgo.HeartbeatInterval(heartbeatInterval), kgo.TransactionalID(id),
		kgo.FetchIsolationLevel(kgo.ReadCommitted()), kgo.RequireStableFetchOffsets())...))
	defer session.Close()
	running := untilEndOfInput()
	// Ends the transaction of an earlier instance, whose offsets the consumer waits for.
	_, _, err := session.Client().ProducerID(running)
	check(err)
	// After an abort, the session reads the same messages again.
	for end := kgo.TryAbort; running.Err() == nil; end = !end {
		records := session.PollRecords(running, 4).Records()
		check(session.Begin())
		for _, it := range records {
			check(session.ProduceSync(running, &kgo.Record{Topic: topic + "-copy", Key: it.Key, Value: it.Value}).FirstErr())
		}
		must(session.End(running, end))
	}
}
