//! `ListTopics`.

use levada_host::{Failure, pagination};
use levada_types::limits::SNS_LIST_RESULTS;

use super::context::Context;
use crate::codec::paging::{decode_token, encode_token};
use crate::codec::{ListTopicsInput, ListTopicsResponse, Topic};

pub(super) async fn call(
    cx: &Context<'_>,
    request: ListTopicsInput,
) -> Result<ListTopicsResponse, Failure> {
    let after = decode_token(request.next_token.as_deref())?;
    cx.broker.catch_up_catalog().await?;
    let (account, region) = (cx.caller.account, &cx.caller.region);
    // One more than the page size, to detect whether there is another page.
    let mut topics =
        cx.broker
            .topics()
            .list(account, region, after.as_deref(), SNS_LIST_RESULTS + 1);
    Ok(ListTopicsResponse {
        next_token: pagination::truncate(&mut topics, SNS_LIST_RESULTS, |topic| {
            encode_token(&topic.row.name)
        }),
        topics: topics
            .iter()
            .map(|topic| Topic {
                topic_arn: topic.arn(),
            })
            .collect(),
    })
}
