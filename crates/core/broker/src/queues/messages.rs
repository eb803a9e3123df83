//! Sends, receives and deletes messages, and changes their visibility.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::future::poll_fn;
use std::sync::Arc;
use std::task::Poll;
use std::time::Duration;

use futures::future::BoxFuture;
use levada_engine::QueueView;
use levada_engine::proto::{
    self, DeleteResult, NewMessage, ReceiptRef, ReceiveOutcome, Resolution, Send, Sent,
    VisibilityResult, command, outcome,
};
use levada_router::{ClaimGuard, PartitionRoute, REQUEST_TIMEOUT, RouteError};
use levada_types::{PartitionId, Receipt, ResourceId, boxed};

use super::guarded_receive::GuardedReceive;
use crate::broker::{Broker, Queues};
use crate::model::{PartitionSet, Queue, ReceiveOptions, Received};

/// When a partition has had no live leader for this long, a receive moves on to the queue's other partitions.
const RECEIVE_FAILOVER_DELAY: Duration = Duration::from_millis(120);

/// A source of messages for a receive: a queue, a single queue partition, or a queue on a stream.
pub(crate) trait Source: Sync {
    /// The source's ID and the partitions that may have messages. A long poll calls this method in every iteration.
    fn partition_set(&self) -> PartitionSet;

    /// Sends the queue's configuration to a partition that lacks it or has an older version.
    fn reconfigure<'a>(
        &'a self,
        broker: &'a Broker,
        partition: PartitionId,
    ) -> BoxFuture<'a, Result<(), RouteError>>;
}

impl Source for Queue {
    fn partition_set(&self) -> PartitionSet {
        Self::partition_set(self)
    }

    fn reconfigure<'a>(
        &'a self,
        broker: &'a Broker,
        partition: PartitionId,
    ) -> BoxFuture<'a, Result<(), RouteError>> {
        Box::pin(broker.queues().reconfigure_queue(self.id, partition))
    }
}

/// A message source that looks up a queue's current partitions. A worker or a long poll may still have a [`Queue`] from
/// before partitions were added.
pub(super) struct LatestQueue<'a>(pub(super) &'a Broker, pub(super) &'a Queue);

impl Source for LatestQueue<'_> {
    fn partition_set(&self) -> PartitionSet {
        let Self(broker, queue) = self;
        broker
            .queues()
            .get(queue.id)
            .as_deref()
            .filter(|now| now.version > queue.version)
            .unwrap_or(queue)
            .partition_set()
    }

    fn reconfigure<'a>(
        &'a self,
        broker: &'a Broker,
        partition: PartitionId,
    ) -> BoxFuture<'a, Result<(), RouteError>> {
        self.1.reconfigure(broker, partition)
    }
}

/// A claim in a partition whose leader failed before it responded. The claim may still be applied, so a long poll
/// continues to wait for its result. Dropping it releases its messages.
pub(super) type LateClaim<'a> = (
    PartitionId,
    BoxFuture<'a, Result<PartitionClaims, RouteError>>,
);

/// The messages that a receive has claimed in one partition.
pub(super) type PartitionClaims = (ReceiveOutcome, ClaimGuard);

impl Queues {
    /// Stores messages, and returns when they are on the disks of a majority. For a FIFO queue, each returned position
    /// is a [`Queue::sequence`].
    #[boxed]
    pub async fn send(
        &self,
        queue: &Arc<Queue>,
        messages: Vec<NewMessage>,
    ) -> Result<Vec<Sent>, RouteError> {
        if queue.is_partitioned_fifo() {
            return self
                .send_by_group(queue, messages)
                .await
                .into_iter()
                .collect();
        }
        let send = Send {
            queue: queue.id.0,
            config_version: queue.version,
            messages,
        };
        // Once a partition may have the messages, the send must finish there, even across elections. The proposal's
        // sequence number prevents duplicates within a partition, but not between two. Only later sends fail over.
        let partition = self.router.partition_for_send(&queue.partitions)?;
        match self
            .propose_to_queue(queue.as_ref(), partition, command::Kind::Send(send))
            .await?
        {
            outcome::Kind::Send(sent) => Ok(sent.sent),
            _ => Err(RouteError::Unavailable),
        }
    }

    fn is_local_leader(&self, route: &PartitionRoute) -> bool {
        route.leader() == Some(self.router.node())
    }

    /// Receives messages and counts them as received. If the caller can fail or be cancelled before it delivers them,
    /// use [`Self::receive_guarded`].
    #[boxed]
    pub async fn receive(
        &self,
        queue: &Arc<Queue>,
        options: ReceiveOptions,
    ) -> Result<Received, RouteError> {
        Ok(self.receive_guarded(queue, options).await?.confirm().await)
    }

    /// Claims messages, and waits up to `wait_ms` for the first one. Dropping the future or its result releases them.
    #[boxed]
    pub async fn receive_guarded(
        &self,
        queue: &Arc<Queue>,
        options: ReceiveOptions,
    ) -> Result<GuardedReceive, RouteError> {
        if options.attempt.is_some()
            && queue.is_partitioned_fifo()
            && let Some((partition, claims)) = self.repeat_receive_attempt(queue, &options).await
        {
            return Ok(GuardedReceive::new(partition, claims));
        }
        self.receive_from(&LatestQueue(self, queue), options).await
    }

    /// Like [`Self::receive_guarded`], from any source.
    pub(crate) async fn receive_from(
        &self,
        source: &dyn Source,
        options: ReceiveOptions,
    ) -> Result<GuardedReceive, RouteError> {
        if options.wait_ms == 0 {
            let (partition_set, late) = (source.partition_set(), &mut Vec::new());
            return self
                .claim(source, &partition_set, &options, false, late)
                .await;
        }
        self.long_poll(source, &options).await
    }

    /// Tries to claim messages from the queue's partitions in order, until one has some. Skips the partitions that
    /// still have a claim in flight in `late`. With `skip_empty`, also skips those whose local replica has nothing to
    /// claim: such a replica wakes the long poll when it applies a message.
    pub(super) async fn claim<'a>(
        &'a self,
        source: &'a dyn Source,
        partition_set: &PartitionSet,
        options: &'a ReceiveOptions,
        skip_empty: bool,
        late: &mut Vec<LateClaim<'a>>,
    ) -> Result<GuardedReceive, RouteError> {
        let mut received = GuardedReceive::default();
        let mut failed = None;
        let mut has_response = false;
        let several = partition_set.partitions.len() > 1;
        for partition in self.partitions_for_receive(partition_set, options.messages_max) {
            let is_in_flight = late
                .iter()
                .any(|(late_partition, _)| *late_partition == partition);
            if is_in_flight || (skip_empty && !self.may_have_claimable(partition_set.id, partition))
            {
                has_response = true;
                continue;
            }
            let Some(route) = self.router.route(partition) else {
                failed = Some(RouteError::Unavailable);
                continue;
            };
            let queue = (partition_set.id, partition_set.version);
            let mut claiming: BoxFuture<'a, _> =
                Box::pin(self.claim_from(source, queue, route.clone(), options));
            let result = tokio::select! {
                result = &mut claiming => result,
                // Failing over only helps if there is another partition to try.
                () = leader_is_lost(&route), if several => {
                    late.push((partition, claiming));
                    Err(RouteError::Unavailable)
                }
            };
            match result {
                Ok(claims) => {
                    has_response = true;
                    merge_claims(&mut received, partition, claims);
                }
                Err(RouteError::Unavailable) => failed = Some(RouteError::Unavailable),
                Err(error) => return Err(error),
            }
            if !received.is_empty() {
                return Ok(received);
            }
        }
        // If no partition has responded, the failed node may have led them all. Wait for the first claim that a new
        // leader completes.
        while !has_response && !late.is_empty() {
            let (partition, result) = next_late_claim(late).await;
            match result {
                Ok(claims) => {
                    has_response = true;
                    merge_claims(&mut received, partition, claims);
                }
                Err(error) => failed = Some(error),
            }
        }
        match failed {
            Some(error) if !has_response => Err(error),
            _ => Ok(received),
        }
    }

    pub(super) async fn claim_from(
        &self,
        source: &dyn Source,
        (queue, version): (ResourceId, u64),
        route: Arc<PartitionRoute>,
        options: &ReceiveOptions,
    ) -> Result<PartitionClaims, RouteError> {
        let _memory = self.reserve_for_receive(queue, &route, options).await?;
        let command = self.claim_command(queue, version, options);
        // A retry with the same receive attempt ID returns messages that are already in flight, so it is proposed even
        // when nothing is claimable.
        let claims_from = if options.attempt.is_some() {
            0
        } else {
            queue.0
        };
        for _ in 0..3 {
            let claiming = route.claim(command.clone(), claims_from, REQUEST_TIMEOUT);
            let (outcome, claims) = claiming.await?;
            match outcome.kind {
                Some(outcome::Kind::Receive(received)) => return Ok((received, claims)),
                Some(outcome::Kind::Misconfigured(_)) => {
                    source.reconfigure(self, route.partition()).await?
                }
                _ => break,
            }
        }
        Err(RouteError::Unavailable)
    }

    /// Whether a partition may have a claimable message of the queue. Returns true if there is no local replica.
    pub(super) fn may_have_claimable(&self, queue: ResourceId, partition: PartitionId) -> bool {
        let Some(route) = self.router.route(partition) else {
            return false;
        };
        let Some(group) = route.serving_group() else {
            return true;
        };
        let now = group.now();
        group.read(|p| {
            p.view_any_queue(queue)
                .is_none_or(|view| view.claimable_now())
                || p.next_due().is_some_and(|due| due <= now)
        })
    }

    /// The partitions in the order in which a receive tries them: usually those that can return the most messages
    /// according to their local replicas, and of these the ones that this node leads.
    fn partitions_for_receive(&self, queue: &PartitionSet, messages_max: u32) -> Vec<PartitionId> {
        let mut partitions = queue.partitions.clone();
        let rank = |partition| {
            let Some(route) = self.router.route(partition) else {
                return (Reverse(0), 2);
            };
            let view = route
                .serving_group()
                .and_then(|group| group.read(|p| p.queue(queue.id)));
            let ready = view
                .filter(QueueView::claimable_now)
                .map_or(0, |view| view.counts.ready);
            (
                Reverse(ready.min(messages_max.into())),
                u8::from(!self.is_local_leader(&route)),
            )
        };
        self.state.queues.receive_order.sort(&mut partitions, rank);
        partitions
    }

    /// Deletes messages. The results are in the order of the receipts.
    #[boxed]
    pub async fn delete_messages(
        &self,
        queue: &Arc<Queue>,
        receipts: &[Receipt],
    ) -> Result<Vec<DeleteResult>, RouteError> {
        let groups = by_partition(receipts.iter().map(|r| (r.partition, *r)));
        let deletes = groups.iter().map(|(partition, receipts)| async move {
            let delete = proto::Delete {
                queue: queue.id.0,
                receipts: receipts.iter().map(|(_, r)| receipt_ref(r)).collect(),
            };
            match self
                .propose_to_queue(queue.as_ref(), *partition, command::Kind::Delete(delete))
                .await?
            {
                outcome::Kind::Delete(outcome) => Ok(outcome.results),
                _ => Err(RouteError::Unavailable),
            }
        });
        let results = futures::future::try_join_all(deletes).await?;
        Ok(restore_request_order(
            receipts.len(),
            groups.values(),
            results,
            |r| DeleteResult::try_from(r).unwrap_or(DeleteResult::Deleted),
        ))
    }

    /// Sets visibility timeouts, in milliseconds from now; results are in the order of the receipts.
    #[boxed]
    pub async fn change_visibility(
        &self,
        queue: &Arc<Queue>,
        changes: &[(Receipt, u64)],
    ) -> Result<Vec<VisibilityResult>, RouteError> {
        self.set_visibility(queue, changes, false).await
    }

    /// Sets the visibility timeout of messages that a worker holds. A timeout that was set with [`Self::change_visibility`],
    /// for example by a function's handler, takes precedence.
    #[boxed]
    pub async fn renew_visibility(
        &self,
        queue: &Arc<Queue>,
        receipts: &[Receipt],
        timeout: Duration,
    ) -> Result<Vec<VisibilityResult>, RouteError> {
        let changes: Vec<_> = receipts
            .iter()
            .map(|receipt| (*receipt, timeout.as_millis() as u64))
            .collect();
        self.set_visibility(queue, &changes, true).await
    }

    /// Returns messages that a worker received but never delivered, without counting the receive. Each receipt may be
    /// released only once. The release is retried in the background.
    pub fn release(&self, queue: ResourceId, receipts: &[Receipt]) {
        self.resolve(queue, receipts, Resolution::Release);
    }

    /// Reverts the increase of the messages' receive counts. Unlike with [`Self::release`], the messages stay invisible
    /// until their visibility timeout expires.
    pub fn uncount(&self, queue: ResourceId, receipts: &[Receipt]) {
        self.resolve(queue, receipts, Resolution::Uncount);
    }

    fn resolve(&self, queue: ResourceId, receipts: &[Receipt], resolution: Resolution) {
        for (partition, receipts) in by_partition(receipts.iter().map(|r| (r.partition, r))) {
            if let Some(route) = self.router.route(partition) {
                let receipts = receipts.iter().map(|(_, r)| receipt_ref(r)).collect();
                route.resolve(queue, receipts, resolution);
            }
        }
    }

    async fn set_visibility(
        &self,
        queue: &Arc<Queue>,
        changes: &[(Receipt, u64)],
        is_renewal: bool,
    ) -> Result<Vec<VisibilityResult>, RouteError> {
        let groups = by_partition(changes.iter().map(|(r, ms)| (r.partition, (*r, *ms))));
        let all = groups.iter().map(|(partition, changes)| async move {
            let change = proto::ChangeVisibility {
                queue: queue.id.0,
                changes: changes
                    .iter()
                    .map(|(_, (receipt, ms))| proto::NewVisibility {
                        receipt: Some(receipt_ref(receipt)),
                        visibility_timeout_ms: *ms,
                        is_renewal,
                    })
                    .collect(),
            };
            match self
                .propose_to_queue(
                    queue.as_ref(),
                    *partition,
                    command::Kind::ChangeVisibility(change),
                )
                .await?
            {
                outcome::Kind::ChangeVisibility(outcome) => Ok(outcome.results),
                _ => Err(RouteError::Unavailable),
            }
        });
        let results = futures::future::try_join_all(all).await?;
        Ok(restore_request_order(
            changes.len(),
            groups.values(),
            results,
            |r| VisibilityResult::try_from(r).unwrap_or(VisibilityResult::NotFound),
        ))
    }
}

/// Waits until a claim in `late` completes, and removes it. Never resolves if `late` is empty.
pub(super) async fn next_late_claim(
    late: &mut Vec<LateClaim<'_>>,
) -> (PartitionId, Result<PartitionClaims, RouteError>) {
    poll_fn(|context| {
        let polls = late
            .iter_mut()
            .map(|(_, claim)| claim.as_mut().poll(context));
        let ready = polls.enumerate().find(|(_, result)| result.is_ready());
        let Some((index, Poll::Ready(result))) = ready else {
            return Poll::Pending;
        };
        let (partition, _) = late.swap_remove(index);
        Poll::Ready((partition, result))
    })
    .await
}

/// Resolves when the partition has had no healthy leader for [`RECEIVE_FAILOVER_DELAY`].
async fn leader_is_lost(route: &PartitionRoute) {
    let mut healthy = route.health();
    loop {
        if healthy.wait_for(|healthy| !healthy).await.is_err() {
            std::future::pending::<()>().await;
        }
        let recovered = healthy.wait_for(|healthy| *healthy);
        if tokio::time::timeout(RECEIVE_FAILOVER_DELAY, recovered)
            .await
            .is_err()
        {
            return;
        }
    }
}

fn receipt_ref(receipt: &Receipt) -> ReceiptRef {
    ReceiptRef {
        position: receipt.position,
        generation: receipt.generation,
        log: 0,
    }
}

/// Groups items by partition, each with its index in the request.
pub(crate) fn by_partition<T>(
    items: impl Iterator<Item = (PartitionId, T)>,
) -> BTreeMap<PartitionId, Vec<(usize, T)>> {
    let mut groups: BTreeMap<PartitionId, Vec<(usize, T)>> = BTreeMap::new();
    for (i, (partition, item)) in items.enumerate() {
        groups.entry(partition).or_default().push((i, item));
    }
    groups
}

/// Puts the partitions' results back into the order of the request.
pub(crate) fn restore_request_order<'a, T: 'a, R: Copy>(
    count: usize,
    groups: impl Iterator<Item = &'a Vec<(usize, T)>>,
    results: Vec<Vec<i32>>,
    decode: impl Fn(i32) -> R,
) -> Vec<R> {
    let mut ordered = vec![decode(0); count];
    for (group, results) in groups.zip(results) {
        for ((index, _), result) in group.iter().zip(results) {
            ordered[*index] = decode(result);
        }
    }
    ordered
}

/// Merges the claims of one partition into a result that has no messages yet.
fn merge_claims(result: &mut GuardedReceive, partition: PartitionId, claims: PartitionClaims) {
    let was_over_limit = result.received.over_limit;
    *result = GuardedReceive::new(partition, claims);
    result.received.over_limit |= was_over_limit && result.is_empty();
}
