// SPDX-License-Identifier: Apache-2.0

// Logs in with each SCRAM mechanism of franz-go, writes a record, and prints its offset.
// The arguments are the broker, the authority's file, the user and the topic. The password comes on stdin.
package main

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"io"
	"log"
	"os"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl"
	"github.com/twmb/franz-go/pkg/sasl/scram"
)

func must[T any](value T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return value
}

func main() {
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(must(os.ReadFile(os.Args[2])))
	login := scram.Auth{User: os.Args[3], Pass: string(must(io.ReadAll(os.Stdin)))}
	for _, mechanism := range []sasl.Mechanism{login.AsSha256Mechanism(), login.AsSha512Mechanism()} {
		client := must(kgo.NewClient(kgo.SeedBrokers(os.Args[1]), kgo.DialTLSConfig(&tls.Config{RootCAs: roots}),
			kgo.SASL(mechanism), kgo.AllowAutoTopicCreation(), kgo.DefaultProduceTopic(os.Args[4])))
		record := must(client.ProduceSync(context.Background(), kgo.StringRecord("value")).First())
		fmt.Println(mechanism.Name(), record.Offset)
		client.Close()
	}
}
