// Accounts for every message of a run, and computes the result.

package main

import (
	"bytes"
	"crypto/rand"
	"fmt"
	"math"
	"slices"
	"strconv"
	"sync"
	"time"
)

const (
	messageBytes = 1024
	// Bodies are slices of this much text, which exceeds any compression window.
	fillerBytes = 4 << 20
	// A broker is overloaded if it delivers a smaller share of the offered messages before the end.
	sustainedShare = 0.95
)

type result struct {
	// All messages of the run, including the warm-up.
	Messages   int `json:"messages"`
	Duplicates int `json:"duplicates"`
	// From the first send to the last acknowledgement. The queue is empty at both times, so bursts
	// cannot distort the rate.
	MessagesPerS float64 `json:"messages_per_s"`
	// From the due time to the first receipt.
	Latency    latency `json:"latency"`
	Overloaded bool    `json:"overloaded"`
	// From the first send to the last receipt.
	ServerCPUS float64 `json:"server_cpu_s"`
}

type latency struct {
	P50  int64 `json:"p50_us"`
	P99  int64 `json:"p99_us"`
	P999 int64 `json:"p999_us"`
	Max  int64 `json:"max_us"`
}

// A message's times are relative to the start of the run.
type message struct {
	due, receivedAt time.Duration
	received        bool
}

type ledger struct {
	options options
	// Distinguishes this run's messages from those that a failed run left in the queue.
	prefix []byte
	filler []byte
	// In a closed loop, holds one token for each message that is not yet received.
	window chan struct{}

	mutex                           sync.Mutex
	start, lastAcknowledged         time.Time
	messages                        []message
	confirmed, received, duplicates int
}

func newLedger(o options) *ledger {
	return &ledger{
		options: o,
		prefix:  []byte(rand.Text()),
		filler:  filler(o.json),
		window:  make(chan struct{}, o.window()),
	}
}

func (l *ledger) startClock() time.Time {
	l.mutex.Lock()
	defer l.mutex.Unlock()
	l.start = time.Now()
	return l.start
}

// add registers a message and returns its ID.
func (l *ledger) add(due time.Duration) int {
	l.mutex.Lock()
	defer l.mutex.Unlock()
	l.messages = append(l.messages, message{due: due})
	return len(l.messages) - 1
}

// appendBody writes a message's body to an empty buffer.
func (l *ledger) appendBody(body []byte, id int) []byte {
	body = append(strconv.AppendInt(append(body, l.prefix...), int64(id), 10), ' ')
	return append(body, l.filler[id*messageBytes%fillerBytes:][:messageBytes-len(body)]...)
}

func (l *ledger) confirm(count int) {
	l.mutex.Lock()
	defer l.mutex.Unlock()
	l.confirmed += count
}

// receive records a delivery. It ignores a body that this run did not send, so a corrupt message
// is reported as missing.
func (l *ledger) receive(body []byte) {
	digits, _, _ := bytes.Cut(bytes.TrimPrefix(body, l.prefix), []byte(" "))
	id, err := strconv.Atoi(string(digits))
	l.mutex.Lock()
	defer l.mutex.Unlock()
	var expected [messageBytes]byte
	if err != nil || id < 0 || id >= len(l.messages) || !bytes.Equal(body, l.appendBody(expected[:0], id)) {
		return
	}
	message := &l.messages[id]
	if message.received {
		l.duplicates++
		return
	}
	message.received, message.receivedAt = true, time.Since(l.start)
	l.received++
	if l.options.rate == 0 {
		<-l.window
	}
}

func (l *ledger) acknowledge() {
	l.mutex.Lock()
	defer l.mutex.Unlock()
	l.lastAcknowledged = time.Now()
}

func (l *ledger) isMeasured(at time.Duration) bool {
	return at >= l.options.warmup && at < l.options.warmup+l.options.duration
}

func (l *ledger) checkComplete() error {
	l.mutex.Lock()
	defer l.mutex.Unlock()
	if sent := len(l.messages); l.confirmed < sent || l.received < sent {
		return fmt.Errorf("of %d messages, %d are unconfirmed and %d missing", sent, sent-l.confirmed, sent-l.received)
	}
	return nil
}

func (l *ledger) result() result {
	l.mutex.Lock()
	defer l.mutex.Unlock()
	var latencies []time.Duration
	delivered := 0.0
	for _, message := range l.messages {
		if l.isMeasured(message.due) {
			latencies = append(latencies, message.receivedAt-message.due)
			if l.isMeasured(message.receivedAt) {
				delivered++
			}
		}
	}
	slices.Sort(latencies)
	quantile := func(q float64) int64 {
		if len(latencies) == 0 {
			// The broker stalled for the whole measurement.
			return l.options.duration.Microseconds()
		}
		return latencies[int(math.Ceil(q*float64(len(latencies))))-1].Microseconds()
	}
	seconds := l.options.duration.Seconds()
	return result{
		Messages:     len(l.messages),
		Duplicates:   l.duplicates,
		MessagesPerS: float64(len(l.messages)) / l.lastAcknowledged.Sub(l.start).Seconds(),
		Latency:      latency{quantile(0.5), quantile(0.99), quantile(0.999), quantile(1)},
		Overloaded:   delivered < math.Floor(sustainedShare*float64(l.options.rate)*seconds),
	}
}
