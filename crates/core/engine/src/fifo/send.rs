//! Deduplicates and stores the messages that are sent to one partition of a FIFO queue.

use bytes::Bytes;
use levada_types::Timestamp;

use super::FifoQueue;
use super::dedup::{FirstSend, dedup_key};
use crate::command_context::CommandContext;
use crate::proto::{NewMessage, QueueConfig, Record, Sent};

impl FifoQueue {
    /// Adds one message. If it is a duplicate, returns the earlier message instead.
    pub(crate) fn send(&mut self, context: &mut CommandContext<'_>, message: NewMessage) -> Sent {
        self.deduplication.evict_expired(context.at);
        let by_group = context.config.deduplicate_by_group;
        let across_scopes = context.format.deduplicates_across_scopes();
        let (id, group) = (&message.deduplication[..], message.group.as_str());
        let key = dedup_key(id, by_group.then_some(group));
        let mut first = key.and_then(|key| self.deduplication.first(&key));
        if first.is_none() && across_scopes {
            first = self.deduplication.find_in_other_scope(id, group, by_group);
        }
        if let Some(first) = first {
            return duplicate_of(first);
        }
        // Gateways create 16-byte message IDs, and the deduplication table can store only that length. A message with
        // any other ID is not recorded for deduplication.
        if let (Some(key), Ok(message_id)) = (key, message.message_id[..].try_into()) {
            let first = FirstSend {
                position: context.log.next_position(),
                message_id,
            };
            if across_scopes && !by_group {
                self.deduplication
                    .insert_with_group(context.at, key, first, group);
            } else {
                self.deduplication.insert(context.at, key, first);
            }
        }
        let record = Record {
            sent_at: context.at.as_millis(),
            message_id: message.message_id.clone(),
            group: message.group,
            payload: message.payload,
            trace: message.trace,
            deduplication: message.deduplication,
            ..Record::default()
        };
        Sent {
            position: self.append(context, record),
            duplicate: false,
            message_id: message.message_id,
        }
    }

    /// Returns the message that was sent with this queue-wide deduplication ID. If there is none, raises the ID's
    /// fencing token to `token`, so that sends with older tokens are rejected (`fences.rs`).
    pub(crate) fn fence(
        &mut self,
        at: Timestamp,
        config: &QueueConfig,
        id: &[u8],
        token: u64,
    ) -> Option<Sent> {
        self.deduplication.evict_expired(at);
        let key = dedup_key(id, None)?;
        match self.deduplication.first(&key) {
            Some(first) if !config.deduplicate_by_group => Some(duplicate_of(first)),
            _ => {
                self.fences.raise(key, token);
                None
            }
        }
    }

    /// The highest fencing token that is recorded for any of the messages' deduplication IDs.
    pub(crate) fn highest_fence(&self, messages: &[NewMessage]) -> u64 {
        let keys = messages
            .iter()
            .filter_map(|m| dedup_key(&m.deduplication, None));
        keys.map(|key| self.fences.get(&key)).max().unwrap_or(0)
    }
}

fn duplicate_of(first: FirstSend) -> Sent {
    Sent {
        position: first.position,
        duplicate: true,
        message_id: Bytes::copy_from_slice(&first.message_id),
    }
}
