//! `ListQueues`.

use levada_host::Failure;

use super::context::Context;
use super::queue_page::Page;
use crate::codec::{ListQueuesRequest, ListQueuesResponse};

pub(super) async fn call(
    cx: &Context<'_>,
    request: ListQueuesRequest,
) -> Result<ListQueuesResponse, Failure> {
    let page = Page::new(request.max_results, request.next_token.as_deref())?;
    cx.broker.catch_up_catalog().await?;
    let prefix = request.queue_name_prefix.as_deref().unwrap_or("");
    let (account, region) = (cx.caller.account, &cx.caller.region);
    let queues = cx
        .broker
        .queues()
        .list(account, region, prefix, page.after(), page.fetch_limit());
    let (queue_urls, next_token) = page.finish(cx, queues);
    Ok(ListQueuesResponse {
        queue_urls,
        next_token,
    })
}
