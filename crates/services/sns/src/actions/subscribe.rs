//! `Subscribe`. A queue in the caller's account, a phone number, a function or a platform endpoint is subscribed
//! immediately. A queue in another account, an email address or an HTTP endpoint receives a token, with which its owner
//! confirms the subscription. Every protocol except SQS gets a delivery queue.

use levada_broker::{Subscribed, Topic};
use levada_engine::Catalog;
use levada_engine::proto::{CatalogError, SubscriptionRow};
use levada_host::limits::CHANGE_ATTEMPTS_MAX;
use levada_host::{Failure, random};
use levada_types::QueueArn;

use super::context::Context;
use super::{confirmation, delegated_access, errors, large_messages, platforms, replay_policies};
use crate::codec::{
    PENDING_CONFIRMATION, PlatformEndpointArn, SnsError, SubscribeInput, SubscribeResponse,
    SubscriptionAttributes, SubscriptionProtocol,
};
use crate::{filters, subscription_arn};

pub(super) async fn call(
    cx: &Context<'_>,
    request: SubscribeInput,
) -> Result<SubscribeResponse, Failure> {
    cx.broker.catch_up_catalog().await?;
    let keys = [
        ("sns:Endpoint", request.endpoint()),
        ("sns:Protocol", request.protocol.as_str()),
    ];
    let topic = cx.topic_for(&request.topic()?, "Subscribe", &keys).await?;
    let attributes = request.subscription_attributes()?;
    let protocol = request.subscription_protocol()?;
    // A missing topic is reported before an invalid endpoint.
    protocol.check_endpoint(request.endpoint(), request.topic()?.name.is_fifo())?;
    large_messages::check_protocol(&topic, protocol)?;
    let checked = replay_policies::check(&topic, &attributes, cx.host.now_ms());
    checked.map_err(|why| SnsError::invalid_because("Attributes", why))?;
    filters::check(&cx.host.expressions, cx.caller.account, &attributes)
        .await
        .map_err(|why| SnsError::invalid_because("Attributes", why))?;
    if protocol == SubscriptionProtocol::Application {
        platforms::check_endpoint(cx, request.endpoint()).await?;
    }
    if matches!(
        protocol,
        SubscriptionProtocol::Sqs | SubscriptionProtocol::Lambda | SubscriptionProtocol::Firehose
    ) {
        delegated_access::check_endpoint(cx, &topic, request.endpoint()).await?;
    }
    delegated_access::check_dead_letter_queue(cx, &topic, &attributes).await?;
    let needs_token = needs_confirmation_token(cx, protocol, request.endpoint())?;
    let endpoint = endpoint_of(cx, &topic, protocol, request.endpoint()).await?;
    let row = SubscriptionRow {
        topic: topic.row.topic,
        account: cx.caller.account.to_string(),
        protocol: request.protocol.clone(),
        endpoint,
        attributes: attributes.verbatim.clone(),
        token: if needs_token {
            random::uuid().0.to_vec().into()
        } else {
            Vec::new().into()
        },
        confirmed_by_owner: !needs_token,
        replay: u64::from(attributes.replay_policy.is_some()),
        ..SubscriptionRow::default()
    };
    let subscribed = subscribe(cx, row, protocol, &attributes).await?;
    if !subscribed.row.token.is_empty() {
        confirmation::send_subscription_confirmation(cx, &topic, &subscribed.row).await?;
    }
    let wants_arn = request.return_subscription_arn.unwrap_or(false);
    Ok(response(&topic, &subscribed, wants_arn))
}

/// Creates the subscription, or returns the existing one. An unconfirmed subscription is replaced if its owner requests
/// different attributes, or if the new one needs no confirmation.
async fn subscribe(
    cx: &Context<'_>,
    row: SubscriptionRow,
    protocol: SubscriptionProtocol,
    attributes: &SubscriptionAttributes,
) -> Result<Subscribed, Failure> {
    for _ in 0..CHANGE_ATTEMPTS_MAX {
        let delivery = (protocol != SubscriptionProtocol::Sqs).then(Catalog::implicit_attributes);
        let subscribed = cx.broker.topics().subscribe(row.clone(), delivery).await;
        let subscribed = subscribed
            .map_err(errors::from_route_error)?
            .map_err(|other| errors::from_catalog_error(other, "a subscription"))?;
        if !subscribed.existed {
            return Ok(subscribed);
        }
        let found = &subscribed.row;
        let same = check_matches_existing(attributes, found);
        let is_owner = same.is_err() && found.account == row.account;
        if found.token.is_empty() || !(row.token.is_empty() || is_owner) {
            same?;
            return Ok(subscribed);
        }
        let (number, version) = (found.subscription, found.version);
        let result = cx
            .broker
            .topics()
            .unsubscribe(found.topic, number, version)
            .await;
        match result.map_err(errors::from_route_error)? {
            Ok(()) | Err(CatalogError::Changed | CatalogError::NoSuchSubscription) => {}
            Err(other) => return Err(errors::from_catalog_error(other, "a subscription")),
        }
    }
    // Every attempt conflicted with a concurrent update.
    Err(SnsError::throttled().into())
}

/// Returns the endpoint in its stored form. ARNs that differ only in their AWS partition identify the same endpoint, so
/// an existing subscription with the `arn:aws:` form takes precedence.
async fn endpoint_of(
    cx: &Context<'_>,
    topic: &Topic,
    protocol: SubscriptionProtocol,
    endpoint: &str,
) -> Result<String, Failure> {
    let arn = match protocol {
        SubscriptionProtocol::Sqs => endpoint.parse::<QueueArn>().ok().map(|a| a.to_string()),
        SubscriptionProtocol::Application => PlatformEndpointArn::parse(endpoint, "Endpoint")
            .ok()
            .map(|arn| arn.to_string()),
        _ => None,
    };
    let Some(arn) = arn else {
        return Ok(endpoint.to_owned());
    };
    let other_partition = arn.strip_prefix("arn:aws-");
    if let Some((_, rest)) = other_partition.and_then(|rest| rest.split_once(':')) {
        let plain = format!("arn:aws:{rest}");
        let (topic, protocol) = (topic.row.topic, protocol.as_str());
        let found = cx
            .broker
            .topics()
            .find_subscription_by_endpoint(topic, protocol, &plain);
        if found.await?.is_some() {
            return Ok(plain);
        }
    }
    Ok(arn)
}

/// Whether the endpoint's owner has to confirm the subscription.
fn needs_confirmation_token(
    cx: &Context<'_>,
    protocol: SubscriptionProtocol,
    endpoint: &str,
) -> Result<bool, SnsError> {
    if protocol != SubscriptionProtocol::Sqs {
        return Ok(protocol.needs_confirmation());
    }
    let queue: Result<QueueArn, _> = endpoint.parse();
    let queue = queue.map_err(|_| SnsError::invalid_parameter("SQS endpoint ARN"))?;
    Ok(queue.account != cx.caller.account)
}

fn response(topic: &Topic, subscribed: &Subscribed, wants_arn: bool) -> SubscribeResponse {
    let row = &subscribed.row;
    let arn = if row.token.is_empty() || wants_arn {
        subscription_arn::from_number(topic, row.subscription, row.created_at)
    } else {
        PENDING_CONFIRMATION.to_owned()
    };
    SubscribeResponse {
        subscription_arn: arn,
    }
}

/// Rejects a request that differs from the existing subscription. Attributes that the request omits are not compared.
fn check_matches_existing(
    requested: &SubscriptionAttributes,
    row: &SubscriptionRow,
) -> Result<(), SnsError> {
    if requested.differs_from(&SubscriptionAttributes::from_stored(&row.attributes)) {
        return Err(SnsError::subscription_has_other_attributes());
    }
    Ok(())
}
