// NATS JetStream through nats.go: asynchronous publishes, and a work-queue stream and a pull consumer for each queue.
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
	options options
	queues  []natsQueue
}

type natsQueue struct {
	name      string
	publisher jetstream.JetStream
	stream    jetstream.Stream
	consumer  jetstream.Consumer
}

// natsClients has a connection to each server, by the server's name.
type natsClients map[string]jetstream.JetStream

func connectNATS(ctx context.Context, o options) (broker, error) {
	publishers, err := connectToServers(o)
	if err != nil {
		return nil, err
	}
	subscribers, err := connectToServers(o)
	if err != nil {
		return nil, err
	}
	b := &natsBroker{options: o, queues: make([]natsQueue, o.queues.count())}
	return b, o.queues.open(ctx, func(queue int) error {
		b.queues[queue].name = o.queues.name(queue)
		return b.queues[queue].open(o, publishers, subscribers)
	})
}

func connectToServers(o options) (natsClients, error) {
	clients := natsClients{}
	for _, endpoint := range o.endpoints {
		connection, err := nats.Connect(endpoint)
		if err != nil {
			return nil, err
		}
		clients[connection.ConnectedServerName()], err = jetstream.New(connection, jetstream.WithPublishAsyncMaxPending(o.window()))
		if err != nil {
			return nil, err
		}
	}
	return clients, nil
}

func (c natsClients) any() (client jetstream.JetStream) {
	for _, client = range c {
		break
	}
	return client
}

func (c natsClients) leader(group *jetstream.ClusterInfo) (jetstream.JetStream, error) {
	if group == nil {
		return c.any(), nil
	}
	if client, found := c[group.Leader]; found {
		return client, nil
	}
	return nil, errors.New("no leader is elected")
}

func (q *natsQueue) open(o options, publishers, subscribers natsClients) (err error) {
	ctx, cancel := context.WithTimeout(context.Background(), natsRequestTimeout)
	defer cancel()
	q.stream, err = publishers.any().CreateStream(ctx, jetstream.StreamConfig{
		Name:      q.name,
		Retention: jetstream.WorkQueuePolicy,
		Storage:   jetstream.FileStorage,
		Replicas:  len(o.endpoints),
	})
	if err != nil {
		return err
	}
	consumer, err := q.stream.CreateOrUpdateConsumer(ctx, jetstream.ConsumerConfig{
		Durable:       q.name,
		AckPolicy:     jetstream.AckExplicitPolicy,
		MaxAckPending: o.window(),
	})
	if err != nil {
		return err
	}
	if q.publisher, err = publishers.leader(q.stream.CachedInfo().Cluster); err != nil {
		return err
	}
	subscriber, err := subscribers.leader(consumer.CachedInfo().Cluster)
	if err != nil {
		return err
	}
	q.consumer, err = subscriber.Consumer(ctx, q.name, q.name)
	return err
}

func (b *natsBroker) producer(int) (sender, error) {
	return func(queue int, body []byte) error {
		confirmation, err := b.queues[queue].publisher.PublishAsync(b.queues[queue].name, body)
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
	handle := func(message jetstream.Msg) {
		ledger.receive(message.Data())
		if err := message.Ack(); err != nil {
			fail(err)
			return
		}
		ledger.acknowledge()
	}
	return b.options.queues.each(func(queue int) error {
		_, err := b.queues[queue].consumer.Consume(handle, jetstream.PullMaxMessages(b.options.consumerBuffer(queue)))
		return err
	})
}

func (b *natsBroker) depth() (int, error) {
	return b.options.queues.sum(func(queue int) (int, error) {
		info, err := b.queues[queue].stream.Info(context.Background())
		if err != nil {
			return 0, err
		}
		return int(info.State.Msgs), nil
	})
}
