//! The context of one resource in a stack: its generated name, and API calls on behalf of the stack.

use bytes::Bytes;
use http::header::{ACCEPT, CONTENT_TYPE};
use levada_types::{AccountId, Region, boxed};
use levada_wire::api::Query;
use levada_wire::{Api, AwsError, Encoded, Protocol};
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

use super::lenient::scalar;
use super::properties::{Attributes, TagList};
use crate::auth::resource::Arn;
use crate::failure::Failure;
use crate::host::Host;
use crate::service::Pending;

const RESERVED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'_').remove(b'.');
/// Substrings of the error codes with which services report a missing resource.
const NOT_FOUND_CODES: [&str; 3] = ["NotFound", "NoSuch", "NonExistent"];

/// Executes authorized and audited requests as the stack's role, or as the caller who started the operation.
pub trait Session: Sync {
    /// Executes one request.
    fn send(&self, request: http::Request<Bytes>) -> Pending<'_, Encoded>;
}

/// The context of one physical resource.
#[derive(Clone, Copy)]
pub struct StackContext<'a> {
    /// The node, for reads only. All changes go through the methods of this context.
    pub host: &'a Host,
    /// The stack's account.
    pub account: AccountId,
    /// The stack's region.
    pub region: &'a Region,
    /// The stack's name.
    pub stack_name: &'a str,
    /// The resource's name in the template.
    pub logical_id: &'a str,
    /// Random uppercase letters and digits that stay the same across retries and updates. A replacement gets a new token.
    pub token: &'a str,
    /// Executes requests.
    pub session: &'a dyn Session,
}

impl StackContext<'_> {
    /// The specified name, or else `STACK-LOGICALID-TOKEN` shortened to `len_max`.
    pub fn name(&self, specified: Option<&str>, len_max: usize) -> String {
        if let Some(name) = specified.filter(|name| !name.is_empty()) {
            return name.to_owned();
        }
        let Self {
            stack_name,
            logical_id,
            token,
            ..
        } = self;
        let available = len_max.saturating_sub(token.len() + 2);
        let stack_len = available
            .saturating_sub(logical_id.len())
            .max(available / 2)
            .min(stack_name.len());
        let id_len = available - stack_len;
        format!("{stack_name:.stack_len$}-{logical_id:.id_len$}-{token}")
    }

    /// The ARN of a resource in the stack's account and region.
    pub fn arn(&self, service: &str, resource: &str) -> String {
        let Self {
            region, account, ..
        } = self;
        format!(
            "arn:{}:{service}:{region}:{account}:{resource}",
            region.partition()
        )
    }

    /// Calls an action in the JSON or Query protocol. Null members are omitted.
    #[boxed]
    pub async fn call(
        &self,
        api: &'static Api,
        action: &str,
        mut input: Value,
    ) -> Result<Output, Failure> {
        remove_nulls(&mut input);
        let request = http::Request::post("/");
        if let Some(prefix) = api.target_prefix {
            let request = request
                .header(CONTENT_TYPE, Protocol::Json11.content_type())
                .header("x-amz-target", format!("{prefix}.{action}"));
            return Output::from_body(&self.send(request, input.to_string().into()).await?);
        }
        let mut form = format!("Action={action}");
        if let Some(Query::ByVersion(version)) = api.query {
            flatten("Version", &version.into(), &mut form);
        }
        flatten("", &input, &mut form);
        let request = request
            .header(CONTENT_TYPE, "application/x-www-form-urlencoded")
            .header(ACCEPT, "application/json");
        let Output(mut document) = Output::from_body(&self.send(request, form.into()).await?)?;
        let result = document.pointer_mut(&format!("/{action}Response/{action}Result"));
        Ok(Output(result.map(Value::take).unwrap_or_default()))
    }

    /// Calls an action in the `rest-json` protocol. Null members are omitted, and a null input has no body.
    #[boxed]
    pub async fn rest(
        &self,
        method: &str,
        path: &str,
        mut input: Value,
    ) -> Result<Output, Failure> {
        remove_nulls(&mut input);
        let body = if input.is_null() {
            Bytes::new()
        } else {
            input.to_string().into()
        };
        let request = http::Request::builder()
            .method(method)
            .uri(path)
            .header(CONTENT_TYPE, "application/json");
        Output::from_body(&self.send(request, body).await?)
    }

    /// Sends any request, and returns the response body.
    #[boxed]
    pub async fn send(
        &self,
        request: http::request::Builder,
        body: Bytes,
    ) -> Result<Bytes, Failure> {
        let request = request
            .body(body)
            .map_err(|error| invalid(format!("Invalid request: {error}")))?;
        let response = self.session.send(request).await?;
        Ok([&response.body[..], &response.rest.concat()]
            .concat()
            .into())
    }

    /// Changes the tags of a regional resource whose service is [`Taggable`](crate::tags::Taggable).
    #[boxed]
    pub async fn update_tags(
        &self,
        arn: &str,
        old: &TagList,
        new: &TagList,
    ) -> Result<(), Failure> {
        for change in new.changes(old) {
            let request = Arn::parse(arn).and_then(|arn| {
                let mut services = self.host.services();
                let service = services.find(|service| service.api().signing_name == arn.service)?;
                service.taggable()?.request(&arn, &change)
            });
            let request =
                request.ok_or_else(|| invalid(format!("{arn} does not support tags.")))?;
            self.session.send(request).await?;
        }
        Ok(())
    }
}

/// The output of an action.
#[derive(Clone, Debug)]
pub struct Output(pub Value);

impl Output {
    fn from_body(body: &[u8]) -> Result<Self, Failure> {
        if body.is_empty() {
            return Ok(Self(Value::Null));
        }
        serde_json::from_slice(body)
            .map(Self)
            .map_err(|error| invalid(format!("Invalid response: {error}")))
    }

    /// The scalar at a JSON pointer such as `/Role/Arn`.
    pub fn text(&self, pointer: &str) -> Result<String, Failure> {
        self.0
            .pointer(pointer)
            .and_then(scalar)
            .ok_or_else(|| invalid(format!("The response has no member {pointer}.")))
    }

    /// The output as a struct.
    pub fn parse<T: DeserializeOwned>(&self) -> Result<T, Failure> {
        T::deserialize(&self.0).map_err(|error| invalid(format!("Invalid response: {error}")))
    }
}

/// Handles missing resources.
pub trait Optional<T> {
    /// Converts any service's not-found error to `None`.
    fn optional(self) -> Result<Option<T>, Failure>;
}

impl<T> Optional<T> for Result<T, Failure> {
    fn optional(self) -> Result<Option<T>, Failure> {
        let is_not_found = |error: &AwsError| {
            NOT_FOUND_CODES
                .iter()
                .any(|part| error.query_code.contains(part))
        };
        match self {
            Err(Failure::Aws(error)) if is_not_found(&error) => Ok(None),
            Err(Failure::DynamoDb(error)) if is_not_found(&(*error).clone().into()) => Ok(None),
            other => other.map(Some),
        }
    }
}

/// A `ValidationError`. The engine does not retry it.
pub fn invalid(message: impl Into<String>) -> Failure {
    AwsError::sender(
        "ValidationError",
        "ValidationError",
        400,
        message.into().into(),
    )
    .into()
}

/// Percent-encodes a path segment or query value.
pub fn encode(text: &str) -> String {
    utf8_percent_encode(text, RESERVED).to_string()
}

/// A map as a member of a request in the Query protocol.
pub fn entries(map: &Attributes) -> Value {
    let numbered = map.iter().zip(1_usize..);
    numbered
        .map(|((key, value), number)| {
            (
                format!("entry.{number}"),
                json!({"key": key, "value": value}),
            )
        })
        .collect()
}

fn remove_nulls(value: &mut Value) {
    match value {
        Value::Array(items) => items.iter_mut().for_each(remove_nulls),
        Value::Object(members) => {
            members.retain(|_, member| !member.is_null());
            members.values_mut().for_each(remove_nulls);
        }
        _ => {}
    }
}

fn flatten(path: &str, value: &Value, form: &mut String) {
    match value {
        Value::Object(members) => {
            for (name, member) in members {
                flatten(
                    format!("{path}.{name}").trim_start_matches('.'),
                    member,
                    form,
                );
            }
        }
        Value::Array(items) => {
            for (item, number) in items.iter().zip(1_usize..) {
                flatten(&format!("{path}.member.{number}"), item, form);
            }
        }
        other => {
            form.extend(scalar(other).map(|text| format!("&{}={}", encode(path), encode(&text))))
        }
    }
}
