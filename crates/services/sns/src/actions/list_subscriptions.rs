//! `ListSubscriptions` and `ListSubscriptionsByTopic`.

use std::sync::Arc;

use levada_engine::Subscription as Row;
use levada_host::{Failure, pagination};
use levada_types::limits::SNS_LIST_RESULTS;

use super::context::Context;
use super::redaction::redact_password;
use crate::codec::paging::{decode_token, encode_token};
use crate::codec::{
    ListSubscriptionsByTopicInput, ListSubscriptionsInput, ListSubscriptionsResponse, SnsError,
    Subscription, TopicArn,
};
use crate::subscription_arn;

/// One more than the page size, to detect whether there is another page.
const FETCH_LIMIT: usize = SNS_LIST_RESULTS + 1;

pub(super) async fn call(
    cx: &Context<'_>,
    request: ListSubscriptionsInput,
) -> Result<ListSubscriptionsResponse, Failure> {
    let after = decode_page_start(request.next_token.as_deref())?;
    cx.broker.catch_up_catalog().await?;
    let (account, region) = (cx.caller.account, &cx.caller.region);
    let found = cx
        .broker
        .topics()
        .subscriptions_of_account(account, region, after, FETCH_LIMIT);
    Ok(page(cx, found))
}

pub(super) async fn by_topic(
    cx: &Context<'_>,
    request: ListSubscriptionsByTopicInput,
) -> Result<ListSubscriptionsResponse, Failure> {
    let after = decode_page_start(request.next_token.as_deref())?;
    let arn = TopicArn::parse(&request.topic_arn, "TopicArn")?;
    let topic = cx.current_topic(&arn, "ListSubscriptionsByTopic").await?;
    let found = cx
        .broker
        .topics()
        .subscriptions_of_topic(topic.row.topic, after, FETCH_LIMIT);
    Ok(page(cx, found))
}

/// Decodes the subscription number after which the page starts.
fn decode_page_start(token: Option<&str>) -> Result<u64, SnsError> {
    let last = decode_token(token)?;
    last.map_or(Ok(0), |last| {
        last.parse()
            .map_err(|_| SnsError::invalid_parameter("NextToken"))
    })
}

fn page(cx: &Context<'_>, mut found: Vec<Arc<Row>>) -> ListSubscriptionsResponse {
    ListSubscriptionsResponse {
        next_token: pagination::truncate(&mut found, SNS_LIST_RESULTS, |row| {
            encode_token(&row.number.to_string())
        }),
        subscriptions: found.iter().filter_map(|row| describe(cx, row)).collect(),
    }
}

/// Returns `None` if the subscription's topic has just been deleted.
fn describe(cx: &Context<'_>, row: &Row) -> Option<Subscription> {
    let topic = cx.broker.topics().get(row.topic)?;
    Some(Subscription {
        subscription_arn: if row.is_confirmed() {
            subscription_arn::from_row(&topic, row)
        } else {
            Subscription::PENDING.to_owned()
        },
        owner: row.account.to_string(),
        protocol: row.protocol.to_string(),
        endpoint: redact_password(&row.endpoint),
        topic_arn: topic.arn(),
    })
}
