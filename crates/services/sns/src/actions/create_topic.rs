//! `CreateTopic`.

use std::collections::BTreeMap;
use std::sync::Arc;

use levada_broker::Topic;
use levada_engine::proto::{CatalogError, TopicRow};
use levada_host::Failure;
use levada_host::limits::CHANGE_ATTEMPTS_MAX;

use super::context::Context;
use super::{encryption, errors, policy};
use crate::codec::{CreateTopicInput, CreateTopicResponse, SnsError, TopicArn};
use crate::topic::{DATA_PROTECTION, attributes_of};

pub(super) async fn call(
    cx: &Context<'_>,
    request: CreateTopicInput,
) -> Result<CreateTopicResponse, Failure> {
    let topic = create(cx, &request).await?;
    Ok(CreateTopicResponse {
        topic_arn: topic.arn(),
    })
}

/// Creates the topic, or returns the existing topic with the same name, attributes and tags.
async fn create(cx: &Context<'_>, request: &CreateTopicInput) -> Result<Arc<Topic>, Failure> {
    let arn = TopicArn {
        region: cx.caller.region.clone(),
        account: cx.caller.account,
        name: request.topic_name()?,
    };
    encryption::check_available(cx, request.attributes())?;
    for _ in 0..CHANGE_ATTEMPTS_MAX {
        cx.broker.catch_up_catalog().await?;
        let found = cx
            .broker
            .topics()
            .find(arn.account, &arn.region, arn.name.as_str());
        if let Some(topic) = found.await? {
            check_matches_existing(request, &topic)?;
            return Ok(topic);
        }
        match cx
            .broker
            .topics()
            .create(build_topic_row(request, &arn)?)
            .await?
        {
            Ok(topic) => return Ok(topic),
            // Another request created the topic concurrently. The next attempt compares against it.
            Err(CatalogError::TopicExists) => {}
            Err(other) => return Err(errors::from_catalog_error(other, arn.name.as_str())),
        }
    }
    Err(SnsError::throttled().into())
}

fn build_topic_row(request: &CreateTopicInput, arn: &TopicArn) -> Result<TopicRow, SnsError> {
    let requested = request.topic_attributes()?;
    policy::check(requested.policy())
        .map_err(|why| SnsError::invalid_because("Attributes", why))?;
    let mut attributes = requested.verbatim;
    let policy = request.data_protection_policy.as_ref();
    if let Some(policy) = policy.filter(|policy| !policy.is_empty()) {
        attributes.insert(DATA_PROTECTION.to_owned(), policy.clone());
    }
    Ok(TopicRow {
        account: arn.account.to_string(),
        region: arn.region.to_string(),
        name: arn.name.to_string(),
        attributes,
        tags: tags_of(request),
        ..TopicRow::default()
    })
}

fn tags_of(request: &CreateTopicInput) -> BTreeMap<String, String> {
    let tags = request.tags.iter().flatten();
    tags.map(|tag| (tag.key.clone(), tag.value.clone()))
        .collect()
}

/// Rejects a request that differs from the existing topic. Values that the request omits are not compared.
fn check_matches_existing(request: &CreateTopicInput, topic: &Topic) -> Result<(), SnsError> {
    if request.differs_from(&attributes_of(&topic.row)) {
        return Err(SnsError::topic_has_other_attributes());
    }
    let has = |(key, value): (&String, &String)| topic.row.tags.get(key) == Some(value);
    if !tags_of(request).iter().all(has) {
        return Err(SnsError::topic_has_other_tags());
    }
    Ok(())
}
