//! Stores the output of a function's processes in CloudWatch Logs.

use levada_host::ports::{LogEvent, LogWrite};
use levada_host::{Caller, Failure};

use crate::actions::call::Call;
use crate::actions::execution_role;
use crate::error::invalid;
use crate::model::name::FunctionRef;
use crate::shapes::PutFunctionLogsRequest;

/// The retention of a log group that is created for a supervisor's output. It is short, because the user may not expect
/// that logs are stored.
const SUPERVISOR_RETENTION_DAYS: u32 = 1;

pub(super) async fn put(call: &Call<'_>, input: PutFunctionLogsRequest) -> Result<(), Failure> {
    let key = call.authorize(&input.function_name, None)?.key;
    if input.timestamps.len() != input.messages.len() {
        return Err(invalid("Each message needs one timestamp."));
    }
    let recent = call.dispatcher.recent();
    let (resolved, creates_group) = match call
        .resolve(&FunctionRef::new(&key, Some(&input.version)))
        .await
    {
        Ok(resolved) => {
            recent.record(&resolved, true);
            (resolved, true)
        }
        Err(Failure::Aws(error)) if error.status == 404 => {
            let deleted = recent
                .get(&key, &input.version)
                .ok_or(Failure::Aws(error))?;
            // The function is deleted. If it has logged before, do not recreate its log group, which may be deleted
            // too.
            (deleted.resolved, !deleted.has_logged)
        }
        Err(failure) => return Err(failure),
    };
    let (function, is_hosted) = (resolved.snapshot(), input.is_hosted == Some(true));
    let group = function.log_group();
    let writer = if is_hosted {
        call.auth.function_host()?;
        execution_role::caller(call.host, &resolved).await?
    } else if group == function.default_log_group() {
        // A caller that may run a function may also write to the function's default log group.
        Caller::internal(key.account, key.region)
    } else {
        call.caller.clone()
    };
    let events = input
        .timestamps
        .into_iter()
        .zip(input.messages)
        .map(|(timestamp_ms, message)| LogEvent {
            timestamp_ms,
            message,
        })
        .collect();
    let write = LogWrite {
        group,
        creates_group,
        retention_days: (!is_hosted).then_some(SUPERVISOR_RETENTION_DAYS),
        stream: input.stream,
        function: Some(key.name),
        events,
    };
    call.host.ports.logs()?.put(call.host, &writer, write).await
}
