//! One record of the audit log: the caller, the request and its outcome.

use std::borrow::Cow;
use std::net::IpAddr;

use http::HeaderValue;
use http::header::USER_AGENT;
use http::request::Parts;
use levada_identity::{Actor, Principal};
use levada_types::Region;
use levada_wire::sigv4::{self, Signature};
use serde_json::{Value, json};

use super::parameters::parameters;
use levada_host::Caller;
use levada_host::clock;
use levada_host::random;

/// The maximum number of characters recorded for each client-supplied string.
const TEXT_MAX: usize = 1_024;

/// Substrings of the error codes whose messages name only resources. Any other message may quote a secret from the
/// request.
const QUOTABLE_ERRORS: &[&str] = &[
    "Conflict",
    "Exist",
    "InUse",
    "NoSuch",
    "NotFound",
    "Unanswered",
];
const MESSAGE_OMITTED: &str = "The message is omitted because it may quote the request.";

/// The event source of admin operations.
pub(super) const ADMIN_EVENT_SOURCE: &str = "levada";

/// A call whose outcome is not known yet.
#[derive(Debug)]
pub(super) struct Call {
    pub(super) source: &'static str,
    pub(super) action: Cow<'static, str>,
    pub(super) address: Option<IpAddr>,
    pub(super) region: Option<Region>,
    pub(super) user_agent: Option<HeaderValue>,
    pub(super) access_key: Option<String>,
    pub(super) parameters: Value,
    /// Whether the call is a control-plane change, as opposed to a data-plane request.
    pub(super) is_change: bool,
}

/// The outcome of a call.
pub(super) struct End<'a> {
    pub(super) caller: Option<&'a Caller>,
    /// The error's code and message.
    pub(super) error: Option<(&'a str, &'a str)>,
    pub(super) request_id: &'a str,
}

impl End<'_> {
    /// Whether the call failed authentication or authorization.
    pub(super) fn is_denied(&self) -> bool {
        let is_denial = |(code, _)| {
            matches!(
                code,
                "AccessDenied"
                    | "AccessDeniedException"
                    | "AuthorizationError"
                    | "AuthorizationErrorException"
                    | "KMSAccessDenied"
                    | "KMSAccessDeniedException"
                    | "KmsAccessDenied"
                    | "NotAuthorizedException"
            )
        };
        self.error.is_some_and(is_denial) || (self.caller.is_none() && self.error.is_some())
    }
}

pub(super) fn shortened(text: &str) -> String {
    text.chars().take(TEXT_MAX).collect()
}

impl Call {
    /// Captures what the record needs before the request is dropped. `signature` is the request's signature, if parsed.
    pub(super) fn new(
        (source, action): (&'static str, Cow<'static, str>),
        is_change: bool,
        head: &Parts,
        body: &[u8],
        signature: Option<&Signature>,
    ) -> Self {
        let key = |signature: &Signature| shortened(&signature.access_key);
        let read = || sigv4::parse(&head.uri, &head.headers).ok().flatten();
        Self {
            source,
            action,
            address: None,
            region: None,
            user_agent: head.headers.get(USER_AGENT).cloned(),
            access_key: signature.map(key).or_else(|| read().as_ref().map(key)),
            parameters: if is_change {
                parameters(head, body)
            } else {
                Value::Null
            },
            is_change,
        }
    }

    pub(super) fn record(self, end: &End<'_>, now_ms: u64) -> Value {
        let source = if self.source == ADMIN_EVENT_SOURCE {
            ADMIN_EVENT_SOURCE.to_owned()
        } else {
            format!("{}.amazonaws.com", self.source)
        };
        let user_agent = self
            .user_agent
            .as_ref()
            .and_then(|agent| agent.to_str().ok());
        let mut record = json!({
            "eventVersion": "1.11",
            "userIdentity": identity(end.caller, self.access_key),
            "eventTime": clock::iso(now_ms),
            "eventSource": source,
            "eventName": self.action,
            "awsRegion": self.region.as_ref().map(Region::as_str),
            "sourceIPAddress": self.address.map(|address| address.to_string()),
            "userAgent": user_agent.map(shortened),
            "requestParameters": self.parameters,
            "responseElements": null,
            "requestID": end.request_id,
            "eventID": random::uuid().text().as_str(),
            "readOnly": !self.is_change,
            "eventType": "AwsApiCall",
            "managementEvent": self.is_change,
            "recipientAccountId": end.caller.map(|caller| caller.account.to_string()),
            "eventCategory": if self.is_change { "Management" } else { "Data" },
        });
        if let Some((code, message)) = end.error {
            record["errorCode"] = code.into();
            let is_quotable =
                end.is_denied() || QUOTABLE_ERRORS.iter().any(|part| code.contains(part));
            let message = if is_quotable {
                message
            } else {
                MESSAGE_OMITTED
            };
            // After its first line, the message of a signature mismatch quotes the whole request.
            record["errorMessage"] = shortened(message.lines().next().unwrap_or_default()).into();
        }
        record
    }
}

fn identity(caller: Option<&Caller>, access_key: Option<String>) -> Value {
    let Some(caller) = caller else {
        return json!({ "type": "Unknown", "accessKeyId": access_key });
    };
    if let Some(user) = caller.web_user() {
        return json!({
            "type": "WebIdentityUser",
            "principalId": format!("{}:{}", user.provider, user.subject),
            "userName": user.name,
            "identityProvider": user.provider,
        });
    }
    let mut identity = json!({
        "type": "Unknown",
        "principalId": caller.user_id(),
        "arn": caller.arn(),
        "accountId": caller.account.to_string(),
        "accessKeyId": access_key,
    });
    let Some(principal) = caller.principal() else {
        return identity;
    };
    let (kind, more) = about(principal, caller.region.partition());
    identity["type"] = kind.into();
    if let Some((member, value)) = more {
        identity[member] = value;
    }
    if let Some(user) = &principal.web_user {
        identity["userName"] = user.name.as_str().into();
        identity["sessionContext"]["webIdFederationData"] = json!({
            "federatedProvider": user.provider,
            "attributes": { "sub": user.subject },
        });
    }
    identity
}

fn about(principal: &Principal, partition: &str) -> (&'static str, Option<(&'static str, Value)>) {
    match &principal.actor {
        Actor::Root => ("Root", None),
        Actor::User { name, .. } => ("IAMUser", Some(("userName", name.as_str().into()))),
        Actor::Federated { .. } => ("FederatedUser", None),
        Actor::Session { id, role, .. } => {
            let issuer = json!({
                "type": "Role",
                "principalId": id,
                "arn": principal.principal_arn(partition),
                "accountId": principal.account.to_string(),
                "userName": role,
            });
            let context = json!({ "sessionIssuer": issuer });
            ("AssumedRole", Some(("sessionContext", context)))
        }
    }
}
