//! Converts an HTTP request into an event in AWS's payload format 2.0.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::net::IpAddr;

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use bytes::Bytes;
use http::header::{COOKIE, HOST, HeaderName, USER_AGENT};
use http::request::Parts;
use levada_host::Caller;
use serde::Serialize;

use crate::format::to_json;
use crate::function_urls::response::CONSOLE_COOKIE;

const DEFAULT_ROUTE: &str = "$default";

/// An authorized request to a function URL.
pub(super) struct UrlRequest<'a> {
    pub(super) id: &'a str,
    pub(super) function: &'a str,
    pub(super) head: &'a Parts,
    pub(super) path: &'a str,
    pub(super) body: &'a [u8],
    pub(super) address: IpAddr,
    /// The caller and its access key, if the request is signed.
    pub(super) signer: Option<(Caller, String)>,
    pub(super) now_ms: u64,
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct Event<'a> {
    version: &'a str,
    route_key: &'a str,
    raw_path: &'a str,
    raw_query_string: &'a str,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    cookies: Vec<String>,
    headers: &'a BTreeMap<String, String>,
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    query_string_parameters: BTreeMap<String, String>,
    request_context: RequestContext<'a>,
    #[serde(skip_serializing_if = "str::is_empty")]
    body: Cow<'a, str>,
    is_base64_encoded: bool,
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct RequestContext<'a> {
    account_id: &'a str,
    api_id: &'a str,
    #[serde(skip_serializing_if = "Option::is_none")]
    authorizer: Option<&'a Authorizer>,
    domain_name: &'a str,
    domain_prefix: &'a str,
    http: Http<'a>,
    request_id: &'a str,
    route_key: &'a str,
    stage: &'a str,
    time: String,
    time_epoch: u64,
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct Http<'a> {
    method: &'a str,
    path: &'a str,
    protocol: String,
    source_ip: IpAddr,
    user_agent: &'a str,
}

#[derive(Serialize)]
struct Authorizer {
    iam: IamIdentity,
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct IamIdentity {
    access_key: String,
    account_id: String,
    caller_id: String,
    cognito_identity: (),
    principal_org_id: (),
    user_arn: String,
    user_id: String,
}

impl UrlRequest<'_> {
    pub(super) fn into_event(self) -> Bytes {
        let source_ip = self.address.to_canonical();
        let (mut cookies, mut headers) = (Vec::new(), BTreeMap::new());
        for (name, value) in &self.head.headers {
            let value = String::from_utf8_lossy(value.as_bytes());
            if name == COOKIE {
                cookies.extend(value.split("; ").map(str::to_owned));
            } else {
                append(&mut headers, name.as_str(), &value);
            }
        }
        cookies.retain(|cookie| !cookie.contains(CONSOLE_COOKIE));
        headers
            .entry("x-forwarded-for".to_owned())
            .or_insert_with(|| source_ip.to_string());
        let header = |name: HeaderName| headers.get(name.as_str()).map_or("", String::as_str);
        let query = self.head.uri.query().unwrap_or_default();
        let mut parameters = BTreeMap::new();
        for (name, value) in form_urlencoded::parse(query.as_bytes()) {
            append(&mut parameters, &name, &value);
        }
        let authorizer = self.signer.map(|(caller, access_key)| Authorizer {
            iam: IamIdentity {
                access_key,
                account_id: caller.account.to_string(),
                caller_id: caller.user_id(),
                cognito_identity: (),
                principal_org_id: (),
                user_arn: caller.arn(),
                user_id: caller.user_id(),
            },
        });
        let time = levada_types::calendar::utc(self.now_ms.cast_signed());
        let text = std::str::from_utf8(self.body).ok();
        let event = Event {
            version: "2.0",
            route_key: DEFAULT_ROUTE,
            raw_path: self.path,
            raw_query_string: query,
            cookies,
            headers: &headers,
            query_string_parameters: parameters,
            request_context: RequestContext {
                account_id: authorizer
                    .as_ref()
                    .map_or("anonymous", |signer| &signer.iam.account_id),
                api_id: self.function,
                authorizer: authorizer.as_ref(),
                domain_name: header(HOST),
                domain_prefix: header(HOST).split('.').next().unwrap_or_default(),
                http: Http {
                    method: self.head.method.as_str(),
                    path: self.path,
                    protocol: format!("{:?}", self.head.version),
                    source_ip,
                    user_agent: header(USER_AGENT),
                },
                request_id: self.id,
                route_key: DEFAULT_ROUTE,
                stage: DEFAULT_ROUTE,
                time: time.strftime("%d/%b/%Y:%T +0000").to_string(),
                time_epoch: self.now_ms,
            },
            body: text.map_or_else(|| BASE64_STANDARD.encode(self.body).into(), Cow::from),
            is_base64_encoded: text.is_none(),
        };
        to_json(&event).into()
    }
}

/// Joins repeated headers or parameters with commas, as AWS does.
fn append(values: &mut BTreeMap<String, String>, name: &str, value: &str) {
    let joined = values.entry(name.to_owned()).or_default();
    if !joined.is_empty() {
        joined.push(',');
    }
    joined.push_str(value);
}
