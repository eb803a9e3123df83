//! `ListDeadLetterSourceQueues`.

use levada_host::Failure;

use super::context::Context;
use super::queue_page::Page;
use crate::codec::{ListDeadLetterSourceQueuesRequest, ListDeadLetterSourceQueuesResponse};

pub(super) async fn call(
    cx: &Context<'_>,
    request: ListDeadLetterSourceQueuesRequest,
) -> Result<ListDeadLetterSourceQueuesResponse, Failure> {
    let page = Page::new(request.max_results, request.next_token.as_deref())?;
    let target = cx.current_queue(&request.queue_url).await?;
    let queues =
        cx.broker
            .queues()
            .dead_letter_sources(target.id, page.after(), page.fetch_limit());
    let (queue_urls, next_token) = page.finish(cx, queues);
    Ok(ListDeadLetterSourceQueuesResponse {
        queue_urls,
        next_token,
    })
}
