// Tests the measurement against a broker with known faults, on a simulated clock.

package main

import (
	"errors"
	"math"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

// A fakeBroker passes the nth message to handle, which delivers it.
type fakeBroker struct {
	handle func(n int, body []byte, deliver func()) error
	ledger *ledger
}

func (b *fakeBroker) producer(int) (sender, error) {
	n := 0
	return func(_ int, body []byte) error {
		n++
		return b.handle(n, body, func() {
			b.ledger.receive(body)
			b.ledger.acknowledge()
		})
	}, nil
}

func (b *fakeBroker) consume(ledger *ledger, _ func(error)) error {
	b.ledger = ledger
	return nil
}

func (b *fakeBroker) depth() (int, error) { return 0, nil }

func simulate(t *testing.T, rate int, handle func(int, []byte, func()) error) (r result, err error) {
	synctest.Test(t, func(*testing.T) {
		o := options{queues: newQueueSet("test", 1, false), inFlight: 1, batch: 1, rate: rate, warmup: time.Second, duration: 10 * time.Second, drainTimeout: time.Minute}
		r, err = measure(&fakeBroker{handle: handle}, o)
	})
	return r, err
}

func TestStallDelaysEveryMessageScheduledDuringIt(t *testing.T) {
	r, err := simulate(t, 100, func(n int, _ []byte, deliver func()) error {
		if n == 500 {
			time.Sleep(time.Second)
		}
		deliver()
		return nil
	})
	if err != nil || r.Messages != 1100 || r.Overloaded || r.Latency.P50 != 0 || r.Latency.P99 != 900_000 {
		t.Fatalf("%+v, %v", r, err)
	}
}

func TestOnlyRatesAboveCapacityAreOverloaded(t *testing.T) {
	for offered, expected := range map[int]float64{0: 100, 50: 50, 110: 100, 10_000: 100} {
		r, err := simulate(t, offered, func(_ int, _ []byte, deliver func()) error {
			time.Sleep(10 * time.Millisecond)
			deliver()
			return nil
		})
		if err != nil || math.Round(r.MessagesPerS) != expected || r.Overloaded != (offered > 100) {
			t.Errorf("rate %d: %+v, %v", offered, r, err)
		}
	}
}

func TestDuplicateDoesNotHideCorruptMessage(t *testing.T) {
	_, err := simulate(t, 100, func(n int, body []byte, deliver func()) error {
		switch n {
		case 7:
			body[messageBytes-1]++
		case 8:
			deliver()
		}
		deliver()
		return nil
	})
	if err == nil || !strings.Contains(err.Error(), " 1 missing") {
		t.Fatal(err)
	}
}

func TestRejectedSendFailsTheRun(t *testing.T) {
	rejected := errors.New("rejected")
	if _, err := simulate(t, 0, func(int, []byte, func()) error { return rejected }); !errors.Is(err, rejected) {
		t.Fatal(err)
	}
}

func TestQueuesReceiveTheirShareOfMessagesAndConsumers(t *testing.T) {
	for skewed, expected := range map[bool][3]int{false: {367, 367, 367}, true: {600, 300, 200}} {
		queues := newQueueSet("test", 3, skewed)
		var messages [3]int
		for id := range 1100 {
			messages[queues.queueOf(id)]++
		}
		for queue, count := range expected {
			portion := queues.portion(queue, 1100)
			if math.Abs(float64(messages[queue]-count)) > 3 || math.Abs(float64(portion-count)) > 1 {
				t.Errorf("skewed %t, queue %d: %d messages, portion %d", skewed, queue, messages[queue], portion)
			}
		}
	}
}
