//! Custom resources, which a function or a topic's subscriber implements.
//!
//! The ID and response URL of a request are derived from its content. After a crash, the stored response is used, or else the
//! identical request is sent again.

use std::time::Duration;

use http::header::CONTENT_TYPE;
use levada_broker::Precondition;
use levada_host::auth::resource::Arn;
use levada_host::stacks::{Handler, Physical, StackContext, encode, invalid};
use levada_host::{Failure, Pending};
use levada_types::boxed;
use serde::Serialize;
use serde_json::{Value, json};
use tokio::time::{Instant, sleep, timeout};

use super::context::Phase;
use crate::errors::retry;
use crate::model::digest;
use crate::responses::{PATH, PENDING, Response};
use crate::store::table::{RowGroup, decode};
use crate::template::tree;

/// The default and maximum of `ServiceTimeout`. Source: the reference of `AWS::CloudFormation::CustomResource`.
const TIMEOUT_SECS_MAX: u64 = 3_600;
const POLL_INTERVAL: Duration = Duration::from_millis(200);
/// How long to wait for a function host to connect after a restart.
const HOST_WAIT_MAX: Duration = Duration::from_secs(20);

pub(super) struct CustomResource<'a> {
    phase: &'a Phase<'a>,
    type_name: String,
    properties: Value,
    service_token: String,
    is_topic: bool,
    timeout_secs: u64,
}

#[derive(Serialize)]
#[serde(rename_all = "PascalCase")]
struct Request<'a> {
    request_type: &'a str,
    service_token: &'a str,
    #[serde(rename = "ResponseURL")]
    response_url: String,
    stack_id: String,
    request_id: String,
    logical_resource_id: &'a str,
    resource_type: &'a str,
    resource_properties: Value,
    #[serde(skip_serializing_if = "Option::is_none")]
    physical_resource_id: Option<&'a str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    old_resource_properties: Option<Value>,
}

impl<'a> CustomResource<'a> {
    pub(super) fn new(
        phase: &'a Phase<'a>,
        type_name: &str,
        properties: &Value,
    ) -> Result<Self, Failure> {
        let property = |name: &str| properties.get(name).and_then(tree::text);
        let service_token = property("ServiceToken").unwrap_or_default();
        let is_topic = match Arn::parse(&service_token).map(|arn| arn.service) {
            Some("sns") => true,
            Some("lambda") => false,
            _ => {
                return Err(invalid(
                    "ServiceToken must be the ARN of a function or a topic.",
                ));
            }
        };
        let timeout_secs =
            property("ServiceTimeout").map_or(Some(TIMEOUT_SECS_MAX), |secs| secs.parse().ok());
        let timeout_secs = timeout_secs
            .filter(|secs| (1..=TIMEOUT_SECS_MAX).contains(secs))
            .ok_or_else(|| {
                invalid(format!(
                    "ServiceTimeout must be between 1 and {TIMEOUT_SECS_MAX} seconds."
                ))
            })?;
        Ok(Self {
            phase,
            type_name: type_name.to_owned(),
            properties: properties.clone(),
            service_token,
            is_topic,
            timeout_secs,
        })
    }

    /// The secret in a request's response URL. It is also the key of the stored response.
    fn secret(&self, cx: &StackContext<'_>, request_type: &str, old: Option<&Value>) -> String {
        digest(
            &json!([
                self.phase.stack.operation.secret,
                cx.token,
                request_type,
                self.properties,
                old
            ])
            .to_string(),
        )
    }

    #[boxed]
    async fn response(&self, secret: &str) -> Result<Option<Response>, Failure> {
        let stored = self
            .phase
            .store
            .get(&RowGroup::responses(&self.phase.lease_key()), secret)
            .await?;
        stored
            .filter(|bytes| *bytes != PENDING)
            .as_deref()
            .map(decode)
            .transpose()
    }

    #[boxed]
    async fn exchange(
        &self,
        cx: &StackContext<'_>,
        request_type: &str,
        id: Option<&str>,
        old: Option<&Value>,
    ) -> Result<Response, Failure> {
        let (phase, lease, secret) = (
            self.phase,
            self.phase.lease_key(),
            self.secret(cx, request_type, old),
        );
        if let Some(response) = self.response(&secret).await? {
            return Ok(response);
        }
        phase
            .store
            .commit(&[RowGroup::responses(&lease).write(
                &secret,
                Some(PENDING),
                Precondition::Absent,
            )])
            .await?;
        let request = json!(Request {
            request_type,
            service_token: &self.service_token,
            response_url: format!(
                "{}{PATH}{lease}/{secret}",
                phase.requester.link_url.trim_end_matches('/')
            ),
            stack_id: phase.stack.id.arn(),
            request_id: digest(&secret),
            logical_resource_id: cx.logical_id,
            resource_type: &self.type_name,
            resource_properties: stringify(&self.properties),
            physical_resource_id: id,
            old_resource_properties: old.map(stringify),
        });
        let exchange = async {
            let sent = self.send(cx, request.to_string()).await;
            loop {
                if let Some(response) = retry(&|| self.response(&secret)).await? {
                    return Ok(response);
                }
                sent.clone()?;
                if phase.cancellation.get().is_some() {
                    return Err(invalid("The operation was cancelled."));
                }
                sleep(POLL_INTERVAL).await;
            }
        };
        let secs = self.timeout_secs;
        timeout(Duration::from_secs(secs), exchange).await.unwrap_or_else(|_| {
            Err(invalid(format!("CloudFormation did not receive a response from your Custom Resource within {secs} seconds. Check its logs.")))
        })
    }

    /// Invokes a function synchronously, so that its failure is reported without waiting for the timeout.
    async fn send(&self, cx: &StackContext<'_>, request: String) -> Result<(), Failure> {
        if self.is_topic {
            let input = json!({"TopicArn": self.service_token, "Subject": "AWS CloudFormation custom resource request", "Message": request});
            let sns = cx
                .host
                .services()
                .map(|service| service.api())
                .find(|api| api.signing_name == "sns")
                .ok_or_else(|| levada_wire::AwsError::unknown_service("sns"))?;
            return cx.call(sns, "Publish", input).await.map(drop);
        }
        let invocation = http::Request::post(format!(
            "/2015-03-31/functions/{}/invocations",
            encode(&self.service_token)
        ))
        .header(CONTENT_TYPE, "application/json")
        .body(bytes::Bytes::from(request))
        .map_err(|_| invalid("ServiceToken is too long."))?;
        let deadline = Instant::now() + HOST_WAIT_MAX;
        let output = loop {
            match cx.session.send(invocation.clone()).await {
                Err(Failure::Aws(error)) if error.status == 409 && Instant::now() < deadline => {
                    sleep(POLL_INTERVAL).await
                }
                result => break result?,
            }
        };
        if output
            .headers
            .iter()
            .any(|(name, _)| name.eq_ignore_ascii_case("x-amz-function-error"))
        {
            let error = String::from_utf8_lossy(&output.body);
            return Err(invalid(format!(
                "The custom resource's function failed without sending a response: {error}"
            )));
        }
        Ok(())
    }
}

/// Converts numbers and booleans to strings, which is how providers receive them on AWS.
fn stringify(value: &Value) -> Value {
    match value {
        Value::Array(items) => items.iter().map(stringify).collect(),
        Value::Object(members) => members
            .iter()
            .map(|(name, member)| (name.clone(), stringify(member)))
            .collect(),
        scalar => tree::text(scalar).into(),
    }
}

fn check_status(response: &Response) -> Result<(), Failure> {
    if response.status == "SUCCESS" {
        return Ok(());
    }
    let reason = response.reason.as_deref().unwrap_or_default();
    Err(invalid(format!(
        "Received response status [{}] from custom resource. Message returned: {reason}",
        response.status
    )))
}

impl Handler for CustomResource<'_> {
    fn find<'a>(&'a self, cx: &'a StackContext<'a>) -> Pending<'a, Option<Physical>> {
        Box::pin(async move {
            Ok(self
                .response(&self.secret(cx, "Create", None))
                .await?
                .and_then(Response::physical))
        })
    }

    /// Succeeds even for a `FAILED` response, so that the rollback sends a `Delete` request. `configure` reports the failure.
    fn create<'a>(&'a self, cx: &'a StackContext<'a>) -> Pending<'a, Physical> {
        Box::pin(async move {
            let response = self.exchange(cx, "Create", None, None).await?;
            Ok(response
                .physical()
                .unwrap_or_else(|| Physical::new(cx.name(None, crate::limits::NAME_LEN_MAX))))
        })
    }

    fn configure<'a>(
        &'a self,
        cx: &'a StackContext<'a>,
        physical: Physical,
        old: Option<&'a Value>,
    ) -> Pending<'a, Physical> {
        Box::pin(async move {
            let response = match old {
                Some(_) => self.exchange(cx, "Update", Some(&physical.id), old).await?,
                None => self.exchange(cx, "Create", None, None).await?,
            };
            check_status(&response)?;
            response
                .physical()
                .ok_or_else(|| invalid("Invalid PhysicalResourceId"))
        })
    }

    fn delete<'a>(&'a self, cx: &'a StackContext<'a>, physical: &'a Physical) -> Pending<'a, ()> {
        Box::pin(async move {
            check_status(
                &self
                    .exchange(cx, "Delete", Some(&physical.id), None)
                    .await?,
            )
        })
    }
}
