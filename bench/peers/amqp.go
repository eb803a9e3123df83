// RabbitMQ through amqp091-go: quorum queues, pipelined publisher confirms, prefetch and cumulative
// acknowledgements. Clients connect to the node that declares the queues and so becomes their leader.

package main

import (
	"context"
	"errors"
	"sync/atomic"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"
)

const (
	// RabbitMQ applies flow control to each channel, so publishes are spread over several connections.
	amqpInFlightPerConnection = 64
	// The consumer acknowledges after this many messages or this much time.
	amqpAckBatch    = 100
	amqpAckInterval = 20 * time.Millisecond
)

type amqpBroker struct {
	options   options
	publisher *amqp.Channel
	queues    []amqpQueue
}

// An amqpQueue has a channel of its own, because a cumulative acknowledgement applies to a whole channel.
type amqpQueue struct {
	name           string
	channel        *amqp.Channel
	unacknowledged atomic.Int64
}

func connectAMQP(ctx context.Context, o options) (broker, error) {
	connection, err := amqp.Dial("amqp://" + o.endpoints[0])
	if err != nil {
		return nil, err
	}
	b := &amqpBroker{options: o, queues: make([]amqpQueue, o.queues.count())}
	return b, o.queues.open(ctx, func(queue int) (err error) {
		q := &b.queues[queue]
		q.name = o.queues.name(queue)
		if q.channel, err = connection.Channel(); err == nil {
			_, err = q.declare()
		}
		return err
	})
}

func openChannel(o options) (*amqp.Channel, error) {
	connection, err := amqp.Dial("amqp://" + o.endpoints[0])
	if err != nil {
		return nil, err
	}
	return connection.Channel()
}

func (q *amqpQueue) declare() (amqp.Queue, error) {
	return q.channel.QueueDeclare(q.name, true, false, false, false, amqp.Table{
		amqp.QueueTypeArg:        amqp.QueueTypeQuorum,
		"x-queue-leader-locator": "client-local",
	})
}

func (b *amqpBroker) producer(index int) (_ sender, err error) {
	if index%amqpInFlightPerConnection == 0 {
		if b.publisher, err = openChannel(b.options); err != nil {
			return nil, err
		}
		if err = b.publisher.Confirm(false); err != nil {
			return nil, err
		}
	}
	channel := b.publisher
	return func(queue int, body []byte) error {
		message := amqp.Publishing{DeliveryMode: amqp.Persistent, Body: body}
		confirmation, err := channel.PublishWithDeferredConfirm("", b.queues[queue].name, false, false, message)
		if err == nil && !confirmation.Wait() {
			return errors.New("the broker rejected the message")
		}
		return err
	}, nil
}

func (b *amqpBroker) consume(ledger *ledger, fail func(error)) error {
	return b.options.queues.each(func(queue int) error {
		q, prefetch := &b.queues[queue], b.options.consumerBuffer(queue)
		if err := q.channel.Qos(prefetch, 0, false); err != nil {
			return err
		}
		deliveries, err := q.channel.Consume(q.name, "", false, false, false, false, nil)
		if err == nil {
			go func() { fail(q.receive(deliveries, int64(min(amqpAckBatch, prefetch/2)), ledger)) }()
		}
		return err
	})
}

func (q *amqpQueue) receive(deliveries <-chan amqp.Delivery, ackBatch int64, ledger *ledger) error {
	var ackDue <-chan time.Time
	var lastTag uint64
	for {
		select {
		case delivery, open := <-deliveries:
			if !open {
				return errors.New("the broker closed the consumer's channel")
			}
			lastTag = delivery.DeliveryTag
			count := q.unacknowledged.Add(1)
			ledger.receive(delivery.Body)
			if count == 1 {
				ackDue = time.After(amqpAckInterval)
			}
			if count < ackBatch {
				continue
			}
		case <-ackDue:
		}
		if err := q.channel.Ack(lastTag, true); err != nil {
			return err
		}
		ledger.acknowledge()
		q.unacknowledged.Store(0)
		ackDue = nil
	}
}

// depth includes the consumers' unacknowledged messages, which AMQP does not report.
func (b *amqpBroker) depth() (int, error) {
	return b.options.queues.sum(func(queue int) (int, error) {
		unacknowledged := int(b.queues[queue].unacknowledged.Load())
		declared, err := b.queues[queue].declare()
		return declared.Messages + unacknowledged, err
	})
}
