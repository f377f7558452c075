package main

import (
	"fmt"
	"log"
	"os"
	"sync"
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

func saramaProducerSettings() *sarama.Config {
	settings := saramaSettings()
	settings.Producer.Idempotent, settings.Net.MaxOpenRequests = true, 1
	settings.Producer.RequiredAcks, settings.Producer.Return.Successes = sarama.WaitForAll, true
	// By default it gives up after 0.3 s, which is less than any election takes.
	settings.Producer.Retry.Max = 100
	return settings
}

func saramaProduce(codec string) {
	settings := saramaProducerSettings()
	check(settings.Producer.Compression.UnmarshalText([]byte(codec)))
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

func saramaReport(mode string) {
	settings := saramaSettings()
	settings.Producer.Return.Successes = true
	if mode == "idempotent" {
		settings.Producer.Idempotent, settings.Net.MaxOpenRequests = true, 1
		settings.Producer.RequiredAcks = sarama.WaitForAll
	}
	producer := must(sarama.NewSyncProducer(brokers, settings))
	for key, value := range messages {
		_, offset, err := producer.SendMessage(&sarama.ProducerMessage{
			Topic: topic, Key: sarama.ByteEncoder(key), Value: sarama.ByteEncoder(value),
		})
		printOutcome(key, offset, err)
	}
}

type saramaHandler func(sarama.ConsumerGroupSession, *sarama.ConsumerMessage)

func (saramaHandler) Setup(sarama.ConsumerGroupSession) error   { return nil }
func (saramaHandler) Cleanup(sarama.ConsumerGroupSession) error { return nil }

func (process saramaHandler) ConsumeClaim(session sarama.ConsumerGroupSession, claim sarama.ConsumerGroupClaim) error {
	for it := range claim.Messages() {
		process(session, it)
	}
	return nil
}

func saramaConsume(group string) {
	saramaProcess(saramaSettings(), group, func(session sarama.ConsumerGroupSession, it *sarama.ConsumerMessage) {
		printMessage(it.Partition, it.Offset, it.Key, it.Value)
		session.MarkMessage(it, "")
	})
}

func saramaCopy(id string) {
	writing, reading := saramaProducerSettings(), saramaSettings()
	writing.Producer.Transaction.ID = id
	reading.Consumer.IsolationLevel, reading.Consumer.Offsets.AutoCommit.Enable = sarama.ReadCommitted, false
	producer := must(sarama.NewSyncProducer(brokers, writing))
	// Each partition has a goroutine.
	var turn sync.Mutex
	saramaProcess(reading, id, func(_ sarama.ConsumerGroupSession, it *sarama.ConsumerMessage) {
		turn.Lock()
		defer turn.Unlock()
		for _, end := range []func() error{producer.AbortTxn, producer.CommitTxn} {
			check(producer.BeginTxn())
			_, _, err := producer.SendMessage(&sarama.ProducerMessage{
				Topic: topic + "-copy", Key: sarama.ByteEncoder(it.Key), Value: sarama.ByteEncoder(it.Value),
			})
			check(err)
			check(producer.AddMessageToTxn(it, id, nil))
			check(end())
		}
	})
}

func saramaProcess(settings *sarama.Config, group string, process saramaHandler) {
	settings.Consumer.Offsets.Initial = sarama.OffsetOldest
	settings.Consumer.Group.Session.Timeout = sessionTimeout
	settings.Consumer.Group.Heartbeat.Interval = heartbeatInterval
	consumer := must(sarama.NewConsumerGroup(brokers, group, settings))
	// `Consume` returns at each rebalance.
	for running := untilEndOfInput(); running.Err() == nil; {
		if err := consumer.Consume(running, []string{topic}, process); err != nil {
			log.Print(err)
			time.Sleep(heartbeatInterval)
		}
	}
	check(consumer.Close())
}
