//! FIFO queues whose message groups are spread over several partitions (ADR 73).
//!
//! A group belongs to one partition for the life of the queue and never fails over, so that partition alone orders it.
//! Only queue-wide deduplication and repeated receive attempts involve the other partitions.

use std::collections::BTreeSet;
use std::time::Duration;

use futures::StreamExt as _;
use futures::future::{join_all, try_join_all};
use futures::stream::FuturesUnordered;
use levada_engine::proto::{self, Fence, FencedSend, NewMessage, Sent, command, outcome};
use levada_router::{REQUEST_TIMEOUT, RouteError};
use levada_types::{PartitionId, boxed};
use tokio::time::{Instant, sleep, timeout};

use super::messages::{PartitionClaims, by_partition};
use crate::broker::Queues;
use crate::model::{Queue, ReceiveOptions};

/// Limits of the random backoff between sends that compete for a deduplication ID.
const BACKOFF_MIN: Duration = Duration::from_millis(4);
const BACKOFF_MAX: Duration = Duration::from_secs(1);
/// How long a retried receive waits for a partition that may have served the same attempt ID before. It is long enough
/// for an election.
const ATTEMPT_LOOKUP_TIMEOUT: Duration = Duration::from_secs(4);

enum StoreOutcome {
    All(Vec<Sent>),
    /// Nothing was stored, because the send's fencing token did not exceed the contained token of a competing send.
    Fenced(u64),
}

impl Queues {
    /// Sends messages to a FIFO queue with several partitions, and returns one result per message. If a message fails,
    /// so do the later messages of its group.
    #[boxed]
    pub async fn send_by_group(
        &self,
        queue: &Queue,
        messages: Vec<NewMessage>,
    ) -> Vec<Result<Sent, RouteError>> {
        let mut results = vec![Err(RouteError::Unavailable); messages.len()];
        // If two messages have the same deduplication ID, the first must be the one that is stored, so they are sent
        // one at a time.
        let in_sequence =
            !queue.settings.deduplicate_by_group && has_repeated_deduplication_id(&messages);
        let mut routed = Vec::with_capacity(messages.len());
        for message in messages {
            let Some(partition) = queue.partition_for(&message.group, 0) else {
                return results;
            };
            routed.push((partition, message));
        }
        if in_sequence || routed.len() == 1 {
            for (index, (partition, message)) in routed.into_iter().enumerate() {
                let sent = self
                    .send_to_partition(queue, partition, vec![message])
                    .await;
                record_results(&mut results, &[index], sent);
                if results[index].is_err() {
                    break;
                }
            }
            return results;
        }
        let batches = by_partition(routed.into_iter()).into_iter();
        let sends = batches.map(|(partition, entries)| async move {
            let (indexes, messages): (Vec<usize>, Vec<NewMessage>) = entries.into_iter().unzip();
            (
                indexes,
                self.send_to_partition(queue, partition, messages).await,
            )
        });
        for (indexes, sent) in join_all(sends).await {
            record_results(&mut results, &indexes, sent);
        }
        results
    }

    async fn send_to_partition(
        &self,
        queue: &Queue,
        partition: PartitionId,
        messages: Vec<NewMessage>,
    ) -> Result<Vec<Sent>, RouteError> {
        // With deduplication by group, no fencing is needed. If this node's settings are stale and deduplication has
        // become queue-wide, the partition rejects token 0.
        if queue.settings.deduplicate_by_group
            && let StoreOutcome::All(sent) = self
                .store_in_partition(queue, partition, messages.clone(), 0)
                .await?
        {
            return Ok(sent);
        }
        let send = Box::pin(self.send_fenced(queue, partition, &messages));
        timeout(REQUEST_TIMEOUT, send)
            .await
            .unwrap_or(Err(RouteError::Unavailable))
    }

    /// Stores the messages whose deduplication IDs no other partition has. Retries while a competing send has a higher
    /// fencing token.
    async fn send_fenced(
        &self,
        queue: &Queue,
        partition: PartitionId,
        messages: &[NewMessage],
    ) -> Result<Vec<Sent>, RouteError> {
        let (mut fence, mut backoff) = (0_u64, BACKOFF_MIN);
        loop {
            let started = Instant::now();
            // Any token is safe. The current time is used because it probably exceeds the tokens of earlier sends.
            let token = self.now_ms().max(fence.saturating_add(1));
            let duplicates = self
                .fence_other_partitions(queue, partition, messages, token)
                .await?;
            let new: Vec<NewMessage> = messages
                .iter()
                .zip(&duplicates)
                .filter(|(_, duplicate)| duplicate.is_none())
                .map(|(message, _)| message.clone())
                .collect();
            match self
                .store_in_partition(queue, partition, new, token)
                .await?
            {
                StoreOutcome::All(sent) => {
                    let mut sent = sent.into_iter();
                    let all = duplicates
                        .into_iter()
                        .map(|found| found.or_else(|| sent.next()));
                    return all.collect::<Option<_>>().ok_or(RouteError::Unavailable);
                }
                StoreOutcome::Fenced(highest) => fence = highest,
            }
            // The competing send needs about as long as this attempt took. Retrying sooner would invalidate its token,
            // and neither would finish.
            backoff = (backoff.max(started.elapsed()) * 2).min(BACKOFF_MAX);
            sleep(backoff.mul_f64(rand::random())).await;
        }
    }

    /// Returns, for each message, the earlier message with the same deduplication ID in another partition, if any.
    /// Afterwards, those partitions accept the remaining IDs only with a higher fencing token.
    async fn fence_other_partitions(
        &self,
        queue: &Queue,
        target: PartitionId,
        messages: &[NewMessage],
        token: u64,
    ) -> Result<Vec<Option<Sent>>, RouteError> {
        let mut others = queue.partitions.clone();
        others.retain(|partition| *partition != target);
        let lookups = others.into_iter().map(|partition| async move {
            let fence = command::Kind::Fence(Fence {
                queue: queue.id.0,
                config_version: queue.version,
                token,
                ids: messages.iter().map(|m| m.deduplication.clone()).collect(),
            });
            match self.propose_to_queue(queue, partition, fence).await? {
                outcome::Kind::Send(found) => Ok(with_sequences(queue, partition, found.sent)),
                _ => Err(RouteError::Unavailable),
            }
        });
        let mut duplicates = vec![None; messages.len()];
        for found in try_join_all(lookups).await? {
            for (duplicate, sent) in duplicates.iter_mut().zip(found) {
                if sent.duplicate {
                    *duplicate = Some(sent);
                }
            }
        }
        Ok(duplicates)
    }

    async fn store_in_partition(
        &self,
        queue: &Queue,
        partition: PartitionId,
        messages: Vec<NewMessage>,
        token: u64,
    ) -> Result<StoreOutcome, RouteError> {
        if messages.is_empty() {
            return Ok(StoreOutcome::All(Vec::new()));
        }
        let send = Some(proto::Send {
            queue: queue.id.0,
            config_version: queue.version,
            messages,
        });
        let kind = command::Kind::FencedSend(FencedSend { send, token });
        match self.propose_to_queue(queue, partition, kind).await? {
            outcome::Kind::Send(out) => Ok(StoreOutcome::All(with_sequences(
                queue, partition, out.sent,
            ))),
            outcome::Kind::StaleToken(stale) => Ok(StoreOutcome::Fenced(stale.fence)),
            _ => Err(RouteError::Unavailable),
        }
    }

    /// Repeats a receive in the partition that has already served its attempt ID, if any. An unavailable partition is
    /// skipped, so that the other groups can still be received; its messages reappear after their visibility timeout.
    #[boxed]
    pub(super) async fn repeat_receive_attempt(
        &self,
        queue: &Queue,
        options: &ReceiveOptions,
    ) -> Option<(PartitionId, PartitionClaims)> {
        // With a limit of zero, a partition returns the messages of an attempt ID that it knows, and claims no others.
        let options = &ReceiveOptions {
            messages_max: 0,
            ..options.clone()
        };
        let mut lookups = FuturesUnordered::new();
        for &partition in &queue.partitions {
            lookups.push(async move {
                let route = self.router.route(partition)?;
                let lookup = self.claim_from(queue, (queue.id, queue.version), route, options);
                let claims = timeout(ATTEMPT_LOOKUP_TIMEOUT, lookup).await.ok()?.ok()?;
                (!claims.0.claimed.is_empty()).then_some((partition, claims))
            });
        }
        while let Some(repeated) = lookups.next().await {
            if repeated.is_some() {
                return repeated;
            }
        }
        None
    }
}

fn has_repeated_deduplication_id(messages: &[NewMessage]) -> bool {
    let mut ids = BTreeSet::new();
    !messages.iter().all(|m| ids.insert(&m.deduplication[..]))
}

/// Replaces the positions in one partition with the queue's sequence numbers.
fn with_sequences(queue: &Queue, partition: PartitionId, mut sent: Vec<Sent>) -> Vec<Sent> {
    for message in &mut sent {
        message.position = queue.sequence(partition, message.position);
    }
    sent
}

/// Copies one partition's result to the batch entries that were sent to it.
fn record_results(
    results: &mut [Result<Sent, RouteError>],
    indexes: &[usize],
    sent: Result<Vec<Sent>, RouteError>,
) {
    match sent {
        Ok(sent) => {
            for (index, sent) in indexes.iter().zip(sent) {
                results[*index] = Ok(sent);
            }
        }
        Err(error) => {
            for index in indexes {
                results[*index] = Err(error.clone());
            }
        }
    }
}
