// RabbitMQ through amqp091-go: a quorum queue, pipelined publisher confirms, prefetch and cumulative
// acknowledgements. Clients connect to the node that declares the queue and so becomes its leader.

package main

import (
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
	options             options
	publisher, consumer *amqp.Channel
	unacknowledged      atomic.Int64
}

func connectAMQP(o options) (broker, error) {
	channel, err := openChannel(o)
	if err != nil {
		return nil, err
	}
	b := &amqpBroker{options: o, consumer: channel}
	_, err = b.declare()
	return b, err
}

func openChannel(o options) (*amqp.Channel, error) {
	connection, err := amqp.Dial("amqp://" + o.endpoints[0])
	if err != nil {
		return nil, err
	}
	return connection.Channel()
}

func (b *amqpBroker) declare() (amqp.Queue, error) {
	return b.consumer.QueueDeclare(queueName, true, false, false, false, amqp.Table{
		amqp.QueueTypeArg:        amqp.QueueTypeQuorum,
		"x-queue-leader-locator": "client-local",
	})
}

func (b *amqpBroker) producer(index int) (_ func([]byte) error, err error) {
	if index%amqpInFlightPerConnection == 0 {
		if b.publisher, err = openChannel(b.options); err != nil {
			return nil, err
		}
		if err = b.publisher.Confirm(false); err != nil {
			return nil, err
		}
	}
	channel := b.publisher
	return func(body []byte) error {
		message := amqp.Publishing{DeliveryMode: amqp.Persistent, Body: body}
		confirmation, err := channel.PublishWithDeferredConfirm("", queueName, false, false, message)
		if err == nil && !confirmation.Wait() {
			return errors.New("the broker rejected the message")
		}
		return err
	}, nil
}

func (b *amqpBroker) consume(ledger *ledger, fail func(error)) error {
	if err := b.consumer.Qos(b.options.window()/2, 0, false); err != nil {
		return err
	}
	deliveries, err := b.consumer.Consume(queueName, "", false, false, false, false, nil)
	if err == nil {
		go func() { fail(b.receive(deliveries, ledger)) }()
	}
	return err
}

func (b *amqpBroker) receive(deliveries <-chan amqp.Delivery, ledger *ledger) error {
	ticks := time.Tick(amqpAckInterval)
	var lastTag uint64
	for {
		select {
		case delivery, open := <-deliveries:
			if !open {
				return errors.New("the broker closed the consumer's channel")
			}
			lastTag = delivery.DeliveryTag
			count := b.unacknowledged.Add(1)
			ledger.receive(delivery.Body)
			if count < amqpAckBatch {
				continue
			}
		case <-ticks:
			if b.unacknowledged.Load() == 0 {
				continue
			}
		}
		if err := b.consumer.Ack(lastTag, true); err != nil {
			return err
		}
		ledger.acknowledge()
		b.unacknowledged.Store(0)
	}
}

// depth includes the consumer's unacknowledged messages, which AMQP does not report.
func (b *amqpBroker) depth() (int, error) {
	unacknowledged := int(b.unacknowledged.Load())
	queue, err := b.declare()
	return queue.Messages + unacknowledged, err
}
