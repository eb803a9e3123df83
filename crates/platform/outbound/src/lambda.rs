//! Invokes Lambda functions through the `Invoke` API of the configured endpoint.
//!
//! The request is not signed: emulators and self-hosted function runtimes do not require it.

use bytes::Bytes;
use http::{HeaderMap, HeaderValue, Method, StatusCode, header};
use levada_types::{AccountId, boxed};
use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};

use crate::client::{Call, CallResponse, Client, Endpoint, Version};
use crate::guard::Origin;
use crate::limits::{DETAIL_BYTES_MAX, FUNCTION_RESPONSE_BYTES_MAX, FUNCTION_TIME_MAX};
use crate::report::Report;
use crate::sockets::{EndpointHealth, on_behalf_of};

/// The error for a function that neither the cluster nor an external endpoint can run.
pub const FUNCTION_NOT_FOUND: &str = "the function does not exist in this cluster, and no external Lambda endpoint is configured: start it with `levada functions run`, or set [delivery.lambda]";

/// One invocation of a function.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Invocation {
    /// The subscription's endpoint: `arn:aws:lambda:<region>:<account>:function:<name>[:<qualifier>]`.
    pub function_arn: String,
    /// The event.
    pub payload: Bytes,
}

impl Invocation {
    /// Invokes the function once, asynchronously.
    #[boxed]
    pub async fn send(&self, client: &Client, base: &Endpoint, health: EndpointHealth) -> Report {
        let Some(endpoint) = address(&self.function_arn, base) else {
            return Report::permanent_failure(None, INVALID_FUNCTION_ARN);
        };
        let called = client.call(self.request(&endpoint, "Event", health));
        on_behalf_of(self.account(), called)
            .await
            .map_or_else(Report::from, report)
    }

    /// Invokes the function once, synchronously, and returns its response.
    ///
    /// # Errors
    /// A description of the failed invocation or the function's error.
    #[boxed]
    pub async fn invoke_sync(&self, client: &Client, base: &Endpoint) -> Result<Bytes, String> {
        let endpoint = address(&self.function_arn, base).ok_or(INVALID_FUNCTION_ARN)?;
        let request = self.request(&endpoint, "RequestResponse", EndpointHealth::Healthy);
        let called = client.call_within(request, FUNCTION_TIME_MAX, FUNCTION_RESPONSE_BYTES_MAX);
        let response = on_behalf_of(self.account(), called)
            .await
            .map_err(|error| error.to_string())?;
        let has_failed = response.headers.contains_key("x-amz-function-error");
        if response.status.is_success() && !has_failed {
            return Ok(response.body);
        }
        let text: String = response.text().chars().take(DETAIL_BYTES_MAX).collect();
        Err(format!("{}: {text}", response.status))
    }

    /// The function's owner, whose sockets an invocation uses.
    fn account(&self) -> AccountId {
        let account = self.function_arn.split(':').nth(4);
        account
            .and_then(|text| text.parse().ok())
            .unwrap_or_default()
    }

    fn request<'a>(
        &self,
        endpoint: &'a Endpoint,
        kind: &'static str,
        health: EndpointHealth,
    ) -> Call<'a> {
        let mut headers = HeaderMap::new();
        headers.insert(
            header::CONTENT_TYPE,
            HeaderValue::from_static("application/json"),
        );
        headers.insert("x-amz-invocation-type", HeaderValue::from_static(kind));
        Call {
            endpoint,
            origin: Origin::Operator,
            health,
            version: Version::Http1,
            identity_key: None,
            method: Method::POST,
            headers,
            body: self.payload.clone(),
        }
    }
}

const INVALID_FUNCTION_ARN: &str = "the endpoint is not the ARN of a function";

/// Returns the function's `Invoke` URL.
fn address(arn: &str, base: &Endpoint) -> Option<Endpoint> {
    let path = path(arn)?;
    Some(base.with_path(base.path_and_query().trim_end_matches('/').to_owned() + &path))
}

/// Classifies a response. A function that is being created or updated returns 409 (`ResourceConflictException`,
/// `SnapStartNotReadyException`), which is retryable.
fn report(response: CallResponse) -> Report {
    let report = response.report();
    if response.status == StatusCode::CONFLICT {
        return Report::retry(report.status, report.detail).with_wait(response.retry_after());
    }
    report
}

fn path(arn: &str) -> Option<String> {
    let mut fields = arn.splitn(6, ':');
    let (_, _, service) = (fields.next()?, fields.next()?, fields.next()?);
    let function = fields.nth(2)?.strip_prefix("function:")?;
    if service != "lambda" {
        return None;
    }
    let (name, qualifier) = match function.split_once(':') {
        Some((name, qualifier)) => (name, Some(qualifier)),
        None => (function, None),
    };
    // The characters of function names, which are not escaped.
    const NAME: percent_encoding::AsciiSet = NON_ALPHANUMERIC.remove(b'-').remove(b'_');
    let escaped = |text| utf8_percent_encode(text, &NAME).to_string();
    let query = qualifier.map_or(String::new(), |q| format!("?Qualifier={}", escaped(q)));
    (!name.is_empty())
        .then(|| format!("/2015-03-31/functions/{}/invocations{query}", escaped(name)))
}

#[cfg(test)]
mod tests {

    use super::*;

    #[test]
    fn function_arn_maps_to_invoke_path() {
        let arn = "arn:aws:lambda:eu-west-1:123456789012:function:my-fun_1";
        let plain = "/2015-03-31/functions/my-fun_1/invocations";
        assert_eq!(path(arn).as_deref(), Some(plain));
        let qualified = format!("{plain}?Qualifier=%24LATEST");
        assert_eq!(path(&format!("{arn}:$LATEST")), Some(qualified));
        for bad in [
            "",
            "my-fun",
            "arn:aws:sqs:r:1:function:x",
            "arn:aws:lambda:r:1:function:",
        ] {
            assert_eq!(path(bad), None, "{bad}");
        }
    }
}
