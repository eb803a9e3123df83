//! Admin operations on topics and on the outbox.

mod outbox;
mod topics;
pub(crate) mod topology;

use levada_host::admin::{AdminCall, AdminOperation, AdminResult, AllowedAccounts};

pub(crate) const OPERATIONS: &[AdminOperation] = &[
    AdminOperation::view("outbox/list").only_for(AllowedAccounts::Operator),
    AdminOperation::view("outbox/show").only_for(AllowedAccounts::Operator),
    AdminOperation::view("topics/list"),
    AdminOperation::view("topics/try"),
    AdminOperation::view("topics/failing"),
    AdminOperation::view("topics/show"),
];

pub(crate) async fn call(call: AdminCall<'_>) -> AdminResult {
    if call.name.starts_with(outbox::KIND) {
        let document = outbox::view(call.host.broker(), call.name, call.body).await?;
        return document.ok_or_else(|| call.unknown());
    }
    let (scope, request) = call.scope().await?;
    match call.name {
        "topics/list" => Ok(topics::list(&scope, &request)),
        "topics/try" => topics::try_sample(&call.host.expressions, &scope, &request).await,
        "topics/failing" => Ok(topics::failing(call.host, &scope).await),
        "topics/show" => topics::show(call.host, &scope, &request).await,
        _ => Err(call.unknown()),
    }
}
