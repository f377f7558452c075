package main

import (
	"encoding/json"
	"fmt"
	"log"
	"maps"
	"slices"

	"github.com/IBM/sarama"
)

// A `kafka_topic` of Terraform's provider for Kafka.
type declaration struct {
	Partitions int32
	Factor     int16
	Config     map[string]string
}

// Sends the provider's requests for one `apply` of a topic, with the library and the versions that it uses.
// Prints the plan, a word for each change, and fails unless the topic then reads as declared.
func saramaDeclare(declared string) {
	var wanted declaration
	check(json.Unmarshal([]byte(declared), &wanted))
	settings := saramaSettings()
	settings.Version, settings.Metadata.AllowAutoTopicCreation = sarama.V2_7_0_0, false
	client := must(sarama.NewClient(brokers, settings))
	admin := must(sarama.NewClusterAdminFromClient(client))
	entries := map[string]*string{}
	for name, value := range wanted.Config {
		entries[name] = &value
	}

	if !slices.Contains(must(client.Topics()), topic) {
		fmt.Println("create")
		detail := sarama.TopicDetail{NumPartitions: wanted.Partitions, ReplicationFactor: wanted.Factor, ConfigEntries: entries}
		check(admin.CreateTopic(topic, &detail, false))
	} else {
		found := readTopic(client, admin)
		if !maps.Equal(found.Config, wanted.Config) {
			fmt.Println("config")
		}
		if !found.equals(wanted) {
			check(admin.AlterConfig(sarama.TopicResource, topic, entries, false))
		}
		if found.Factor != wanted.Factor {
			fmt.Println("factor")
			changeFactor(client, admin, int(wanted.Factor))
		}
		if found.Partitions != wanted.Partitions {
			fmt.Println("partitions")
			check(admin.CreatePartitions(topic, wanted.Partitions, nil, false))
		}
	}
	if found := readTopic(client, admin); !found.equals(wanted) {
		log.Fatalf("failed: the topic reads as %v instead of %v", found, wanted)
	}
}

func (it declaration) equals(other declaration) bool {
	return it.Partitions == other.Partitions && it.Factor == other.Factor && maps.Equal(it.Config, other.Config)
}

func readTopic(client sarama.Client, admin sarama.ClusterAdmin) declaration {
	check(client.RefreshMetadata(topic))
	partitions := must(client.Partitions(topic))
	factor := len(must(client.Replicas(topic, 0)))
	for _, partition := range partitions {
		replicas, leader := must(client.Replicas(topic, partition)), must(client.Leader(topic, partition)).ID()
		if len(replicas) != factor || !slices.Contains(replicas, leader) {
			log.Fatalf("failed: partition %d has the leader %d and the replicas %v, not %d", partition, leader, replicas, factor)
		}
	}
	config := map[string]string{}
	inherited := []sarama.ConfigSource{sarama.SourceDefault, sarama.SourceStaticBroker, sarama.SourceDynamicDefaultBroker}
	for _, entry := range must(admin.DescribeConfig(sarama.ConfigResource{Type: sarama.TopicResource, Name: topic})) {
		if !slices.Contains(inherited, entry.Source) {
			config[entry.Name] = entry.Value
		}
	}
	return declaration{int32(len(partitions)), int16(factor), config}
}

// Drops the last replicas of each partition, or adds any other brokers.
func changeFactor(client sarama.Client, admin sarama.ClusterAdmin, factor int) {
	partitions := must(client.Partitions(topic))
	var assignment [][]int32
	for _, partition := range partitions {
		replicas := must(client.Replicas(topic, partition))
		for _, broker := range client.Brokers() {
			if !slices.Contains(replicas, broker.ID()) {
				replicas = append(replicas, broker.ID())
			}
		}
		assignment = append(assignment, replicas[:factor])
	}
	check(admin.AlterPartitionReassignments(topic, assignment))
	if ongoing := must(admin.ListPartitionReassignments(topic, partitions)); len(ongoing) > 0 {
		log.Fatalf("failed: reassignments are in progress: %v", ongoing)
	}
}
