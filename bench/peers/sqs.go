// Levada through the SQS JSON protocol: single sends, long polls and batch deletes, spread over all
// nodes. Requests are not signed. An AWS SDK would take CPU time from the nodes that share its cores.

package main

import (
	"bufio"
	"bytes"
	"fmt"
	"net"
	"net/http"
	"time"

	"github.com/tidwall/gjson"
)

const (
	// A consumer needs two requests for ten messages, so it matches the rate of five producers.
	sqsProducersPerConsumer = 5
	sqsRequestHead          = "POST / HTTP/1.1\r\nHost: %s\r\nX-Amz-Target: AmazonSQS.%s\r\nContent-Length: %d\r\n" +
		"Content-Type: application/x-amz-json-1.0\r\nX-Amz-Date: 20260101T000000Z\r\n" +
		"Authorization: AWS4-HMAC-SHA256 Credential=test/20260101/us-east-1/sqs/aws4_request, " +
		"SignedHeaders=host;x-amz-date, Signature=0000\r\n\r\n"
)

type sqsBroker struct {
	options  options
	queueURL string
}

func connectSQS(o options) (broker, error) {
	b := &sqsBroker{options: o}
	response, err := b.callOnce("CreateQueue", `{"QueueName":"%s"}`, queueName)
	b.queueURL = gjson.GetBytes(response, "QueueUrl").Str
	return b, err
}

func (b *sqsBroker) producer(index int) (func([]byte) error, error) {
	connection, err := b.dial(index)
	return func(body []byte) error {
		_, err := connection.call("SendMessage", `{"QueueUrl":"%s","MessageBody":"%s"}`, b.queueURL, body)
		return err
	}, err
}

func (b *sqsBroker) consume(ledger *ledger, fail func(error)) error {
	for index := range max(1, b.options.inFlight/sqsProducersPerConsumer) {
		connection, err := b.dial(index)
		if err != nil {
			return err
		}
		go func() { fail(b.receive(connection, ledger)) }()
	}
	return nil
}

func (b *sqsBroker) receive(connection *sqsConnection, ledger *ledger) error {
	var entries []byte
	for {
		response, err := connection.call("ReceiveMessage",
			`{"QueueUrl":"%s","MaxNumberOfMessages":10,"WaitTimeSeconds":20}`, b.queueURL)
		if err != nil {
			return err
		}
		messages := gjson.GetBytes(response, "Messages").Array()
		if len(messages) == 0 {
			continue
		}
		entries = entries[:0]
		for index, message := range messages {
			ledger.receive([]byte(message.Get("Body").Str))
			entries = fmt.Appendf(entries, `,{"Id":"%d","ReceiptHandle":%s}`, index, message.Get("ReceiptHandle").Raw)
		}
		response, err = connection.call("DeleteMessageBatch", `{"QueueUrl":"%s","Entries":[%s]}`, b.queueURL, entries[1:])
		if err != nil {
			return err
		}
		if failed := gjson.GetBytes(response, "Failed.0"); failed.Exists() {
			return fmt.Errorf("failed to delete a message: %s", failed.Raw)
		}
		ledger.acknowledge()
	}
}

func (b *sqsBroker) depth() (int, error) {
	response, err := b.callOnce("GetQueueAttributes", `{"QueueUrl":"%s","AttributeNames":["All"]}`, b.queueURL)
	visible := gjson.GetBytes(response, "Attributes.ApproximateNumberOfMessages").Int()
	inFlight := gjson.GetBytes(response, "Attributes.ApproximateNumberOfMessagesNotVisible").Int()
	return int(visible + inFlight), err
}

func (b *sqsBroker) callOnce(action, format string, arguments ...any) ([]byte, error) {
	connection, err := b.dial(0)
	if err != nil {
		return nil, err
	}
	defer connection.socket.Close()
	if err := connection.socket.SetDeadline(time.Now().Add(b.options.drainTimeout)); err != nil {
		return nil, err
	}
	return connection.call(action, format, arguments...)
}

func (b *sqsBroker) dial(index int) (*sqsConnection, error) {
	host := b.options.endpoints[index%len(b.options.endpoints)]
	socket, err := net.Dial("tcp", host)
	return &sqsConnection{host: host, socket: socket, reader: bufio.NewReader(socket)}, err
}

// An sqsConnection is a keep-alive connection with one request in flight.
type sqsConnection struct {
	host          string
	socket        net.Conn
	reader        *bufio.Reader
	body, request []byte
	response      bytes.Buffer
}

// call sends a request with a formatted body. The response is valid until the next call.
func (c *sqsConnection) call(action, format string, arguments ...any) ([]byte, error) {
	c.body = fmt.Appendf(c.body[:0], format, arguments...)
	c.request = append(fmt.Appendf(c.request[:0], sqsRequestHead, c.host, action, len(c.body)), c.body...)
	if _, err := c.socket.Write(c.request); err != nil {
		return nil, err
	}
	response, err := http.ReadResponse(c.reader, nil)
	if err != nil {
		return nil, err
	}
	defer response.Body.Close()
	c.response.Reset()
	if _, err := c.response.ReadFrom(response.Body); err != nil {
		return nil, err
	}
	if response.StatusCode != http.StatusOK {
		return nil, fmt.Errorf("%s returned %s: %s", action, response.Status, &c.response)
	}
	return c.response.Bytes(), nil
}
