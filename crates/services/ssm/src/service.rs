//! Implements [`Service`] for Systems Manager.

use std::future::ready;

use bytes::Bytes;
use http::header::CONTENT_TYPE;
use levada_host::auth::resource::Arn;
use levada_host::stacks::TagList;
use levada_host::tags::{TagChange, Taggable, Tagged};
use levada_host::{Caller, ConditionKey, Context, Failure, Host, Pending, Response, Service};
use levada_shapes::Source;
use levada_wire::{Api, ApiRequest, AwsError, Protocol};
use serde_json::json;

use crate::shapes::{Action, Request};
use crate::{actions, model};

/// How the gateway recognizes the requests of Systems Manager.
pub static API: Api = Api {
    target_prefix: Some("AmazonSSM"),
    // Templates can read the location of code from a parameter.
    deployments: &["PutParameter"],
    unknown_action: Some(unknown_action),
    ..Api::new("ssm", Action::NAMES)
};

fn unknown_action(action: &str) -> AwsError {
    let message = format!(
        "{action:.64} is not supported. Levada implements only the basic actions of Parameter Store."
    );
    AwsError {
        message: message.into(),
        ..AwsError::unknown_operation()
    }
}

/// AWS Systems Manager Parameter Store.
#[derive(Debug)]
pub struct Ssm;

impl Service for Ssm {
    fn api(&self) -> &'static Api {
        &API
    }

    fn condition_keys(&self) -> &'static [ConditionKey] {
        &[
            ConditionKey::Supported("ssm:Overwrite"),
            ConditionKey::Supported("ssm:Recursive"),
            ConditionKey::ResourceTags("ssm:resourceTag/"),
            ConditionKey::OnlyFor("ssm:Policies", &["putparameter"]),
        ]
    }

    fn call<'a>(
        &'a self,
        cx: Context<'a>,
        request: ApiRequest<'_>,
    ) -> Result<Pending<'a>, Failure> {
        let request = Request::decode(Action::ALL[request.action], Source::from(&request))?;
        Ok(Box::pin(async move {
            let response = actions::execute(cx, &request).await?;
            Ok(Response::Encoded(
                response.encode(cx.protocol, cx.request_id),
            ))
        }))
    }

    fn taggable(&self) -> Option<&dyn Taggable> {
        Some(self)
    }
}

impl Taggable for Ssm {
    fn resource_type(&self) -> &'static str {
        "ssm:parameter"
    }

    fn list<'a>(
        &'a self,
        host: &'a Host,
        caller: &'a Caller,
        after: Option<&'a str>,
        limit: usize,
    ) -> Pending<'a, Vec<Tagged>> {
        let rows = model::list(host.broker(), caller, after).take(limit);
        let page = rows.map(|row| {
            let row = row?;
            Ok(Tagged {
                arn: model::arn(caller, &row.name),
                name: row.name,
                tags: row.tags,
            })
        });
        Box::pin(ready(page.collect()))
    }

    fn request(&self, arn: &Arn<'_>, change: &TagChange) -> Option<http::Request<Bytes>> {
        let (action, member, value) = match change {
            TagChange::Add(tags) => (
                Action::AddTagsToResource,
                "Tags",
                TagList(tags.clone()).pairs()?,
            ),
            TagChange::Remove(keys) => (Action::RemoveTagsFromResource, "TagKeys", json!(keys)),
        };
        let body = json!({"ResourceType": "Parameter", "ResourceId": arn.text, member: value});
        http::Request::post("/")
            .header(CONTENT_TYPE, Protocol::Json11.content_type())
            .header("x-amz-target", format!("{}.{action}", API.target_prefix?))
            .body(body.to_string().into())
            .ok()
    }
}
