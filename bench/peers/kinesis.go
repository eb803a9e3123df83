// Levada through the Kinesis API in CBOR, as the AWS SDK for Java uses it: PutRecords, and one GetRecords loop per shard.

package main

import (
	"bytes"
	"context"
	"crypto/rand"
	"fmt"
	"strconv"
	"time"

	"github.com/fxamacker/cbor/v2"
)

const (
	// The shards of a stream, and the partitions of a Kafka topic.
	shardCount = 3
	// The pause after a GetRecords that returned few records.
	kinesisPollInterval = 5 * time.Millisecond
	kinesisPageRecords  = 1000
)

var kinesisAPI = api{"kinesis", "Kinesis_20131202", "application/x-amz-cbor-1.1"}

type kinesisRecord struct {
	Data         cborBytes
	PartitionKey string
}

// cborBytes is a byte string that is decoded without a copy.
type cborBytes []byte

func (b *cborBytes) UnmarshalCBOR(encoded []byte) error {
	*b = encoded[max(0, len(encoded)-messageBytes):]
	return nil
}

// A kinesisResponse has the members of all responses that the driver reads.
type kinesisResponse struct {
	FailedRecordCount                int
	ShardIterator, NextShardIterator string
	Records                          []struct{ Data cborBytes }
}

type kinesisBroker struct {
	options   options
	stream    string
	iterators [shardCount]string
}

func callKinesis(c *awsConnection, action string, input map[string]any) (output kinesisResponse, err error) {
	buffer := bytes.NewBuffer(c.body[:0])
	if err = cbor.MarshalToBuffer(input, buffer); err != nil {
		return output, err
	}
	c.body = buffer.Bytes()
	response, err := c.post(action, c.body)
	if err == nil && len(response) > 0 {
		err = cbor.Unmarshal(response, &output)
	}
	return output, err
}

func (b *kinesisBroker) callOnce(action string, input map[string]any) (kinesisResponse, error) {
	connection, err := kinesisAPI.dial(b.options, 0)
	if err != nil {
		return kinesisResponse{}, err
	}
	defer connection.socket.Close()
	input["StreamName"] = b.stream
	return callKinesis(connection, action, input)
}

func connectKinesis(ctx context.Context, o options) (broker, error) {
	b := &kinesisBroker{options: o, stream: rand.Text()}
	_, err := b.callOnce("CreateStream", map[string]any{"ShardCount": shardCount})
	for shard := 0; err == nil && shard < shardCount; shard++ {
		err = retry(ctx, retryInterval, func() error {
			output, err := b.callOnce("GetShardIterator", map[string]any{"ShardId": fmt.Sprintf("shardId-%012d", shard), "ShardIteratorType": "TRIM_HORIZON"})
			b.iterators[shard] = output.ShardIterator
			return err
		})
	}
	return b, err
}

func (b *kinesisBroker) producer(index int) (sender, error) {
	return single(b.batchProducer(index))
}

func (b *kinesisBroker) batchProducer(index int) (batchSender, error) {
	connection, err := kinesisAPI.dial(b.options, index)
	records := make([]kinesisRecord, b.options.batch)
	for n := range records {
		records[n].PartitionKey = strconv.Itoa(index*len(records) + n)
	}
	return func(_ int, bodies [][]byte) error {
		for n, body := range bodies {
			records[n].Data = body
		}
		output, err := callKinesis(connection, "PutRecords", map[string]any{"StreamName": b.stream, "Records": records[:len(bodies)]})
		if output.FailedRecordCount > 0 {
			return fmt.Errorf("%d records were rejected", output.FailedRecordCount)
		}
		return err
	}, err
}

func (b *kinesisBroker) consume(ledger *ledger, fail func(error)) error {
	for shard, iterator := range b.iterators {
		connection, err := kinesisAPI.dial(b.options, shard)
		if err != nil {
			return err
		}
		go func() { fail(readShard(connection, iterator, ledger)) }()
	}
	return nil
}

func readShard(connection *awsConnection, iterator string, ledger *ledger) error {
	for {
		output, err := callKinesis(connection, "GetRecords", map[string]any{"ShardIterator": iterator, "Limit": kinesisPageRecords})
		if err != nil {
			return err
		}
		for _, record := range output.Records {
			ledger.receive(record.Data)
		}
		if len(output.Records) > 0 {
			ledger.acknowledge()
		}
		if len(output.Records) < kinesisPageRecords {
			time.Sleep(kinesisPollInterval)
		}
		iterator = output.NextShardIterator
	}
}

// A stream retains its records, so there is nothing to wait for.
func (b *kinesisBroker) depth() (int, error) { return 0, nil }

// Close deletes the stream.
func (b *kinesisBroker) Close() error {
	_, err := b.callOnce("DeleteStream", map[string]any{})
	return err
}
