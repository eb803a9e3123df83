//! Who calls, for which region, and by which host. Whether it is true is for `authentication.rs` to say.

use std::net::{IpAddr, SocketAddr};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};

use bytes::Bytes;
use http::{HeaderMap, HeaderName, HeaderValue, Uri, header};
use levada_identity::Principal;
use levada_types::{AccountId, QueueArn, QueueName, Region, SpanContext};
use levada_wire::message::StoredMessage;
use levada_wire::sigv4::Signature;

use crate::options::Options;
use crate::quotas::Charge;
use crate::web::hostnames::may_be_told;

/// What queue URLs begin with when a client says no host (HTTP/1.0).
const HOST_UNSAID: &str = "localhost:4566";

/// The trace that a request belongs to: Root, Parent and Sampled are some 90 bytes.
const TRACE: HeaderName = HeaderName::from_static("x-amzn-trace-id");
/// The same in W3C Trace Context.
const TRACEPARENT: HeaderName = HeaderName::from_static("traceparent");
/// What is longer is no trace.
const TRACE_BYTES_MAX: usize = 1_024;

/// The caller of one request.
#[derive(Clone, Debug)]
pub struct Caller {
    /// The account: that of a 12-digit access key, else the default one.
    pub account: AccountId,
    /// From the signature's scope, else the default one.
    pub region: Region,
    /// Whether the request says who it comes from; a link that somebody follows does not.
    pub is_signed: bool,
    /// Who it has proved to be. None where nobody has to.
    proved: Option<Arc<Proved>>,
    host: Option<HeaderValue>,
    is_tls: bool,
    /// Where the connection comes from; the node itself comes from nowhere.
    address: Option<IpAddr>,
    /// The address of ours that it came to.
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
}

/// A tag that a request gives, or without a value one that it takes away.
pub type NamedTag = (String, Option<String>);

/// A caller who has proved who it is.
#[derive(Debug)]
pub struct Proved {
    principal: Arc<Principal>,
    /// What it may not do is noted, and done.
    is_reported: bool,
    /// Some policy was asked.
    is_judged: AtomicBool,
    /// The tags that its request names.
    tags: OnceLock<Vec<NamedTag>>,
}

impl Proved {
    /// Whether some policy was asked, or none has a say. It must have been before an answer leaves.
    pub fn is_judged(&self) -> bool {
        self.is_judged.load(Ordering::Relaxed)
    }
}

impl Caller {
    /// The caller of a request with this head.
    pub fn of(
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
                .and_then(|a| HeaderValue::from_str(a.as_str()).ok())
        };
        Self {
            account: account.unwrap_or(options.default_account),
            region: region.unwrap_or_else(|| default_region.clone()),
            is_signed,
            proved: None,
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
        }
    }

    /// The node itself, which does as clients do where its configuration says so.
    pub const fn internal(account: AccountId, region: Region) -> Self {
        Self {
            account,
            region,
            is_signed: true,
            proved: None,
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
        }
    }

    /// The same, which comes from there.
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

    /// The same, which came to this address of ours.
    pub fn at(self, local: Option<SocketAddr>) -> Self {
        Self { local, ..self }
    }

    /// The same, who has proved to be this one. What it may not do is only reported, if that is the cluster's wish.
    pub fn proved(self, principal: Arc<Principal>, is_reported: bool) -> Self {
        Self {
            account: principal.account,
            proved: Some(Arc::new(Proved {
                // It needs no policy of its own.
                is_judged: AtomicBool::new(principal.is_root()),
                principal,
                is_reported,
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
            proved: None,
            ..self
        }
    }

    /// Who it has proved to be.
    pub fn principal(&self) -> Option<&Arc<Principal>> {
        self.proved.as_ref().map(|proved| &proved.principal)
    }

    /// Whether what it may not do is only noted.
    pub fn is_reported(&self) -> bool {
        self.proved
            .as_ref()
            .is_some_and(|proved| proved.is_reported)
    }

    /// Notes that some policy was asked, or that none has a say.
    pub fn note_judged(&self) {
        if let Some(proved) = &self.proved {
            proved.is_judged.store(true, Ordering::Relaxed);
        }
    }

    /// Notes the tags that its request names, for every policy that is asked about the request.
    pub fn note_tags(&self, tags: Vec<NamedTag>) {
        if let Some(proved) = self.proved.as_ref().filter(|_| !tags.is_empty()) {
            // What the tagging API passes on to other services names the same.
            let _ = proved.tags.set(tags);
        }
    }

    /// Those tags.
    pub fn named_tags(&self) -> &[NamedTag] {
        let tags = self.proved.as_ref().and_then(|proved| proved.tags.get());
        tags.map_or(&[], Vec::as_slice)
    }

    /// Whether its own policies can depend on the tags of what it asks for. Else they need not be looked up.
    pub fn depends_on_tags(&self) -> bool {
        self.principal()
            .is_some_and(|principal| !principal.is_unconditional())
    }

    /// What it has proved, for who outlives it. None where nobody has to.
    pub fn proof(&self) -> Option<Arc<Proved>> {
        self.proved.clone()
    }

    /// The same caller, continuing the trace of an earlier request.
    pub fn with_trace(self, trace: &str) -> Self {
        Self {
            trace: HeaderValue::from_str(trace).ok(),
            ..self
        }
    }

    /// The trace that the request belongs to; empty if it names none.
    pub fn trace(&self) -> &[u8] {
        let trace = self.trace.as_ref();
        let text = trace.filter(|trace| trace.to_str().is_ok() && trace.len() <= TRACE_BYTES_MAX);
        text.map_or(&[], HeaderValue::as_bytes)
    }

    pub(crate) fn traceparent(&self) -> Option<&str> {
        self.traceparent.as_ref()?.to_str().ok()
    }

    /// Gives a message the trace of the request that sends it, unless it names one itself.
    pub fn add_trace(&self, message: &mut StoredMessage) {
        if message.trace_header.is_empty() {
            message.trace_header = Bytes::copy_from_slice(self.trace());
        }
    }

    /// The scheme and host that this caller's queue URLs begin with: those that it came by.
    pub fn base_url(&self, options: &Options) -> String {
        if let Some(urls) = &self.urls {
            return urls.0.clone();
        }
        if let Some(url) = &options.public_url {
            return url.clone();
        }
        let host = self.host.as_ref().and_then(|host| host.to_str().ok());
        let scheme = if self.is_tls { "https" } else { "http" };
        format!("{scheme}://{}", host.unwrap_or(HOST_UNSAID))
    }

    /// The same of links that others are sent. A caller's word for the host is taken if no stranger can have that host; else they
    /// begin with the address of ours that the caller came to.
    pub fn link_url(&self, options: &Options) -> String {
        if let Some(urls) = &self.urls {
            return urls.1.clone();
        }
        let host = self.host.as_ref().and_then(|host| host.to_str().ok());
        match (self.local, host) {
            (Some(local), Some(host))
                if options.public_url.is_none() && !may_be_told(host, local.ip()) =>
            {
                let scheme = if self.is_tls { "https" } else { "http" };
                let local = SocketAddr::new(local.ip().to_canonical(), local.port());
                format!("{scheme}://{local}")
            }
            _ => self.base_url(options),
        }
    }

    /// `SenderId` of this caller's messages, and its `UserId`. AWS gives the account for its root.
    pub fn user_id(&self) -> String {
        let principal = self.principal();
        principal.map_or_else(|| self.account.to_string(), |principal| principal.user_id())
    }

    /// What it is called in answers and refusals.
    pub fn arn(&self) -> String {
        let partition = self.region.partition();
        match self.principal() {
            Some(principal) => principal.arn(partition),
            None => format!("arn:{partition}:iam::{}:root", self.account),
        }
    }

    /// Whether it came by TLS.
    pub const fn is_tls(&self) -> bool {
        self.is_tls
    }

    /// Where it calls from, as far as that is known: IPv4 as such, whatever socket it came by.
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

    /// The ARN of a queue of this caller's.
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
        Caller::of(
            &uri,
            &headers,
            signature.as_ref(),
            &Options::default(),
            false,
            address,
        )
    }

    #[test]
    fn twelve_digits_are_the_account() {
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
    fn an_ipv4_address_is_one_on_any_socket() {
        let address = caller(None, None).address();
        assert_eq!(address, Some(IpAddr::from([127, 0, 0, 1])));
    }

    #[test]
    fn urls_begin_with_the_callers_host_unless_one_is_set() {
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
