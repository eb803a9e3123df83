//! Event invoke configurations: the retries, maximum age and destinations of asynchronous invocations.

use levada_host::Failure;
use levada_types::Timestamp;
use levada_wire::lambda::LATEST;

use crate::actions::call::{Call, Page};
use crate::error::{invalid, not_found};
use crate::model::function::{EventSettings, Function};
use crate::model::lookup;
use crate::model::name::FunctionRef;
use crate::shapes::{
    Action, DeleteFunctionEventInvokeConfigRequest, DestinationConfig, FunctionEventInvokeConfig,
    GetFunctionEventInvokeConfigRequest, ListFunctionEventInvokeConfigsRequest,
    ListFunctionEventInvokeConfigsResponse, OnFailure, OnSuccess,
    PutFunctionEventInvokeConfigRequest,
};

const FUNCTION_NOT_FOUND_MESSAGE: &str = "The function doesn't exist.";

fn describe(target: &FunctionRef, function: &Function) -> Option<FunctionEventInvokeConfig> {
    let settings = function.event_settings(target.scope())?.clone();
    Some(FunctionEventInvokeConfig {
        function_arn: Some(target.explicit_arn()),
        last_modified: Some(Timestamp::from_millis(settings.modified_ms / 1_000 * 1_000)),
        maximum_retry_attempts: settings.retries_max,
        maximum_event_age_in_seconds: settings.age_max_secs,
        destination_config: Some(DestinationConfig {
            on_success: Some(OnSuccess {
                destination: settings.on_success,
            }),
            on_failure: Some(OnFailure {
                destination: settings.on_failure,
            }),
        }),
    })
}

fn config_not_found(target: &FunctionRef) -> Failure {
    not_found(format!(
        "The function {} doesn't have an EventInvokeConfig",
        target.explicit_arn()
    ))
}

pub(super) async fn get(
    call: &Call<'_>,
    input: GetFunctionEventInvokeConfigRequest,
) -> Result<FunctionEventInvokeConfig, Failure> {
    let target = call.authorize(&input.function_name, input.qualifier.as_deref())?;
    let find = || describe(&target, &Function::find(call.broker, &target.key)?);
    lookup(call.broker, find)
        .await?
        .ok_or_else(|| config_not_found(&target))
}

pub(super) async fn list(
    call: &Call<'_>,
    input: ListFunctionEventInvokeConfigsRequest,
) -> Result<ListFunctionEventInvokeConfigsResponse, Failure> {
    let target = call.authorize(&input.function_name, None)?;
    let resolved = call.try_resolve(&target).await?;
    let function = resolved
        .ok_or_else(|| not_found(FUNCTION_NOT_FOUND_MESSAGE))?
        .function;
    let items = function.all_scopes().filter_map(|scope| {
        let config = describe(&FunctionRef::new(&target.key, scope), &function)?;
        Some((scope.unwrap_or(LATEST).to_owned(), config))
    });
    let (page, next_marker) = Page::new(input.marker, input.max_items).select(items);
    Ok(ListFunctionEventInvokeConfigsResponse {
        function_event_invoke_configs: Some(page),
        next_marker,
    })
}

/// Handles both Put, which replaces the configuration, and Update, which keeps omitted members.
pub(super) async fn put(
    call: &Call<'_>,
    input: PutFunctionEventInvokeConfigRequest,
) -> Result<FunctionEventInvokeConfig, Failure> {
    let target = call.authorize(&input.function_name, input.qualifier.as_deref())?;
    let (age, retries) = (
        input.maximum_event_age_in_seconds,
        input.maximum_retry_attempts,
    );
    if age.is_none() && retries.is_none() && input.destination_config.is_none() {
        return Err(invalid(
            "You must specify at least one of error handling or destination setting.",
        ));
    }
    let destinations = input.destination_config.unwrap_or_default();
    let (on_success, on_failure) = (destinations.success_arn(), destinations.failure_arn());
    let is_self = |arn| FunctionRef::from_arn(arn).is_some_and(|other| other.key == target.key);
    if on_success.is_some_and(is_self) || on_failure.is_some_and(is_self) {
        return Err(invalid(
            "You can't specify the function as a destination for itself.",
        ));
    }
    call.try_resolve(&target)
        .await?
        .ok_or_else(|| not_found(FUNCTION_NOT_FOUND_MESSAGE))?;
    call.auth.destinations(Some(&destinations)).await?;
    let function = call
        .update_function(&target.key, &|function| {
            let stored = function.event_settings_mut(target.scope());
            if call.action == Action::PutFunctionEventInvokeConfig {
                *stored = Some(EventSettings::default());
            }
            let settings = stored.as_mut().ok_or_else(|| config_not_found(&target))?;
            settings.modified_ms = call.host.now_ms();
            settings.age_max_secs = age.or(settings.age_max_secs);
            settings.retries_max = retries.or(settings.retries_max);
            if destinations.on_success.is_some() {
                settings.on_success = on_success.map(str::to_owned);
            }
            if destinations.on_failure.is_some() {
                settings.on_failure = on_failure.map(str::to_owned);
            }
            Ok(())
        })
        .await?;
    describe(&target, &function).ok_or_else(|| config_not_found(&target))
}

pub(super) async fn delete(
    call: &Call<'_>,
    input: DeleteFunctionEventInvokeConfigRequest,
) -> Result<(), Failure> {
    let target = call.authorize(&input.function_name, input.qualifier.as_deref())?;
    call.try_resolve(&target)
        .await?
        .ok_or_else(|| config_not_found(&target))?;
    call.update_function(&target.key, &|function| {
        let removed = function.event_settings_mut(target.scope()).take();
        removed.map(drop).ok_or_else(|| config_not_found(&target))
    })
    .await
    .map(drop)
}
