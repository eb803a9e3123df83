//! Functions as delivery targets. A record becomes an asynchronous invocation, unless the sender awaits the response.

use futures::future::BoxFuture;
use levada_host::Host;
use levada_host::auth::resource::{Arn, Resource};
use levada_host::delivery::{
    DeliveryError, DeliveryResult, ErrorKind, Record, Route, Target, TargetInfo, TargetKind, Write,
};
use levada_outbound::{EndpointHealth, Invocation};
use prost::Message as _;

use crate::dispatch::dispatcher::{Dispatcher, InvokeError};
use crate::format::new_id;
use crate::limits::FUNCTION_RECORD_BYTES_MAX;
use crate::model::function::Function;
use crate::model::name::FunctionRef;
use crate::model::policy::INVOKE_ACTION;
use crate::model::version::{Resolved, Routing};
use crate::trace::InvocationTrace;
use crate::workers::event_queue::StoredEvent;

impl Target for Dispatcher {
    fn classify(&self, arn: &Arn<'_>) -> Option<TargetKind> {
        arn.name("function:").and(Some(TargetKind::Function))
    }

    fn resolve(&self, host: &Host, route: &Route<'_>, _: Option<&Record>) -> Option<TargetInfo> {
        let target = FunctionRef::from_arn(route.target)?;
        let function = Function::find(host.broker(), &target.key).filter(|function| {
            target
                .scope()
                .is_none_or(|name| function.has_qualifier(host.broker(), &target.key, name))
        });
        let resource = function.map(|function| Resource {
            policy: function.policy(target.scope()).document(),
            tags: function.tags,
        });
        Some(TargetInfo {
            is_external: host.outbound.function_endpoint.is_some()
                && !Function::exists(host.broker(), &target.key),
            record_bytes_max: FUNCTION_RECORD_BYTES_MAX,
            ..TargetInfo::new(INVOKE_ACTION, &Arn::parse(&target.scope_arn())?, resource)
        })
    }

    fn stores(&self, record: &Record) -> bool {
        let parameters = record.parameters.as_ref();
        parameters.is_none_or(|parameters| !parameters.awaits_response)
    }

    fn write<'a>(&'a self, write: Write<'a>, record: Record) -> BoxFuture<'a, DeliveryResult> {
        Box::pin(async move {
            let (host, arn) = (write.host, write.route.target);
            let missing = || self.not_found(write.route);
            let target = FunctionRef::from_arn(arn).ok_or_else(missing)?;
            let awaits_response = !self.stores(&record);
            if write.target.exists && awaits_response {
                let function = Resolved::load(&self.broker, &target, Routing::Weighted).await?;
                return self
                    .invoke_for_record(host, &function.ok_or_else(missing)?, record)
                    .await;
            }
            if write.target.exists {
                let event = StoredEvent::new(record.body, &target, write.caller, host.now_ms());
                host.quotas
                    .admit_write(
                        "lambda",
                        write.caller,
                        target.key.account,
                        event.encoded_len(),
                    )
                    .await?;
                event.enqueue(host, write.caller, &target.key).await?;
                return Ok(None);
            }
            let endpoint = host
                .outbound
                .function_endpoint
                .as_ref()
                .ok_or_else(missing)?;
            let invocation = Invocation {
                function_arn: arn.to_owned(),
                payload: record.body,
            };
            if awaits_response {
                let response = invocation
                    .invoke_sync(&host.outbound.client, endpoint)
                    .await
                    .map_err(|error| ErrorKind::Failed.error(error))?;
                return Ok(Some(String::from_utf8_lossy(&response).into_owned()));
            }
            let report = invocation
                .send(&host.outbound.client, endpoint, EndpointHealth::Healthy)
                .await;
            DeliveryError::from_report(&report).map_or(Ok(None), Err)
        })
    }
}

impl Dispatcher {
    async fn invoke_for_record(
        &self,
        host: &Host,
        function: &Resolved,
        record: Record,
    ) -> DeliveryResult {
        let id = new_id();
        let trace = InvocationTrace::start(
            host,
            &function.target.key,
            function.snapshot(),
            &id,
            &[record.span],
        );
        let outcome = match self
            .invoke(function, &id, record.body, None, (&record.trace, &trace))
            .await
        {
            Ok(outcome) => outcome,
            Err(error) => {
                trace.fail(host, &error.to_string());
                return Err(match error {
                    InvokeError::Route(error) => error.into(),
                    InvokeError::Loop => ErrorKind::Invalid.error(error.to_string()),
                    _ => ErrorKind::Throttled.error(error.to_string()),
                });
            }
        };
        trace.finish_with(host, &outcome);
        if outcome.is_error {
            return Err(ErrorKind::Failed.error(outcome.error_summary()));
        }
        Ok(Some(String::from_utf8_lossy(&outcome.payload).into_owned()))
    }
}
