//! Protects against cross-site requests and DNS rebinding, and implements CORS.
//!
//! Any web page can make a browser send requests to any address, including the loopback: a form or an image is enough
//! to send a message or purge a queue. With DNS rebinding, the page can also read the response. So a browser's request
//! is served only if it comes from a trusted page:
//!
//! - its `Origin` is configured, is on this machine, or equals the requested host;
//! - or it has `Sec-Fetch-Site: same-origin`, or `none` for an address that a person typed;
//! - and in either case, the requested host is not a name that a third party could own. Without TLS, browsers send no
//!   `Sec-Fetch-Site` to such a name, and its owner's page has the same `Origin` as the node.
//!
//! A page cannot stop its browser from sending `Origin` with a POST or `Accept-Language` with a GET, although it can
//! choose the language, and it cannot set headers that start with `Sec-`. Other clients send none of these, except
//! Node.js, which sends `Accept-Language: *` and `Sec-Fetch-Mode` without `Sec-Fetch-Site`. Such clients may use any
//! host name.

use std::str::FromStr;

use http::request::Parts;
use http::{HeaderMap, HeaderName, HeaderValue, Method, StatusCode, header};
use levada_wire::protocol::form::Form;
use url::Url;

use levada_host::web::hostnames::{host_of, is_local, is_loopback, url_host};
use levada_host::web::response::{self, HttpResponse};

const FETCH_SITE: HeaderName = HeaderName::from_static("sec-fetch-site");
const FETCH_MODE: HeaderName = HeaderName::from_static("sec-fetch-mode");
const FORWARDED_PROTO: HeaderName = HeaderName::from_static("x-forwarded-proto");
const REQUEST_PRIVATE_NETWORK: HeaderName =
    HeaderName::from_static("access-control-request-private-network");
const ALLOW_PRIVATE_NETWORK: HeaderName =
    HeaderName::from_static("access-control-allow-private-network");

/// The response headers that SDKs read, beyond those that browsers expose by default.
const EXPOSED_HEADERS: &str = "content-range, date, etag, smithy-protocol, x-amz-crc32, x-amz-request-id, x-amzn-query-error, x-amzn-requestid, x-amzn-trace-id";

/// An allowed CORS origin: `https://app.example.com`, or `*` for all.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Origin(String);

/// The error for a string that is not a valid origin.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "invalid origin: expected a scheme, a host and an optional port, such as https://app.example.com"
)]
pub struct InvalidOrigin;

impl FromStr for Origin {
    type Err = InvalidOrigin;

    /// Normalizes as browsers do: lower case, no trailing slash and no default port.
    fn from_str(text: &str) -> Result<Self, InvalidOrigin> {
        let text = text.trim().to_ascii_lowercase();
        if text == "*" {
            return Ok(Self(text));
        }
        let url = Url::parse(&text).map_err(|_| InvalidOrigin)?;
        let origin = format!("{}://{}", url.scheme(), url.authority());
        let is_bare = url.as_str().strip_suffix('/').unwrap_or(url.as_str()) == origin;
        let is_valid = url.has_host() && is_bare && !origin.contains(['@', ',', '*']);
        is_valid.then_some(Self(origin)).ok_or(InvalidOrigin)
    }
}

/// The origins and host names that browsers may use.
#[derive(Debug)]
pub(crate) struct Browsers {
    origins: Vec<Origin>,
    /// The host names that the configuration marks as trusted.
    hosts: Vec<String>,
}

impl Browsers {
    /// Trusts the given origins, and the host of `public_url`.
    pub(crate) fn new(origins: &[Origin], public_url: Option<&str>) -> Self {
        let known = origins.iter().map(|origin| &*origin.0).chain(public_url);
        Self {
            origins: origins.to_vec(),
            hosts: known.filter_map(url_host).collect(),
        }
    }

    /// Whether a host name is local or configured, so that a third party cannot point it at this node.
    pub(crate) fn is_trusted_host(&self, host: &str) -> bool {
        is_local(host) || self.hosts.iter().any(|known| known == host)
    }

    /// The request's origin, if it is one of the configured origins.
    pub(crate) fn configured_origin(&self, headers: &HeaderMap) -> Option<HeaderValue> {
        if self.origins.is_empty() {
            return None;
        }
        let origin = headers.get(header::ORIGIN)?;
        let is_it = |named: &Origin| named.0 == "*" || named.0.as_bytes() == origin.as_bytes();
        self.origins.iter().any(is_it).then(|| origin.clone())
    }

    /// The reason to reject a request that may come from an untrusted page. `None` if it is allowed, as for non-browser
    /// clients.
    pub(crate) fn rejection_reason(&self, head: &Parts, is_tls: bool) -> Option<String> {
        let headers = &head.headers;
        if !is_browser(head) || self.configured_origin(headers).is_some() {
            return None;
        }
        self.check_origin(head, is_tls)
    }

    #[cold]
    fn check_origin(&self, head: &Parts, is_tls: bool) -> Option<String> {
        let text = |name: HeaderName| {
            let value = head.headers.get(name);
            value.map(|value| value.to_str().unwrap_or("").to_ascii_lowercase())
        };
        let (origin, site) = (text(header::ORIGIN), text(FETCH_SITE));
        let site = site.as_deref().unwrap_or("");
        let authority = head.uri.authority().map(|authority| authority.to_string());
        let address = text(header::HOST).or(authority).unwrap_or_default();
        let host = host_of(&address);
        // Over TLS, the certificate has proved who owns the host name, here or at a reverse proxy.
        let was_tls =
            is_tls || (!site.is_empty() && text(FORWARDED_PROTO).as_deref() == Some("https"));
        if !was_tls && !self.is_trusted_host(&host) {
            return (!is_link(head)).then(|| {
                format!(
                    "Browser requests for the host {host:?} are blocked to prevent DNS rebinding. If this host name is yours, set public_url, or add the page's origin to http.cors_origins."
                )
            });
        }
        if matches!(site, "same-origin" | "none") || (site == "same-site" && is_loopback(&host)) {
            return None;
        }
        if let Some(origin) = origin {
            let is_ours = has_authority(&origin, &address)
                || url_host(&origin).is_some_and(|page| is_loopback(&page));
            return (!is_ours).then(|| {
                format!(
                    "Cross-origin requests from {origin} are not allowed. To allow them, add the origin to http.cors_origins."
                )
            });
        }
        // A followed link or an embedded image. Neither can have a signature in its headers.
        let action = action(head);
        let is_visit = action.is_none() && text(FETCH_MODE).is_none_or(|mode| mode == "navigate");
        let reads = |action: &str| action.starts_with("List") || action.starts_with("Get");
        let is_harmless = site.is_empty()
            && (head.headers.contains_key(header::AUTHORIZATION)
                || action.as_deref().is_some_and(reads));
        (!is_visit && !is_harmless && !is_link(head)).then(|| {
            "Cross-site browser requests are not allowed. To allow them, add the page's origin to http.cors_origins.".to_owned()
        })
    }

    /// The response to a CORS preflight request.
    pub(crate) fn preflight(&self, head: &Parts) -> Option<HttpResponse> {
        if head.method != Method::OPTIONS {
            return None;
        }
        let origin = head.headers.get(header::ORIGIN)?;
        if self.configured_origin(&head.headers).is_none() {
            let origin = String::from_utf8_lossy(origin.as_bytes());
            let why = format!(
                "cross-origin requests from {origin} are not allowed; to allow them, add the origin to http.cors_origins\n"
            );
            return Some(response::page(StatusCode::FORBIDDEN, response::TEXT, why));
        }
        let mut response = response::page(StatusCode::NO_CONTENT, response::TEXT, "");
        let headers = response.headers_mut();
        headers.remove(header::CONTENT_TYPE);
        for (name, value) in [
            (
                header::ACCESS_CONTROL_ALLOW_METHODS,
                "GET, HEAD, POST, PUT, DELETE",
            ),
            (header::ACCESS_CONTROL_MAX_AGE, "7200"),
        ] {
            headers.insert(name, HeaderValue::from_static(value));
        }
        // Allow all requested headers, because SDKs add new ones with each version.
        if let Some(requested) = head.headers.get(header::ACCESS_CONTROL_REQUEST_HEADERS) {
            headers.insert(header::ACCESS_CONTROL_ALLOW_HEADERS, requested.clone());
        }
        if head.headers.contains_key(REQUEST_PRIVATE_NETWORK) {
            headers.insert(ALLOW_PRIVATE_NETWORK, HeaderValue::from_static("true"));
        }
        Some(response)
    }
}

/// Whether a request has headers that only browsers send.
pub(crate) fn is_browser(head: &Parts) -> bool {
    let headers = &head.headers;
    headers.contains_key(header::ORIGIN)
        || headers.contains_key(FETCH_SITE)
        || (head.method != Method::POST
            && headers.contains_key(header::ACCEPT_LANGUAGE)
            && !headers.contains_key(FETCH_MODE))
}

/// Whether a form was submitted by one of this node's pages, according to `Sec-Fetch-Site` and `Origin`.
pub(crate) fn is_own_page(head: &Parts, public_url: Option<&str>) -> bool {
    let text = |name: HeaderName| head.headers.get(name)?.to_str().ok();
    if let Some(site) = text(FETCH_SITE) {
        return site == "same-origin";
    }
    let authority = head.uri.authority().map(|authority| authority.as_str());
    let public = public_url.and_then(|url| Url::parse(url).ok());
    let own = [
        text(header::HOST).or(authority),
        public.as_ref().map(Url::authority),
    ];
    text(header::ORIGIN)
        .is_some_and(|page| own.iter().flatten().any(|own| has_authority(page, own)))
}

/// Whether an origin has this host and port.
fn has_authority(origin: &str, address: &str) -> bool {
    Url::parse(origin)
        .is_ok_and(|url| url.has_host() && url.authority().eq_ignore_ascii_case(address))
}

/// Whether a reverse proxy reports that its client used TLS.
pub(crate) fn is_forwarded_https(head: &Parts) -> bool {
    let scheme = head.headers.get(FORWARDED_PROTO);
    scheme.is_some_and(|scheme| scheme.as_bytes().eq_ignore_ascii_case(b"https"))
}

/// Adds the CORS headers that let a page of `origin` read the response.
pub(crate) fn add_cors_headers(response: &mut HttpResponse, origin: HeaderValue) {
    let headers = response.headers_mut();
    headers.insert(header::ACCESS_CONTROL_ALLOW_ORIGIN, origin);
    headers.insert(
        header::ACCESS_CONTROL_EXPOSE_HEADERS,
        HeaderValue::from_static(EXPOSED_HEADERS),
    );
    headers.insert(header::VARY, HeaderValue::from_static("origin"));
}

/// The `Action` parameter of the URL.
fn action(head: &Parts) -> Option<String> {
    let form = Form::parse(head.uri.query()?.as_bytes(), b"").ok()?;
    form.opt_text("Action")
}

/// Whether the request is one of the unguessable links that SNS sends to subscribers, for example by email.
fn is_link(head: &Parts) -> bool {
    let links = ["ConfirmSubscription", "Unsubscribe"];
    head.method == Method::GET && action(head).is_some_and(|action| links.contains(&&*action))
}

#[cfg(test)]
mod tests {
    use std::net::IpAddr;

    use http::Request;

    use levada_host::web::hostnames::is_safe_for_links;

    use super::*;

    /// Whether a request with this method, URL and headers is allowed.
    fn is_allowed(method: &str, address: &str, headers: &[(&str, &str)]) -> bool {
        let own: Vec<Origin> = vec!["https://App.example.com:443/".parse().unwrap()];
        let browsers = Browsers::new(&own, Some("https://queues.example.com"));
        let (scheme, rest) = address.split_once("://").unwrap();
        let (host, target) = rest.split_at(rest.find('/').unwrap());
        let mut request = Request::builder()
            .method(method)
            .uri(target)
            .header("host", host);
        for (name, value) in headers {
            request = request.header(*name, *value);
        }
        let (head, ()) = request.body(()).unwrap().into_parts();
        browsers
            .rejection_reason(&head, scheme == "https")
            .is_none()
    }

    const CROSS: (&str, &str) = ("sec-fetch-site", "cross-site");
    const SAME: (&str, &str) = ("sec-fetch-site", "same-origin");
    const PERSON: (&str, &str) = ("accept-language", "de,en;q=0.7");

    #[test]
    fn non_browser_clients_may_use_any_host_name() {
        for host in [
            "levada:4566",
            "127.0.0.1:4566",
            "levada.prod.svc.cluster.local",
            "sqs.us-east-1.localhost.localstack.cloud:4566",
            "b1946ac9.tunnel.example",
            "queues.corp.example:4566",
        ] {
            for scheme in ["http", "https"] {
                let address = format!("{scheme}://{host}/?Action=SendMessage");
                assert!(is_allowed("POST", &address, &[]), "{address}");
                // The headers that the Swift and Node.js clients send.
                assert!(is_allowed("POST", &address, &[PERSON]), "{address}");
                let node = [("accept-language", "*"), ("sec-fetch-mode", "cors")];
                assert!(is_allowed("GET", &address, &node), "{address}");
            }
        }
    }

    #[test]
    fn cross_site_requests_are_rejected() {
        let page = ("origin", "https://evil.example");
        for host in ["127.0.0.1:4566", "localhost:4566", "levada:4566"] {
            let address = format!("http://{host}/");
            assert!(!is_allowed("POST", &address, &[page]));
            assert!(!is_allowed("POST", &address, &[page, CROSS]));
            assert!(!is_allowed("POST", &address, &[("origin", "null"), CROSS]));
            let picture = format!("http://{host}/?Action=PurgeQueue&QueueUrl=q");
            assert!(!is_allowed("GET", &picture, &[PERSON, CROSS]));
            assert!(!is_allowed("GET", &picture, &[PERSON]));
            assert!(!is_allowed("GET", &picture, &[("accept-language", "*")]));
            let signed = ("authorization", "AWS4-HMAC-SHA256");
            assert!(
                is_allowed("GET", &picture, &[PERSON, signed]),
                "a non-browser client"
            );
            let status = format!("http://{host}/_levada/status");
            let fetch = ("sec-fetch-mode", "cors");
            assert!(!is_allowed("GET", &status, &[PERSON, CROSS, fetch]));
        }
    }

    #[test]
    fn dns_rebinding_requests_are_rejected() {
        let own = ("origin", "http://evil.example:4566");
        let address = "http://evil.example:4566/";
        assert!(!is_allowed("POST", address, &[own, PERSON]));
        assert!(!is_allowed("POST", address, &[own, SAME]));
        assert!(!is_allowed(
            "GET",
            "http://evil.example:4566/_levada/status",
            &[PERSON]
        ));
        let query = "http://evil.example:4566/?Action=ListQueues";
        assert!(!is_allowed("GET", query, &[PERSON]));
        assert!(!is_allowed("GET", query, &[SAME]));
        let disguised = [
            ("accept-language", "*"),
            ("user-agent", "node"),
            ("x-forwarded-proto", "https"),
            ("authorization", "AWS4-HMAC-SHA256"),
        ];
        assert!(!is_allowed("GET", query, &disguised));
    }

    #[test]
    fn direct_navigation_and_trusted_pages_are_allowed() {
        let none = ("sec-fetch-site", "none");
        let list = "http://localhost:4566/?Action=ListQueues";
        assert!(is_allowed("GET", list, &[PERSON, none]));
        assert!(is_allowed(
            "GET",
            "http://levada:4566/?Action=ListQueues",
            &[PERSON]
        ));
        assert!(is_allowed("GET", "http://10.0.0.1:4566/metrics", &[PERSON]));
        let visit = ("sec-fetch-mode", "navigate");
        assert!(is_allowed(
            "GET",
            "http://localhost:4566/metrics",
            &[PERSON, CROSS, visit]
        ));
        // Pages behind the same proxy, of a development server, and of this machine.
        let app = ("origin", "https://shop.example");
        let proxied = ("x-forwarded-proto", "https");
        assert!(is_allowed(
            "POST",
            "http://shop.example/",
            &[app, SAME, proxied]
        ));
        assert!(is_allowed("POST", "https://shop.example/", &[app]));
        let development = ("origin", "http://localhost:5173");
        assert!(is_allowed(
            "POST",
            "http://levada:4566/",
            &[development, SAME]
        ));
        assert!(is_allowed("POST", "http://127.0.0.1:4566/", &[development]));
        // Links in emails, and configured origins.
        let link = "http://queues.corp.example/?Action=ConfirmSubscription&Token=t";
        assert!(is_allowed("GET", link, &[PERSON]));
        assert!(is_allowed("GET", link, &[PERSON, CROSS]));
        assert!(is_allowed(
            "POST",
            "http://localhost:4566/",
            &[("origin", "https://app.example.com"), CROSS]
        ));
        assert!(is_allowed(
            "GET",
            "http://queues.example.com/metrics",
            &[PERSON]
        ));
    }

    #[test]
    fn forms_are_accepted_only_from_the_same_origin() {
        let is_taken = |headers: &[(&str, &str)]| {
            let mut request = Request::builder()
                .uri("/console")
                .header("host", "levada:4566");
            for (name, value) in headers {
                request = request.header(*name, *value);
            }
            let (head, ()) = request.body(()).unwrap().into_parts();
            is_own_page(&head, Some("https://queues.example.com"))
        };
        let own = ("origin", "http://levada:4566");
        assert!(is_taken(&[own, SAME]) && is_taken(&[own]));
        assert!(is_taken(&[("origin", "https://queues.example.com")]));
        for foreign in ["https://evil.example", "http://localhost:3000", "null"] {
            assert!(!is_taken(&[("origin", foreign)]), "{foreign}");
        }
        assert!(!is_taken(&[]) && !is_taken(&[own, CROSS]));
        assert!(!is_taken(&[own, ("sec-fetch-site", "same-site")]));
    }

    #[test]
    fn links_use_the_request_host_only_if_it_is_trusted() {
        let local = IpAddr::from([203, 0, 113, 7]);
        for ours in [
            "localhost:4566",
            "127.0.0.1:32768",
            "[::1]:4566",
            "levada:4566",
            "levada.prod.svc.cluster.local",
            "192.168.1.5:4566",
            "203.0.113.7:4566",
        ] {
            assert!(is_safe_for_links(ours, local), "{ours}");
        }
        for strangers in [
            "",
            "evil.example",
            "evil.example:4566",
            "203.0.113.8:4566",
            "[2001:db8::1]:4566",
            "localhost:80@evil.example",
            "localhost/evil.example",
        ] {
            assert!(!is_safe_for_links(strangers, local), "{strangers}");
        }
    }

    #[test]
    fn origin_is_normalized_when_parsed() {
        for (text, expected) in [
            ("HTTP://Localhost:80/", "http://localhost"),
            ("https://a.example:8443", "https://a.example:8443"),
            ("chrome-extension://abc", "chrome-extension://abc"),
            (" * ", "*"),
        ] {
            assert_eq!(text.parse::<Origin>().unwrap().0, expected);
        }
        for text in ["", "localhost:3000", "https://a/b", "https://*.a", "null"] {
            assert!(text.parse::<Origin>().is_err(), "{text}");
        }
    }
}
