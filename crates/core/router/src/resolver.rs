//! Tells a partition whether claimed messages were delivered or must be released, and finds the claims of proposals
//! whose response was lost (ADR 84).
//!
//! A [`ClaimReport`] must be applied at most once, because a later claim can have the same receipt. The
//! resolver therefore numbers its proposals like a proposal queue, and retries each with the same sequence number.

use std::collections::BTreeSet;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use levada_engine::proto::{self, ClaimResolution, Resolution, command};
use prost::Message as _;
use tokio::sync::oneshot;
use tokio::time::Instant;
use tokio_util::task::TaskTracker;
use tokio_util::task::task_tracker::TaskTrackerToken;

use crate::ClaimGuard;
use crate::inbox::{self, Inbox};
use crate::proposer::{EncodedProposal, Proposer, new_origin_id};

/// Maximum number of queued claim reports for one partition. Beyond it, claims end with their visibility timeout.
const QUEUED_REPORTS_MAX: usize = 16_384;
/// Maximum number of claim reports in one proposal.
const PROPOSAL_REPORTS_MAX: usize = 256;
/// Maximum number of failed proposals that wait for an [`OutcomeProbe`]. Later ones are dropped: during an outage, only
/// the oldest are likely to have been applied.
const OUTCOME_PROBES_MAX: usize = 256;
/// How long a [`ClaimReport`] or an [`OutcomeProbe`] is retried: well within the ten minutes for which a partition
/// detects duplicates.
const RETRY_TIME_MAX: Duration = Duration::from_secs(300);

/// Enables a bug that the simulator must find: undelivered claims are not released.
#[doc(hidden)]
pub static NO_RELEASE_CANARY: AtomicBool = AtomicBool::new(false);

/// Tells a partition how claims of one queue have ended. All have the same resolution, such as confirm or release.
pub(crate) struct ClaimReport {
    pub(crate) queue: u64,
    pub(crate) claims: Vec<ClaimResolution>,
}

impl ClaimReport {
    /// Sets the resolution of all claims. A confirmation only ends a hold (the extension of a short claim), so claims
    /// without one are omitted from it.
    pub(crate) fn set_resolution(&mut self, resolution: Resolution) {
        self.claims.retain_mut(|claim| {
            claim.set_resolution(resolution);
            resolution != Resolution::Confirm || claim.hold.is_some()
        });
    }

    fn command(&self) -> Option<command::Kind> {
        let (queue, claims) = (self.queue, self.claims.clone());
        (!claims.is_empty()).then_some(command::Kind::ResolveClaims(proto::ResolveClaims {
            queue,
            claims,
        }))
    }
}

struct QueuedReport {
    report: ClaimReport,
    /// Dropped when the report has been applied, or has failed.
    _waiter: Option<oneshot::Sender<()>>,
    _pending: TaskTrackerToken,
}

/// The sequence numbers of a proposal queue's failed proposals, whose outcomes the partition must retain for an
/// [`OutcomeProbe`].
#[derive(Clone, Default)]
pub(crate) struct UnresolvedProposals(Arc<Mutex<BTreeSet<u64>>>);

impl UnresolvedProposals {
    pub(crate) fn oldest(&self) -> Option<u64> {
        self.lock().first().copied()
    }

    /// Creates the probe for a failed proposal. The partition retains the proposal's outcome until the probe is
    /// dropped.
    pub(crate) fn probe(&self, origin: u64, sequence: u64) -> OutcomeProbe {
        self.lock().insert(sequence);
        OutcomeProbe {
            origin,
            sequence,
            unresolved: self.clone(),
        }
    }

    fn lock(&self) -> MutexGuard<'_, BTreeSet<u64>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Finds out whether a failed proposal was applied, by sending an empty one with the same origin and sequence number.
/// If it was, the partition returns the stored outcome. Otherwise the probe consumes the sequence number, so that the
/// failed proposal is never applied.
pub(crate) struct OutcomeProbe {
    origin: u64,
    sequence: u64,
    unresolved: UnresolvedProposals,
}

impl Drop for OutcomeProbe {
    fn drop(&mut self) {
        self.unresolved.lock().remove(&self.sequence);
    }
}

/// A handle to the task that confirms or releases the claimed messages of one partition; clones share the task.
#[derive(Clone)]
pub(crate) struct Resolver(Arc<Senders>);

struct Senders {
    reports: inbox::Sender<QueuedReport>,
    probes: inbox::Sender<(OutcomeProbe, Resolver, TaskTrackerToken)>,
    pending: TaskTracker,
}

impl Resolver {
    /// Returns the resolver and its task, which ends when every handle is dropped. `pending` tracks unfinished work.
    pub(crate) fn new(
        proposer: Arc<Proposer>,
        pending: TaskTracker,
    ) -> (Self, impl Future<Output = ()> + Send + use<>) {
        let (reports, report_inbox) = inbox::bounded(QUEUED_REPORTS_MAX);
        let (probes, probe_inbox) = inbox::bounded(OUTCOME_PROBES_MAX);
        let task = async move {
            tokio::join!(
                send_reports(&proposer, report_inbox),
                send_probes(&proposer, probe_inbox)
            );
        };
        (
            Self(Arc::new(Senders {
                reports,
                probes,
                pending,
            })),
            task,
        )
    }

    /// Returns a token that delays a graceful shutdown, for work that may have to release messages.
    pub(crate) fn track(&self) -> TaskTrackerToken {
        self.0.pending.token()
    }

    /// Queues a claim report. `waiter` is dropped when the report has been applied, or has failed.
    pub(crate) fn report(&self, report: ClaimReport, waiter: Option<oneshot::Sender<()>>) {
        let Some(first) = report.claims.first() else {
            return;
        };
        if first.resolution() != Resolution::Confirm && NO_RELEASE_CANARY.load(Ordering::Relaxed) {
            return;
        }
        let queued = QueuedReport {
            report,
            _waiter: waiter,
            _pending: self.track(),
        };
        if self.0.reports.try_send(queued).is_err() {
            tracing::debug!(
                "failed to queue a release; the messages will reappear after their visibility timeout"
            );
        }
    }

    /// Queues a lookup of a failed proposal's outcome. Any messages that the proposal claimed are then released.
    pub(crate) fn probe(&self, probe: OutcomeProbe) {
        if self
            .0
            .probes
            .try_send((probe, self.clone(), self.track()))
            .is_err()
        {
            tracing::debug!(
                "failed to queue a probe; any claimed messages will reappear after their visibility timeout"
            );
        }
    }
}

async fn send_reports(proposer: &Proposer, mut inbox: Inbox<QueuedReport>) {
    let (origin, mut sequence) = (new_origin_id(), 0);
    while inbox.wait_for_len(1).await {
        let batch = inbox.take(PROPOSAL_REPORTS_MAX);
        let kinds = batch.iter().filter_map(|queued| queued.report.command());
        let commands: Vec<_> = kinds
            .map(|kind| proto::Command { kind: Some(kind) })
            .collect();
        if commands.is_empty() {
            continue;
        }
        sequence += 1;
        let proposal = proto::Proposal {
            origin,
            sequence,
            acknowledged_through: sequence - 1,
            commands,
        };
        propose(proposer, &proposal).await;
    }
}

async fn send_probes(
    proposer: &Proposer,
    mut inbox: Inbox<(OutcomeProbe, Resolver, TaskTrackerToken)>,
) {
    while inbox.wait_for_len(1).await {
        for (probe, resolver, _pending) in inbox.take(1) {
            let proposal = proto::Proposal {
                origin: probe.origin,
                sequence: probe.sequence,
                ..proto::Proposal::default()
            };
            for outcome in propose(proposer, &proposal).await {
                drop(ClaimGuard::new(&resolver, &outcome));
            }
        }
    }
}

/// Sends a proposal with retries, and returns its outcomes. There are none if the partition stays unavailable.
async fn propose(proposer: &Proposer, proposal: &proto::Proposal) -> Vec<proto::Outcome> {
    let encoded = EncodedProposal {
        proposal: proposal.encode_to_vec().into(),
        claims_from: Vec::new(),
        count: proposal.commands.len(),
        can_batch: false,
        expires_at_ms: None,
    };
    match proposer
        .propose(&encoded, Instant::now() + RETRY_TIME_MAX, &|| false)
        .await
    {
        Ok(response) => response.outcomes,
        Err(error) => {
            let partition = proposer.tracker.partition();
            tracing::warn!(%error, %partition, "failed to release undelivered messages; they may count as received");
            Vec::new()
        }
    }
}
