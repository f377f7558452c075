package main

import (
	"context"
	"errors"
	"fmt"
	"log"
	"time"

	"github.com/segmentio/kafka-go"
	"github.com/segmentio/kafka-go/sasl"
	"github.com/segmentio/kafka-go/sasl/plain"
	"github.com/segmentio/kafka-go/sasl/scram"
)

func segmentLogin() sasl.Mechanism {
	switch mechanism {
	case "":
		return nil
	case "PLAIN":
		return plain.Mechanism{Username: user, Password: password}
	default:
		return must(scram.Mechanism(scram.SHA256, user, password))
	}
}

func segmentProduce(codec string) {
	writer := &kafka.Writer{
		Addr: kafka.TCP(brokers...), Topic: topic, Balancer: &kafka.Hash{}, RequiredAcks: kafka.RequireAll,
		Transport: &kafka.Transport{TLS: tlsSettings(), SASL: segmentLogin()}, AllowAutoTopicCreation: true,
		BatchTimeout: 250 * time.Millisecond, Async: true, MaxAttempts: 100,
		Completion: func(sent []kafka.Message, err error) {
			check(err)
			for _, it := range sent {
				fmt.Printf("%s\n", it.Key)
			}
		},
	}
	check(writer.Compression.UnmarshalText([]byte(codec)))
	for key, value := range messages {
		// The library leaves it to the application to wait for a topic that is being created.
		err := writer.WriteMessages(context.Background(), kafka.Message{Key: key, Value: value})
		for attempt := 0; errors.Is(err, kafka.UnknownTopicOrPartition) && attempt < 20; attempt++ {
			time.Sleep(250 * time.Millisecond)
			err = writer.WriteMessages(context.Background(), kafka.Message{Key: key, Value: value})
		}
		check(err)
	}
	check(writer.Close())
}

func segmentConsume(group string) {
	reader := kafka.NewReader(kafka.ReaderConfig{
		Brokers: brokers, Topic: topic, GroupID: group, SessionTimeout: sessionTimeout,
		HeartbeatInterval: heartbeatInterval, CommitInterval: time.Second, MaxWait: time.Second,
		Dialer:      &kafka.Dialer{TLS: tlsSettings(), SASLMechanism: segmentLogin()},
		ErrorLogger: kafka.LoggerFunc(log.Printf),
	})
	for running := untilEndOfInput(); running.Err() == nil; {
		if it, err := reader.ReadMessage(running); err != nil {
			log.Print(err)
		} else {
			printMessage(int32(it.Partition), it.Offset, it.Key, it.Value)
		}
	}
	check(reader.Close())
}
