// SPDX-License-Identifier: Apache-2.0

// Share consumers of franz-go, as tests/lib/queues.py describes them.
package main

import (
	"context"
	"fmt"
	"io"
	"log"
	"os"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

func argument(index int) int {
	number, err := strconv.Atoi(os.Args[index])
	if err != nil {
		log.Fatal(err)
	}
	return number
}

func work(ctx context.Context, worker int) {
	client, err := kgo.NewClient(kgo.SeedBrokers(strings.Split(os.Args[1], ",")...), kgo.ShareGroup(os.Args[2]),
		kgo.ConsumeTopics(os.Args[3]))
	if err != nil {
		log.Fatal(err)
	}
	defer client.Close()
	for ctx.Err() == nil {
		fetches := client.PollFetches(ctx)
		fetches.EachError(func(_ string, _ int32, err error) { log.Print(err) })
		fetches.EachRecord(func(record *kgo.Record) {
			began, pause := time.Now(), argument(5)
			if record.Offset%100 == 99 {
				pause = argument(6)
			}
			time.Sleep(time.Duration(pause) * time.Millisecond)
			fmt.Printf(`{"worker":%d,"key":%q,"partition":%d,"offset":%d,"began":%d,"ended":%d}`+"\n",
				worker, record.Key, record.Partition, record.Offset, began.UnixMicro(), time.Now().UnixMicro())
			record.Ack(kgo.AckAccept)
		})
	}
}

func main() {
	ctx, stop := context.WithCancel(context.Background())
	var workers sync.WaitGroup
	for worker := range argument(4) {
		workers.Go(func() { work(ctx, worker) })
	}
	_, _ = io.Copy(io.Discard, os.Stdin)
	stop()
	workers.Wait()
}
