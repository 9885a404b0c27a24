// SPDX-License-Identifier: Apache-2.0

// One share consumer of franz-go that obeys commands, as tests/lib/share_pollers.py describes them.
package main

import (
	"bufio"
	"context"
	"encoding/json"
	"log"
	"os"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

var (
	verdicts = map[byte]kgo.AckStatus{'a': kgo.AckAccept, 'r': kgo.AckRelease, 'j': kgo.AckReject}
	refusal  atomic.Value
)

func must[T any](value T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return value
}

// FlushAcks returns no error for a verdict that the server has refused.
func noteRefusals(_ *kgo.Client, results kgo.ShareAckResults) {
	for _, result := range results {
		if result.Err != nil {
			refusal.Store(result.Err.Error())
		}
	}
}

func open(words []string) *kgo.Client {
	options := []kgo.Opt{kgo.SeedBrokers(os.Args[1]), kgo.ShareGroup(words[1]), kgo.ConsumeTopics(words[2]),
		kgo.ShareMaxRecords(int32(must(strconv.Atoi(words[3])))), kgo.ShareAckCallback(noteRefusals),
		kgo.FetchMaxWait(500 * time.Millisecond)}
	if words[4] == "record_limit" {
		options = append(options, kgo.ShareMaxRecordsStrict())
	}
	return must(kgo.NewClient(options...))
}

func main() {
	var client *kgo.Client
	var held []*kgo.Record
	for lines := bufio.NewScanner(os.Stdin); lines.Scan(); {
		answer := map[string]any{}
		switch words := strings.Fields(lines.Text()); words[0] {
		case "open":
			client = open(words)
		case "poll":
			ctx, stop := context.WithTimeout(context.Background(), must(time.ParseDuration(words[1]+"ms")))
			held = client.PollFetches(ctx).Records()
			stop()
			records := [][2]int64{}
			for _, record := range held {
				records = append(records, [2]int64{record.Offset, int64(record.DeliveryCount())})
			}
			answer["records"] = records
		case "settle":
			refusal.Store("")
			for index, record := range held {
				record.Ack(verdicts[words[1][index]])
			}
			must(0, client.FlushAcks(context.Background()))
			answer["error"] = refusal.Load()
		case "close":
			client.Close()
		}
		must(0, json.NewEncoder(os.Stdout).Encode(answer))
	}
}
