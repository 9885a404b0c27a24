// SPDX-License-Identifier: Apache-2.0

// A consumer of franz-go, as tests/lib/kafka_clients.py describes it. Its records have only their places.
package main

import (
	"context"
	"encoding/json"
	"io"
	"log"
	"os"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

func must(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

func say(fields map[string]any) { must(json.NewEncoder(os.Stdout).Encode(fields)) }

func report(name string, commits bool) func(context.Context, *kgo.Client, map[string][]int32) {
	return func(ctx context.Context, client *kgo.Client, changed map[string][]int32) {
		if commits {
			must(client.CommitUncommittedOffsets(ctx))
		}
		for _, partitions := range changed {
			say(map[string]any{"name": name, "partitions": partitions, "at": time.Now().UnixMilli()})
		}
	}
}

func main() {
	var settings map[string]string
	must(json.Unmarshal([]byte(os.Args[3]), &settings))
	options := []kgo.Opt{kgo.SeedBrokers(strings.Split(settings["bootstrap.servers"], ",")...),
		kgo.ConsumerGroup(settings["group.id"]), kgo.ConsumeTopics(os.Args[2]), kgo.BlockRebalanceOnPoll(),
		kgo.OnPartitionsAssigned(report("added", false)), kgo.OnPartitionsRevoked(report("revoked", true)),
		kgo.OnPartitionsLost(report("revoked", false))}
	if settings["group.protocol"] == "consumer" {
		options = append(options, kgo.ServerSideBalancer())
	}
	client, err := kgo.NewClient(options...)
	must(err)
	defer client.Close()
	ctx, stop := context.WithCancel(context.Background())
	go func() {
		_, _ = io.Copy(io.Discard, os.Stdin)
		stop()
	}()
	for ctx.Err() == nil {
		fetches := client.PollFetches(ctx)
		fetches.EachError(func(_ string, _ int32, err error) { log.Print(err) })
		fetches.EachRecord(func(record *kgo.Record) {
			say(map[string]any{"name": "record", "partition": record.Partition, "offset": record.Offset})
		})
		client.AllowRebalance()
	}
}
