// The mixed load: a busy stream and a queue with a backlog, beside the queue whose latency is measured.

package main

import (
	"errors"
	"sync"
)

const (
	neighborStreamRate  = 10_000
	neighborBacklogRate = 3_000
)

// neighbors returns the loads that run beside o. The backlog grows for half of the run, and is then drained.
func neighbors(o options) []options {
	stream, backlog := o, o
	stream.protocol, stream.rate, stream.batch, stream.inFlight = "kinesis", neighborStreamRate, 500, 6_000
	backlog.protocol, backlog.rate, backlog.batch, backlog.inFlight = "sqs", neighborBacklogRate, 10, 160
	backlog.queues = newQueueSet("backlog", 1, false)
	backlog.consumerDelay = o.warmup + o.duration/2
	return []options{stream, backlog}
}

// measureAll runs the loads concurrently, and returns the result of the first. It fails if any of them fails.
func measureAll(clients []broker, loads []options) (result, error) {
	var running sync.WaitGroup
	results, errs := make([]result, len(loads)), make([]error, len(loads))
	for index, load := range loads {
		running.Go(func() { results[index], errs[index] = measure(clients[index], load) })
	}
	running.Wait()
	return results[0], errors.Join(errs...)
}
