//! Inspection of queues for operators: the statistics of each partition, and stored messages, without claiming any.
//! Both are read-only requests to the partitions' leaders, so they work on any node.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use bytes::Bytes;
use levada_engine::Selection;
use levada_engine::catalog::{RedrivePolicy, redrive_policy};
use levada_engine::proto::Record;
use levada_router::method::{self, malformed};
use levada_router::{PeerRequest, RouteError, Router, proto};
use levada_rpc::RemoteError;
use levada_types::{NodeId, PartitionId, ResourceId, Timestamp, boxed};
use prost::Message as _;

use crate::broker::Queues;
use crate::model::{Queue, QueueCounts};
use crate::state::queues::State;
use crate::state::queues::delivery_failures::DeliveryFailure;

/// Maximum number of messages in one peek. Each may need a separate disk read.
pub const PEEK_MESSAGES_MAX: usize = 100;
/// Maximum number of messages in one sequential read of a partition.
const SCAN_MESSAGES_MAX: usize = 4_096;
/// Maximum total size of the messages in one peek, unless a single message is larger.
const PEEK_BYTES_MAX: usize = 4 * 1024 * 1024;

/// The status of the portion of a queue that one partition stores.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct QueuePartition {
    /// The partition.
    pub partition: PartitionId,
    /// The partition's leader, as far as this node knows.
    pub leader: Option<NodeId>,
    /// The leader's statistics, or `None` if it did not respond.
    pub stats: Option<PartitionStats>,
    /// For a delivery queue, the last failed delivery under the current leader.
    pub failure: Option<DeliveryFailure>,
}

/// The statistics of a queue partition.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct PartitionStats {
    /// The number of stored messages.
    pub counts: QueueCounts,
    /// The number of messages ever accepted. The difference between two calls gives the send rate and, with `counts`,
    /// the delete rate.
    pub accepted: u64,
    /// Age of the oldest available message, accurate to about a second.
    pub oldest_age_ms: Option<u64>,
}

/// A queue's dead-letter configuration.
#[derive(Clone, Debug)]
pub struct DeadLetters {
    /// The redrive policy in the queue's attributes.
    pub policy: RedrivePolicy,
    /// The queue that the policy names, if it exists.
    pub queue: Option<Arc<Queue>>,
}

/// A page of stored messages.
#[derive(Clone, Debug, Default)]
pub struct Peek {
    /// The messages, oldest first, and in order within each partition.
    pub messages: Vec<PeekedMessage>,
    /// For each partition, the position at which the next page starts.
    pub after: BTreeMap<PartitionId, u64>,
    /// Whether more messages follow.
    pub more: bool,
    /// The partitions whose leaders did not respond, and whose messages are therefore missing from the page.
    pub unavailable: Vec<PartitionId>,
}

/// Whether a stored message can be received.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MessageState {
    /// The message can be received.
    Available,
    /// The message waits behind an in-flight message of the same FIFO group, which has this position.
    BlockedBy(u64),
    /// The message is delayed until this time.
    Delayed(Timestamp),
    /// The message was received, and its visibility timeout has not expired.
    InFlight {
        /// When the message's visibility timeout expires.
        until: Timestamp,
        /// The number in the message's receipt handle that identifies the latest receive.
        generation: u32,
        /// The number of messages that wait behind this one in the same FIFO group.
        blocked_messages: u64,
    },
}

/// One stored message.
#[derive(Clone, Debug, PartialEq)]
pub struct PeekedMessage {
    /// The partition that stores the message.
    pub partition: PartitionId,
    /// The message's position in its queue partition.
    pub position: u64,
    /// The number of receives, including those before the message became a dead letter.
    pub receive_count: u32,
    /// When the message was first received from this queue.
    pub first_received_at: Option<Timestamp>,
    /// The stored message; `None` if no replica can read it now.
    pub record: Option<Record>,
    /// Whether the message is available, delayed, in flight, or waiting behind another message of its FIFO group.
    pub state: MessageState,
}

impl PeekedMessage {
    /// The send time in milliseconds since the epoch, or 0 for an unreadable message, which therefore sorts first.
    fn sent_at(&self) -> u64 {
        self.record.as_ref().map_or(0, |record| record.sent_at)
    }

    fn bytes(&self) -> usize {
        self.record.as_ref().map_or(0, Record::encoded_len)
    }
}

impl Queues {
    /// The statistics of each partition of these queues. Waits up to the request timeout for an unresponsive leader.
    #[boxed]
    pub async fn stats(&self, queues: &[Arc<Queue>]) -> BTreeMap<ResourceId, Vec<QueuePartition>> {
        let mut by_partition: BTreeMap<PartitionId, Vec<u64>> = BTreeMap::new();
        for queue in queues {
            for partition in &queue.partitions {
                by_partition.entry(*partition).or_default().push(queue.id.0);
            }
        }
        let requests = by_partition
            .into_iter()
            .map(|(partition, queues)| async move {
                let request = proto::QueueStatsRequest { queues };
                let reply: Result<proto::QueueStatsReply, _> = self
                    .router
                    .query_leader(partition, method::QUEUE_STATS, &request)
                    .await;
                (partition, request.queues, reply.ok())
            });
        let mut found: BTreeMap<ResourceId, Vec<QueuePartition>> = BTreeMap::new();
        for (partition, queues, reply) in futures::future::join_all(requests).await {
            let leader = self
                .router
                .route(partition)
                .and_then(|route| route.leader());
            for (index, queue) in queues.into_iter().enumerate() {
                let stats = reply.as_ref().and_then(|reply| reply.partitions.get(index));
                found
                    .entry(ResourceId(queue))
                    .or_default()
                    .push(QueuePartition {
                        partition,
                        leader,
                        stats: stats.map(PartitionStats::from_reply),
                        failure: stats
                            .and_then(|stats| stats.failure.as_ref())
                            .map(DeliveryFailure::from_reply),
                    });
            }
        }
        found
    }

    /// The dead-letter configuration of a queue, if it has a redrive policy.
    pub fn dead_letters_of(&self, queue: &Queue) -> Option<DeadLetters> {
        let catalog = self.router.catalog();
        let policy = catalog.read(|catalog| catalog.queue(queue.id).and_then(redrive_policy))?;
        let target = &policy.target;
        let key = (target.account, target.region.clone(), target.name.clone());
        Some(DeadLetters {
            queue: self.find_local(&key),
            policy,
        })
    }

    /// Reads up to `max` selected messages, but no more than [`PEEK_MESSAGES_MAX`], from where the previous page ended.
    /// Nothing is claimed, and no receive is counted.
    ///
    /// # Errors
    /// None of the partitions' leaders responds.
    #[boxed]
    pub async fn peek(
        &self,
        queue: &Queue,
        selection: Selection,
        after: &BTreeMap<PartitionId, u64>,
        max: usize,
    ) -> Result<Peek, RouteError> {
        let max = max.min(PEEK_MESSAGES_MAX);
        let requests = queue.partitions.iter().map(|partition| async move {
            let from = after.get(partition).copied().unwrap_or(1);
            let page = self
                .read_page(queue, selection, *partition, from, max)
                .await;
            (*partition, from, page)
        });
        let mut pages = Vec::new();
        let mut unavailable = BTreeMap::new();
        let mut failure = None;
        for (partition, from, page) in futures::future::join_all(requests).await {
            match page {
                Ok(page) => pages.push(page),
                Err(error) => {
                    unavailable.insert(partition, from);
                    failure = Some(error);
                }
            }
        }
        if let (Some(error), true) = (failure, pages.is_empty()) {
            return Err(error);
        }
        let mut peek = merge_pages(pages, max, PEEK_BYTES_MAX);
        peek.unavailable = unavailable.keys().copied().collect();
        peek.after.extend(unavailable);
        Ok(peek)
    }

    /// Reads up to `max` selected messages of one partition, starting at position `from`, and returns whether more
    /// follow.
    ///
    /// # Errors
    /// The partition's leader is unavailable.
    #[boxed]
    pub async fn scan_partition(
        &self,
        queue: &Queue,
        selection: Selection,
        partition: PartitionId,
        from: u64,
        max: usize,
    ) -> Result<(Vec<PeekedMessage>, bool), RouteError> {
        let page = self
            .read_page(queue, selection, partition, from, max)
            .await?;
        Ok((page.messages.into(), page.more))
    }

    /// The message at a position, in any state.
    ///
    /// # Errors
    /// The partition's leader is unavailable.
    #[boxed]
    pub async fn message_at(
        &self,
        queue: &Queue,
        partition: PartitionId,
        position: u64,
    ) -> Result<Option<PeekedMessage>, RouteError> {
        if !queue.partitions.contains(&partition) {
            return Ok(None);
        }
        let mut page = self
            .read_page(queue, Selection::All, partition, position, 1)
            .await?;
        Ok(page
            .messages
            .pop_front()
            .filter(|message| message.position == position))
    }

    async fn read_page(
        &self,
        queue: &Queue,
        selection: Selection,
        partition: PartitionId,
        from: u64,
        max: usize,
    ) -> Result<PartitionPage, RouteError> {
        let request = proto::PeekRequest {
            queue: queue.id.0,
            from,
            messages_max: max.min(SCAN_MESSAGES_MAX) as u32,
            bytes_max: PEEK_BYTES_MAX as u64,
            selection: selection.into(),
        };
        let reply = self
            .router
            .query_leader(partition, method::PEEK, &request)
            .await?;
        PartitionPage::from_reply(partition, from, reply)
    }
}

impl PartitionStats {
    fn from_reply(stats: &proto::QueuePartitionStats) -> Self {
        Self {
            counts: QueueCounts {
                ready: stats.ready,
                in_flight: stats.in_flight,
                delayed: stats.delayed,
            },
            accepted: stats.accepted,
            oldest_age_ms: stats.oldest_age_ms,
        }
    }
}

/// One partition's response to a peek request.
struct PartitionPage {
    partition: PartitionId,
    /// The position of the next message.
    from: u64,
    messages: VecDeque<PeekedMessage>,
    more: bool,
}

impl PartitionPage {
    fn from_reply(
        partition: PartitionId,
        from: u64,
        reply: proto::PeekReply,
    ) -> Result<Self, RouteError> {
        let read = |peeked: proto::Peeked| {
            let record = peeked.record.map(Record::decode).transpose();
            let record = record.map_err(|error| RouteError::Unreadable(error.to_string()))?;
            let before = record.as_ref().map_or(0, |record| record.received_before);
            let first = Some(peeked.first_received_at).filter(|at| *at != 0);
            Ok(PeekedMessage {
                partition,
                position: peeked.position,
                receive_count: peeked.receive_count.saturating_add(before),
                first_received_at: first.map(Timestamp::from_millis),
                state: match peeked.visible_at.map(Timestamp::from_millis) {
                    None => peeked
                        .blocked_by
                        .map_or(MessageState::Available, MessageState::BlockedBy),
                    Some(until) if peeked.receive_count == 0 => MessageState::Delayed(until),
                    Some(until) => MessageState::InFlight {
                        until,
                        generation: peeked.receive_count,
                        blocked_messages: peeked.blocked_messages,
                    },
                },
                record,
            })
        };
        let messages = reply.messages.into_iter().map(read);
        Ok(Self {
            partition,
            from,
            messages: messages.collect::<Result<_, RouteError>>()?,
            more: reply.more,
        })
    }
}

/// Merges the partitions' messages, oldest first, preserving the order within each partition. Stops when a page is
/// exhausted but its partition has more messages, because that partition's next message may be the oldest.
fn merge_pages(mut pages: Vec<PartitionPage>, max: usize, bytes_max: usize) -> Peek {
    let mut messages: Vec<PeekedMessage> = Vec::new();
    let mut bytes = 0;
    while messages.len() < max
        && !pages
            .iter()
            .any(|page| page.more && page.messages.is_empty())
    {
        let heads = pages.iter_mut().filter_map(|page| {
            let sent_at = page.messages.front()?.sent_at();
            Some((sent_at, page))
        });
        let Some((_, page)) = heads.min_by_key(|(sent_at, _)| *sent_at) else {
            break;
        };
        let size = page.messages.front().map_or(0, PeekedMessage::bytes);
        if bytes + size > bytes_max && !messages.is_empty() {
            break;
        }
        if let Some(message) = page.messages.pop_front() {
            bytes += size;
            page.from = message.position + 1;
            messages.push(message);
        }
    }
    Peek {
        messages,
        more: pages
            .iter()
            .any(|page| page.more || !page.messages.is_empty()),
        after: pages
            .iter()
            .map(|page| (page.partition, page.from))
            .collect(),
        unavailable: Vec::new(),
    }
}

/// Handles a request for the statistics of queues in a partition that this node leads.
pub(super) async fn handle_stats(
    router: &Router,
    state: &State,
    peer_request: PeerRequest,
) -> Result<Bytes, RemoteError> {
    let request = proto::QueueStatsRequest::decode(peer_request.body).map_err(malformed)?;
    let partition = peer_request.partition;
    let group = router.confirmed_leader_group(partition).await?;
    if let Some(route) = router.route(partition) {
        route.tick_if_due(&group).await;
    }
    let now = group.now();
    let stats = request.queues.iter().map(|queue| {
        // The lock is taken per queue, so that it is never held for long. A queue that is not configured yet is empty.
        let view = group.read(|p| p.view_any_queue(ResourceId(*queue)));
        let failure = state.failures.get(ResourceId(*queue), partition);
        view.map_or_else(proto::QueuePartitionStats::default, |view| {
            proto::QueuePartitionStats {
                ready: view.counts.ready,
                in_flight: view.counts.in_flight,
                delayed: view.counts.delayed,
                accepted: view.accepted,
                oldest_age_ms: view.oldest_ready_at.map(|at| now.millis_since(at)),
                failure: failure.map(|failure| failure.to_reply()),
            }
        })
    });
    let reply = proto::QueueStatsReply {
        partitions: stats.collect(),
    };
    Ok(reply.encode_to_vec().into())
}

/// Handles a request for the stored messages of a queue in a partition that this node leads.
pub(super) async fn handle_peek(
    router: &Router,
    peer_request: PeerRequest,
) -> Result<Bytes, RemoteError> {
    let request = proto::PeekRequest::decode(peer_request.body).map_err(malformed)?;
    let partition = peer_request.partition;
    let group = router.confirmed_leader_group(partition).await?;
    if let Some(route) = router.route(partition) {
        route.tick_if_due(&group).await;
    }
    let queue = ResourceId(request.queue);
    let max = SCAN_MESSAGES_MAX.min(request.messages_max as usize);
    let bytes_max = usize::try_from(request.bytes_max).unwrap_or(usize::MAX);
    let selection = Selection::try_from(request.selection).map_err(malformed)?;
    let mut waiting = group.read(|p| p.select(queue, selection, request.from, max + 1));
    let mut reply = proto::PeekReply {
        more: waiting.len() > max,
        messages: Vec::with_capacity(max),
    };
    waiting.truncate(max);
    let mut bytes = 0;
    for message in waiting {
        let record = router
            .records()
            .next_record(&group, queue, message.position)
            .await;
        if record.is_none() && group.read(|p| p.locate(queue, message.position).is_none()) {
            // The message was deleted after it was selected.
            continue;
        }
        let first_in_flight = record
            .as_ref()
            .filter(|record| !record.group.is_empty())
            .and_then(|record| group.read(|p| p.first_in_flight(queue, &record.group)));
        let record = record.map(|record| Bytes::from(record.encode_to_vec()));
        bytes += record.as_ref().map_or(0, Bytes::len);
        if bytes > bytes_max.min(PEEK_BYTES_MAX) && !reply.messages.is_empty() {
            reply.more = true;
            break;
        }
        reply.messages.push(proto::Peeked {
            position: message.position,
            receive_count: message.receive_count,
            first_received_at: message.first_received_at.as_millis(),
            visible_at: message.visible_at.map(Timestamp::as_millis),
            blocked_messages: message.blocked_messages,
            blocked_by: first_in_flight.filter(|first| *first < message.position),
            record,
        });
    }
    Ok(reply.encode_to_vec().into())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn page(partition: u32, more: bool, messages: &[(u64, u64)]) -> PartitionPage {
        let partition = PartitionId(partition);
        let messages = messages.iter().map(|(position, sent_at)| PeekedMessage {
            partition,
            position: *position,
            receive_count: 0,
            first_received_at: None,
            state: MessageState::Available,
            record: Some(Record {
                sent_at: *sent_at,
                payload: vec![7; 100].into(),
                ..Record::default()
            }),
        });
        PartitionPage {
            partition,
            from: 1,
            messages: messages.collect(),
            more,
        }
    }

    fn message_positions(peek: &Peek) -> Vec<(u32, u64)> {
        let messages = peek.messages.iter();
        messages.map(|m| (m.partition.0, m.position)).collect()
    }

    #[test]
    fn merge_orders_by_age_and_preserves_partition_order() {
        let pages = || {
            vec![
                // A dead letter keeps the time when it was first sent.
                page(1, false, &[(4, 10), (5, 3), (9, 40)]),
                page(2, false, &[(1, 20), (2, 30)]),
                page(3, false, &[]),
            ]
        };
        let all = merge_pages(pages(), 10, usize::MAX);
        assert_eq!(
            message_positions(&all),
            [(1, 4), (1, 5), (2, 1), (2, 2), (1, 9)]
        );
        assert!(!all.more);
        let after = [(1, 10), (2, 3), (3, 1)].map(|(p, from)| (PartitionId(p), from));
        assert_eq!(all.after, after.into());
        let some = merge_pages(pages(), 3, usize::MAX);
        assert_eq!(message_positions(&some), [(1, 4), (1, 5), (2, 1)]);
        assert!(some.more);
        assert_eq!(some.after[&PartitionId(1)], 6);
        assert_eq!(some.after[&PartitionId(2)], 2);
    }

    #[test]
    fn merge_stops_when_partition_with_more_messages_is_exhausted() {
        let pages = vec![
            page(1, true, &[(1, 10)]),
            page(2, false, &[(1, 5), (2, 20)]),
        ];
        let peek = merge_pages(pages, 10, usize::MAX);
        // The first partition has more messages, which may be older than the second partition's next one.
        assert_eq!(message_positions(&peek), [(2, 1), (1, 1)]);
        assert!(peek.more);
    }

    #[test]
    fn page_ends_at_byte_limit_but_has_at_least_one_message() {
        let pages = || vec![page(1, false, &[(1, 10), (2, 11), (3, 12)])];
        assert_eq!(message_positions(&merge_pages(pages(), 10, 1)), [(1, 1)]);
        let peek = merge_pages(pages(), 10, 250);
        assert_eq!(
            (message_positions(&peek), peek.more),
            (vec![(1, 1), (1, 2)], true)
        );
    }

    #[test]
    fn unreadable_message_sorts_first_and_has_no_record() {
        let reply = proto::PeekReply {
            messages: vec![proto::Peeked {
                position: 7,
                receive_count: 2,
                first_received_at: 9,
                ..proto::Peeked::default()
            }],
            more: false,
        };
        let lost = PartitionPage::from_reply(PartitionId(2), 1, reply).unwrap();
        let peek = merge_pages(vec![page(1, false, &[(1, 10)]), lost], 10, usize::MAX);
        assert_eq!(message_positions(&peek), [(2, 7), (1, 1)]);
        assert_eq!(peek.messages[0].record, None);
        assert_eq!(peek.messages[0].receive_count, 2);
    }
}
