// Generates the load: a closed loop for the maximum rate, or an open loop at a fixed rate.

package main

import (
	"context"
	"fmt"
	"time"
)

const (
	// An open loop that is behind its schedule stops sending this long after the measurement.
	catchUpTime   = time.Second
	drainInterval = 20 * time.Millisecond
)

// measure runs one load and waits until every message is received and the queue is empty.
func measure(client broker, o options) (result, error) {
	ctx, fail := context.WithCancelCause(context.Background())
	defer fail(nil)
	ledger := newLedger(o)
	ids := make(chan int)
	defer close(ids)
	for index := range o.inFlight {
		send, err := client.producer(index)
		if err != nil {
			return result{}, fmt.Errorf("failed to start a producer: %w", err)
		}
		go func() {
			body := make([]byte, 0, messageBytes)
			for id := range ids {
				if err := send(ledger.appendBody(body, id)); err != nil {
					fail(fmt.Errorf("failed to send: %w", err))
					return
				}
				ledger.confirm()
			}
		}()
	}
	if err := client.consume(ledger, fail); err != nil {
		return result{}, fmt.Errorf("failed to start the consumers: %w", err)
	}

	ctx, cancel := context.WithTimeout(ctx, o.warmup+o.duration+o.drainTimeout)
	defer cancel()
	schedule(ctx, o, ledger, ids)
	err := retry(ctx, drainInterval, func() error {
		if err := ledger.checkComplete(); err != nil {
			return err
		}
		depth, err := client.depth()
		if depth > 0 {
			return fmt.Errorf("%d messages remain in the queue", depth)
		}
		return err
	})
	if err != nil {
		return result{}, err
	}
	return ledger.result(), context.Cause(ctx)
}

// schedule passes message IDs to the producers. In an open loop, a message's due time depends only
// on its position, so time spent waiting for a free producer counts as latency.
func schedule(ctx context.Context, o options, ledger *ledger, ids chan<- int) {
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
		if due >= end {
			return
		}
		select {
		case ids <- ledger.add(due):
		case <-ctx.Done():
			return
		}
	}
}
