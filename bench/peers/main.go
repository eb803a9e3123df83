// The load driver of the `peers` scenario. It sends, receives and acknowledges messages on
// queues or a stream of Levada, NATS, RabbitMQ or Kafka, and prints the result as JSON. All brokers share the code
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
	"slices"
	"strings"
	"time"
)

const (
	// Allows for a cluster that is still electing its leaders.
	connectTimeout = 90 * time.Second
	// Added for each queue, because other brokers start a Raft group for it.
	connectTimeoutPerQueue = time.Second
	retryInterval          = 200 * time.Millisecond
)

// A sender sends one message to a queue, and waits for its confirmation.
type sender func(queue int, body []byte) error

// A batchSender sends several messages to a queue in one call.
type batchSender func(queue int, bodies [][]byte) error

// A broker is a client of replicated queues, or of one stream.
type broker interface {
	producer(index int) (sender, error)
	// consume starts the consumers. They report messages to the ledger and errors to fail.
	consume(ledger *ledger, fail func(error)) error
	// depth returns the number of messages that the broker reports for the queues.
	depth() (int, error)
}

// A batcher can send several messages in one call.
type batcher interface {
	batchProducer(index int) (batchSender, error)
}

type options struct {
	protocol  string
	endpoints []string
	queues    queueSet
	// The processes whose CPU time is measured.
	serverPIDs []string
	inFlight   int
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
	// How long after the producers the consumers start.
	consumerDelay time.Duration
	// How long confirmed messages may take to arrive after the load has ended.
	drainTimeout time.Duration
}

// window is the closed loop's limit on messages that are sent but not yet received.
func (o options) window() int { return 4 * o.inFlight }

// consumerBuffer is the number of messages that a queue's NATS or AMQP consumer prefetches: at least those of an SQS receive.
func (o options) consumerBuffer(queue int) int { return max(10, o.queues.portion(queue, o.window()/2)) }

var protocols = map[string]func(context.Context, options) (broker, error){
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
	flag.StringVar(&o.protocol, "protocol", "", "sqs, nats, amqp, kinesis, kafka or kafka-synced")
	endpoints := flag.String("endpoints", "", "comma-separated HOST:PORT of every node")
	flag.IntVar(&o.inFlight, "in-flight", 256, "maximum number of unconfirmed sends")
	flag.IntVar(&o.rate, "rate", 0, "offered messages per second; 0 measures the maximum rate")
	flag.DurationVar(&o.warmup, "warmup", time.Second, "time excluded from the latencies")
	flag.DurationVar(&o.duration, "duration", 3*time.Second, "measurement time")
	flag.IntVar(&o.batch, "batch", 1, "messages per call, for sqs, kinesis and kafka")
	flag.BoolVar(&o.json, "json", false, "send JSON events instead of random text")
	flag.StringVar(&o.caFile, "ca-file", "", "use TLS, and sign with AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY")
	queues := flag.Int("queues", 1, "number of queues, for sqs, nats and amqp")
	skewed := flag.Bool("skewed", false, "send the nth queue 1/n of the first queue's traffic, instead of the same")
	mixed := flag.Bool("mixed", false, "also load a stream and a queue with a backlog, for sqs")
	flag.Func("server-pid", "measure the CPU time of this process; may be repeated", func(pid string) error {
		o.serverPIDs = append(o.serverPIDs, pid)
		return nil
	})
	flag.Parse()
	if protocols[o.protocol] == nil || *endpoints == "" {
		return errors.New("specify -protocol and -endpoints")
	}
	if o.inFlight < 1 || o.duration <= 0 || o.rate < 0 || o.warmup < 0 {
		return errors.New("-in-flight and -duration must be positive; -rate and -warmup must not be negative")
	}
	if o.batch < 1 || o.batch > o.inFlight {
		return errors.New("-batch must be between 1 and -in-flight")
	}
	if *queues < 1 || (*queues > 1 && !slices.Contains([]string{"sqs", "nats", "amqp"}, o.protocol)) {
		return errors.New("-queues must be positive, and 1 for a stream")
	}
	if *mixed && o.protocol != "sqs" {
		return errors.New("-mixed requires -protocol=sqs")
	}
	o.endpoints = strings.Split(*endpoints, ",")
	o.queues = newQueueSet("bench", *queues, *skewed)

	loads := []options{o}
	if *mixed {
		loads = append(loads, neighbors(o)...)
	}
	var clients []broker
	for _, load := range loads {
		client, err := connect(load)
		if err != nil {
			return fmt.Errorf("failed to open the queues: %w", err)
		}
		clients = append(clients, client)
	}
	result, err := measureAll(clients, loads)
	for _, client := range clients {
		if stream, ok := client.(io.Closer); ok {
			err = errors.Join(err, stream.Close())
		}
	}
	if err != nil {
		return err
	}
	return json.NewEncoder(os.Stdout).Encode(result)
}

func connect(o options) (client broker, err error) {
	ctx, cancel := context.WithTimeout(context.Background(), connectTimeout+time.Duration(o.queues.count())*connectTimeoutPerQueue)
	defer cancel()
	err = retry(ctx, retryInterval, func() (err error) {
		client, err = protocols[o.protocol](ctx, o)
		return err
	})
	return client, err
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
