//! This node's queue of commands for one partition. Commands that arrive while earlier proposals are in flight are
//! batched into the next proposal, which is retried across leader changes until it is applied.
//!
//! Each proposal carries the queue's origin ID and a sequence number, so a partition applies it once however often it
//! is sent. The partition discards the stored outcome when the queue has acknowledged it. If a proposal with claims
//! fails, the queue acknowledges it only after the resolver has found out whether it was applied.

use std::collections::{BTreeMap, BTreeSet};
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use futures::stream::FuturesUnordered;
use futures::{Stream, StreamExt as _};
use levada_engine::EncodedCommand;
use levada_engine::proto::{self, Outcome};
use tokio::sync::oneshot;
use tokio::time::Instant;

use crate::inbox::{self, Inbox};
use crate::linger::{Backoff, BatchWait, Linger, OVERLAPPING_PROPOSALS_MAX};
use crate::proposer::{EncodedProposal, Proposer, new_origin_id};
use crate::resolver::{Resolver, UnresolvedProposals};
use crate::{ClaimGuard, RouteError};

/// Maximum number of commands in a proposal queue. Further callers are rejected immediately.
const QUEUED_COMMANDS_MAX: usize = 16_384;
/// Maximum number of commands in one proposal, which bounds how long one entry takes to apply.
pub(crate) const PROPOSAL_COMMANDS_MAX: usize = 1_024;
/// From this many queued commands, sends prefer another partition of their queue.
const CONGESTED_COMMANDS_MIN: usize = 256;
/// Maximum number of claims in one proposal. Each may load 10 MiB of messages from disk before any caller gets a
/// response.
pub(crate) const PROPOSAL_CLAIMS_MAX: usize = 32;
/// Maximum size of one proposal, unless a single command is larger.
const PROPOSAL_BYTES_MAX: usize = 1024 * 1024;
/// Minimum size of a bulk proposal, which gains nothing from more batching, so the next one is pipelined behind it.
/// Behind a smaller one, commands wait and are batched, because each proposal costs a sync and several thread wake-ups.
const BULK_PROPOSAL_BYTES_MIN: usize = PROPOSAL_BYTES_MAX / 4 * 3;
/// Maximum number of bulk proposals in flight: one being encoded, one being sent and one being written.
const BULK_IN_FLIGHT_MAX: usize = 3;
/// Minimum number of deletes in a proposal without claims that indicates consumers draining a backlog.
const BACKLOG_DELETES_MIN: usize = 3;

/// The result of a command.
pub(crate) struct AppliedCommand {
    pub(crate) outcome: Outcome,
    /// The entry that a replica must have applied to see the command's effect.
    pub(crate) index: u64,
    /// Empty unless the command has claimed messages.
    pub(crate) claims: ClaimGuard,
}

/// A queued command, and the channel for its outcome.
struct Job {
    command: EncodedCommand,
    /// The ID of the queue from which the command claims messages, or 0.
    claims_from: u64,
    deadline: Instant,
    expires_at_ms: Option<u64>,
    reply: oneshot::Sender<Result<AppliedCommand, RouteError>>,
}

impl Job {
    const fn can_expire(&self) -> bool {
        self.expires_at_ms.is_some()
    }
}

/// A handle to a proposal queue; clones share the queue.
#[derive(Clone)]
pub(crate) struct ProposalQueue {
    jobs: Arc<inbox::Sender<Job>>,
}

impl ProposalQueue {
    /// Starts the queue's task, which ends when every handle is dropped. If `lingers` is set, a proposal waits for more
    /// commands as determined by [`Linger`].
    pub(crate) fn start(
        proposer: Arc<Proposer>,
        resolver: Resolver,
        lingers: bool,
        commands_max: usize,
    ) -> Self {
        let (jobs, queue) = inbox::bounded(QUEUED_COMMANDS_MAX);
        tokio::spawn(run_proposal_queue(
            proposer,
            resolver,
            queue,
            lingers,
            commands_max,
        ));
        let jobs = Arc::new(jobs);
        Self { jobs }
    }

    /// Whether so many commands are queued that batching more of them would gain nothing.
    pub(crate) fn is_congested(&self) -> bool {
        self.jobs.len() >= CONGESTED_COMMANDS_MIN
    }

    /// Submits a command and waits for its result. Retries never apply the command twice.
    pub(crate) async fn submit(
        &self,
        command: EncodedCommand,
        claims_from: u64,
        timeout: Duration,
    ) -> Result<AppliedCommand, RouteError> {
        let (reply, response) = oneshot::channel();
        let job = Job {
            command,
            claims_from,
            deadline: Instant::now() + timeout,
            expires_at_ms: crate::expiry::current(),
            reply,
        };
        self.jobs
            .try_send(job)
            .map_err(|_| RouteError::Overloaded)?;
        response.await.unwrap_or(Err(RouteError::Unavailable))
    }
}

/// A proposal in flight.
struct InFlightProposal {
    /// The number of commands whose callers are likely to submit another one.
    commands: usize,
    bytes: usize,
    sent: Instant,
}

impl InFlightProposal {
    fn from_jobs(jobs: &[Job]) -> Self {
        // After a claim, a consumer soon submits a delete. After a delete, it usually waits in a long poll, so deletes
        // are not counted. The exception is consumers of a backlog, which soon delete again.
        let deletes = jobs.iter().filter(|job| job.command.is_delete()).count();
        let has_backlog = deletes >= BACKLOG_DELETES_MIN && claim_count(jobs) == 0;
        Self {
            commands: jobs.len() - if has_backlog { 0 } else { deletes },
            bytes: jobs.iter().map(|job| job.command.size()).sum(),
            sent: Instant::now(),
        }
    }

    const fn is_bulk(&self) -> bool {
        self.bytes >= BULK_PROPOSAL_BYTES_MIN
    }
}

/// Assigns the sequence numbers of a proposal queue, and tracks its proposals in flight.
struct Sequencer {
    origin: u64,
    next: u64,
    in_flight: BTreeMap<u64, InFlightProposal>,
    unresolved: UnresolvedProposals,
}

impl Sequencer {
    fn new(origin: u64) -> Self {
        Self {
            origin,
            next: 1,
            in_flight: BTreeMap::new(),
            unresolved: UnresolvedProposals::default(),
        }
    }

    /// Returns the new proposal's sequence number, and the one through which the partition may discard outcomes.
    fn register(&mut self, proposal: InFlightProposal) -> (u64, u64) {
        let sequence = self.next;
        self.next += 1;
        self.in_flight.insert(sequence, proposal);
        let oldest = self.in_flight.keys().next().copied().unwrap_or(sequence);
        let oldest = self
            .unresolved
            .oldest()
            .map_or(oldest, |failed| failed.min(oldest));
        (sequence, oldest - 1)
    }

    /// Whether another proposal may be sent while the current ones are in flight.
    fn has_capacity(&self, overlap: bool) -> bool {
        let count = self.in_flight.len();
        let mut proposals = self.in_flight.values();
        count == 0
            || (overlap && count < OVERLAPPING_PROPOSALS_MAX)
            || (count < BULK_IN_FLIGHT_MAX && proposals.all(InFlightProposal::is_bulk))
    }

    fn commands_in_flight(&self) -> usize {
        self.in_flight
            .values()
            .map(|proposal| proposal.commands)
            .sum()
    }
}

async fn run_proposal_queue(
    proposer: Arc<Proposer>,
    resolver: Resolver,
    mut queue: Inbox<Job>,
    lingers: bool,
    commands_max: usize,
) {
    let mut sequencer = Sequencer::new(new_origin_id());
    let mut in_flight = FuturesUnordered::new();
    let mut linger = Linger::default();
    let mut backoff = Backoff::default();
    loop {
        let overlap = lingers && proposer.is_single_node() && linger.should_overlap();
        tokio::select! {
            Some(sequence) = in_flight.next() => {
                if let Some(proposal) = sequencer.in_flight.remove(&sequence) {
                    let latency = proposal.sent.elapsed();
                    linger.record_commit(proposal.bytes, latency);
                    if !overlap && !proposal.is_bulk() && sequencer.in_flight.is_empty() {
                        linger.record_responses(proposal.commands, queue.len(), latency);
                    }
                }
            }
            has_job = queue.wait_for_len(1), if sequencer.has_capacity(overlap) => {
                if !has_job {
                    break;
                }
                if lingers {
                    let wait = linger.wait(overlap);
                    let on_completed = |sequence| {
                        sequencer.in_flight.remove(&sequence);
                    };
                    if wait.is_light_load() {
                        // Yield, so that requests that have already arrived join the proposal without the delay of a
                        // timer.
                        tokio::task::yield_now().await;
                    }
                    if backoff.should_wait(wait, queue.len()) {
                        wait_for_batch(&mut queue, wait, &mut in_flight, on_completed).await;
                        backoff.record(wait, queue.len());
                    }
                }
                let mut batch = queue.take(commands_max);
                linger.record_batch(batch.len(), sequencer.commands_in_flight());
                // Drop commands whose callers were cancelled. A claim in particular would hide messages unnecessarily.
                batch.retain(|job| !job.reply.is_closed());
                if batch.is_empty() {
                    continue;
                }
                for mut jobs in split_into_proposals(batch) {
                    if !jobs.first().is_some_and(Job::can_expire) {
                        append_pending_receives(&proposer, &mut jobs);
                    }
                    in_flight.push(propose(proposer.clone(), resolver.clone(), jobs, &mut sequencer));
                }
            }
        }
    }
    while in_flight.next().await.is_some() {}
}

/// Waits for more jobs, and meanwhile calls `on_completed` for each proposal that completes.
async fn wait_for_batch<T>(
    queue: &mut Inbox<Job>,
    BatchWait { commands, until }: BatchWait,
    in_flight: &mut (impl Stream<Item = T> + Unpin),
    mut on_completed: impl FnMut(T),
) {
    let commands = commands.min(PROPOSAL_COMMANDS_MAX);
    if queue.len() >= commands || Instant::now() >= until {
        return;
    }
    let mut batch_ready = pin!(tokio::time::timeout_at(until, queue.wait_for_len(commands)));
    loop {
        tokio::select! {
            Some(completed) = in_flight.next() => on_completed(completed),
            _ = &mut batch_ready => return,
        }
    }
}

/// Splits a batch into proposals of limited size. Writes with an expiry time go into separate proposals, because a
/// proposal expires as a whole.
fn split_into_proposals(mut jobs: Vec<Job>) -> Vec<Vec<Job>> {
    // Claims go last, so that they find the messages that this batch sends or unblocks.
    jobs.sort_by_key(|job| (!job.can_expire(), job.claims_from != 0));
    let mut proposals = Vec::with_capacity(1);
    let mut proposal: Vec<Job> = Vec::with_capacity(jobs.len());
    let mut bytes = 0;
    for job in jobs {
        if let Some(last) = proposal.last()
            && (bytes + job.command.size() > PROPOSAL_BYTES_MAX
                || last.can_expire() != job.can_expire())
        {
            proposals.push(std::mem::take(&mut proposal));
            bytes = 0;
        }
        bytes += job.command.size();
        proposal.push(job);
    }
    proposals.push(proposal);
    proposals
}

/// Appends the claims of long polls that wait for the messages that `jobs` send.
fn append_pending_receives(proposer: &Proposer, jobs: &mut Vec<Job>) {
    let mut sent = BTreeMap::new();
    for (queue, messages) in jobs.iter().filter_map(|job| job.command.as_send()) {
        *sent.entry(queue).or_insert(0) += messages;
    }
    // Without a leader, take no pending receives: their polls must remain available to the queue's other partitions.
    if sent.is_empty() || !proposer.has_leader() {
        return;
    }
    let partition = proposer.tracker.partition();
    let mut capacity = PROPOSAL_CLAIMS_MAX.saturating_sub(claim_count(jobs));
    for (queue, messages) in sent {
        let offers = proposer
            .pending_receives
            .take(queue, partition, messages, capacity);
        capacity -= offers.len();
        jobs.extend(offers.into_iter().map(|offer| Job {
            command: offer.command,
            claims_from: queue.0,
            // A proposal uses its jobs' latest deadline, so a deadline of now leaves the sends' deadline unchanged.
            deadline: Instant::now(),
            expires_at_ms: None,
            reply: offer.reply,
        }));
    }
}

fn claim_count(jobs: &[Job]) -> usize {
    jobs.iter().filter(|job| job.claims_from != 0).count()
}

fn propose(
    proposer: Arc<Proposer>,
    resolver: Resolver,
    jobs: Vec<Job>,
    sequencer: &mut Sequencer,
) -> impl Future<Output = u64> + use<> {
    let (sequence, acknowledged_through) = sequencer.register(InFlightProposal::from_jobs(&jobs));
    let deadline = jobs
        .iter()
        .map(|job| job.deadline)
        .max()
        .unwrap_or_else(Instant::now);
    let expires_at_ms = jobs.iter().filter_map(|job| job.expires_at_ms).min();
    let count = jobs.len();
    let has_receives = jobs.iter().any(|job| job.command.is_receive());
    let receives = has_receives.then(|| (sequencer.unresolved.clone(), resolver.track()));
    let origin = sequencer.origin;
    let mut commands = Vec::with_capacity(count);
    let mut replies = Vec::with_capacity(count);
    let mut claims_from = BTreeSet::new();
    let mut only_claims = true;
    for job in jobs {
        only_claims &= job.claims_from != 0;
        claims_from.insert(job.claims_from);
        commands.push(job.command);
        replies.push(job.reply);
    }
    let proposal = proto::Proposal {
        origin,
        sequence,
        acknowledged_through,
        commands: Vec::new(),
    };
    let encoded = EncodedProposal {
        proposal: EncodedCommand::join(&commands, &proposal),
        claims_from: if only_claims {
            claims_from.into_iter().collect()
        } else {
            Vec::new()
        },
        can_batch: !only_claims && !proposer.is_single_node(),
        count,
        expires_at_ms,
    };
    async move {
        let abandoned = || only_claims && replies.iter().all(oneshot::Sender::is_closed);
        let result = proposer.propose(&encoded, deadline, &abandoned).await;
        match result {
            Ok(response) if response.outcomes.len() == replies.len() => {
                for (reply, outcome) in replies.into_iter().zip(response.outcomes) {
                    let applied = AppliedCommand {
                        claims: ClaimGuard::new(&resolver, &outcome),
                        outcome,
                        index: response.applied_index,
                    };
                    // If the caller was cancelled, dropping the result releases its claims.
                    let _ = reply.send(Ok(applied));
                }
            }
            Ok(response) => {
                tracing::error!(
                    expected = replies.len(),
                    got = response.outcomes.len(),
                    "the number of results for a Raft proposal does not match its number of commands"
                );
                for reply in replies {
                    let _ = reply.send(Err(RouteError::Unavailable));
                }
            }
            Err(error) => {
                if let Some((unresolved, _pending)) = &receives {
                    resolver.probe(unresolved.probe(origin, sequence));
                }
                for reply in replies {
                    let _ = reply.send(Err(error.clone()));
                }
            }
        }
        sequence
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::linger::LINGER_MIN;

    fn send(payload_bytes: usize) -> EncodedCommand {
        let message = proto::NewMessage {
            payload: vec![0; payload_bytes].into(),
            ..proto::NewMessage::default()
        };
        let send = proto::Send {
            messages: vec![message],
            ..proto::Send::default()
        };
        proto::command::Kind::Send(send).into()
    }

    /// A job that occupies `bytes` in a proposal, or the minimum size of a send if that is larger.
    fn job(bytes: usize) -> Job {
        let (reply, _) = oneshot::channel();
        let framing = send(bytes).size() - bytes;
        Job {
            command: send(bytes.saturating_sub(framing)),
            claims_from: 0,
            deadline: Instant::now(),
            expires_at_ms: None,
            reply,
        }
    }

    #[tokio::test]
    async fn oversized_batch_is_split_into_several_proposals() {
        let sizes = |jobs: Vec<Job>| {
            split_into_proposals(jobs)
                .iter()
                .map(Vec::len)
                .collect::<Vec<_>>()
        };
        assert_eq!(sizes(vec![job(10), job(10)]), [2]);
        assert_eq!(sizes(vec![job(PROPOSAL_BYTES_MAX), job(1), job(1)]), [1, 2]);
        assert_eq!(
            sizes(vec![job(1), job(2 * PROPOSAL_BYTES_MAX), job(1)]),
            [1, 1, 1]
        );
    }

    #[test]
    fn expiring_writes_get_a_separate_proposal() {
        let jobs = [None, Some(7), None, Some(9)].map(|expires_at_ms| Job {
            expires_at_ms,
            ..job(10)
        });
        let expiries: Vec<Vec<_>> = split_into_proposals(jobs.into())
            .iter()
            .map(|jobs| jobs.iter().map(|job| job.expires_at_ms).collect())
            .collect();
        assert_eq!(expiries, [[Some(7), Some(9)], [None, None]]);
    }

    /// A sequencer with `proposals` in flight, of which the first `bulk` are bulk proposals.
    fn sequencer(proposals: usize, bulk: usize) -> Sequencer {
        let mut sequencer = Sequencer::new(1);
        for index in 0..proposals {
            sequencer.register(InFlightProposal::from_jobs(&[job(if index < bulk {
                BULK_PROPOSAL_BYTES_MIN
            } else {
                1
            })]));
        }
        sequencer
    }

    #[test]
    fn only_bulk_or_overlapping_proposals_are_pipelined() {
        for overlap in [false, true] {
            assert!(sequencer(0, 0).has_capacity(overlap));
            assert!(sequencer(1, 1).has_capacity(overlap));
            assert!(!sequencer(2, 1).has_capacity(overlap));
            assert!(!sequencer(BULK_IN_FLIGHT_MAX, BULK_IN_FLIGHT_MAX).has_capacity(overlap));
        }
        assert!(
            !sequencer(1, 0).has_capacity(false),
            "new commands join the next proposal"
        );
        assert!(sequencer(1, 0).has_capacity(true));
        assert!(
            !InFlightProposal::from_jobs(&[job(BULK_PROPOSAL_BYTES_MIN / 2), job(1)]).is_bulk()
        );
        assert!(
            InFlightProposal::from_jobs(&[
                job(BULK_PROPOSAL_BYTES_MIN / 2),
                job(BULK_PROPOSAL_BYTES_MIN / 2)
            ])
            .is_bulk()
        );
    }

    fn wait(commands: usize) -> BatchWait {
        BatchWait {
            commands,
            until: Instant::now() + LINGER_MIN,
        }
    }

    #[tokio::test(start_paused = true)]
    async fn completed_proposals_are_handled_while_waiting_for_a_batch() {
        let (jobs, mut queue) = inbox::bounded(8);
        jobs.try_send(job(1)).ok();
        let mut in_flight = FuturesUnordered::new();
        in_flight.push(async { jobs.try_send(job(1)).is_ok() });
        let mut completed = Vec::new();
        let started = Instant::now();
        wait_for_batch(&mut queue, wait(2), &mut in_flight, |sent| {
            completed.push(sent)
        })
        .await;
        assert_eq!((queue.len(), started.elapsed()), (2, Duration::ZERO));
        assert_eq!(completed, [true]);
    }

    #[tokio::test(start_paused = true)]
    async fn batch_wait_ends_at_expected_size_timeout_or_close() {
        let (jobs, mut queue) = inbox::bounded(8);
        jobs.try_send(job(1)).ok();
        let mut none = futures::stream::empty::<()>();
        let started = Instant::now();
        wait_for_batch(&mut queue, wait(1), &mut none, |()| {}).await;
        let later = async {
            tokio::task::yield_now().await;
            jobs.try_send(job(1)).ok();
            jobs.try_send(job(1)).ok();
        };
        let batch_ready = async {
            wait_for_batch(&mut queue, wait(3), &mut none, |()| {}).await;
            assert_eq!((queue.len(), started.elapsed()), (3, Duration::ZERO));
        };
        tokio::join!(batch_ready, later);
        wait_for_batch(&mut queue, wait(4), &mut none, |()| {}).await;
        assert_eq!((queue.len(), started.elapsed()), (3, LINGER_MIN));
        drop(jobs);
        wait_for_batch(&mut queue, wait(4), &mut none, |()| {}).await;
        assert_eq!((queue.len(), started.elapsed()), (3, LINGER_MIN));
    }

    #[test]
    fn acknowledged_sequence_stops_before_oldest_in_flight_or_unresolved_proposal() {
        let mut sequencer = Sequencer::new(1);
        let proposal = || InFlightProposal::from_jobs(&[]);
        assert_eq!(sequencer.register(proposal()), (1, 0));
        assert_eq!(sequencer.register(proposal()), (2, 0));
        sequencer.in_flight.remove(&1);
        assert_eq!(sequencer.register(proposal()), (3, 1));
        sequencer.in_flight.clear();
        assert_eq!(sequencer.register(proposal()), (4, 3));
        let probe = sequencer.unresolved.probe(1, 4);
        sequencer.in_flight.clear();
        assert_eq!(
            sequencer.register(proposal()),
            (5, 3),
            "the outcome is retained for the probe"
        );
        drop(probe);
        assert_eq!(sequencer.register(proposal()), (6, 4));
    }
}
