//! Sends to destinations and dead-letter queues, and checks them at configuration and before each delivery.

use std::collections::BTreeMap;

use levada_broker::{Broker, RouteError};
use levada_host::auth::cross_account::{SharedResource, requester};
use levada_host::{Caller, Failure, Host};
use levada_policy::iam::Outcome;
use levada_types::{AccountId, QueueArn};
use levada_wire::message::MessageAttributeValue;
use levada_wire::sns::{PublishRequest, TopicArn};
use levada_wire::sqs::SendMessageRequest;

use crate::bus_destination;
use crate::error::invalid;
use crate::limits::FUNCTION_RECORD_BYTES_MAX;
use crate::model::function::Function;
use crate::model::name::{FunctionRef, ResourceKey};
use crate::model::policy::INVOKE_ACTION;
use crate::model::version::{Resolved, Routing};
use crate::shapes::DestinationConfig;

/// A message attribute's name, type and value.
pub(crate) type Attribute = (&'static str, &'static str, String);

impl DestinationConfig {
    /// The `OnSuccess` destination. An empty ARN means none.
    pub(crate) fn success_arn(&self) -> Option<&str> {
        let arn = self.on_success.as_ref()?.destination.as_deref();
        arn.filter(|arn| !arn.is_empty())
    }

    pub(crate) fn failure_arn(&self) -> Option<&str> {
        let arn = self.on_failure.as_ref()?.destination.as_deref();
        arn.filter(|arn| !arn.is_empty())
    }
}

/// An existing destination.
struct Destination {
    /// In canonical form, as policies name it.
    arn: String,
    policy: Option<String>,
    tags: BTreeMap<String, String>,
    bytes_max: usize,
}

impl Destination {
    async fn queue(broker: &Broker, arn: &QueueArn) -> Result<Option<Self>, RouteError> {
        let queue = broker
            .find_queue(arn.account, &arn.region, &arn.name)
            .await?;
        Ok(queue.map(|queue| Self {
            arn: arn.to_string(),
            policy: queue.attributes.get("Policy").cloned(),
            tags: queue.tags.clone(),
            bytes_max: queue.settings.message_size_max_bytes as usize,
        }))
    }

    async fn topic(host: &Host, arn: &TopicArn) -> Result<Option<Self>, RouteError> {
        let (broker, topics) = (host.broker(), host.ports.topics()?);
        let topic = broker
            .find_topic(arn.account, &arn.region, arn.name.as_str())
            .await?;
        Ok(topic.map(|topic| Self {
            arn: arn.to_string(),
            policy: topic.row.attributes.get("Policy").cloned(),
            tags: topic.row.tags.clone(),
            bytes_max: topics.message_bytes_max(&topic),
        }))
    }

    fn function(broker: &Broker, target: &FunctionRef) -> Option<Self> {
        let function = Resolved::find(broker, target, Routing::Primary)?.function;
        Some(Self {
            arn: target.scope_arn(),
            policy: function.policy(target.scope()).document(),
            tags: function.tags,
            bytes_max: FUNCTION_RECORD_BYTES_MAX,
        })
    }
}

/// Returns the size in bytes of the largest message that a function of `account` can send to `arn`.
pub(crate) async fn check(
    host: &Host,
    account: AccountId,
    role: Option<&str>,
    arn: &str,
) -> Result<usize, Failure> {
    let invalid =
        |reason: &str| invalid(format!("The destination ARN {arn} is invalid: {reason}."));
    if arn.ends_with(".fifo") && bus_destination::parse(arn).is_none() {
        return Err(invalid(
            "FIFO queues and topics are not supported; use a standard one",
        ));
    }
    let broker = host.broker();
    let (found, owner, region, action) = if let Ok(arn) = arn.parse::<QueueArn>() {
        (
            Destination::queue(broker, &arn).await?,
            arn.account,
            arn.region,
            "sqs:SendMessage",
        )
    } else if let Some(target) = FunctionRef::from_arn(arn) {
        let found = Destination::function(broker, &target);
        (found, target.key.account, target.key.region, INVOKE_ACTION)
    } else if let Some(bus) = bus_destination::parse(arn) {
        let found = host.resource(&bus).await?.map(|resource| Destination {
            arn: arn.to_owned(),
            policy: resource.policy,
            tags: resource.tags,
            bytes_max: bus_destination::RECORD_BYTES_MAX,
        });
        (found, bus.account, bus.region, "events:PutEvents")
    } else if let Ok(arn) = TopicArn::parse(arn, "TopicArn") {
        (
            Destination::topic(host, &arn).await?,
            arn.account,
            arn.region,
            "SNS:Publish",
        )
    } else {
        return Err(invalid(
            "only queues, topics and, in an event invoke configuration, functions and event buses are supported",
        ));
    };
    if owner == account {
        let found = found.ok_or_else(|| {
            invalid("the destination does not exist; create it or specify another one")
        })?;
        return Ok(found.bytes_max);
    }
    let mut root = requester(&Caller::internal(account, region.clone()));
    root.condition_keys
        .insert("aws:SourceOwner".to_owned(), account.to_string());
    let allowed = found.filter(|found| {
        let resource = SharedResource {
            arn: &found.arn,
            owner,
            region: &region,
            policy: found.policy.as_deref(),
            tags: &found.tags,
        };
        resource.evaluate(&host.access, (account, role), &root, action) == Outcome::Allow
    });
    // One error for both cases, so that it does not reveal another account's resources.
    let denied = || {
        invalid(&format!(
            "the destination does not exist, or its policy does not allow {action} for account {account}"
        ))
    };
    Ok(allowed.ok_or_else(denied)?.bytes_max)
}

/// Runs [`check`] before a delivery, with the function's current role.
pub(crate) async fn recheck(host: &Host, from: &ResourceKey, arn: &str) -> Result<usize, String> {
    let function = Function::find(host.broker(), from);
    let role = function.as_ref().and_then(Function::role);
    check(host, from.account, role, arn)
        .await
        .map_err(message_of)
}

/// Sends a message to a queue or topic, as the function's account.
pub(crate) async fn send(
    host: &Host,
    from: &ResourceKey,
    arn: &str,
    body: String,
    attributes: Vec<Attribute>,
) -> Result<(), String> {
    let attribute = |(name, data_type, value): Attribute| {
        let value = MessageAttributeValue {
            data_type: data_type.to_owned(),
            ..MessageAttributeValue::string(value)
        };
        (name.to_owned(), value)
    };
    let message_attributes = attributes.into_iter().map(attribute).collect();
    let sent = async {
        if let Ok(queue) = arn.parse::<QueueArn>() {
            let request = SendMessageRequest {
                queue_url: format!("/{}/{}", queue.account, queue.name),
                message_body: body,
                message_attributes,
                ..SendMessageRequest::default()
            };
            let caller = Caller::internal(from.account, queue.region);
            return host.ports.queues()?.send(host, &caller, request).await;
        }
        let topic = TopicArn::parse(arn, "TopicArn")?;
        let request = PublishRequest {
            topic_arn: Some(topic.to_string()),
            message: body,
            message_attributes,
            ..PublishRequest::default()
        };
        let caller = Caller::internal(from.account, topic.region);
        host.ports.topics()?.publish(host, &caller, request).await
    };
    sent.await
        .map(drop)
        .map_err(|failure| format!("{arn}: {}", message_of(failure)))
}

pub(crate) fn message_of(failure: Failure) -> String {
    let request_id = levada_host::random::uuid().text();
    failure
        .into_aws("destination delivery", &request_id)
        .message
        .into_owned()
}
