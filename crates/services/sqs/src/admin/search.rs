//! `queues/search`: finds messages by content, without receiving them.

use std::sync::Arc;

use levada_admin_model::search::{Match, SearchStep};
use levada_broker::{Broker, PeekedMessage, Queue, Selection};
use levada_host::admin::{Request, ViewError};
use levada_host::search::Search;
use levada_wire::message::Uuid;

use crate::codec::StoredMessage;

pub(super) async fn step(
    broker: &Broker,
    queue: &Arc<Queue>,
    request: &Request,
) -> Result<SearchStep, ViewError> {
    let mut search = Search::new(request, broker.now_ms())?;
    if request.after.is_none() {
        let counts = broker.queues().counts(queue).await?;
        search.step.total = Some(counts.ready + counts.in_flight + counts.delayed);
    }
    let mut partitions = queue.partitions.clone();
    partitions.sort_unstable();
    for partition in partitions {
        while let Some(from) = search.position_in(partition.0) {
            if search.is_overdue(broker.now_ms()) {
                return Ok(search.pause());
            }
            let (messages, has_more) = broker
                .queues()
                .scan_partition(queue, Selection::All, partition, from, usize::MAX)
                .await?;
            for message in messages {
                if search.is_full() {
                    return Ok(search.pause());
                }
                let position = message.position;
                let found = match_message(&mut search, message);
                search.advance(position, found);
            }
            if !has_more {
                break;
            }
            tokio::task::yield_now().await;
        }
    }
    Ok(search.step)
}

fn match_message(search: &mut Search, message: PeekedMessage) -> Option<Match> {
    let decoded = message.record.and_then(|record| {
        let stored = StoredMessage::from_payload(record.payload).ok()?;
        Some((
            Uuid::from_stored(&record.message_id).text(),
            record.sent_at,
            stored,
        ))
    });
    let Some((id, sent_at_ms, mut stored)) = decoded else {
        search.step.unreadable += 1;
        return None;
    };
    let matcher = &search.matcher;
    let mut is_match = matcher.matches_body(&stored.body)
        || matcher.matches_metadata(id.as_str().as_bytes())
        || matcher.matches_metadata(&stored.group_id)
        || stored
            .attributes
            .iter()
            .any(|attribute| matcher.matches_metadata(&attribute.value));
    // A message from a topic also matches by its envelope.
    if !is_match && !stored.subscription_arn.is_empty() {
        stored = stored.into_delivered();
        is_match = matcher.matches_body(&stored.body);
    }
    is_match.then(|| Match {
        partition: message.partition.0,
        position: message.position,
        id: id.as_str().to_owned(),
        sent_at_ms,
        excerpt: matcher.excerpt(&stored.body),
    })
}
