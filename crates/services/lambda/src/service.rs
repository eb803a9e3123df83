//! Connects AWS Lambda to the node.

use std::convert::Infallible;
use std::sync::Arc;

use futures::future::BoxFuture;
use hyper::body::Incoming;
use levada_broker::Broker;
use levada_host::admin::{AdminCall, AdminOperation, AdminResult};
use levada_host::auth::resource::{Arn, Resource};
use levada_host::consumers::Consumer;
use levada_host::ports::Ports;
use levada_host::tags::Taggable;
use levada_host::topology::Topology;
use levada_host::web::endpoint::{Endpoint, EndpointRequest};
use levada_host::web::response::{Frames, HttpResponse};
use levada_host::{ConditionKey, Context, Failure, Host, Pending, Response, Service};
use levada_types::AccountId;
use levada_wire::{Api, ApiRequest, AwsError};

use crate::actions::call::Call;
use crate::actions::tags::FunctionTags;
use crate::api::API;
use crate::dispatch::dispatcher::Dispatcher;
use crate::model::function::Function;
use crate::model::name::FunctionRef;
use crate::packages::collector;
use crate::shapes::{Action, Request};
use crate::workers::reconciler;
use crate::{actions, admin, function_urls};

/// AWS Lambda.
pub struct Lambda {
    dispatcher: Dispatcher,
}

impl Lambda {
    /// Creates the service.
    pub fn new(broker: Broker) -> Self {
        Self {
            dispatcher: Dispatcher::new(broker),
        }
    }
}

impl Service for Lambda {
    fn api(&self) -> &'static Api {
        &API
    }

    fn condition_keys(&self) -> &'static [ConditionKey] {
        const SETTINGS: &[&str] = &["createfunction", "updatefunctionconfiguration"];
        &[
            ConditionKey::Supported("lambda:EventSourceToken"),
            ConditionKey::Supported("lambda:SourceFunctionArn"),
            ConditionKey::OnlyFor(
                "lambda:CodeSigningConfigArn",
                &["createfunction", "putfunctioncodesigningconfig"],
            ),
            ConditionKey::OnlyFor("lambda:FunctionArn", &["eventsourcemapping", "functionurl"]),
            ConditionKey::OnlyFor("lambda:FunctionUrlAuthType", &["functionurl"]),
            ConditionKey::OnlyFor("lambda:InvokedViaFunctionUrl", &["invokefunction"]),
            ConditionKey::OnlyFor("lambda:Principal", &["addpermission", "removepermission"]),
            ConditionKey::OnlyFor("lambda:Layer", SETTINGS),
            ConditionKey::OnlyFor("lambda:SecurityGroupIds", SETTINGS),
            ConditionKey::OnlyFor("lambda:SubnetIds", SETTINGS),
            ConditionKey::OnlyFor("lambda:VpcIds", SETTINGS),
        ]
    }

    fn call<'a>(
        &'a self,
        cx: Context<'a>,
        request: ApiRequest<'_>,
    ) -> Result<Pending<'a>, Failure> {
        let request = decode(&request)?;
        let call = Call::new(cx, &self.dispatcher, &request);
        Ok(Box::pin(async move {
            actions::execute(&call, request)
                .await
                .map(Response::Encoded)
        }))
    }

    fn call_streaming<'a>(
        &'a self,
        cx: Context<'a>,
        request: ApiRequest<'a>,
        body: &'a mut Option<Incoming>,
    ) -> Pending<'a, Frames> {
        Box::pin(async move {
            let request = decode(&request)?;
            let call = Call::new(cx, &self.dispatcher, &request);
            match request {
                Request::ServeFunction(input) => actions::exchange::open(&call, input, body).await,
                _ => Err(AwsError::unknown_operation().into()),
            }
        })
    }

    fn endpoint(&self) -> Option<Endpoint> {
        Some(Endpoint {
            prefix: function_urls::URL_PREFIX,
            is_read_only: false,
            allows_any_origin: false,
        })
    }

    fn serve<'a>(
        &'a self,
        host: &'a Host,
        request: EndpointRequest<'a>,
    ) -> BoxFuture<'a, HttpResponse> {
        Box::pin(function_urls::serve(host, &self.dispatcher, request))
    }

    fn resource<'a>(&'a self, host: &'a Host, arn: &'a Arn<'a>) -> Pending<'a, Option<Resource>> {
        let resource = FunctionRef::from_arn(arn.text).and_then(|target| {
            let function = Function::find(host.broker(), &target.key)?;
            Some(Resource {
                policy: function.policy(target.scope()).document(),
                tags: function.tags,
            })
        });
        Box::pin(std::future::ready(Ok(resource)))
    }

    fn consumers(&self, host: &Host, account: Option<AccountId>) -> Vec<Consumer> {
        crate::consumers::list(host, account)
    }

    fn topology(&self) -> Option<&dyn Topology> {
        Some(&admin::topology::Functions)
    }

    fn admin_operations(&self) -> &'static [AdminOperation] {
        admin::OPERATIONS
    }

    fn admin<'a>(&'a self, call: AdminCall<'a>) -> BoxFuture<'a, AdminResult> {
        Box::pin(admin::call(call))
    }

    fn provide(self: Arc<Self>, ports: &mut Ports) {
        ports
            .targets
            .insert("lambda", Arc::new(self.dispatcher.clone()));
        ports.functions = Some(Arc::new(self.dispatcher.clone()));
    }

    fn start(&self, host: &Arc<Host>) {
        self.dispatcher.attach(host);
    }

    fn run<'a>(&'a self, host: &'a Arc<Host>) -> BoxFuture<'a, Infallible> {
        Box::pin(async {
            let workers = reconciler::run(&self.dispatcher, host);
            tokio::join!(workers, self.dispatcher.publish_metrics(host), async {
                // After a failure, a download that misses a package tries again.
                if let Err(error) = self.dispatcher.migrate_packages().await {
                    tracing::debug!(%error, "failed to migrate deployment packages");
                }
                collector::run(host.broker()).await
            })
            .0
        })
    }

    fn taggable(&self) -> Option<&dyn Taggable> {
        Some(&FunctionTags)
    }
}

fn decode(request: &ApiRequest<'_>) -> Result<Request, AwsError> {
    Request::decode(
        Action::ALL[request.action],
        levada_shapes::Source::from(request),
    )
}
