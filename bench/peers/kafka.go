// Apache Kafka through franz-go: idempotent, LZ4-compressed batches with acks=all, and a consumer without a group.

package main

import (
	"context"
	"crypto/rand"
	"strconv"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
)

type kafkaBroker struct {
	client *kgo.Client
	topic  string
}

func connectKafka(synced bool) func(context.Context, options) (broker, error) {
	return func(ctx context.Context, o options) (broker, error) {
		topic := rand.Text()
		client, err := kgo.NewClient(kgo.SeedBrokers(o.endpoints...), kgo.DefaultProduceTopic(topic), kgo.MetadataMinAge(retryInterval),
			kgo.ProducerBatchCompression(kgo.Lz4Compression()), kgo.MaxBufferedRecords(o.window()))
		if err != nil {
			return nil, err
		}
		settings := map[string]*string{"min.insync.replicas": new("2")}
		if synced {
			settings["flush.messages"] = new("1")
		}
		if _, err = kadm.NewClient(client).CreateTopic(ctx, shardCount, int16(len(o.endpoints)), settings, topic); err != nil {
			client.Close()
			return nil, err
		}
		b := &kafkaBroker{client, topic}
		return b, b.warmUp(ctx)
	}
}

// warmUp passes records through every partition, so that elections and metadata requests are not measured.
func (b *kafkaBroker) warmUp(ctx context.Context) error {
	var records []*kgo.Record
	for key := range 100 {
		records = append(records, kgo.KeyStringRecord(strconv.Itoa(key), "warm-up"))
	}
	err := b.client.ProduceSync(ctx, records...).FirstErr()
	b.client.AddConsumeTopics(b.topic)
	for left := len(records); err == nil && left > 0; {
		fetches := b.client.PollFetches(ctx)
		left, err = left-fetches.NumRecords(), fetches.Err()
	}
	return err
}

func (b *kafkaBroker) producer(index int) (sender, error) {
	return single(b.batchProducer(index))
}

func (b *kafkaBroker) batchProducer(index int) (batchSender, error) {
	return func(_ int, bodies [][]byte) error {
		records := make([]*kgo.Record, len(bodies))
		for n, body := range bodies {
			records[n] = kgo.KeySliceRecord(strconv.AppendInt(nil, int64(index*len(bodies)+n), 10), body)
		}
		return b.client.ProduceSync(context.Background(), records...).FirstErr()
	}, nil
}

func (b *kafkaBroker) consume(ledger *ledger, fail func(error)) error {
	go func() {
		for {
			fetches := b.client.PollFetches(context.Background())
			if err := fetches.Err(); err != nil {
				fail(err)
				return
			}
			fetches.EachRecord(func(record *kgo.Record) { ledger.receive(record.Value) })
			ledger.acknowledge()
		}
	}()
	return nil
}

// A topic retains its records, so there is nothing to wait for.
func (b *kafkaBroker) depth() (int, error) { return 0, nil }

// Close deletes the topic.
func (b *kafkaBroker) Close() error {
	_, err := kadm.NewClient(b.client).DeleteTopic(context.Background(), b.topic)
	return err
}
