// SPDX-License-Identifier: Apache-2.0

// Drives sarama, as tests/lib/kafka_clients.py describes.
package main

import (
	"context"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"io"
	"log"
	"os"
	"strings"
	"sync"
	"time"

	"github.com/IBM/sarama"
)

type event map[string]any

func must[T any](value T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return value
}

func say(name string, fields event) {
	fields["name"] = name
	fmt.Println(string(must(json.Marshal(fields))))
}

func fromHex(text *string) []byte {
	if text == nil {
		return nil
	}
	return append([]byte{}, must(hex.DecodeString(*text))...)
}

func toHex(bytes []byte) any {
	if bytes == nil {
		return nil
	}
	return hex.EncodeToString(bytes)
}

func encoder(text *string) sarama.Encoder {
	if text == nil {
		return nil
	}
	return sarama.ByteEncoder(fromHex(text))
}

func produce(brokers []string, topic string, config *sarama.Config) {
	config.Producer.Return.Successes = true
	producer := must(sarama.NewAsyncProducer(brokers, config))
	var reports sync.WaitGroup
	reports.Go(func() {
		for sent := range producer.Successes() {
			say("acked", event{"timestamp": sent.Metadata, "partition": sent.Partition, "offset": sent.Offset})
		}
	})
	reports.Go(func() {
		for failure := range producer.Errors() {
			say("failed", event{"timestamp": failure.Msg.Metadata, "error": failure.Err.Error()})
		}
	})
	for input := json.NewDecoder(os.Stdin); input.More(); {
		var given struct {
			Key, Value *string
			Headers    [][2]*string
			Timestamp  int64
		}
		must(0, input.Decode(&given))
		message := &sarama.ProducerMessage{Topic: topic, Key: encoder(given.Key), Value: encoder(given.Value),
			Timestamp: time.UnixMilli(given.Timestamp), Metadata: given.Timestamp}
		for _, header := range given.Headers {
			message.Headers = append(message.Headers, sarama.RecordHeader{Key: []byte(*header[0]), Value: fromHex(header[1])})
		}
		producer.Input() <- message
	}
	producer.AsyncClose()
	reports.Wait()
}

type printer struct{ topic string }

func (p printer) Setup(session sarama.ConsumerGroupSession) error {
	say("assigned", event{"partitions": append([]int32{}, session.Claims()[p.topic]...)})
	return nil
}

func (printer) Cleanup(sarama.ConsumerGroupSession) error { return nil }

func (printer) ConsumeClaim(session sarama.ConsumerGroupSession, claim sarama.ConsumerGroupClaim) error {
	for record := range claim.Messages() {
		headers := [][2]any{}
		for _, header := range record.Headers {
			headers = append(headers, [2]any{string(header.Key), toHex(header.Value)})
		}
		say("record", event{"partition": record.Partition, "offset": record.Offset, "headers": headers,
			"timestamp": record.Timestamp.UnixMilli(), "key": toHex(record.Key), "value": toHex(record.Value)})
		session.MarkMessage(record, "")
	}
	return nil
}

func consume(brokers []string, topic, id string, config *sarama.Config) {
	config.Consumer.Offsets.Initial = sarama.OffsetOldest
	group := must(sarama.NewConsumerGroup(brokers, id, config))
	running, stop := context.WithCancel(context.Background())
	go func() {
		must(io.Copy(io.Discard, os.Stdin))
		stop()
	}()
	// Each rebalance and each error ends the call, and sarama leaves the repetition to its user.
	for running.Err() == nil {
		if err := group.Consume(running, []string{topic}, printer{topic}); err != nil {
			log.Print(err)
			time.Sleep(200 * time.Millisecond)
		}
	}
	must(0, group.Close())
}

func main() {
	var settings map[string]string
	must(0, json.Unmarshal([]byte(os.Args[3]), &settings))
	sarama.Logger = log.Default()
	config := sarama.NewConfig()
	if name := settings["compression.type"]; name != "" {
		must(0, config.Producer.Compression.UnmarshalText([]byte(name)))
	}
	brokers := strings.Split(settings["bootstrap.servers"], ",")
	if os.Args[1] == "produce" {
		produce(brokers, os.Args[2], config)
	} else {
		consume(brokers, os.Args[2], settings["group.id"], config)
	}
}
