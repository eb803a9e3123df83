//! The requests that carry notifications and confirmations to HTTP endpoints, with AWS's headers.

use bytes::Bytes;
use http::{HeaderMap, HeaderName, HeaderValue};
use levada_outbound::{CallError, Endpoint, EndpointHealth, HttpPost, Report};

/// AWS's user agent, which some firewalls require.
const USER_AGENT: &str = "Amazon Simple Notification Service Agent";
/// The content type of confirmation messages.
const CONFIRMATION_CONTENT_TYPE: &str = "text/plain; charset=UTF-8";

/// The value of `x-amz-sns-message-type`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum PostKind {
    /// A published message.
    Notification,
    /// Requests that the endpoint confirm its subscription.
    SubscriptionConfirmation,
    /// Notifies the endpoint that its subscription was deleted, with a link to subscribe again.
    UnsubscribeConfirmation,
}

impl PostKind {
    /// The header's value.
    pub(crate) const fn as_str(self) -> &'static str {
        match self {
            Self::Notification => "Notification",
            Self::SubscriptionConfirmation => "SubscriptionConfirmation",
            Self::UnsubscribeConfirmation => "UnsubscribeConfirmation",
        }
    }
}

/// One POST request.
#[derive(Clone, PartialEq, Eq)]
pub(crate) struct Post {
    /// The subscription's endpoint, possibly with a user name and a password.
    pub url: String,
    /// The message type.
    pub kind: PostKind,
    /// The message ID, which is the same in every attempt.
    pub message_id: String,
    /// The topic.
    pub topic_arn: String,
    /// The subscription's ARN; `None` for a `SubscriptionConfirmation`.
    pub subscription_arn: Option<String>,
    /// Whether the body is the raw message.
    pub raw: bool,
    /// The content type from the delivery policy.
    pub content_type: String,
    /// The JSON envelope, or the raw message.
    pub body: Bytes,
}

impl std::fmt::Debug for Post {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Post")
            .field("url", &Endpoint::parse(&self.url))
            .field("kind", &self.kind)
            .field("message_id", &self.message_id)
            .finish_non_exhaustive()
    }
}

impl Post {
    fn headers(&self) -> Result<HeaderMap, http::Error> {
        let mut headers = HeaderMap::new();
        let mut set = |name: &'static str, value: &str| {
            let value = HeaderValue::from_bytes(value.as_bytes())?;
            headers.insert(HeaderName::from_static(name), value);
            Ok::<(), http::Error>(())
        };
        set("x-amz-sns-message-type", self.kind.as_str())?;
        set("x-amz-sns-message-id", &self.message_id)?;
        set("x-amz-sns-topic-arn", &self.topic_arn)?;
        if let Some(arn) = &self.subscription_arn {
            set("x-amz-sns-subscription-arn", arn)?;
        }
        if self.raw {
            set("x-amz-sns-rawdelivery", "true")?;
        }
        // The delivery policy applies to notifications, not to confirmations.
        let content_type = match self.kind {
            PostKind::Notification => &*self.content_type,
            _ => CONFIRMATION_CONTENT_TYPE,
        };
        set("content-type", content_type)?;
        set("accept-encoding", "gzip,deflate")?;
        set("user-agent", USER_AGENT)?;
        Ok(headers)
    }

    /// Builds the request without its body. Returns a failure report if the request cannot be sent.
    pub(crate) fn request(&self, health: EndpointHealth) -> Result<HttpPost, Report> {
        let endpoint = Endpoint::parse(&self.url)
            .map_err(|_| Report::permanent_failure(None, "the endpoint is not a valid URL"))?;
        Ok(HttpPost {
            endpoint,
            headers: self.headers().map_err(CallError::from)?,
            health,
        })
    }
}

#[cfg(test)]
mod tests;
