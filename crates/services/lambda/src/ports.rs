//! Invokes functions for other services.

use std::sync::Arc;

use bytes::Bytes;
use futures::future::BoxFuture;
use levada_broker::{RouteError, Topic};
use levada_host::auth::cross_account::Requester;
use levada_host::auth::resource::{Resource, Target};
use levada_host::{Host, Pending, ports};
use levada_outbound::{FunctionHost, Report};
use levada_types::AccountId;
use levada_wire::AwsError;

use crate::dispatch::dispatcher::Dispatcher;
use crate::format::new_id;
use crate::model::function::Function;
use crate::model::name::FunctionRef;
use crate::model::policy::INVOKE_ACTION;
use crate::model::version::{Resolved, Routing};
use crate::workers::event_queue::StoredEvent;

impl Dispatcher {
    async fn resolve_arn(&self, arn: &str) -> Result<Option<Resolved>, RouteError> {
        match FunctionRef::from_arn(arn) {
            Some(target) => Resolved::load(&self.broker, &target, Routing::Weighted).await,
            None => Ok(None),
        }
    }

    /// Queues an asynchronous invocation. Returns false if the function, version or alias does not exist.
    async fn enqueue(&self, arn: &str, payload: Bytes) -> Result<bool, RouteError> {
        let Some(Resolved { target, .. }) = self.resolve_arn(arn).await? else {
            return Ok(false);
        };
        let event = StoredEvent::new(payload, &target, self.broker.now_ms());
        event.enqueue(&self.broker, &target.key).await?;
        Ok(true)
    }
}

impl FunctionHost for Dispatcher {
    fn has(&self, arn: &str) -> bool {
        FunctionRef::from_arn(arn).is_some_and(|target| Function::exists(&self.broker, &target.key))
    }

    fn keep<'a>(&'a self, arn: &'a str, event: Bytes) -> BoxFuture<'a, Report> {
        Box::pin(async move {
            match self.enqueue(arn, event).await {
                Ok(true) => Report::delivered(None, "the event is queued"),
                Ok(false) => Report::never(None, "the function, version or alias does not exist"),
                Err(error) => Report::retry(None, error),
            }
        })
    }

    fn run<'a>(&'a self, arn: &'a str, event: Bytes) -> BoxFuture<'a, Result<Bytes, String>> {
        Box::pin(async move {
            let resolved = self
                .resolve_arn(arn)
                .await
                .map_err(|error| error.to_string())?;
            let resolved = resolved.ok_or_else(|| format!("{arn} does not exist"))?;
            match self.invoke(&resolved, &new_id(), event, None).await {
                Ok(outcome) if outcome.is_error => Err(outcome.error_summary()),
                Ok(outcome) => Ok(outcome.payload),
                Err(error) => Err(error.to_string()),
            }
        })
    }
}

impl ports::Functions for Dispatcher {
    fn invoker(&self) -> Arc<dyn FunctionHost> {
        Arc::new(self.clone())
    }

    fn log_group(&self, host: &Host, arn: &str) -> Option<String> {
        let function = Resolved::find(
            host.broker(),
            &FunctionRef::from_arn(arn)?,
            Routing::Primary,
        );
        Some(function?.snapshot().log_group())
    }

    fn target(&self, host: &Host, arn: &str) -> Option<Target> {
        let target = FunctionRef::from_arn(arn)?;
        let function = Function::find(host.broker(), &target.key).unwrap_or_default();
        Some(Target {
            action: INVOKE_ACTION,
            arn: target.scope_arn(),
            owner: target.key.account,
            resource: Resource {
                policy: function.policy(target.scope()).document(),
                tags: function.tags,
            },
        })
    }

    fn invoke_async<'a>(
        &'a self,
        _host: &'a Host,
        account: AccountId,
        arn: &'a str,
        event: Bytes,
    ) -> Pending<'a, ()> {
        Box::pin(async move {
            if FunctionRef::from_arn(arn).is_some_and(|target| target.key.account != account) {
                return Err(
                    AwsError::access_denied("the function belongs to another account").into(),
                );
            }
            if !self.enqueue(arn, event).await? {
                return Err(AwsError::access_denied("the function does not exist").into());
            }
            Ok(())
        })
    }

    fn worker_may_invoke(
        &self,
        host: &Host,
        account: AccountId,
        requester: Option<Requester>,
        arn: &str,
    ) -> bool {
        crate::cross_account::worker_may_invoke(host, account, requester, arn)
    }

    fn topic_may_invoke(
        &self,
        host: &Host,
        topic: &Topic,
        subscriber: AccountId,
        arn: &str,
    ) -> bool {
        crate::cross_account::topic_may_invoke(host, topic, subscriber, arn)
    }
}
