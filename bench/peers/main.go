// The load driver of the `peers` scenario. It sends, receives and acknowledges messages on one
// queue or stream of Levada, NATS, RabbitMQ or Kafka, and prints the result as JSON. All brokers share the code
// that schedules, times and counts messages. A failed request or a lost message fails the run.
package main

import (
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"runtime/debug"
	"strings"
	"time"
)

const (
	queueName = "bench"
	// Allows for a cluster that is still electing its leaders.
	connectTimeout = 90 * time.Second
	retryInterval  = 200 * time.Millisecond
)

// A broker is a client of one replicated queue.
type broker interface {
	// producer returns a function that sends one message and waits for its confirmation.
	producer(index int) (func(body []byte) error, error)
	// consume starts the consumers. They report messages to the ledger and errors to fail.
	consume(ledger *ledger, fail func(error)) error
	// depth returns the number of messages that the broker reports for the queue.
	depth() (int, error)
}

// A batcher can send several messages in one call.
type batcher interface {
	batchProducer(index int) (func(bodies [][]byte) error, error)
}

type options struct {
	endpoints []string
	inFlight  int
	// Messages per call.
	batch int
	// Whether bodies are JSON events instead of random text.
	json bool
	// If set, Levada's requests use TLS with this CA certificate, and are signed.
	caFile string
	// Offered messages per second, or 0 for a closed loop.
	rate     int
	warmup   time.Duration
	duration time.Duration
	// How long confirmed messages may take to arrive after the load has ended.
	drainTimeout time.Duration
}

// window is the closed loop's limit on messages that are sent but not yet received.
func (o options) window() int { return 4 * o.inFlight }

var protocols = map[string]func(options) (broker, error){
	"sqs":          connectSQS,
	"nats":         connectNATS,
	"amqp":         connectAMQP,
	"kinesis":      connectKinesis,
	"kafka":        connectKafka(false),
	"kafka-synced": connectKafka(true),
}

func main() {
	// The driver shares its cores with the brokers, so it trades memory for CPU time.
	debug.SetGCPercent(400)
	if err := run(); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

func run() error {
	// Longer than the 30 seconds after which Levada and NATS redeliver a message.
	o := options{drainTimeout: 45 * time.Second}
	protocol := flag.String("protocol", "", "sqs, nats, amqp, kinesis, kafka or kafka-synced")
	endpoints := flag.String("endpoints", "", "comma-separated HOST:PORT of every node")
	flag.IntVar(&o.inFlight, "in-flight", 256, "maximum number of unconfirmed sends")
	flag.IntVar(&o.rate, "rate", 0, "offered messages per second; 0 measures the maximum rate")
	flag.DurationVar(&o.warmup, "warmup", time.Second, "time excluded from the latencies")
	flag.DurationVar(&o.duration, "duration", 3*time.Second, "measurement time")
	flag.IntVar(&o.batch, "batch", 1, "messages per call, for sqs, kinesis and kafka")
	flag.BoolVar(&o.json, "json", false, "send JSON events instead of random text")
	flag.StringVar(&o.caFile, "ca-file", "", "use TLS, and sign with AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY")
	flag.Parse()
	connect, found := protocols[*protocol]
	if !found || *endpoints == "" {
		return errors.New("specify -protocol and -endpoints")
	}
	if o.inFlight < 1 || o.duration <= 0 || o.rate < 0 || o.warmup < 0 {
		return errors.New("-in-flight and -duration must be positive; -rate and -warmup must not be negative")
	}
	if o.batch < 1 || o.batch > o.inFlight {
		return errors.New("-batch must be between 1 and -in-flight")
	}
	o.endpoints = strings.Split(*endpoints, ",")

	ctx, cancel := context.WithTimeout(context.Background(), connectTimeout)
	defer cancel()
	var client broker
	err := retry(ctx, retryInterval, func() (err error) {
		client, err = connect(o)
		return err
	})
	if err != nil {
		return fmt.Errorf("failed to open the queue: %w", err)
	}
	result, err := measure(client, o)
	if stream, ok := client.(io.Closer); ok {
		err = errors.Join(err, stream.Close())
	}
	if err != nil {
		return err
	}
	return json.NewEncoder(os.Stdout).Encode(result)
}

// retry calls attempt until it succeeds or ctx is done.
func retry(ctx context.Context, interval time.Duration, attempt func() error) error {
	for {
		err := attempt()
		if err == nil {
			return nil
		}
		select {
		case <-ctx.Done():
			return fmt.Errorf("%w: %w", err, context.Cause(ctx))
		case <-time.After(interval):
		}
	}
}
