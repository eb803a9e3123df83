//! Invokes functions for other services.

use bytes::Bytes;
use futures::future::BoxFuture;
use levada_host::{Host, ports};
use levada_outbound::{FUNCTION_NOT_FOUND, Invocation};

use crate::dispatch::dispatcher::Dispatcher;
use crate::format::new_id;
use crate::model::function::Function;
use crate::model::name::FunctionRef;
use crate::model::version::{Resolved, Routing};
use crate::trace::InvocationTrace;

fn find_local_function(host: &Host, arn: &str) -> Option<FunctionRef> {
    FunctionRef::from_arn(arn).filter(|target| Function::exists(host.broker(), &target.key))
}

impl ports::Functions for Dispatcher {
    fn is_invocable(&self, host: &Host, arn: &str) -> bool {
        host.outbound.function_endpoint.is_some() || find_local_function(host, arn).is_some()
    }

    fn call<'a>(
        &'a self,
        host: &'a Host,
        arn: &'a str,
        event: Bytes,
    ) -> BoxFuture<'a, Result<Bytes, String>> {
        Box::pin(async move {
            let Some(target) = find_local_function(host, arn) else {
                let endpoint = host
                    .outbound
                    .function_endpoint
                    .as_ref()
                    .ok_or(FUNCTION_NOT_FOUND)?;
                let invocation = Invocation {
                    function_arn: arn.to_owned(),
                    payload: event,
                };
                return invocation
                    .invoke_sync(&host.outbound.client, endpoint)
                    .await;
            };
            let resolved = Resolved::load(&self.broker, &target, Routing::Weighted)
                .await
                .map_err(|error| error.to_string())?;
            let resolved = resolved.ok_or_else(|| format!("{arn} does not exist"))?;
            match self
                .invoke(
                    &resolved,
                    &new_id(),
                    event,
                    None,
                    ("", &InvocationTrace::default()),
                )
                .await
            {
                Ok(outcome) if outcome.is_error => Err(outcome.error_summary()),
                Ok(outcome) => Ok(outcome.payload),
                Err(error) => Err(error.to_string()),
            }
        })
    }

    fn log_group(&self, host: &Host, arn: &str) -> Option<String> {
        let function = Resolved::find(
            host.broker(),
            &FunctionRef::from_arn(arn)?,
            Routing::Primary,
        );
        Some(function?.snapshot().log_group())
    }
}
