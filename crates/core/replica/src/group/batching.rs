//! Batches small proposals from the proposal queues of all nodes into shared log entries.
//!
//! An entry has a cost on every replica that hardly depends on its size. Without batching, each node's proposal queue
//! would write its own entry. Instead, proposals that arrive while an entry is in flight form the next entry. That
//! entry lingers briefly until it has as many proposals as the previous one, because callers that complete together
//! tend to propose again together. A single caller never waits.

use std::future::Future;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use bytes::Bytes;
use levada_engine::proto::Outcome;
use tokio::sync::{Notify, oneshot};
use tokio::time::Instant;

use super::ProposeError;

/// Maximum size of a proposal that shares an entry, in bytes. A larger one gains nothing from batching, and would delay
/// the others while it is copied and sent.
pub(super) const BATCHED_PROPOSAL_BYTES_MAX: usize = 64 * 1024;
/// Maximum bytes of proposals in one entry. The first proposal is always included, whatever its size.
const BATCH_BYTES_MAX: usize = 1024 * 1024;
/// Maximum number of queued proposals. Each proposal queue has one in flight, plus one for each retry.
const QUEUED_PROPOSALS_MAX: usize = 1_024;
/// Maximum time that a batch waits to reach the size of the previous batch. One millisecond is the resolution of
/// Tokio's timers.
const BATCH_LINGER_MAX: Duration = Duration::from_millis(1);

pub(super) type ProposeResult = Result<Vec<Outcome>, ProposeError>;

/// The proposals of one partition that are queued at its leader.
#[derive(Default)]
pub(super) struct ProposalBatcher {
    state: Mutex<State>,
    batch_ready: Notify,
}

#[derive(Default)]
struct State {
    waiting: Vec<QueuedProposal>,
    /// Whether a task is writing the waiting proposals.
    is_running: bool,
    /// Number of proposals in the previous entry.
    previous_batch_len: usize,
}

impl State {
    /// Whether at least as many proposals are queued as the previous entry had.
    fn has_full_batch(&self) -> bool {
        self.waiting.len() >= self.previous_batch_len
    }

    /// Drops the proposals whose callers have given up.
    fn drop_abandoned(&mut self) {
        self.waiting.retain(|waiting| !waiting.reply.is_closed());
    }
}

struct QueuedProposal {
    proposal: Bytes,
    reply: oneshot::Sender<ProposeResult>,
}

impl ProposalBatcher {
    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Queues a proposal. Returns a receiver for its outcomes, and whether the caller must call [`run`](Self::run)
    /// because no task is running.
    pub(super) fn push(
        &self,
        proposal: Bytes,
    ) -> Result<(oneshot::Receiver<ProposeResult>, bool), ProposeError> {
        let (reply, outcomes) = oneshot::channel();
        let mut state = self.state();
        if state.waiting.len() >= QUEUED_PROPOSALS_MAX {
            // Without a quorum, proposals accumulate because callers time out and retry.
            state.drop_abandoned();
        }
        if state.waiting.len() >= QUEUED_PROPOSALS_MAX {
            return Err(ProposeError::Unknown);
        }
        state.waiting.push(QueuedProposal { proposal, reply });
        if state.has_full_batch() {
            self.batch_ready.notify_one();
        }
        let must_run = !std::mem::replace(&mut state.is_running, true);
        Ok((outcomes, must_run))
    }

    /// Writes entries until the queue is empty. `write` returns the outcomes of each proposal.
    pub(super) async fn run<W, F>(&self, write: W)
    where
        W: Fn(Vec<Bytes>) -> F,
        F: Future<Output = Result<Vec<Vec<Outcome>>, ProposeError>>,
    {
        loop {
            self.linger().await;
            let (proposals, replies) = self.take_batch();
            let written = if proposals.is_empty() {
                Ok(Vec::new())
            } else {
                write(proposals).await
            };
            match written {
                Ok(outcomes) => {
                    for (reply, outcomes) in replies.into_iter().zip(outcomes) {
                        // The send fails if the caller has timed out. Its retry is deduplicated and returns the same
                        // outcomes.
                        let _ = reply.send(Ok(outcomes));
                    }
                }
                Err(error) => {
                    for reply in replies {
                        let _ = reply.send(Err(error.clone()));
                    }
                }
            }
            let mut state = self.state();
            if state.waiting.is_empty() {
                state.is_running = false;
                return;
            }
        }
    }

    /// Waits briefly for as many proposals as the previous entry had.
    async fn linger(&self) {
        let until = Instant::now() + BATCH_LINGER_MAX;
        loop {
            // `push` notifies when the batch is full. The notification may be stale, so check again.
            let more = self.batch_ready.notified();
            if self.state().has_full_batch() {
                return;
            }
            if tokio::time::timeout_at(until, more).await.is_err() {
                return;
            }
        }
    }

    /// Takes the next entry's proposals, without those whose callers have given up.
    fn take_batch(&self) -> (Vec<Bytes>, Vec<oneshot::Sender<ProposeResult>>) {
        let mut state = self.state();
        state.drop_abandoned();
        let mut bytes = 0;
        let within = |waiting: &&QueuedProposal| {
            bytes += waiting.proposal.len();
            bytes <= BATCH_BYTES_MAX
        };
        let count = state.waiting.iter().take_while(within).count().max(1);
        let count = count.min(state.waiting.len());
        state.previous_batch_len = count;
        let taken = state.waiting.drain(..count);
        taken.map(|w| (w.proposal, w.reply)).unzip()
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use levada_engine::proto::{ReceiveOutcome, outcome};
    use tokio::sync::mpsc;

    use super::*;

    /// An outcome that identifies its proposal.
    fn outcome_of(proposal: &Bytes) -> Outcome {
        let received = ReceiveOutcome {
            queue: u64::from(proposal[0]),
            ..ReceiveOutcome::default()
        };
        Outcome {
            kind: Some(outcome::Kind::Receive(received)),
        }
    }

    /// Batches with a fake writer that reports each entry to the test, and completes it when the test adds a permit.
    struct Harness {
        batches: Arc<ProposalBatcher>,
        entries: mpsc::UnboundedReceiver<Vec<Bytes>>,
        written: mpsc::UnboundedSender<Vec<Bytes>>,
        write_permits: Arc<tokio::sync::Semaphore>,
    }

    impl Harness {
        fn new() -> Self {
            let (written, entries) = mpsc::unbounded_channel();
            Self {
                batches: Arc::default(),
                entries,
                written,
                write_permits: Arc::new(tokio::sync::Semaphore::new(0)),
            }
        }

        fn propose(&self, name: u8) -> oneshot::Receiver<ProposeResult> {
            let (outcomes, must_run) = self.batches.push(Bytes::from(vec![name])).unwrap();
            if must_run {
                let batches = self.batches.clone();
                let (written, write_permits) = (self.written.clone(), self.write_permits.clone());
                tokio::spawn(async move {
                    let write = |proposals: Vec<Bytes>| {
                        written.send(proposals.clone()).unwrap();
                        let write_permits = write_permits.clone();
                        async move {
                            write_permits.acquire().await.unwrap().forget();
                            Ok(proposals.iter().map(|p| vec![outcome_of(p)]).collect())
                        }
                    };
                    batches.run(write).await;
                });
            }
            outcomes
        }

        async fn entry(&mut self) -> Vec<u8> {
            let entry = self.entries.recv().await.unwrap();
            entry.iter().map(|proposal| proposal[0]).collect()
        }
    }

    #[tokio::test(start_paused = true)]
    async fn proposals_arriving_during_a_write_share_the_next_entry() {
        let mut harness = Harness::new();
        let started = Instant::now();
        let first = harness.propose(1);
        assert_eq!(
            harness.entry().await,
            [1],
            "a single proposal does not linger"
        );
        let (second, third) = (harness.propose(11), harness.propose(2));
        harness.write_permits.add_permits(2);
        assert_eq!(harness.entry().await, [11, 2]);
        for (name, reply) in [(1, first), (11, second), (2, third)] {
            let outcomes = reply.await.unwrap().unwrap();
            assert_eq!(outcomes, [outcome_of(&Bytes::from(vec![name]))]);
        }
        assert_eq!(started.elapsed(), Duration::ZERO);
    }

    #[tokio::test(start_paused = true)]
    async fn batch_smaller_than_the_previous_one_lingers_before_it_is_written() {
        let mut harness = Harness::new();
        harness.write_permits.add_permits(9);
        let started = Instant::now();
        let _first = harness.propose(1);
        let _second = harness.propose(2);
        assert_eq!(harness.entry().await, [1, 2]);
        let _third = harness.propose(3);
        tokio::task::yield_now().await;
        let _fourth = harness.propose(4);
        assert_eq!(harness.entry().await, [3, 4]);
        assert_eq!(started.elapsed(), Duration::ZERO);
        let _fifth = harness.propose(5);
        assert_eq!(harness.entry().await, [5]);
        assert_eq!(started.elapsed(), BATCH_LINGER_MAX);
        let _sixth = harness.propose(6);
        assert_eq!(harness.entry().await, [6]);
        assert_eq!(
            started.elapsed(),
            BATCH_LINGER_MAX,
            "the previous entry also had one proposal"
        );
    }

    #[tokio::test(start_paused = true)]
    async fn abandoned_proposal_is_not_written() {
        let mut harness = Harness::new();
        let _first = harness.propose(1);
        assert_eq!(harness.entry().await, [1]);
        drop(harness.propose(2));
        let third = harness.propose(3);
        harness.write_permits.add_permits(2);
        assert_eq!(harness.entry().await, [3]);
        third.await.unwrap().unwrap();
        drop(harness.propose(4));
        let _fifth = harness.propose(5);
        assert_eq!(harness.entry().await, [5]);
    }

    #[tokio::test]
    async fn proposal_queue_length_and_entry_size_are_bounded() {
        let batches = ProposalBatcher::default();
        let large = Bytes::from(vec![0; BATCH_BYTES_MAX / 2 + 1]);
        let retained: Vec<_> = (0..QUEUED_PROPOSALS_MAX)
            .map(|_| batches.push(large.clone()).unwrap().0)
            .collect();
        assert!(matches!(batches.push(large), Err(ProposeError::Unknown)));
        assert_eq!(
            batches.take_batch().0.len(),
            1,
            "two are too large together"
        );
        let _last = batches.push(Bytes::new()).unwrap();
        drop(retained);
        // The queue is full, but all proposals except one are abandoned, so a new one is accepted.
        let _next = batches.push(Bytes::new()).unwrap();
        assert_eq!(batches.take_batch().0.len(), 2);
        assert_eq!(batches.take_batch().0.len(), 0);
    }
}
