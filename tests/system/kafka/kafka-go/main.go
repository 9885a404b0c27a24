// SPDX-License-Identifier: Apache-2.0

// Prints a partition up to its present end with kafka-go, as one line of JSON for each record or marker.
//
//	reader BROKER TOPIC PARTITION OFFSET committed|uncommitted
package main

import (
	"context"
	"encoding/json"
	"log"
	"os"
	"strconv"
	"time"

	"github.com/segmentio/kafka-go"
)

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

func must[T any](value T, err error) T {
	check(err)
	return value
}

func main() {
	broker, topic, partition := os.Args[1], os.Args[2], must(strconv.Atoi(os.Args[3]))
	next := must(strconv.ParseInt(os.Args[4], 10, 64))
	isolation := kafka.ReadUncommitted
	if os.Args[5] == "committed" {
		isolation = kafka.ReadCommitted
	}
	client := kafka.Client{Addr: kafka.TCP(broker)}
	question := kafka.ListOffsetsRequest{
		Topics:         map[string][]kafka.OffsetRequest{topic: {kafka.LastOffsetOf(partition)}},
		IsolationLevel: isolation,
	}
	end := must(client.ListOffsets(context.Background(), &question)).Topics[topic][0]
	check(end.Error)

	reader := kafka.NewReader(kafka.ReaderConfig{Brokers: []string{broker}, Topic: topic, Partition: partition,
		IsolationLevel: isolation, MaxWait: 2 * time.Second})
	check(reader.SetOffset(next))
	for out := json.NewEncoder(os.Stdout); next < end.LastOffset; {
		record := must(reader.ReadMessage(context.Background()))
		if record.Offset < next {
			log.Fatalf("the reader has gone back from offset %d to %d", next, record.Offset)
		}
		next = record.Offset + 1
		check(out.Encode(map[string]any{"offset": record.Offset, "timestamp": record.Time.UnixMilli(),
			"key": record.Key, "value": record.Value, "headers": record.Headers}))
	}
}
