// Generates the load: a closed loop for the maximum rate, or an open loop at a fixed rate.

package main

import (
	"context"
	"errors"
	"fmt"
	"time"
)

const (
	// An open loop that is behind its schedule stops sending this long after the measurement.
	catchUpTime   = time.Second
	drainInterval = 20 * time.Millisecond
)

// measure runs one load and waits until every message is received and the queues are empty.
func measure(client broker, o options) (result, error) {
	ctx, fail := context.WithCancelCause(context.Background())
	defer fail(nil)
	ledger := newLedger(o)
	ids := make(chan []int)
	defer close(ids)
	for index := range o.inFlight / o.batch {
		send, err := producer(client, o, index)
		if err != nil {
			return result{}, fmt.Errorf("failed to start a producer: %w", err)
		}
		go func() {
			bodies := make([][]byte, o.batch)
			for batch := range ids {
				for n, id := range batch {
					bodies[n] = ledger.appendBody(bodies[n][:0], id)
				}
				if err := send(o.queues.queueOf(batch[0]), bodies[:len(batch)]); err != nil {
					fail(fmt.Errorf("failed to send: %w", err))
					return
				}
				ledger.confirm(len(batch))
			}
		}()
	}
	consume := func() {
		if err := client.consume(ledger, fail); err != nil {
			fail(fmt.Errorf("failed to start the consumers: %w", err))
		}
	}
	if o.consumerDelay > 0 {
		time.AfterFunc(o.consumerDelay, consume)
	} else {
		consume()
	}

	ctx, cancel := context.WithTimeout(ctx, o.warmup+o.duration+o.drainTimeout)
	defer cancel()
	// The CPU time excludes opening connections and creating and inspecting queues, which a longer run would amortize.
	cpuBefore, errBefore := cpuSeconds(o.serverPIDs)
	schedule(ctx, o, ledger, ids)
	err := retry(ctx, drainInterval, ledger.checkComplete)
	cpuAfter, errAfter := cpuSeconds(o.serverPIDs)
	if err := errors.Join(err, errBefore, errAfter); err != nil {
		return result{}, err
	}
	err = retry(ctx, drainInterval, func() error {
		depth, err := client.depth()
		if depth > 0 {
			return fmt.Errorf("%d messages remain in the queues", depth)
		}
		return err
	})
	if err != nil {
		return result{}, err
	}
	measured := ledger.result()
	measured.ServerCPUS = cpuAfter - cpuBefore
	return measured, context.Cause(ctx)
}

func producer(client broker, o options, index int) (batchSender, error) {
	if o.batch == 1 {
		send, err := client.producer(index)
		return func(queue int, bodies [][]byte) error { return send(queue, bodies[0]) }, err
	}
	if batcher, ok := client.(batcher); ok {
		return batcher.batchProducer(index)
	}
	return nil, errors.New("this protocol pipelines single messages; omit -batch")
}

// single adapts a batch producer to one message per call.
func single(send batchSender, err error) (sender, error) {
	return func(queue int, body []byte) error { return send(queue, [][]byte{body}) }, err
}

// schedule passes message IDs to the producers. In an open loop, a message's due time depends only
// on its position, so time spent waiting for a free producer counts as latency.
func schedule(ctx context.Context, o options, ledger *ledger, ids chan<- []int) {
	var batch []int
	flush := func() {
		if len(batch) > 0 {
			select {
			case ids <- batch:
			case <-ctx.Done():
			}
			batch = nil
		}
	}
	defer flush()
	start, end := ledger.startClock(), o.warmup+o.duration
	for position := 0; time.Since(start) < end+catchUpTime; position++ {
		var due time.Duration
		if o.rate > 0 {
			due = time.Duration(position) * time.Second / time.Duration(o.rate)
			time.Sleep(due - time.Since(start))
		} else {
			select {
			case ledger.window <- struct{}{}:
			case <-ctx.Done():
				return
			}
			due = time.Since(start)
		}
		if due >= end || ctx.Err() != nil {
			return
		}
		if batch = append(batch, ledger.add(due)); len(batch) == o.batch {
			flush()
		}
	}
}
