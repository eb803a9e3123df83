//! The API of `levada functions run`: registers a function and polls for its jobs.

use futures::future::BoxFuture;
use levada_broker::Broker;
use levada_host::Failure;

use crate::actions::authorization::Authorizer;
use crate::actions::call::Call;
use crate::actions::process_config::{ConfigTags, WorkerKind, registration};
use crate::actions::signing;
use crate::dispatch::outcome::Outcome;
use crate::dispatch::pool::{Completion, HOSTED_GROUP, Intent, Poll};
use crate::error::{function_not_found, invalid};
use crate::format::millis;
use crate::model::function::Function;
use crate::model::lookup;
use crate::model::name::{FunctionRef, ResourceKey};
use crate::model::version::Resolved;
use crate::shapes::{
    Action, RegisterFunctionRequest, Registration, ServeFunctionRequest, ServeFunctionResponse,
};

/// Authorizes a supervisor. `qualifier` is the version or alias that it is dedicated to.
fn authorize(call: &Call<'_>, name: &str, qualifier: Option<&str>) -> Result<FunctionRef, Failure> {
    let target = FunctionRef::new(&call.authorize(name, None)?.key, qualifier);
    if target.scope().is_some() {
        call.auth.function(&target.key, target.scope())?;
    }
    Ok(target)
}

pub(super) async fn register(
    call: &Call<'_>,
    input: RegisterFunctionRequest,
) -> Result<Registration, Failure> {
    let target = authorize(call, &input.function_name, input.qualifier.as_deref())?;
    let (key, kind) = (
        &target.key,
        WorkerKind::for_group(target.scope().unwrap_or_default()),
    );
    // A running supervisor fetches a version's settings.
    if let version @ Some(_) = input.config_of.as_deref() {
        call.auth.function(key, version)?;
        call.broker.catch_up_catalog().await?;
        return Ok(registration(
            call.host,
            &call.resolve(&FunctionRef::new(key, version)).await?,
            kind,
        ));
    }
    // A supervisor runs code from its own disk, which has no signature.
    if let Some(function) = Function::find(call.broker, key) {
        signing::check_deployment(call, &function).await?;
    }
    if let Some(name) = target.scope() {
        if input.timeout_secs.is_some() || input.memory_mb.is_some() {
            return Err(invalid(format!(
                "{name} refers to a published version, so its timeout and memory size cannot be changed."
            )));
        }
        let resolved = call.resolve(&target).await?;
        call.update_function(key, &|function| {
            function.is_supervised = true;
            Ok(())
        })
        .await?;
        return Ok(registration(call.host, &resolved, kind));
    }
    let now_ms = call.host.now_ms();
    let function = call
        .write::<Function>(key.to_string(), &|row| {
            let function = row.get_or_insert_with(|| Function::new(&key.name, now_ms));
            function.is_supervised = true;
            let previous = function.settings.clone();
            function.settings.timeout = input.timeout_secs.or(previous.timeout);
            function.settings.memory_size = input.memory_mb.or(previous.memory_size);
            if function.settings != previous {
                function.updated_ms = now_ms;
                function.bump_revision(None);
            }
            Ok(())
        })
        .await?;
    let latest = Resolved {
        target,
        function: function.unwrap_or_default(),
        version: None,
    };
    Ok(registration(call.host, &latest, kind))
}

async fn check_exists(broker: &Broker, key: &ResourceKey) -> Result<(), Failure> {
    lookup(broker, || Function::exists(broker, key).then_some(()))
        .await?
        .ok_or_else(|| function_not_found(&key.arn()))
}

/// Authorizes polling an existing function. Also returns the worker group.
pub(super) async fn authorize_polling(
    call: &Call<'_>,
    input: &ServeFunctionRequest,
) -> Result<(FunctionRef, String), Failure> {
    let target = authorize(call, &input.function_name, input.qualifier.as_deref())?;
    check_exists(call.broker, &target.key).await?;
    let group = if input.is_hosted == Some(true) {
        call.auth.function_host()?;
        HOSTED_GROUP.to_owned()
    } else {
        target.scope().unwrap_or_default().to_owned()
    };
    Ok((target, group))
}

/// Resolves once the caller loses permission to poll, or the function is deleted.
pub(super) fn until_revoked(
    call: &Call<'_>,
    target: FunctionRef,
    kind: WorkerKind,
) -> BoxFuture<'static, Failure> {
    call.host.until_revoked(call.caller, move |host, caller| {
        let target = target.clone();
        async move {
            let auth = Authorizer::new(&host, &caller, Action::ServeFunction);
            auth.function(&target.key, target.scope())?;
            if kind == WorkerKind::Host {
                auth.function_host()?;
            }
            check_exists(host.broker(), &target.key).await
        }
    })
}

/// Records a worker's outcome, and returns its next job.
pub(super) async fn poll(
    call: &Call<'_>,
    input: ServeFunctionRequest,
) -> Result<ServeFunctionResponse, Failure> {
    let (target, group) = authorize_polling(call, &input).await?;
    let kind = WorkerKind::for_group(&group);
    let (key, is_last) = (&target.key, input.is_last == Some(true));
    let outcome = Outcome {
        is_error: input.outcome.as_deref() == Some("error"),
        payload: input.payload,
        log: input.log.unwrap_or_default(),
    };
    let poll = Poll {
        worker: input.worker,
        group: group.clone(),
        connection: 0,
        completion: input.invocation.map(|id| Completion { id, outcome }),
        intent: if is_last { Intent::Leave } else { Intent::Work },
    };
    let job = tokio::select! {
        job = call.dispatcher.poll(key, poll) => job?,
        failure = until_revoked(call, target.clone(), kind) => return Err(failure),
        () = call.host.process.drained(), if !is_last => None,
    };
    let Some(job) = job else {
        return Ok(ServeFunctionResponse {
            status_code: 204,
            ..Default::default()
        });
    };
    let is_confirmed = call.dispatcher.confirm_config(&group).await;
    Ok(ServeFunctionResponse {
        status_code: 200,
        config_tag: Some(ConfigTags::default().tag_for(call.host, key, &job, kind, is_confirmed)),
        timeout_ms: Some(millis(job.timeout)),
        function_arn: Some(job.arn(key)),
        invocation: Some(job.id),
        client_context: job.client_context,
        trace: Some(job.trace).filter(|trace| !trace.is_empty()),
        payload: job.event,
    })
}
