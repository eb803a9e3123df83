// Distributes the messages of a run over its queues, evenly or by Zipf's law.

package main

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"sync"
)

// How many queues are created or inspected at a time.
const adminConcurrency = 8

// A queueSet is the queues of a run, and their shares of its messages.
type queueSet struct {
	prefix string
	// The cumulative shares. The last is 1.
	bounds []float64
}

// newQueueSet gives each queue the same share or, if skewed, the nth queue 1/n of the first one's share.
func newQueueSet(prefix string, count int, skewed bool) queueSet {
	bounds, total := make([]float64, count), 0.0
	for queue := range bounds {
		if skewed {
			total += 1 / float64(queue+1)
		} else {
			total++
		}
		bounds[queue] = total
	}
	for queue := range bounds {
		bounds[queue] /= total
	}
	return queueSet{prefix, bounds}
}

func (s queueSet) count() int { return len(s.bounds) }

func (s queueSet) name(queue int) string { return fmt.Sprintf("%s-%d", s.prefix, queue) }

// queueOf returns a message's queue. Multiples of the golden ratio meet the shares closely, even in a short run.
func (s queueSet) queueOf(id int) int {
	_, fraction := math.Modf(float64(id) * math.Phi)
	queue, _ := slices.BinarySearch(s.bounds, fraction)
	return queue
}

// portion returns a queue's share of total, rounded up.
func (s queueSet) portion(queue, total int) int {
	share := s.bounds[queue]
	if queue > 0 {
		share -= s.bounds[queue-1]
	}
	return max(1, int(math.Ceil(share*float64(total))))
}

// each calls visit for every queue, and returns the errors.
func (s queueSet) each(visit func(queue int) error) error {
	var workers sync.WaitGroup
	errs := make([]error, adminConcurrency)
	for worker := range errs {
		workers.Go(func() {
			for queue := worker; queue < s.count() && errs[worker] == nil; queue += adminConcurrency {
				errs[worker] = visit(queue)
			}
		})
	}
	workers.Wait()
	return errors.Join(errs...)
}

// open calls create for every queue, and retries until ctx is done.
func (s queueSet) open(ctx context.Context, create func(queue int) error) error {
	return s.each(func(queue int) error {
		return retry(ctx, retryInterval, func() error { return create(queue) })
	})
}

// sum adds up a count of every queue.
func (s queueSet) sum(countOf func(queue int) (int, error)) (total int, err error) {
	counts := make([]int, s.count())
	err = s.each(func(queue int) (err error) {
		counts[queue], err = countOf(queue)
		return err
	})
	for _, count := range counts {
		total += count
	}
	return total, err
}
