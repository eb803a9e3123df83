//! The caller of a request: its account, region and `Host` header. The gateway's `authentication.rs` verifies its
//! identity.

use std::net::{IpAddr, SocketAddr};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};

use bytes::Bytes;
use http::{HeaderMap, HeaderName, HeaderValue, Uri, header};
use levada_identity::{Principal, WebUser};
use levada_types::{AccountId, QueueArn, QueueName, Region, SpanContext};
use levada_wire::message::StoredMessage;
use levada_wire::sigv4::Signature;

use crate::options::Options;
use crate::quotas::Charge;
use crate::web::hostnames::is_safe_for_links;

/// The host in queue URLs if the client sent no `Host` header (HTTP/1.0).
const DEFAULT_HOST: &str = "localhost:4566";

/// The X-Ray trace header. With `Root`, `Parent` and `Sampled` it has about 90 bytes.
const TRACE: HeaderName = HeaderName::from_static("x-amzn-trace-id");
/// The W3C Trace Context header.
const TRACEPARENT: HeaderName = HeaderName::from_static("traceparent");
/// A longer trace header is ignored.
const TRACE_BYTES_MAX: usize = 1_024;

/// The caller of one request.
#[derive(Clone, Debug)]
pub struct Caller {
    /// The account: that of a 12-digit access key, else the default one.
    pub account: AccountId,
    /// From the signature's scope, else the default one.
    pub region: Region,
    /// Whether the request carries credentials. A followed link, for example, does not.
    pub is_signed: bool,
    /// The authenticated identity. `None` if authentication is off.
    authenticated: Option<Arc<Authenticated>>,
    host: Option<HeaderValue>,
    is_tls: bool,
    /// The client's IP address. `None` for internal requests.
    address: Option<IpAddr>,
    /// The local address that accepted the connection.
    local: Option<SocketAddr>,
    trace: Option<HeaderValue>,
    traceparent: Option<HeaderValue>,
    /// The traced delivery that this internal request is part of.
    pub(crate) span: Option<SpanContext>,
    /// The cost of the delivery, if its target's owner has a storage quota.
    pub(crate) charge: Option<Arc<Charge>>,
    user_agent: Option<HeaderValue>,
    referer: Option<HeaderValue>,
    /// Overrides [`Self::base_url`] and [`Self::link_url`], in that order.
    urls: Option<Arc<(String, String)>>,
    /// In an audited request: whom the web identity token in the request identifies, once it is verified.
    web_user: Option<Arc<OnceLock<WebUser>>>,
}

/// A tag that a request sets or, if it has no value, removes.
pub type NamedTag = (String, Option<String>);

/// The state of an authenticated caller.
#[derive(Debug)]
pub struct Authenticated {
    principal: Arc<Principal>,
    /// Whether denials are only reported, and the request is still executed.
    is_report_only: bool,
    /// Whether the request has been checked against policies.
    is_policy_evaluated: AtomicBool,
    /// The tags in the request.
    tags: OnceLock<Vec<NamedTag>>,
}

impl Authenticated {
    /// Whether the request has been checked against policies, or needs no check. It must be true before a response is
    /// sent.
    pub fn is_policy_evaluated(&self) -> bool {
        self.is_policy_evaluated.load(Ordering::Relaxed)
    }
}

impl Caller {
    /// Creates the caller from a request's head.
    pub fn from_request(
        uri: &Uri,
        headers: &HeaderMap,
        signature: Option<&Signature>,
        options: &Options,
        is_tls: bool,
        address: IpAddr,
    ) -> Self {
        let is_signed = signature.is_some();
        let account = signature.map(|s| s.account(options.default_account));
        let default_region = &options.default_region;
        let region = signature
            .filter(|s| s.region != default_region.as_str())
            .and_then(|s| s.region.parse().ok());
        // HTTP/2 carries the host in the URI.
        let authority = || {
            uri.authority()
                .and_then(|a| HeaderValue::from_bytes(a.as_str().as_bytes()).ok())
        };
        Self {
            account: account.unwrap_or(options.default_account),
            region: region.unwrap_or_else(|| default_region.clone()),
            is_signed,
            authenticated: None,
            host: headers.get(header::HOST).cloned().or_else(authority),
            is_tls,
            address: Some(address),
            local: None,
            trace: headers.get(TRACE).cloned(),
            traceparent: headers.get(TRACEPARENT).cloned(),
            span: None,
            charge: None,
            user_agent: headers.get(header::USER_AGENT).cloned(),
            referer: headers.get(header::REFERER).cloned(),
            urls: None,
            web_user: None,
        }
    }

    /// A caller for requests that the node makes itself, such as those that its configuration requires.
    pub const fn internal(account: AccountId, region: Region) -> Self {
        Self {
            account,
            region,
            is_signed: true,
            authenticated: None,
            host: None,
            is_tls: false,
            address: None,
            local: None,
            trace: None,
            traceparent: None,
            span: None,
            charge: None,
            user_agent: None,
            referer: None,
            urls: None,
            web_user: None,
        }
    }

    /// Makes this caller and its clones record the user of a web identity token.
    #[must_use]
    pub fn recording_web_user(self) -> Self {
        let web_user = Some(Arc::default());
        Self { web_user, ..self }
    }

    pub(crate) fn set_web_user(&self, user: &WebUser) {
        if let Some(recorded) = &self.web_user {
            recorded.get_or_init(|| user.clone());
        }
    }

    /// The recorded user of the request's web identity token.
    pub fn web_user(&self) -> Option<&WebUser> {
        self.web_user.as_ref()?.get()
    }

    /// Sets the client's IP address.
    pub fn from(self, address: IpAddr) -> Self {
        Self {
            address: Some(address),
            ..self
        }
    }

    /// The same caller, with the properties of an outer request that policy conditions can test.
    pub fn sent_with(self, headers: &HeaderMap, is_tls: bool) -> Self {
        Self {
            is_tls,
            user_agent: headers.get(header::USER_AGENT).cloned(),
            referer: headers.get(header::REFERER).cloned(),
            ..self
        }
    }

    /// The same caller with the URLs of an earlier request, for calls that a service makes on its behalf.
    pub fn with_urls(self, base_url: String, link_url: String) -> Self {
        Self {
            urls: Some(Arc::new((base_url, link_url))),
            ..self
        }
    }

    /// The condition keys that come from request headers.
    pub fn header_keys(&self) -> impl Iterator<Item = (&'static str, &[u8])> {
        [
            ("aws:UserAgent", &self.user_agent),
            ("aws:Referer", &self.referer),
        ]
        .into_iter()
        .filter_map(|(key, value)| Some((key, value.as_ref()?.as_bytes())))
    }

    /// Sets the local address that accepted the connection.
    pub fn at(self, local: Option<SocketAddr>) -> Self {
        Self { local, ..self }
    }

    /// Marks the caller as authenticated. With `is_report_only`, denials are only reported and not enforced.
    pub fn authenticated_as(self, principal: Arc<Principal>, is_report_only: bool) -> Self {
        Self {
            account: principal.account,
            authenticated: Some(Arc::new(Authenticated {
                // The root user needs no identity policy.
                is_policy_evaluated: AtomicBool::new(principal.is_root()),
                principal,
                is_report_only,
                tags: OnceLock::new(),
            })),
            ..self
        }
    }

    /// The same caller, for a check of what a worker will do in `region` on its behalf.
    pub fn in_region(&self, region: &Region) -> Self {
        Self {
            region: region.clone(),
            ..self.clone()
        }
    }

    /// The same caller without its principal.
    pub fn unauthenticated(self) -> Self {
        Self {
            authenticated: None,
            ..self
        }
    }

    /// The authenticated principal.
    pub fn principal(&self) -> Option<&Arc<Principal>> {
        self.authenticated
            .as_ref()
            .map(|authenticated| &authenticated.principal)
    }

    /// Whether denials are only reported, and not enforced.
    pub fn is_report_only(&self) -> bool {
        self.authenticated
            .as_ref()
            .is_some_and(|authenticated| authenticated.is_report_only)
    }

    /// Records that the request has been checked against policies, or needs no check.
    pub fn mark_policy_evaluated(&self) {
        if let Some(authenticated) = &self.authenticated {
            authenticated
                .is_policy_evaluated
                .store(true, Ordering::Relaxed);
        }
    }

    /// Stores the request's tags for the condition keys of all later policy evaluations.
    pub fn set_request_tags(&self, tags: Vec<NamedTag>) {
        if let Some(authenticated) = self.authenticated.as_ref().filter(|_| !tags.is_empty()) {
            // A request that the tagging API forwards to another service sets the same tags again.
            let _ = authenticated.tags.set(tags);
        }
    }

    /// The tags stored by [`Self::set_request_tags`].
    pub fn request_tags(&self) -> &[NamedTag] {
        let tags = self
            .authenticated
            .as_ref()
            .and_then(|authenticated| authenticated.tags.get());
        tags.map_or(&[], Vec::as_slice)
    }

    /// Whether the caller's identity policies can depend on resource tags. If not, the tags need not be looked up.
    pub fn depends_on_tags(&self) -> bool {
        self.principal()
            .is_some_and(|principal| !principal.is_unconditional())
    }

    /// The authentication state, for code that outlives the caller. `None` if authentication is off.
    pub fn proof(&self) -> Option<Arc<Authenticated>> {
        self.authenticated.clone()
    }

    /// The same caller, continuing the trace of an earlier request.
    pub fn with_trace(self, trace: &str) -> Self {
        Self {
            trace: HeaderValue::from_bytes(trace.as_bytes()).ok(),
            ..self
        }
    }

    /// The request's trace header, or empty.
    pub fn trace(&self) -> &[u8] {
        let trace = self.trace.as_ref();
        let text = trace.filter(|trace| trace.to_str().is_ok() && trace.len() <= TRACE_BYTES_MAX);
        text.map_or(&[], HeaderValue::as_bytes)
    }

    pub(crate) fn traceparent(&self) -> Option<&str> {
        self.traceparent.as_ref()?.to_str().ok()
    }

    /// Copies the request's trace header to a message, unless the message has its own.
    pub fn add_trace(&self, message: &mut StoredMessage) {
        if message.trace_header.is_empty() {
            message.trace_header = Bytes::copy_from_slice(self.trace());
        }
    }

    /// The scheme and host of this caller's queue URLs: the configured public URL, or else those of the request.
    pub fn base_url(&self, options: &Options) -> String {
        if let Some(urls) = &self.urls {
            return urls.0.clone();
        }
        if let Some(url) = &options.public_url {
            return url.clone();
        }
        let host = self.host.as_ref().and_then(|host| host.to_str().ok());
        let scheme = if self.is_tls { "https" } else { "http" };
        format!("{scheme}://{}", host.unwrap_or(DEFAULT_HOST))
    }

    /// The scheme and host of links that are sent to third parties. The `Host` header is used only if no outsider can
    /// control that host. Otherwise links use the local address that accepted the connection.
    pub fn link_url(&self, options: &Options) -> String {
        if let Some(urls) = &self.urls {
            return urls.1.clone();
        }
        let host = self.host.as_ref().and_then(|host| host.to_str().ok());
        match (self.local, host) {
            (Some(local), Some(host))
                if options.public_url.is_none() && !is_safe_for_links(host, local.ip()) =>
            {
                let scheme = if self.is_tls { "https" } else { "http" };
                let local = SocketAddr::new(local.ip().to_canonical(), local.port());
                format!("{scheme}://{local}")
            }
            _ => self.base_url(options),
        }
    }

    /// The `SenderId` of this caller's messages, and its `UserId`. For the root user, AWS uses the account ID.
    pub fn user_id(&self) -> String {
        let principal = self.principal();
        principal.map_or_else(|| self.account.to_string(), |principal| principal.user_id())
    }

    /// The caller's ARN in responses and error messages.
    pub fn arn(&self) -> String {
        let partition = self.region.partition();
        match self.principal() {
            Some(principal) => principal.arn(partition),
            None => format!("arn:{partition}:iam::{}:root", self.account),
        }
    }

    /// Whether the request arrived over TLS.
    pub const fn is_tls(&self) -> bool {
        self.is_tls
    }

    /// The client's IP address, if known. An IPv4-mapped IPv6 address is returned as IPv4.
    pub fn address(&self) -> Option<IpAddr> {
        self.address.map(|address| address.to_canonical())
    }

    /// The ARN of a resource in the caller's account and region.
    pub fn regional_arn(&self, service: &str, resource: &str) -> String {
        let (region, account) = (&self.region, self.account);
        format!(
            "arn:{}:{service}:{region}:{account}:{resource}",
            region.partition()
        )
    }

    /// The ARN of a queue in the caller's account and region.
    pub fn queue_arn(&self, name: QueueName) -> QueueArn {
        QueueArn {
            region: self.region.clone(),
            account: self.account,
            name,
        }
    }
}

#[cfg(test)]
pub(crate) mod tests {
    use super::*;

    fn caller(credential: Option<&str>, host: Option<&str>) -> Caller {
        let mut headers = HeaderMap::new();
        if let Some(credential) = credential {
            let value = format!(
                "AWS4-HMAC-SHA256 Credential={credential}/20260101/eu-west-3/sqs/aws4_request, SignedHeaders=host, Signature=00"
            );
            headers.insert(header::AUTHORIZATION, value.parse().unwrap());
        }
        if let Some(host) = host {
            headers.insert(header::HOST, host.parse().unwrap());
        }
        let address = IpAddr::from([0, 0, 0, 0, 0, 0xffff, 0x7f00, 1]);
        let uri = "/".parse().unwrap();
        let signature = levada_wire::sigv4::parse(&uri, &headers).unwrap();
        Caller::from_request(
            &uri,
            &headers,
            signature.as_ref(),
            &Options::default(),
            false,
            address,
        )
    }

    #[test]
    fn twelve_digit_access_key_selects_the_account() {
        let own = caller(Some("123456789012"), None);
        assert_eq!(
            (own.user_id().as_str(), own.region.as_str()),
            ("123456789012", "eu-west-3")
        );
        assert_eq!(caller(Some("AKIAEXAMPLE"), None).user_id(), "000000000000");
        let unsigned = caller(None, None);
        assert_eq!(
            (unsigned.account, unsigned.region.as_str()),
            (AccountId::DEFAULT, "us-east-1")
        );
    }

    #[test]
    fn ipv4_mapped_address_is_returned_as_ipv4() {
        let address = caller(None, None).address();
        assert_eq!(address, Some(IpAddr::from([127, 0, 0, 1])));
    }

    #[test]
    fn base_url_uses_host_header_unless_public_url_is_set() {
        let caller = caller(None, Some("queues:4566"));
        assert_eq!(caller.base_url(&Options::default()), "http://queues:4566");
        let by_tls = Caller {
            is_tls: true,
            ..caller.clone()
        };
        assert_eq!(by_tls.base_url(&Options::default()), "https://queues:4566");
        let public = Options {
            public_url: Some("https://q.example".into()),
            ..Options::default()
        };
        assert_eq!(caller.base_url(&public), "https://q.example");
    }
}
