// NATS JetStream through nats.go: a work-queue stream, asynchronous publishes and a pull consumer.
// Clients connect to the leaders, which saves NATS a network hop.

package main

import (
	"context"
	"errors"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
)

// NATS may never respond to a request that arrives during an election.
const natsRequestTimeout = 5 * time.Second

type natsBroker struct {
	publisher jetstream.JetStream
	stream    jetstream.Stream
	consumer  jetstream.Consumer
	pullBatch int
}

func connectNATS(o options) (broker, error) {
	ctx, cancel := context.WithTimeout(context.Background(), natsRequestTimeout)
	defer cancel()
	connection, err := nats.Connect(o.endpoints[0])
	if err != nil {
		return nil, err
	}
	defer connection.Close()
	admin, err := jetstream.New(connection)
	if err != nil {
		return nil, err
	}
	stream, err := admin.CreateStream(ctx, jetstream.StreamConfig{
		Name:      queueName,
		Retention: jetstream.WorkQueuePolicy,
		Storage:   jetstream.FileStorage,
		Replicas:  len(o.endpoints),
	})
	if err != nil {
		return nil, err
	}
	consumer, err := stream.CreateOrUpdateConsumer(ctx, jetstream.ConsumerConfig{
		Durable:       queueName,
		AckPolicy:     jetstream.AckExplicitPolicy,
		MaxAckPending: o.window(),
	})
	if err != nil {
		return nil, err
	}

	b := &natsBroker{pullBatch: o.window() / 2}
	if b.publisher, err = connectToLeader(o, stream.CachedInfo().Cluster); err != nil {
		return nil, err
	}
	subscriber, err := connectToLeader(o, consumer.CachedInfo().Cluster)
	if err != nil {
		return nil, err
	}
	if b.stream, err = b.publisher.Stream(ctx, queueName); err != nil {
		return nil, err
	}
	b.consumer, err = subscriber.Consumer(ctx, queueName, queueName)
	return b, err
}

func connectToLeader(o options, group *jetstream.ClusterInfo) (jetstream.JetStream, error) {
	for _, endpoint := range o.endpoints {
		connection, err := nats.Connect(endpoint)
		if err != nil {
			return nil, err
		}
		if group == nil || connection.ConnectedServerName() == group.Leader {
			return jetstream.New(connection, jetstream.WithPublishAsyncMaxPending(o.window()))
		}
		connection.Close()
	}
	return nil, errors.New("no leader is elected")
}

func (b *natsBroker) producer(int) (func([]byte) error, error) {
	return func(body []byte) error {
		confirmation, err := b.publisher.PublishAsync(queueName, body)
		if err != nil {
			return err
		}
		select {
		case <-confirmation.Ok():
			return nil
		case err := <-confirmation.Err():
			return err
		}
	}, nil
}

func (b *natsBroker) consume(ledger *ledger, fail func(error)) error {
	_, err := b.consumer.Consume(func(message jetstream.Msg) {
		ledger.receive(message.Data())
		if err := message.Ack(); err != nil {
			fail(err)
			return
		}
		ledger.acknowledge()
	}, jetstream.PullMaxMessages(b.pullBatch))
	return err
}

func (b *natsBroker) depth() (int, error) {
	info, err := b.stream.Info(context.Background())
	if err != nil {
		return 0, err
	}
	return int(info.State.Msgs), nil
}
