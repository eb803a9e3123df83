//! Determines the service, protocol and action of a request.
//!
//! All services share one URL. The path, `X-Amz-Target`, `Action` and the signature's scope distinguish them. A request
//! that matches no service gets its error in SQS's format.

use bytes::Bytes;
use http::request::Parts;
use http::{HeaderMap, HeaderName, Method, header};

use crate::api::{Api, BODY_BYTES_MAX, Query};
use crate::error::AwsError;
use crate::footprint::Decoded;
use crate::protocol::form::Form;
use crate::protocol::{self, Encoded, Protocol, encode_error, gzip};
use crate::{s3, sigv4};

/// Services that Levada lacks and whose REST clients expect XML errors.
const REST_XML_SERVICES: [&str; 3] = ["cloudfront", "route53", "s3control"];

/// `serverless remove` calls this action, and crashes on any error but a missing repository.
const ECR_LOOKUP: (&str, &str) = (
    "AmazonEC2ContainerRegistry_V20150921",
    "DescribeRepositories",
);

/// A routed request, ready for its service to decode.
#[derive(Debug)]
pub struct ApiRequest<'a> {
    /// An index into the API's actions.
    pub action: usize,
    /// The protocol of the request and its response.
    pub protocol: Protocol,
    /// Method, URL and headers.
    pub head: &'a Parts,
    /// The decompressed body.
    pub body: Bytes,
    /// The parameters of the Query protocol; empty in any other.
    pub form: Form,
}

/// Where a request goes. In the Query protocol this is a guess until [`Self::read`] has seen the body.
#[derive(Clone, Copy, Debug)]
pub struct ApiRoute {
    /// The service.
    pub api: &'static Api,
    /// The protocol. It is always known, so that a client can parse any error.
    pub protocol: Protocol,
    /// An index into the API's actions.
    pub action: Option<usize>,
}

impl ApiRoute {
    /// Routes a request by its head.
    pub fn from_head(apis: &[&'static Api], head: &Parts) -> Self {
        if s3::is_request(head)
            && let Some(api) = scoped(apis, Some("s3"))
            && let Some(rest) = &api.rest_xml
        {
            return Self {
                api,
                protocol: Protocol::Query,
                action: (rest.action)(head).ok(),
            };
        }
        if let Some(route) = Self::from_path(apis, head) {
            return route;
        }
        let Some((prefix, name)) = target(&head.headers) else {
            let api = scoped(apis, scope(head).as_deref()).filter(|api| api.query.is_some());
            return Self {
                api: api.unwrap_or_else(|| fallback(apis)),
                protocol: query_protocol(&head.headers),
                action: None,
            };
        };
        let api = find(apis, |api| api.is_target(prefix));
        Self {
            api: api.unwrap_or_else(|| fallback(apis)),
            protocol: protocol_of_content_type(&head.headers),
            action: api.and_then(|api| api.action(name)),
        }
    }

    fn from_path(apis: &[&'static Api], head: &Parts) -> Option<Self> {
        let path = Some(head.uri.path()).filter(|path| *path != "/")?;
        if let Some((prefix, name)) = rpc_target(path)
            && let Some(api) = find(apis, |api| api.has_rpc_cbor && api.is_target(prefix))
        {
            return Some(Self {
                api,
                protocol: Protocol::RpcCbor,
                action: api.action(name),
            });
        }
        let owner = find(apis, |api| {
            api.rest.as_ref().is_some_and(|rest| (rest.owns_path)(path))
        });
        let api = owner.or_else(|| scoped(apis, scope(head).as_deref()))?;
        let action = (api.rest.as_ref()?.action)(&head.method, &head.uri);
        Some(Self {
            api,
            protocol: Protocol::RestJson,
            action,
        })
    }

    /// The action's name; empty if it is unknown.
    pub fn action_name(&self) -> &'static str {
        self.action.map_or("", |action| self.api.actions[action])
    }

    /// Whether the request's body is read while its response is sent.
    pub fn is_streaming(&self, head: &Parts) -> bool {
        let rest = self.api.rest.as_ref();
        rest.is_some_and(|rest| (rest.is_streaming)(&head.method, head.uri.path()))
    }

    /// Encodes an error in the caller's protocol.
    pub fn encode_error(&self, error: &AwsError, request_id: &str) -> Encoded {
        encode_error(error, self.protocol, self.api, request_id)
    }

    /// The estimated memory that a request takes beyond its body as received; 0 for one that [`Self::read`] rejects as too large.
    pub fn working_bytes(&self, head: &Parts, body: &[u8]) -> usize {
        self.decompress(head, body)
            .map_or(0, |(plain, decoded_bytes)| {
                decoded_bytes
                    + plain.map_or(0, |body| body.len())
                    + self.action.map_or(0, self.api.response_bytes)
            })
    }

    /// The decompressed body, if it is compressed, and the memory that it takes when decoded.
    fn decompress(&self, head: &Parts, body: &[u8]) -> Result<(Option<Bytes>, usize), AwsError> {
        let encoding = head.headers.get(header::CONTENT_ENCODING);
        let is_gzip = encoding.is_some_and(|encoding| encoding == "gzip");
        let plain = is_gzip
            .then(|| gzip::unpack(body, BODY_BYTES_MAX))
            .transpose()?;
        let decoded = match (self.protocol, &self.api.rest) {
            (Protocol::Query | Protocol::QueryJson, _) => Decoded::Flat,
            (Protocol::RpcCbor, _) => Decoded::CborTree,
            (_, Some(rest)) if rest.opaque.contains(&self.action_name()) => Decoded::Flat,
            _ => self.api.decoded,
        };
        let bytes = decoded.bytes(plain.as_deref().unwrap_or(body))?;
        Ok((plain, bytes))
    }

    /// Completes the route with the request's body.
    ///
    /// # Errors
    /// The body is too large or malformed, or the action is unknown.
    pub fn read<'a>(
        &mut self,
        apis: &[&'static Api],
        head: &'a Parts,
        body: &Bytes,
    ) -> Result<ApiRequest<'a>, AwsError> {
        if let Some(rest) = &self.api.rest_xml {
            return Ok(ApiRequest {
                action: (rest.action)(head)?,
                protocol: self.protocol,
                head,
                body: body.clone(),
                form: Form::default(),
            });
        }
        let body = self
            .decompress(head, body)?
            .0
            .unwrap_or_else(|| body.clone());
        let form = if self.protocol.is_query() {
            self.read_form(apis, head, &body)?
        } else {
            Form::default()
        };
        let action = self
            .action
            .ok_or_else(|| self.unknown_action(apis, head, &form))?;
        Ok(ApiRequest {
            action,
            protocol: self.protocol,
            head,
            body,
            form,
        })
    }

    fn read_form(
        &mut self,
        apis: &[&'static Api],
        head: &Parts,
        body: &[u8],
    ) -> Result<Form, AwsError> {
        let scope = scope(head);
        let body = if head.method == Method::POST {
            body
        } else {
            &[]
        };
        let form = Form::parse(head.uri.query().unwrap_or("").as_bytes(), body)?;
        // For clients that cannot set `Accept`.
        match form.get("ContentType") {
            Some(requested) if requested.eq_ignore_ascii_case("JSON") => {
                self.protocol = Protocol::QueryJson
            }
            Some(requested) if requested.eq_ignore_ascii_case("XML") => {
                self.protocol = Protocol::Query
            }
            _ => {}
        }
        if let Some(name) = query_action(&form)
            && let Some(api) = query_api(apis, &form, name, scope.as_deref())
        {
            (self.api, self.action) = (api, api.action(name));
        }
        Ok(form)
    }

    /// The error for a request without a known action. It names the service if Levada lacks that altogether.
    fn unknown_action(&mut self, apis: &[&'static Api], head: &Parts, form: &Form) -> AwsError {
        let service_error = |name| self.api.unknown_action.map(|error| error(name));
        let unsupported = || AwsError::unsupported_action(self.api.signing_name);
        let name = query_action(form);
        let error = match (self.protocol, name) {
            (_, Some(name)) => {
                service_error(name).unwrap_or_else(|| AwsError::invalid_action(name))
            }
            (Protocol::Query | Protocol::QueryJson, _)
                if head.method == Method::POST || (!form.is_empty() && head.uri.path() == "/") =>
            {
                AwsError::missing_action()
            }
            (Protocol::Query | Protocol::QueryJson, _) => {
                // AWS sends this error in XML even to a client that accepts only JSON.
                self.protocol = Protocol::Query;
                AwsError::no_operation()
            }
            (Protocol::RestJson, _) => AwsError {
                status: 404,
                ..unsupported()
            },
            _ => {
                let target = rpc_target(head.uri.path()).or_else(|| target(&head.headers));
                let (prefix, name) = target.unwrap_or_default();
                return if self.api.is_target(prefix) {
                    service_error(name).unwrap_or_else(unsupported)
                } else if matches!(prefix, "AmazonSNS" | "") {
                    AwsError::unknown_operation()
                } else if (prefix, name) == ECR_LOOKUP {
                    let code = "RepositoryNotFoundException";
                    AwsError::sender(
                        code,
                        code,
                        400,
                        "Levada has no container repositories.".into(),
                    )
                } else {
                    AwsError::unknown_service(prefix)
                };
            }
        };
        let Some(service) = scope(head).filter(|scope| scoped(apis, Some(scope)).is_none()) else {
            return error;
        };
        if name.is_none() {
            let rest = find(apis, |api| api.rest.is_some());
            (self.protocol, self.api) = match rest {
                Some(api) if !REST_XML_SERVICES.contains(&&*service) => (Protocol::RestJson, api),
                _ => (Protocol::Query, fallback(apis)),
            };
        }
        AwsError {
            status: error.status,
            ..AwsError::unknown_service(&service)
        }
    }
}

fn find(apis: &[&'static Api], matches: impl Fn(&Api) -> bool) -> Option<&'static Api> {
    apis.iter().copied().find(|api| matches(api))
}

/// The service that a request is signed for.
fn scope(head: &Parts) -> Option<String> {
    Some(sigv4::parse(&head.uri, &head.headers).ok()??.service)
}

fn scoped(apis: &[&'static Api], scope: Option<&str>) -> Option<&'static Api> {
    find(apis, |api| Some(api.signing_name) == scope)
}

fn query_action(form: &Form) -> Option<&str> {
    form.get("Action").filter(|name| !name.is_empty())
}

fn query_api(
    apis: &[&'static Api],
    form: &Form,
    action: &str,
    scope: Option<&str>,
) -> Option<&'static Api> {
    let by_action = find(apis, |api| {
        api.query == Some(Query::ByAction) && api.action(action).is_some()
    });
    let version = form.get("Version").filter(|version| !version.is_empty());
    let scoped = scoped(apis, scope).filter(|api| api.query.is_some());
    let by_version = find(apis, |api| match (api.query, version, scoped) {
        (None | Some(Query::ByAction), ..) => false,
        (Some(Query::ByVersion(service_error)), Some(version), _) => service_error == version,
        (_, None, Some(scoped)) => scoped == api,
        // SQS and SNS both have AddPermission and RemovePermission.
        (_, None, None) => {
            api.action(action).is_some() && (by_action.is_none() || form.get("TopicArn").is_some())
        }
    });
    by_version.or(by_action)
}

/// The service prefix and action in a path of `rpc-v2-cbor`.
fn rpc_target(path: &str) -> Option<(&str, &str)> {
    path.strip_prefix("/service/")?.split_once("/operation/")
}

/// The service prefix and action in `X-Amz-Target`, unless the body is a form: some Query clients send that header too.
fn target(headers: &HeaderMap) -> Option<(&str, &str)> {
    let target = headers.get(&TARGET)?.to_str().unwrap_or("");
    let is_form = content_type(headers)
        .get(..FORM.len())
        .is_some_and(|head_bytes| head_bytes.eq_ignore_ascii_case(FORM));
    (!is_form).then(|| target.rsplit_once('.').unwrap_or((target, "")))
}

/// Parsed once, because a header name given as a string is parsed on every lookup.
static TARGET: HeaderName = HeaderName::from_static(protocol::TARGET);

/// The content type of a form.
const FORM: &str = "application/x-www-form-urlencoded";

fn content_type(headers: &HeaderMap) -> &str {
    headers
        .get(header::CONTENT_TYPE)
        .and_then(|v| v.to_str().ok())
        .unwrap_or("")
        .trim_start()
}

/// The response format of a Query request: XML, unless `Accept` lists JSON first. Weights (`q=`) are ignored.
fn query_protocol(headers: &HeaderMap) -> Protocol {
    let accepted = headers.get_all(header::ACCEPT).into_iter();
    let first = accepted
        .filter_map(|value| value.to_str().ok())
        .flat_map(|value| value.split(','))
        .map(|range| range.split(';').next().unwrap_or("").trim())
        .find_map(|media| match media {
            _ if media.eq_ignore_ascii_case("application/json") => Some(Protocol::QueryJson),
            _ if media.to_ascii_lowercase().ends_with("xml") => Some(Protocol::Query),
            _ => None,
        });
    first.unwrap_or(Protocol::Query)
}

/// The protocol of a request with `X-Amz-Target`. An unknown content type is treated as JSON 1.0.
fn protocol_of_content_type(headers: &HeaderMap) -> Protocol {
    let content_type = content_type(headers);
    [Protocol::Json11, Protocol::Cbor11]
        .into_iter()
        .find(|p| content_type.starts_with(p.content_type()))
        .unwrap_or(Protocol::Json10)
}

/// A request for an unknown service gets its error in SQS's format.
fn fallback(apis: &[&'static Api]) -> &'static Api {
    static UNKNOWN: Api = Api::new("unknown", &[]);
    scoped(apis, Some("sqs")).unwrap_or(&UNKNOWN)
}
