//! Shows and changes an account's sampling rates.

use levada_admin_model::topology::{Kind, Node};
use levada_admin_model::trace::Sampling;
use levada_broker::DocumentError;
use levada_host::Host;
use levada_host::admin::{ALL_RESOURCES, AdminCall, ViewError};
use levada_host::delivery::{Sender, unqualified};
use levada_host::trace::{Rate, Settings};
use levada_types::AccountId;

use super::Request;

/// The resources of one account that can have their own rate.
const OVERRIDES_MAX: usize = 100;

/// The resource of `trace/set`, or the account with the overrides that the request removes.
pub(super) fn target(call: AdminCall<'_>) -> Result<Vec<String>, ViewError> {
    let request: Request = call.parse()?;
    if let Some(arn) = &request.resource {
        // The operation reports an invalid resource, but only to a caller who is authorized.
        return Ok(Vec::from_iter(
            resolve(call.host, call.account, arn.trim()).ok(),
        ));
    }
    let mut arns = vec![ALL_RESOURCES.to_owned(), call.account_arn()];
    if request.percent.is_none_or(|percent| percent == 0.0) {
        arns.extend(
            call.host
                .tracer
                .settings(call.account)
                .resources
                .into_keys(),
        );
    }
    Ok(arns)
}

pub(super) async fn describe(call: AdminCall<'_>) -> Sampling {
    let settings = call.host.tracer.settings(call.account);
    let mut resources = Vec::new();
    for (arn, rate) in settings.resources {
        if call.reject_denied(&[], &arn).await.is_ok() {
            resources.push((arn, rate.percent()));
        }
    }
    Sampling {
        account: call.account.to_string(),
        percent: settings.rate.percent(),
        resources: resources.into_iter().collect(),
    }
}

/// Setting the account's rate to 0 or `None` also removes its overrides.
pub(super) async fn set(
    host: &Host,
    account: AccountId,
    resource: Option<&str>,
    percent: Option<f64>,
) -> Result<(), ViewError> {
    if percent.is_some_and(|percent| !(0.0..=100.0).contains(&percent)) {
        return Err(ViewError::Malformed(
            "the percentage must be from 0 to 100".to_owned(),
        ));
    }
    let (rate, default) = (percent.map(Rate::from_percent), host.options.trace_rate);
    host.broker().catch_up_catalog().await?;
    let resource = resource
        .map(|arn| resolve(host, account, arn.trim()))
        .transpose()?;
    let had_settings = host.tracer.settings(account).changed_ms > 0;
    let edit = |stored: Option<Settings>| {
        let mut settings = stored.unwrap_or_else(|| Settings {
            rate: default,
            ..Settings::default()
        });
        match (&resource, rate) {
            (Some(arn), Some(rate)) => drop(settings.resources.insert(arn.clone(), rate)),
            (Some(arn), None) => drop(settings.resources.remove(arn)),
            (None, None) => return Ok((None, ())),
            (None, Some(Rate::OFF)) => settings = Settings::default(),
            (None, Some(rate)) => settings.rate = rate,
        }
        if settings.resources.len() > OVERRIDES_MAX {
            return Err(format!(
                "at most {OVERRIDES_MAX} resources can have their own rate; remove one with `levada trace reset`, or set the account's rate"
            ));
        }
        settings.changed_ms = host.now_ms();
        Ok((Some(settings), ()))
    };
    host.broker()
        .catalog()
        .change_document(account.to_string(), edit)
        .await
        .map_err(|error| match error {
            DocumentError::Rejected(message) => ViewError::Malformed(message),
            DocumentError::Route(error) => error.into(),
            full @ DocumentError::Full => ViewError::Malformed(full.to_string()),
        })?;
    if resource.is_none() && rate.is_none() && had_settings {
        host.tracer.record_reset(account);
    }
    Ok(())
}

/// The canonical ARN of a resource that can start a trace. One that has an override may have been deleted.
fn resolve(host: &Host, account: AccountId, arn: &str) -> Result<String, ViewError> {
    if host.tracer.settings(account).resources.contains_key(arn) {
        return Ok(arn.to_owned());
    }
    if !matches!(
        Node::placeholder(arn).kind,
        Kind::Queue
            | Kind::Topic
            | Kind::EventBus
            | Kind::Stream
            | Kind::DeliveryStream
            | Kind::Function
            | Kind::Bucket
    ) {
        return Err(ViewError::Malformed(format!(
            "{arn:.200} is not the ARN of a queue, topic, event bus, stream, delivery stream, function or bucket"
        )));
    }
    let target =
        host.resolve_target(&Sender::with_role("levada").route(account, "", unqualified(arn)));
    target
        .filter(|target| target.exists && target.owner == account)
        // The target of a bucket is its objects.
        .map(|target| target.arn.trim_end_matches("/*").to_owned())
        .ok_or_else(|| {
            ViewError::Unknown(format!("{arn:.200} does not exist in account {account}"))
        })
}
