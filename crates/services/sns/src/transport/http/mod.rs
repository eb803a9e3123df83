//! Posts notifications and requests to confirm to HTTP endpoints, with AWS's headers.

mod auth;

use bytes::Bytes;
use http::{HeaderMap, HeaderName, HeaderValue, Method, StatusCode, header};
use levada_types::boxed;

use levada_outbound::Origin;
use levada_outbound::Report;
use levada_outbound::Standing;
use levada_outbound::{Answer, Call, CallError, Client, Endpoint, Version};

/// AWS's own user agent: some firewalls let only that pass.
const USER_AGENT: &str = "Amazon Simple Notification Service Agent";
/// The content type of AWS's documents.
const DOCUMENT: &str = "text/plain; charset=UTF-8";

/// The kind of a post: `x-amz-sns-message-type`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PostKind {
    /// A message of the topic.
    Notification,
    /// Asks the endpoint to confirm its subscription.
    SubscriptionConfirmation,
    /// Tells the endpoint that its subscription has ended, with a link to subscribe again.
    UnsubscribeConfirmation,
}

impl PostKind {
    /// The header's value.
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Notification => "Notification",
            Self::SubscriptionConfirmation => "SubscriptionConfirmation",
            Self::UnsubscribeConfirmation => "UnsubscribeConfirmation",
        }
    }
}

/// One post.
#[derive(Clone, PartialEq, Eq)]
pub struct Post {
    /// The subscription's endpoint, possibly with a user name and a password.
    pub url: String,
    /// Its kind.
    pub kind: PostKind,
    /// The same in every attempt.
    pub message_id: String,
    /// The topic.
    pub topic_arn: String,
    /// The subscription's ARN; None for a request to confirm, as there is none yet.
    pub subscription_arn: Option<String>,
    /// Whether the body is the raw message.
    pub raw: bool,
    /// The content type by the delivery policy.
    pub content_type: String,
    /// The document, or the raw message.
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
            let value = HeaderValue::from_str(value)?;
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
        // The policy applies to messages, not to requests to confirm.
        let content_type = match self.kind {
            PostKind::Notification => &*self.content_type,
            _ => DOCUMENT,
        };
        set("content-type", content_type)?;
        set("accept-encoding", "gzip,deflate")?;
        set("user-agent", USER_AGENT)?;
        Ok(headers)
    }

    /// Posts it once; a second time with user name and password if the endpoint asks for them. They are never sent
    /// unasked.
    #[boxed]
    pub async fn send(&self, client: &Client, standing: Standing) -> Report {
        let Ok(endpoint) = Endpoint::parse(&self.url) else {
            return Report::never(None, "the endpoint is not a valid URL");
        };
        let sent = self.exchange(client, &endpoint, standing).await;
        sent.map_or_else(Report::from, |answer| answer.report())
    }

    async fn exchange(
        &self,
        client: &Client,
        endpoint: &Endpoint,
        standing: Standing,
    ) -> Result<Answer, CallError> {
        let mut call = Call {
            endpoint,
            origin: Origin::User,
            standing,
            version: Version::Http1,
            party: None,
            method: Method::POST,
            headers: self.headers()?,
            body: self.body.clone(),
        };
        let answer = client.call(call.clone()).await?;
        let (StatusCode::UNAUTHORIZED, Some(user)) = (answer.status, endpoint.user()) else {
            return Ok(answer);
        };
        let uri = endpoint.path_and_query();
        let Some(proof) = auth::answer(&answer.headers, user, uri, &auth::client_nonce()) else {
            return Ok(answer);
        };
        let mut proof = HeaderValue::from_str(&proof).map_err(http::Error::from)?;
        proof.set_sensitive(true);
        call.headers.insert(header::AUTHORIZATION, proof);
        client.call(call).await
    }
}

#[cfg(test)]
mod tests;
