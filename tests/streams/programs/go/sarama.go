package main

import (
	"fmt"
	"log"
	"os"
	"time"

	"github.com/IBM/sarama"
	"github.com/xdg-go/scram"
)

// Sarama leaves SCRAM to the application.
type scramClient struct{ *scram.ClientConversation }

func (it *scramClient) Begin(user, password, identity string) error {
	it.ClientConversation = must(scram.SHA256.NewClient(user, password, identity)).NewConversation()
	return nil
}

func saramaSettings() *sarama.Config {
	sarama.Logger = log.New(os.Stderr, "", log.Lmicroseconds)
	settings := sarama.NewConfig()
	settings.Net.TLS.Config = tlsSettings()
	settings.Net.TLS.Enable = settings.Net.TLS.Config != nil
	login := &settings.Net.SASL
	login.Enable, login.Mechanism = mechanism != "", sarama.SASLMechanism(mechanism)
	login.User, login.Password = user, password
	login.SCRAMClientGeneratorFunc = func() sarama.SCRAMClient { return &scramClient{} }
	return settings
}

func saramaProduce(codec string) {
	settings := saramaSettings()
	check(settings.Producer.Compression.UnmarshalText([]byte(codec)))
	settings.Producer.Idempotent, settings.Net.MaxOpenRequests = true, 1
	settings.Producer.RequiredAcks, settings.Producer.Return.Successes = sarama.WaitForAll, true
	// By default it gives up after 0.3 s, which is less than any election takes.
	settings.Producer.Retry.Max = 100
	producer := must(sarama.NewAsyncProducer(brokers, settings))
	go func() {
		for key, value := range messages {
			producer.Input() <- &sarama.ProducerMessage{
				Topic: topic, Key: sarama.ByteEncoder(key), Value: sarama.ByteEncoder(value),
			}
		}
		producer.AsyncClose()
	}()
	go func() {
		for err := range producer.Errors() {
			check(err)
		}
	}()
	for sent := range producer.Successes() {
		fmt.Printf("%s\n", sent.Key)
	}
}

type saramaPrinter struct{}

func (saramaPrinter) Setup(sarama.ConsumerGroupSession) error   { return nil }
func (saramaPrinter) Cleanup(sarama.ConsumerGroupSession) error { return nil }

func (saramaPrinter) ConsumeClaim(session sarama.ConsumerGroupSession, claim sarama.ConsumerGroupClaim) error {
	for it := range claim.Messages() {
		printMessage(it.Partition, it.Offset, it.Key, it.Value)
		session.MarkMessage(it, "")
	}
	return nil
}

func saramaConsume(group string) {
	settings := saramaSettings()
	settings.Consumer.Offsets.Initial = sarama.OffsetOldest
	settings.Consumer.Group.Session.Timeout = sessionTimeout
	settings.Consumer.Group.Heartbeat.Interval = heartbeatInterval
	consumer := must(sarama.NewConsumerGroup(brokers, group, settings))
	// `Consume` returns at each rebalance.
	for running := untilEndOfInput(); running.Err() == nil; {
		if err := consumer.Consume(running, []string{topic}, saramaPrinter{}); err != nil {
			log.Print(err)
			time.Sleep(heartbeatInterval)
		}
	}
	check(consumer.Close())
}
