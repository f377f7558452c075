package main

import (
	"context"
	"fmt"
	"log"
	"os"
	"strings"

	"github.com/twmb/franz-go/pkg/kgo"
)

func report(event, topic string, partition int32, key string) {
	fmt.Printf("%s %s %s %d %s\n", os.Getenv("KAFKA_MEMBER"), event, topic, partition, key)
}

func reporting(event string) func(context.Context, *kgo.Client, map[string][]int32) {
	return func(_ context.Context, _ *kgo.Client, topics map[string][]int32) {
		for name, partitions := range topics {
			for _, partition := range partitions {
				report(event, name, partition, "-")
			}
		}
	}
}

// Reports the partitions and messages of a group's member. `tests/streams/owners.py` describes the command line.
func franzMember(group string) {
	options := []kgo.Opt{kgo.ConsumerGroup(group), kgo.ConsumeTopics(topic), kgo.BlockRebalanceOnPoll(),
		kgo.OnPartitionsAssigned(reporting("assigned")), kgo.OnPartitionsRevoked(reporting("revoked")),
		kgo.OnPartitionsLost(reporting("lost")), kgo.AutoCommitInterval(heartbeatInterval)}
	if os.Getenv("KAFKA_GROUP_PROTOCOL") == "consumer" {
		options = append(options, kgo.ServerSideBalancer())
	}
	if strings.HasPrefix(topic, "^") {
		options = append(options, kgo.ConsumeRegex())
	}
	client := franzClient(options...)
	defer client.CloseAllowingRebalance()
	for running := untilEndOfInput(); running.Err() == nil; client.AllowRebalance() {
		fetches := client.PollFetches(running)
		fetches.EachError(func(_ string, _ int32, err error) { log.Print(err) })
		fetches.EachRecord(func(it *kgo.Record) { report("read", it.Topic, it.Partition, string(it.Key)) })
	}
}
