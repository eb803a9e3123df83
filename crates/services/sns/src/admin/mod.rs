//! Admin operations on topics and on the outbox.

mod outbox;
mod outbox_access;
mod topics;
pub(crate) mod topology;

use levada_host::admin::{AdminCall, AdminOperation, AdminResult, Target};

const TOPIC: Target = Target::Named("sns", "");
const DESCRIBE: &[&str] = &["sns:GetTopicAttributes"];
const DESCRIBE_SUBSCRIPTIONS: &[&str] = &["sns:GetTopicAttributes", "sns:ListSubscriptionsByTopic"];

pub(crate) const OPERATIONS: &[AdminOperation] = &[
    AdminOperation::view("outbox/list", Target::Cluster).equivalent_to(DESCRIBE),
    AdminOperation::view("outbox/show", Target::Cluster).equivalent_to(DESCRIBE),
    AdminOperation::view("topics/list", Target::Collection)
        .equivalent_to(&["sns:ListTopics", "sns:GetTopicAttributes"]),
    AdminOperation::view("topics/try", TOPIC).equivalent_to(DESCRIBE_SUBSCRIPTIONS),
    AdminOperation::view("topics/failing", Target::Collection)
        .equivalent_to(DESCRIBE_SUBSCRIPTIONS),
    AdminOperation::view("topics/show", TOPIC).equivalent_to(DESCRIBE_SUBSCRIPTIONS),
];

pub(crate) async fn call(call: AdminCall<'_>) -> AdminResult {
    if call.name.starts_with(outbox::KIND) {
        return outbox::view(call).await;
    }
    let (scope, request) = call.scope().await?;
    match call.name {
        "topics/list" => Ok(topics::list(call, &scope, &request)),
        "topics/try" => topics::try_sample(&call.host.expressions, &scope, &request).await,
        "topics/failing" => Ok(topics::failing(call, &scope).await),
        "topics/show" => topics::show(call.host, &scope, &request).await,
        _ => Err(call.unknown()),
    }
}
