//! The event history of a stack. The running operation appends to it; requests append only while the stack is idle.

use levada_host::Failure;
use serde::{Deserialize, Serialize};

use super::stack_store::StackWrite;
use super::stacks::lease_key;
use super::table::{RowGroup, Store, decode};
use crate::limits::EVENTS_MAX;
use crate::model::{Event, Stack, StackId};

/// An event that has not been published yet.
#[derive(Serialize, Deserialize)]
pub(crate) struct Notification {
    pub(crate) topics: Vec<String>,
    pub(crate) event: Event,
}

/// The row key of an event number. Keys have 20 digits and decrease, so that a listing starts with the newest event.
fn key(number: u64) -> String {
    (u64::MAX - number).to_string()
}

/// The writes that append events to the `count` earlier ones, and queue the notifications of a running operation.
pub(crate) fn append(
    stack: &Stack,
    count: u64,
    events: Vec<Event>,
    now_ms: u64,
) -> Vec<StackWrite> {
    let (history, topics) = (
        RowGroup::events(&stack.id),
        &stack.deployment.notification_arns,
    );
    let outbox = RowGroup::outbox(&lease_key(&stack.id, stack.operation.number));
    let mut writes = Vec::new();
    for (mut event, number) in events.into_iter().zip(count + 1..) {
        event.time_ms = now_ms;
        event.client_token.clone_from(&stack.operation.client_token);
        writes.push(history.put(&key(number), &event));
        if number > EVENTS_MAX {
            writes.push(history.delete(&key(number - EVENTS_MAX)));
        }
        if stack.is_busy() && !topics.is_empty() {
            writes.push(outbox.put(
                &format!("{number:020}"),
                &Notification {
                    topics: topics.clone(),
                    event,
                },
            ));
        }
    }
    writes
}

impl Store {
    /// The errors of the operations with the stack's latest client token, oldest first.
    pub(crate) async fn failure_reasons(&self, stack: &Stack) -> Result<Vec<String>, Failure> {
        let mut reasons = Vec::new();
        for (_, bytes) in self.all(&RowGroup::events(&stack.id)).await?.iter().rev() {
            let event: Event = decode(bytes)?;
            if event.client_token == stack.operation.client_token
                && (event.status.ends_with("FAILED") || event.status.contains("ROLLBACK"))
            {
                reasons.extend(
                    event
                        .reason
                        .map(|reason| format!("{}: {reason}", event.logical_id)),
                );
            }
        }
        Ok(reasons)
    }

    /// The number of events that the stack has ever had.
    pub(crate) async fn event_count(&self, stack: &StackId) -> Result<u64, Failure> {
        let newest = self.page(&RowGroup::events(stack), None, 1).await?;
        Ok(newest
            .first()
            .and_then(|(key, _)| key.parse::<u64>().ok())
            .map_or(0, |key| u64::MAX - key))
    }
}
