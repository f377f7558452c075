// Produces, consumes or copies with one of three libraries. `tests/streams/clients.py` describes the command line.
package main

import (
	"bufio"
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"io"
	"log"
	"os"
	"strings"
	"time"
)

const (
	sessionTimeout    = 6 * time.Second
	heartbeatInterval = time.Second
)

var (
	brokers   = strings.Split(os.Args[3], ",")
	topic     = os.Args[4]
	mechanism = os.Getenv("KAFKA_MECHANISM")
	user      = os.Getenv("KAFKA_USER")
	password  = os.Getenv("KAFKA_PASSWORD")
)

func main() {
	map[string]func(string){
		"franz-go produce": franzProduce, "franz-go consume": franzConsume, "franz-go copy": franzCopy,
		"franz-go member": franzMember, "franz-go report": franzReport, "sarama report": saramaReport,
		"sarama produce": saramaProduce, "sarama consume": saramaConsume, "sarama copy": saramaCopy,
		"kafka-go produce": segmentProduce, "kafka-go consume": segmentConsume,
		"sarama declare": saramaDeclare, "sarama unsupported": saramaUnsupported, "franz-go unsupported": franzUnsupported,
	}[os.Args[1]+" "+os.Args[2]](os.Args[5])
}

func check(err error) {
	if err != nil {
		log.Fatal("failed: ", err)
	}
}

func must[T any](value T, err error) T {
	check(err)
	return value
}

// Returns nil without a CA.
func tlsSettings() *tls.Config {
	file := os.Getenv("KAFKA_CA")
	if file == "" {
		return nil
	}
	trusted := x509.NewCertPool()
	trusted.AppendCertsFromPEM(must(os.ReadFile(file)))
	return &tls.Config{RootCAs: trusted}
}

// Yields the key and the value of each line of the input.
func messages(yield func(key, value []byte) bool) {
	for lines := bufio.NewScanner(os.Stdin); lines.Scan(); {
		key, value, _ := bytes.Cut(bytes.Clone(lines.Bytes()), []byte(":"))
		if !yield(key, value) {
			return
		}
	}
}

func untilEndOfInput() context.Context {
	running, cancel := context.WithCancel(context.Background())
	go func() {
		must(io.Copy(io.Discard, os.Stdin))
		cancel()
	}()
	return running
}

func printOutcome(key []byte, offset int64, err error) {
	if err != nil {
		fmt.Printf("%s failed %v\n", key, err)
	} else {
		fmt.Printf("%s stored %d\n", key, offset)
	}
}

func printMessage(partition int32, offset int64, key, value []byte) {
	fmt.Printf("%d %d %s:%s\n", partition, offset, key, value)
}
