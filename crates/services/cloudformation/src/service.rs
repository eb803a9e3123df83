//! Implements [`Service`] for CloudFormation.

use std::convert::Infallible;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use futures::future::BoxFuture;
use levada_host::fair::JobSlots;
use levada_host::prometheus::Page;
use levada_host::stacks::Provider;
use levada_host::tags::Taggable;
use levada_host::topology::Topology;
use levada_host::web::endpoint::{Endpoint, EndpointRequest};
use levada_host::web::response::HttpResponse;
use levada_host::{Caller, ConditionKey, Context, Failure, Host, Pending, Response, Service};
use levada_shapes::Source;
use levada_types::boxed;
use levada_wire::api::Query;
use levada_wire::{Api, ApiRequest, AwsError};

use crate::actions::call::Call;
use crate::registry::Registry;
use crate::shapes::{Action, Request};
use crate::state::{Metrics, State};
use crate::topology::FailingStacks;
use crate::{actions, errors, responses, startup, tagging, workers};

/// How the gateway recognizes CloudFormation's requests.
pub static API: Api = Api {
    query: Some(Query::ByVersion("2010-05-15")),
    // The console uses the JSON protocol. AWS has only the Query protocol.
    target_prefix: Some("CloudFormation"),
    xmlns: "http://cloudformation.amazonaws.com/doc/2010-05-15/",
    unaudited: &["Validate"],
    deployments: &[
        "CreateChangeSet",
        "CreateStack",
        "ExecuteChangeSet",
        "UpdateStack",
    ],
    unknown_action: Some(|name| AwsError {
        message: format!("Levada does not support the CloudFormation action {name}.").into(),
        ..AwsError::invalid_action(name)
    }),
    ..Api::new("cloudformation", Action::NAMES)
};

/// AWS CloudFormation.
pub struct CloudFormation(Arc<State>);

impl CloudFormation {
    /// Creates the service with the resource types of the other services.
    pub fn new(providers: &[Provider]) -> Self {
        Self(Arc::new(State {
            registry: Registry::new(providers),
            operation_started: tokio::sync::Notify::new(),
            template_permits: JobSlots::new(crate::limits::TEMPLATE_REQUESTS_MAX),
            metrics: Metrics::default(),
        }))
    }

    /// Creates or updates a stack, and waits for the result. Returns the warning about ignored properties, if any.
    ///
    /// # Errors
    /// The template is invalid, or its deployment failed.
    #[boxed]
    pub async fn deploy(
        &self,
        host: &Host,
        caller: &Caller,
        name: &str,
        template: &str,
    ) -> Result<Option<String>, String> {
        let call = Call::new(host, caller, &self.0, Action::CreateStack);
        errors::retry(&|| startup::deploy(&call, name, template))
            .await
            .map_err(errors::reason)
    }
}

impl Service for CloudFormation {
    fn api(&self) -> &'static Api {
        &API
    }

    fn condition_keys(&self) -> &'static [ConditionKey] {
        &[
            ConditionKey::Supported("cloudformation:ChangeSetName"),
            ConditionKey::Supported("cloudformation:ResourceTypes"),
            ConditionKey::Supported("cloudformation:RoleArn"),
            ConditionKey::Supported("cloudformation:TemplateUrl"),
            // Requests that would have these keys are rejected.
            ConditionKey::Supported("cloudformation:ImportResourceTypes"),
            ConditionKey::Supported("cloudformation:StackPolicyUrl"),
        ]
    }

    fn call<'a>(
        &'a self,
        cx: Context<'a>,
        request: ApiRequest<'_>,
    ) -> Result<Pending<'a>, Failure> {
        let request = Request::decode(Action::ALL[request.action], Source::from(&request))?;
        Ok(Box::pin(async move {
            let call = Call::new(cx.host, cx.caller, &self.0, request.action());
            let response = actions::execute(&call, &request).await?;
            Ok(Response::Encoded(
                response.encode(cx.protocol, cx.request_id),
            ))
        }))
    }

    fn endpoint(&self) -> Option<Endpoint> {
        Some(Endpoint {
            prefix: responses::PATH,
            is_read_only: false,
            allows_any_origin: false,
        })
    }

    fn serve<'a>(
        &'a self,
        host: &'a Host,
        request: EndpointRequest<'a>,
    ) -> BoxFuture<'a, HttpResponse> {
        Box::pin(responses::serve(host, request))
    }

    fn topology(&self) -> Option<&dyn Topology> {
        Some(&FailingStacks)
    }

    fn taggable(&self) -> Option<&dyn Taggable> {
        Some(&tagging::Tagging)
    }

    fn write_metrics(&self, page: &mut Page) {
        let Metrics {
            running,
            succeeded,
            failed,
        } = &self.0.metrics;
        page.single(
            "levada_stack_operations_running",
            "gauge",
            "Stack operations that this node is executing.",
            running.load(Ordering::Relaxed),
        );
        let name = "levada_stack_operations_total";
        page.family(name, "counter", "Stack operations that this node has finished, by outcome. A rollback counts as failed.");
        for (outcome, count) in [("succeeded", succeeded), ("failed", failed)] {
            page.line(
                name,
                &[("outcome", &outcome)],
                count.load(Ordering::Relaxed),
            );
        }
    }

    fn run<'a>(&'a self, host: &'a Arc<Host>) -> BoxFuture<'a, Infallible> {
        Box::pin(workers::supervisor::supervise(host, &self.0))
    }
}
