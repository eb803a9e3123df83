//! Connects IAM to the node.

use futures::future::BoxFuture;
use levada_host::admin::{AdminCall, AdminOperation, AdminResult};
use levada_host::{ConditionKey, Context, Failure, Pending, Response, Service};
use levada_shapes::Source;
use levada_wire::api::Query;
use levada_wire::{Api, ApiRequest};

use crate::shapes::{Action, Request};
use crate::{actions, admin, authorization};

/// The IAM API.
pub static API: Api = Api {
    query: Some(Query::ByAction),
    xmlns: "https://iam.amazonaws.com/doc/2010-05-08/",
    unaudited: &["Simulate"],
    ..Api::new("iam", Action::NAMES)
};

/// AWS Identity and Access Management.
#[derive(Debug)]
pub struct Iam;

impl Service for Iam {
    fn api(&self) -> &'static Api {
        &API
    }

    fn condition_keys(&self) -> &'static [ConditionKey] {
        &[
            ConditionKey::Supported("iam:AWSServiceName"),
            ConditionKey::Supported("iam:PassedToService"),
            ConditionKey::Supported("iam:PermissionsBoundary"),
            ConditionKey::Supported("iam:PolicyARN"),
            ConditionKey::ResourceTags("iam:ResourceTag/"),
            ConditionKey::OnlyFor("iam:AssociatedResourceArn", &["passrole"]),
        ]
    }

    fn call<'a>(
        &'a self,
        cx: Context<'a>,
        request: ApiRequest<'_>,
    ) -> Result<Pending<'a>, Failure> {
        let action = Action::ALL[request.action];
        let request = Request::decode(action, Source::from(&request))?;
        cx.host.access.permit_iam(cx.caller, action.name())?;
        cx.caller
            .set_request_tags(authorization::request_tags(&request));
        Ok(Box::pin(async move {
            let output = actions::execute(cx.host, cx.caller, &request).await?;
            Ok(Response::Encoded(output.encode(cx.protocol, cx.request_id)))
        }))
    }

    fn admin_operations(&self) -> &'static [AdminOperation] {
        admin::OPERATIONS
    }

    fn admin<'a>(&'a self, call: AdminCall<'a>) -> BoxFuture<'a, AdminResult> {
        Box::pin(admin::call(call))
    }
}
