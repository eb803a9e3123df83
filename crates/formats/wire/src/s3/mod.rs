//! The parts of S3's protocol that the gateway needs: recognizing requests, addressing buckets and encoding errors.

mod sigv2;

use std::collections::BTreeMap;

use http::request::Parts;
use http::{HeaderName, header};

use crate::error::AwsError;
use crate::protocol::xml::XmlWriter;
use crate::protocol::{Encoded, Protocol};
use crate::sigv4;

pub use sigv2::PresignedV2;

/// The content type of S3's documents.
pub const XML: &str = "application/xml";
/// The header with the signed hash of the body, or with a placeholder for it.
pub const CONTENT_SHA256: &str = "x-amz-content-sha256";
/// With the value `s3`, routes an unsigned request to S3.
pub static SERVICE_HEADER: HeaderName = HeaderName::from_static("x-levada-service");

/// Domains whose subdomains all resolve to the local machine.
const LOCAL_DOMAINS: [&str; 2] = ["localhost", "localhost.localstack.cloud"];

/// A request extension with the bucket that the host name specifies. The path is then only the key.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct HostedBucket(pub String);

impl HostedBucket {
    /// Finds the bucket in a lowercase host name without a port. `public_host` is the node's configured name.
    pub fn from_host(host: &str, public_host: Option<&str>) -> Option<Self> {
        if Some(host) == public_host {
            return None;
        }
        let subdomain = |domain: &str| host.strip_suffix(domain)?.strip_suffix('.');
        let bucket = match host.rsplit_once(".s3.") {
            Some((bucket, _)) => bucket,
            None if host.starts_with("s3.") => return None,
            None => public_host
                .into_iter()
                .chain(LOCAL_DOMAINS)
                .find_map(subdomain)?,
        };
        Some(Self(bucket.to_owned()))
    }
}

/// Whether a request is signed for S3, or has [`SERVICE_HEADER`].
pub fn is_request(head: &Parts) -> bool {
    if let Some(value) = head.headers.get(header::AUTHORIZATION) {
        let value = value.as_bytes();
        return value.starts_with(b"AWS ")
            || memchr::memchr_iter(b'/', value)
                .any(|at| value[at..].starts_with(b"/s3/aws4_request"));
    }
    let signature = sigv4::parse(&head.uri, &head.headers).ok().flatten();
    signature.is_some_and(|signature| signature.service == "s3")
        || PresignedV2::parse(head).is_some()
        || head
            .headers
            .get(&SERVICE_HEADER)
            .is_some_and(|value| value == "s3")
}

/// A request's query parameters. The last of several values applies.
pub fn query(head: &Parts) -> BTreeMap<String, String> {
    form_urlencoded::parse(head.uri.query().unwrap_or_default().as_bytes())
        .into_owned()
        .collect()
}

/// A request's headers by lowercase name, including those that a presigner moved into the query.
pub fn headers(head: &Parts) -> BTreeMap<String, String> {
    let mut headers: BTreeMap<_, _> = query(head)
        .into_iter()
        .map(|(name, value)| (name.to_ascii_lowercase(), value))
        .filter(|(name, _)| {
            name.starts_with("x-amz-") || name == "content-type" || name == "content-md5"
        })
        .collect();
    for name in head.headers.keys() {
        let values = head.headers.get_all(name).iter();
        let values: Vec<_> = values
            .map(|value| crate::protocol::header::text(value.as_bytes()))
            .collect();
        headers.insert(name.to_string(), values.join(","));
    }
    headers
}

/// Encodes an error with additional elements. Errors that all services share get S3's codes.
pub fn encode_error(error: &AwsError, details: &[(String, String)], request_id: &str) -> Encoded {
    let (code, status) = match error.query_code {
        "IncompleteSignature" => ("AuthorizationHeaderMalformed", 400),
        "InvalidClientTokenId" => ("InvalidAccessKeyId", 403),
        "MissingAuthenticationToken" => ("AccessDenied", 403),
        "ExpiredToken" => ("ExpiredToken", 400),
        "InternalFailure" => ("InternalError", 500),
        "Throttling" => ("SlowDown", 503),
        code => (code, error.status),
    };
    let mut body = Vec::new();
    XmlWriter::new(&mut body).document("Error", "", |xml| {
        xml.text_element("Code", code);
        xml.text_element("Message", &error.message);
        for (name, value) in details {
            xml.text_element(name, value);
        }
        xml.text_element("RequestId", request_id);
    });
    Encoded {
        status,
        content_type: XML,
        ..Encoded::ok(Protocol::Query, body)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_subdomains_of_known_endpoints_are_buckets() {
        for (host, bucket) in [
            ("photos.localhost", Some("photos")),
            ("a.b.mq.example.com", Some("a.b")),
            ("photos.s3.eu-west-1.amazonaws.com", Some("photos")),
            ("photos.s3.localhost.localstack.cloud", Some("photos")),
            ("s3.localhost.localstack.cloud", None),
            ("mq.example.com", None),
            ("levada.prod.svc", None),
            ("localhost", None),
            ("127.0.0.1", None),
        ] {
            let found = HostedBucket::from_host(host, Some("mq.example.com"));
            assert_eq!(found.map(|found| found.0).as_deref(), bucket, "{host}");
        }
    }
}
