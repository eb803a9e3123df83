//! The routes from a function to its destinations and dead-letter queue.

use levada_host::delivery::{Record, Route, Sender};
use levada_host::{Caller, Failure, Host};

use crate::error::invalid;
use crate::model::function::Function;
use crate::model::name::ResourceKey;
use crate::shapes::DestinationConfig;

pub(crate) const SENDER: Sender = Sender {
    trusted_as: Some("lambda.amazonaws.com"),
    ..Sender::with_role("lambda")
};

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

/// The service in an ARN.
pub(crate) fn service_of(arn: &str) -> &str {
    arn.split(':').nth(2).unwrap_or_default()
}

/// Rejects a destination that the caller may not write to, or that cannot receive records.
pub(crate) async fn check(host: &Host, caller: &Caller, arn: &str) -> Result<(), Failure> {
    let invalid =
        |reason: &str| invalid(format!("The destination ARN {arn} is invalid: {reason}."));
    let (route, service) = (SENDER.route(caller.account, "", arn), service_of(arn));
    host.broker().catch_up_catalog().await?;
    host.authorize_route(caller, &route).await?;
    if arn.ends_with(".fifo") && service != "events" {
        return Err(invalid(
            "FIFO queues and topics are not supported; use a standard one",
        ));
    }
    let target = host
        .resolve_target(&route)
        .filter(|_| matches!(service, "sqs" | "sns" | "lambda" | "events"));
    let target = target.ok_or_else(|| invalid("only queues, topics and, in an event invoke configuration, functions and event buses are supported"))?;
    if target.owner == caller.account {
        return target.exists.then_some(()).ok_or_else(|| {
            invalid("the destination does not exist; create it or specify another one")
        });
    }
    // A missing and a forbidden destination get the same error, so that it reveals no resources of other accounts.
    host.check_access(&route, &target).map_err(|_| {
        invalid(&format!(
            "the destination does not exist, or its policy does not allow {} for account {}",
            target.action, caller.account
        ))
    })
}

/// The size of the largest record that a destination accepts.
pub(crate) fn record_bytes_max(host: &Host, from: &ResourceKey, arn: &str) -> usize {
    host.resolve_target(&SENDER.route(from.account, "", arn))
        .map_or(usize::MAX, |target| target.record_bytes_max)
}

/// Delivers a record with the function's current role.
pub(crate) async fn send(
    host: &Host,
    from: &ResourceKey,
    arn: &str,
    record: Record,
) -> Result<(), String> {
    let (function, source) = (Function::find(host.broker(), from), from.arn());
    let route = Route {
        role: function.as_ref().and_then(Function::role),
        ..SENDER.route(from.account, &source, arn)
    };
    host.deliver(&route, record)
        .await
        .map(drop)
        .map_err(|error| format!("{arn}: {error}"))
}
