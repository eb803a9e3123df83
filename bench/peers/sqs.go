// Levada through the SQS JSON protocol: single or batched sends, long polls and batch deletes, spread over all nodes.

package main

import (
	"bytes"
	"context"
	"fmt"
	"iter"
	"time"

	"github.com/tidwall/gjson"
)

const (
	// A consumer needs two requests for ten messages, so it matches the rate of five producers.
	sqsProducersPerConsumer = 5
)

var sqsAPI = api{"sqs", "AmazonSQS", "application/x-amz-json-1.0"}

type sqsBroker struct {
	options   options
	queueURLs []string
}

func connectSQS(ctx context.Context, o options) (broker, error) {
	b := &sqsBroker{options: o, queueURLs: make([]string, o.queues.count())}
	return b, o.queues.open(ctx, func(queue int) error {
		response, err := b.callOnce("CreateQueue", `{"QueueName":"%s"}`, o.queues.name(queue))
		b.queueURLs[queue] = gjson.GetBytes(response, "QueueUrl").Str
		return err
	})
}

func (b *sqsBroker) producer(index int) (sender, error) {
	connection, err := sqsAPI.dial(b.options, index)
	var escaped []byte
	return func(queue int, body []byte) error {
		escaped = appendEscaped(escaped[:0], body)
		_, err := connection.call("SendMessage", `{"QueueUrl":"%s","MessageBody":"%s"}`, b.queueURLs[queue], escaped)
		return err
	}, err
}

func (b *sqsBroker) batchProducer(index int) (batchSender, error) {
	connection, err := sqsAPI.dial(b.options, index)
	var request []byte
	return func(queue int, bodies [][]byte) error {
		request = fmt.Appendf(request[:0], `{"QueueUrl":"%s","Entries":[`, b.queueURLs[queue])
		for id, body := range bodies {
			request = append(appendEscaped(fmt.Appendf(request, `{"Id":"%d","MessageBody":"`, id), body), `"},`...)
		}
		response, err := connection.post("SendMessageBatch", append(request[:len(request)-1], "]}"...))
		if failed := gjson.GetBytes(response, "Failed.0"); failed.Exists() {
			return fmt.Errorf("a message was rejected: %s", failed.Raw)
		}
		return err
	}, err
}

func (b *sqsBroker) consume(ledger *ledger, fail func(error)) error {
	index := 0
	for queue, url := range b.queueURLs {
		for range b.options.queues.portion(queue, b.options.inFlight/sqsProducersPerConsumer) {
			connection, err := sqsAPI.dial(b.options, index)
			if err != nil {
				return err
			}
			index++
			go func() { fail(receiveMessages(connection, url, ledger)) }()
		}
	}
	return nil
}

func receiveMessages(connection *awsConnection, queueURL string, ledger *ledger) error {
	var entries, body []byte
	for {
		response, err := connection.call("ReceiveMessage",
			`{"QueueUrl":"%s","MaxNumberOfMessages":10,"WaitTimeSeconds":20}`, queueURL)
		if err != nil {
			return err
		}
		entries = entries[:0]
		for value := range stringValues(response, `"Body":"`) {
			body = body[:0]
			for piece := range bytes.SplitSeq(value, []byte{'\\'}) {
				body = append(body, piece...)
			}
			ledger.receive(body)
		}
		for handle := range stringValues(response, `"ReceiptHandle":"`) {
			entries = fmt.Appendf(entries, `,{"Id":"%d","ReceiptHandle":"%s"}`, len(entries), handle)
		}
		if len(entries) == 0 {
			continue
		}
		response, err = connection.call("DeleteMessageBatch", `{"QueueUrl":"%s","Entries":[%s]}`, queueURL, entries[1:])
		if err != nil {
			return err
		}
		if failed := gjson.GetBytes(response, "Failed.0"); failed.Exists() {
			return fmt.Errorf("failed to delete a message: %s", failed.Raw)
		}
		ledger.acknowledge()
	}
}

func (b *sqsBroker) depth() (int, error) { return b.options.queues.sum(b.queueDepth) }

func (b *sqsBroker) queueDepth(queue int) (int, error) {
	response, err := b.callOnce("GetQueueAttributes", `{"QueueUrl":"%s","AttributeNames":["All"]}`, b.queueURLs[queue])
	visible := gjson.GetBytes(response, "Attributes.ApproximateNumberOfMessages").Int()
	inFlight := gjson.GetBytes(response, "Attributes.ApproximateNumberOfMessagesNotVisible").Int()
	return int(visible + inFlight), err
}

func (b *sqsBroker) callOnce(action, format string, arguments ...any) ([]byte, error) {
	connection, err := sqsAPI.dial(b.options, 0)
	if err != nil {
		return nil, err
	}
	defer connection.socket.Close()
	if err := connection.socket.SetDeadline(time.Now().Add(b.options.drainTimeout)); err != nil {
		return nil, err
	}
	return connection.call(action, format, arguments...)
}

// appendEscaped appends a body as the content of a JSON string. Only its quotation marks need escaping.
func appendEscaped(out, body []byte) []byte {
	for {
		before, after, found := bytes.Cut(body, []byte{'"'})
		if out = append(out, before...); !found {
			return out
		}
		out, body = append(out, '\\', '"'), after
	}
}

// stringValues yields the escaped text of each JSON string that follows prefix. A JSON parser would take a seventh of all
// CPU time.
func stringValues(document []byte, prefix string) iter.Seq[[]byte] {
	return func(yield func([]byte) bool) {
		for {
			_, rest, found := bytes.Cut(document, []byte(prefix))
			end := bytes.IndexByte(rest, '"')
			for end > 0 && rest[end-1] == '\\' {
				next := bytes.IndexByte(rest[end+1:], '"')
				if next < 0 {
					return
				}
				end += 1 + next
			}
			if !found || end < 0 || !yield(rest[:end]) {
				return
			}
			document = rest[end:]
		}
	}
}
