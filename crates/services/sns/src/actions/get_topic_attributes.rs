//! `GetTopicAttributes`.

use levada_broker::{RouteError, Topic};
use levada_host::Failure;
use levada_types::Timestamp;

use super::context::Context;
use super::encryption;
use crate::codec::{
    GetTopicAttributesInput, GetTopicAttributesResponse, SubscriptionCounts, timestamp,
};
use crate::replays;
use crate::topic::attributes_of;

pub(super) async fn call(
    cx: &Context<'_>,
    request: GetTopicAttributesInput,
) -> Result<GetTopicAttributesResponse, Failure> {
    let arn = request.topic()?;
    let topic = cx.current_topic(&arn, "GetTopicAttributes").await?;
    let mut attributes = attributes_of(&topic.row);
    if !cx.host.encryption().may_report_enabled() {
        attributes.verbatim.remove(encryption::ATTRIBUTE);
    }
    let counts = cx.broker.topics().subscription_counts(topic.row.topic);
    let counted = |n: usize| u64::try_from(n).unwrap_or(u64::MAX);
    let counts = SubscriptionCounts {
        confirmed: counted(counts.confirmed),
        pending: counted(counts.pending),
        // The total over the topic's lifetime. AWS stops counting deleted subscriptions after a while.
        deleted: counts.deleted,
    };
    let archive_start = match attributes.archive_retention_days {
        None => None,
        Some(_) => Some(timestamp(archive_start_time(cx, &topic).await?).to_string()),
    };
    Ok(GetTopicAttributesResponse {
        attributes: attributes.describe(&arn, &counts, archive_start),
    })
}

/// Returns the publish time of the oldest archived message, or the current time if the archive is empty.
async fn archive_start_time(cx: &Context<'_>, topic: &Topic) -> Result<Timestamp, RouteError> {
    let ends = cx.broker.topics().archive_ends(topic, None).await?;
    let read = cx
        .broker
        .topics()
        .read_archive(topic, ends.horizon, 1, 1)
        .await?;
    let first = read.records.first().map(replays::published_at);
    Ok(first.unwrap_or_else(|| Timestamp::from_millis(cx.host.now_ms())))
}
