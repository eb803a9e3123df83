//! The static description of a service's API: how its requests are recognized, bounded and audited, and how it formats errors.

use http::request::Parts;
use http::{Method, Uri};

use crate::error::AwsError;
use crate::footprint::Decoded;
use crate::protocol::{Encoded, Protocol};

/// The default limit of a request body. A batch of 1 MiB in which every byte is escaped as `\u00XX` takes 6 MiB.
pub const BODY_BYTES_MAX: usize = 8 * 1024 * 1024;
/// The limit for services that accept 10 MiB of binary data, which takes 13.4 MiB in base64.
pub const LARGE_BODY_BYTES_MAX: usize = 15 * 1024 * 1024;
/// The limit for a request with a deployment package of 50 MiB in base64. Source: Lambda's `RequestEntityTooLargeException`.
pub const UPLOAD_BODY_BYTES_MAX: usize = 70_167_211;

/// Actions with these prefixes are left out of the audit log unless they are denied.
const UNAUDITED_PREFIXES: [&str; 4] = ["Check", "Describe", "Get", "List"];

/// A service's API. An action is identified by its index in [`Self::actions`].
#[derive(Debug)]
pub struct Api {
    /// The service's name in the scope of a signature.
    pub signing_name: &'static str,
    /// The names of the actions.
    pub actions: &'static [&'static str],
    /// What precedes the action in `X-Amz-Target`.
    pub target_prefix: Option<&'static str>,
    /// Whether the service accepts Smithy's `rpc-v2-cbor`.
    pub has_rpc_cbor: bool,
    /// How requests in the Query protocol are recognized.
    pub query: Option<Query>,
    /// How `rest-json` requests are recognized.
    pub rest: Option<Rest>,
    /// How S3's requests are routed.
    pub rest_xml: Option<RestXml>,
    /// The namespace of XML responses.
    pub xmlns: &'static str,
    /// The limit of a request body.
    pub body_bytes_max: usize,
    /// REST actions whose limit is [`UPLOAD_BODY_BYTES_MAX`] instead.
    pub uploads: &'static [&'static str],
    /// Actions that can determine which code a function host runs. Web pages cannot call them without authentication.
    pub deployments: &'static [&'static str],
    /// What a JSON body is decoded into.
    pub decoded: Decoded,
    /// The memory to reserve for an action's response before it runs.
    pub response_bytes: fn(usize) -> usize,
    /// Prefixes of further actions that are audited only when denied: reads, and operations on data.
    pub unaudited: &'static [&'static str],
    /// Actions that are audited although their names suggest a read.
    pub audited: &'static [&'static str],
    /// Actions whose signature is not verified, because the request contains a token that proves its sender.
    pub unsigned: &'static [&'static str],
    /// Actions that are accepted as an unsigned GET, because users receive them as links.
    pub links: &'static [&'static str],
    /// Whether responses have `x-amz-crc32`.
    pub has_crc32: bool,
    /// The error for an action that the service lacks, if not the protocol's own.
    pub unknown_action: Option<fn(&str) -> AwsError>,
    /// How errors are formatted.
    pub errors: ErrorFormat,
}

/// How a service is recognized in the Query protocol.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Query {
    /// By the action's name alone.
    ByAction,
    /// By this `Version`; without one by the signature's scope, and without either by the action's name.
    ByVersion(&'static str),
}

/// Parameters of an audit record, by name.
pub type AuditParameters = Vec<(&'static str, String)>;

/// The routes of a `rest-json` service.
#[derive(Debug)]
pub struct Rest {
    /// Whether a path belongs to the service, whatever the request is signed for.
    pub owns_path: fn(&str) -> bool,
    /// The action of a request.
    pub action: fn(&Method, &Uri) -> Option<usize>,
    /// Actions whose body is passed on without being decoded.
    pub opaque: &'static [&'static str],
    /// Whether a request's body is read while its response is sent.
    pub is_streaming: fn(&Method, &str) -> bool,
    /// Streaming actions whose signature may use a placeholder for the hash of the body.
    pub unsigned_payload: &'static [&'static str],
    /// The resource names in a request's URL.
    pub audit_parameters: fn(&Method, &Uri) -> AuditParameters,
    /// Encodes an error.
    pub encode_error: fn(&AwsError) -> Encoded,
}

impl Rest {
    /// The routes of a service without streaming, whose paths end in a resource's name or ARN.
    pub const fn new(
        owns_path: fn(&str) -> bool,
        action: fn(&Method, &Uri) -> Option<usize>,
    ) -> Self {
        Self {
            owns_path,
            action,
            opaque: &[],
            is_streaming: |_, _| false,
            unsigned_payload: &[],
            audit_parameters: |_, uri| {
                let name = uri
                    .path()
                    .trim_start_matches("/v1")
                    .split('/')
                    .nth(2)
                    .unwrap_or_default();
                vec![(
                    "name",
                    percent_encoding::percent_decode_str(name)
                        .decode_utf8_lossy()
                        .into_owned(),
                )]
            },
            encode_error: |error| {
                // Scheduler's model capitalizes the member, and that of Pipes does not.
                let body = serde_json::json!({"Message": error.message, "message": error.message});
                let mut encoded = Encoded::ok(Protocol::RestJson, body.to_string().into_bytes());
                encoded.status = error.status;
                encoded
                    .headers
                    .push(("x-amzn-errortype", error.bare_type().to_owned()));
                encoded
            },
        }
    }
}

/// The routes of S3, whose actions also depend on the host name and on headers.
#[derive(Debug)]
pub struct RestXml {
    /// The action of a request, or an error that names the unsupported feature.
    pub action: fn(&Parts) -> Result<usize, AwsError>,
    /// The bucket and key of a request.
    pub audit_parameters: fn(&Parts) -> AuditParameters,
}

/// The differences between services' errors in the JSON, CBOR and Query protocols.
#[derive(Debug)]
pub struct ErrorFormat {
    /// The value of `__type`.
    pub json_type: fn(&AwsError) -> &'static str,
    /// Whether JSON errors have `x-amzn-query-error`, as those of services that migrated from Query do.
    pub has_query_header: bool,
    /// Whether XML errors have an empty `Detail` element.
    pub has_detail: bool,
    /// The HTTP status that replaces 403.
    pub forbidden_status: u16,
}

impl ErrorFormat {
    /// The format of most services.
    pub const DEFAULT: Self = Self {
        json_type: |error| error.json_type,
        has_query_header: false,
        has_detail: true,
        forbidden_status: 403,
    };
}

impl Api {
    /// An API with default settings and no protocol.
    pub const fn new(signing_name: &'static str, actions: &'static [&'static str]) -> Self {
        Self {
            signing_name,
            actions,
            target_prefix: None,
            has_rpc_cbor: false,
            query: None,
            rest: None,
            rest_xml: None,
            xmlns: "",
            body_bytes_max: BODY_BYTES_MAX,
            uploads: &[],
            deployments: &[],
            decoded: Decoded::JsonTree,
            response_bytes: |_| 0,
            unaudited: &[],
            audited: &[],
            unsigned: &[],
            links: &[],
            has_crc32: false,
            unknown_action: None,
            errors: ErrorFormat::DEFAULT,
        }
    }

    /// Whether a prefix of `X-Amz-Target` names this API. Some SDKs omit the namespace.
    pub fn is_target(&self, prefix: &str) -> bool {
        self.target_prefix.is_some_and(|target_prefix| {
            target_prefix == prefix || target_prefix.rsplit('.').next() == Some(prefix)
        })
    }

    /// The limit of an action's request body.
    pub fn body_limit(&self, action: &str) -> usize {
        if self.uploads.contains(&action) {
            UPLOAD_BODY_BYTES_MAX
        } else {
            self.body_bytes_max
        }
    }

    /// The index of the action with this name.
    pub fn action(&self, name: &str) -> Option<usize> {
        self.actions.iter().position(|action| *action == name)
    }

    /// Whether the audit log records every call of an action.
    pub fn is_audited(&self, action: &str) -> bool {
        let mut prefixes = self.unaudited.iter().chain(&UNAUDITED_PREFIXES);
        self.audited.contains(&action)
            || !(action.is_empty() || prefixes.any(|prefix| action.starts_with(prefix)))
    }
}

/// APIs are statics, and are compared by address.
impl PartialEq for Api {
    fn eq(&self, other: &Self) -> bool {
        std::ptr::eq(self, other)
    }
}
