//! `GetQueueAttributes`.

use levada_host::Failure;

use super::context::{Context, arn_of, attributes_of};
use super::encryption;
use crate::codec::{
    GetQueueAttributesRequest, GetQueueAttributesResponse, QueueAttributeName as Name, QueueCounts,
};

/// The attributes that are read from the queue's partitions. All others come from the catalog.
const COUNT_ATTRIBUTES: [Name; 3] = [
    Name::ApproximateNumberOfMessages,
    Name::ApproximateNumberOfMessagesNotVisible,
    Name::ApproximateNumberOfMessagesDelayed,
];

pub(super) async fn call(
    cx: &Context<'_>,
    request: GetQueueAttributesRequest,
) -> Result<GetQueueAttributesResponse, Failure> {
    let names = request.names()?;
    let queue = cx.current_queue(&request.queue_url).await?;
    let mut counts = QueueCounts::default();
    if names.iter().any(|name| COUNT_ATTRIBUTES.contains(name)) {
        let totals = cx.broker.queues().counts(&queue).await?;
        counts = QueueCounts {
            visible: totals.ready,
            not_visible: totals.in_flight,
            delayed: totals.delayed,
        };
    }
    let mut attributes = attributes_of(&queue).describe(
        &names,
        &arn_of(&queue),
        &counts,
        queue.created_at,
        queue.modified_at,
    );
    encryption::hide_if_unavailable(cx.host, &mut attributes);
    Ok(GetQueueAttributesResponse { attributes })
}
