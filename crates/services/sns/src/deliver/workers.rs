//! Runs a worker for each non-empty partition of a delivery queue that this node leads.
//!
//! When a worker exits, its queue partition is checked again for messages that arrived meanwhile. Beyond
//! [`WORKERS_MAX`], queue partitions wait, idle workers exit early, and the longest-running workers are preempted.

use std::collections::{BTreeSet, VecDeque};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use levada_broker::Queue;
use levada_host::Host;
use levada_types::{PartitionId, ResourceId};
use levada_worker::{Supervisor, publish};
use tokio::sync::{Notify, watch};
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;
use tracing::{debug, error};

use super::dispatch::Dispatcher;
use super::held::DivertedCopies;
use super::inbox::PartitionInbox;
use super::limits::{TIME_SLICE, TIME_SLICE_CHECK_INTERVAL, WORKERS_MAX};
use super::metrics::StatsByProtocol;
use super::wakeup::Wakeup;

/// Identifies a queue partition.
type QueuePartitionKey = (ResourceId, PartitionId);

/// Runs workers until `stop` is cancelled, and returns when all have ended.
pub(super) async fn run(
    host: Arc<Host>,
    transport: Arc<Dispatcher>,
    stats: Arc<StatsByProtocol>,
    waiting: Arc<AtomicUsize>,
    stop: CancellationToken,
) {
    let broker = host.broker().clone();
    let mut workers = Workers {
        host,
        transport,
        stats,
        stop: stop.clone(),
        running: Supervisor::new(&broker, "subscription"),
        waiting: VecDeque::new(),
        is_waiting: BTreeSet::new(),
        is_contended: watch::Sender::new(false),
    };
    // This future must not be dropped before it is ready, or the queue partitions that it has dequeued would be lost.
    let mut ready = Box::pin(broker.queues().next_ready_partitions());
    loop {
        tokio::select! {
            biased;
            () = stop.cancelled() => break,
            Some(key) = workers.running.exited() => workers.on_worker_exit(key),
            partitions = &mut ready => {
                for (queue, partition) in partitions {
                    workers.on_messages((queue.id, partition));
                }
                ready.set(broker.queues().next_ready_partitions());
            }
            () = tokio::time::sleep(TIME_SLICE_CHECK_INTERVAL), if !workers.waiting.is_empty() => workers.preempt_workers(),
        }
        workers.start_waiting();
        waiting.store(workers.waiting.len(), Ordering::Relaxed);
    }
    // The workers stop on their own, because their tokens are children of `stop`.
    while workers.running.exited().await.is_some() {}
}

struct RunningWorker {
    wake: Arc<Notify>,
    stop: CancellationToken,
    since: Instant,
}

struct Workers {
    host: Arc<Host>,
    transport: Arc<Dispatcher>,
    stats: Arc<StatsByProtocol>,
    stop: CancellationToken,
    running: Supervisor<QueuePartitionKey, RunningWorker>,
    /// The queue partitions that wait for a worker, without duplicates.
    waiting: VecDeque<QueuePartitionKey>,
    is_waiting: BTreeSet<QueuePartitionKey>,
    is_contended: watch::Sender<bool>,
}

impl Workers {
    /// Handles new messages in a queue partition.
    fn on_messages(&mut self, key: QueuePartitionKey) {
        if let Some(running) = self.running.get(&key) {
            running.wake.notify_one();
        } else if self.is_waiting.insert(key) {
            self.waiting.push_back(key);
        }
    }

    fn on_worker_exit(&mut self, key: QueuePartitionKey) {
        if self.host.broker().queues().has_claimable(key.0, key.1) {
            self.on_messages(key);
        }
    }

    fn start_waiting(&mut self) {
        while self.running.handles().len() < WORKERS_MAX
            && let Some(key) = self.waiting.pop_front()
        {
            self.is_waiting.remove(&key);
            // Skips a queue that was deleted, or a partition whose leader has changed.
            let queue = self.host.broker().queues().get(key.0);
            if let Some(queue) = queue.filter(|_| self.host.broker().queues().is_leader_of(key.1)) {
                self.start(key, queue);
            }
        }
        let is_contended = !self.waiting.is_empty();
        publish(&self.is_contended, is_contended);
    }

    fn start(&mut self, key: QueuePartitionKey, queue: Arc<Queue>) {
        let running = RunningWorker {
            wake: Arc::new(Notify::new()),
            stop: self.stop.child_token(),
            since: Instant::now(),
        };
        let wake = Wakeup {
            messages: Arc::clone(&running.wake),
            is_contended: self.is_contended.subscribe(),
        };
        let shared = (
            Arc::clone(&self.host),
            Arc::clone(&self.transport),
            Arc::clone(&self.stats),
        );
        let input = (shared, queue, wake, running.stop.clone());
        self.running.start(
            key,
            running,
            input,
            move |((host, transport, stats), queue, wake, stop)| {
                run_worker(host, queue, key.1, transport, stats, wake, stop)
            },
        );
    }

    /// Stops one worker per waiting queue partition, longest-running first, among those whose time slice has expired.
    fn preempt_workers(&mut self) {
        let now = Instant::now();
        let mut over: Vec<&RunningWorker> = self.running.handles().collect();
        over.retain(|running| now - running.since >= TIME_SLICE && !running.stop.is_cancelled());
        over.sort_by_key(|running| running.since);
        for running in over.into_iter().take(self.waiting.len()) {
            running.stop.cancel();
        }
    }
}

async fn run_worker(
    host: Arc<Host>,
    queue: Arc<Queue>,
    partition: PartitionId,
    transport: Arc<Dispatcher>,
    stats: Arc<StatsByProtocol>,
    wake: Wakeup,
    stop: CancellationToken,
) {
    if let Some(number) = queue.subscription
        && let Ok(Some(row)) = host.broker().topics().find_subscription(number).await
        && row.queue == 0
    {
        let held = DivertedCopies {
            host: &host,
            queue: &queue,
            partition,
        };
        // Boxed, so that forwarding does not enlarge the future of every push worker.
        return Box::pin(held.forward(number, &stop)).await;
    }
    let clock = host.broker().clock();
    let inbox = PartitionInbox::open(host, queue, partition, wake, stop.clone()).await;
    let inbox = match inbox {
        Ok(Some(inbox)) => inbox,
        Ok(None) => return,
        Err(error) => {
            error!(%error, "failed to look up a subscription; its messages remain queued");
            return;
        }
    };
    let status = stats.for_protocol(&inbox.protocol());
    let settings = inbox.settings().worker();
    debug!(?settings, "delivery worker started");
    super::worker::run(Arc::new(inbox), transport, settings, clock, status, stop).await;
}
