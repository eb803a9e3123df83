//! Pending receives: the receive commands of this node's waiting long polls (ADR 71).
//!
//! When a proposal contains sends, pending receives for the same queue are appended to it, so that one log entry both
//! stores and claims the messages. A pending receive is either taken by one proposal queue or withdrawn by its poll,
//! never both.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError};

use levada_engine::EncodedCommand;
use levada_engine::proto::{ReceiveOutcome, outcome};
use levada_types::{PartitionId, ResourceId};
use tokio::sync::oneshot;

use crate::proposal_queue::AppliedCommand;
use crate::{ClaimGuard, RouteError};

type Response = Result<AppliedCommand, RouteError>;

/// A long poll's position in the order of polls that wait on one queue. Older polls are served first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct PollTicket(ResourceId, u64);

/// The pending receives of one node: at most one for each waiting poll.
#[derive(Default)]
pub struct PendingReceives {
    offers: Mutex<BTreeMap<PollTicket, OfferedReceive>>,
    tickets: AtomicU64,
}

/// The proposal queue's side of a pending receive.
pub(crate) struct OfferedReceive {
    pub(crate) command: EncodedCommand,
    pub(crate) reply: oneshot::Sender<Response>,
    messages_max: u32,
    partitions: Vec<PartitionId>,
    taken_by: Arc<OnceLock<PartitionId>>,
}

/// The poll's side of a pending receive. Dropping it withdraws the receive, or releases its messages if a proposal
/// queue has taken it.
pub struct PendingReceive<'a> {
    registry: &'a PendingReceives,
    ticket: PollTicket,
    taken_by: Arc<OnceLock<PartitionId>>,
    receiver: oneshot::Receiver<Response>,
    response: Option<Response>,
}

impl PendingReceives {
    /// Returns a new poll's position in line, which it uses for every receive that it offers.
    pub fn issue_ticket(&self, queue: ResourceId) -> PollTicket {
        PollTicket(queue, self.tickets.fetch_add(1, Ordering::Relaxed))
    }

    /// Offers a receive command for up to `messages_max` messages to the proposal queues of `partitions`.
    pub fn offer(
        &self,
        ticket: PollTicket,
        command: EncodedCommand,
        messages_max: u32,
        partitions: &[PartitionId],
    ) -> PendingReceive<'_> {
        let (reply, receiver) = oneshot::channel();
        let taken_by = Arc::new(OnceLock::new());
        let offer = OfferedReceive {
            command,
            reply,
            messages_max,
            partitions: partitions.to_vec(),
            taken_by: taken_by.clone(),
        };
        self.lock().insert(ticket, offer);
        PendingReceive {
            registry: self,
            ticket,
            taken_by,
            receiver,
            response: None,
        }
    }

    /// Takes the oldest pending receives of a queue until they can receive `messages` messages in total, but at most
    /// `claims_max` receives.
    pub(crate) fn take(
        &self,
        queue: ResourceId,
        partition: PartitionId,
        mut messages: usize,
        claims_max: usize,
    ) -> Vec<OfferedReceive> {
        let mut offers = self.lock();
        let of_queue = PollTicket(queue, 0)..=PollTicket(queue, u64::MAX);
        let mut eligible = offers
            .extract_if(of_queue, |_, offer| offer.partitions.contains(&partition))
            .take(claims_max);
        let mut taken = Vec::new();
        while messages > 0
            && let Some((_, offer)) = eligible.next()
        {
            messages = messages.saturating_sub(offer.messages_max as usize);
            // Set under the lock, so that `withdraw` finds either the offer or its partition.
            offer.taken_by.get_or_init(|| partition);
            taken.push(offer);
        }
        taken
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<PollTicket, OfferedReceive>> {
        self.offers.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl PendingReceive<'_> {
    /// Waits until a proposal queue has taken the receive and its proposal has completed. This method is cancel safe.
    pub async fn completed(&mut self) {
        if self.response.is_none() {
            let response = (&mut self.receiver).await;
            self.response = Some(response.unwrap_or(Err(RouteError::Unavailable)));
        }
    }

    /// Withdraws the receive. If a proposal queue has already taken it, returns the target partition: the caller
    /// should then await [`Self::outcome`].
    pub fn withdraw(&self) -> Option<PartitionId> {
        self.registry.lock().remove(&self.ticket);
        self.taken_by.get().copied()
    }

    /// Waits for the outcome of a receive that was taken. The outcome is empty if the proposal failed.
    pub async fn outcome(mut self) -> (ReceiveOutcome, ClaimGuard) {
        self.completed().await;
        let response = self.response.take().and_then(Result::ok);
        match response.map(|applied| (applied.outcome.kind, applied.claims)) {
            Some((Some(outcome::Kind::Receive(received)), claims)) => (received, claims),
            _ => Default::default(),
        }
    }
}

impl Drop for PendingReceive<'_> {
    fn drop(&mut self) {
        self.withdraw();
    }
}

#[cfg(test)]
mod tests {
    use futures::FutureExt as _;
    use levada_engine::proto::{Outcome, Receive, command};

    use super::*;

    const QUEUE: ResourceId = ResourceId(7);
    const PARTITION: PartitionId = PartitionId(1);

    fn offer(claims: &PendingReceives, ticket: PollTicket) -> PendingReceive<'_> {
        let command = command::Kind::Receive(Receive::default()).into();
        claims.offer(ticket, command, 10, &[PARTITION])
    }

    #[test]
    fn take_returns_oldest_receives_needed_for_message_count() {
        let claims = PendingReceives::default();
        let [first, second, third] = [QUEUE; 3].map(|queue| claims.issue_ticket(queue));
        let polls = [third, first, second].map(|ticket| offer(&claims, ticket));
        assert_eq!(claims.take(QUEUE, PARTITION, 11, 32).len(), 2);
        let taken_by = polls.map(|poll| poll.withdraw());
        assert_eq!(taken_by, [None, Some(PARTITION), Some(PARTITION)]);
    }

    #[test]
    fn take_returns_only_uncancelled_receives_of_the_queue_partition_up_to_limit() {
        let claims = PendingReceives::default();
        let polls = [QUEUE; 3].map(|queue| offer(&claims, claims.issue_ticket(queue)));
        assert!(claims.take(ResourceId(6), PARTITION, 100, 32).is_empty());
        assert!(claims.take(QUEUE, PartitionId(2), 100, 32).is_empty());
        assert_eq!(claims.take(QUEUE, PARTITION, 100, 1).len(), 1);
        drop(polls);
        assert!(claims.take(QUEUE, PARTITION, 100, 32).is_empty());
    }

    #[tokio::test]
    async fn taken_receive_returns_its_outcome_after_withdrawal() {
        let claims = PendingReceives::default();
        let mut poll = offer(&claims, claims.issue_ticket(QUEUE));
        let taken = claims.take(QUEUE, PARTITION, 1, 32).remove(0);
        assert!(poll.completed().now_or_never().is_none());
        assert_eq!(poll.withdraw(), Some(PARTITION));
        let received = ReceiveOutcome {
            queue: QUEUE.0,
            ..ReceiveOutcome::default()
        };
        let kind = Some(outcome::Kind::Receive(received.clone()));
        let applied = AppliedCommand {
            outcome: Outcome { kind },
            index: 1,
            claims: ClaimGuard::default(),
        };
        assert!(taken.reply.send(Ok(applied)).is_ok());
        assert_eq!(poll.outcome().await.0, received);
    }
}
