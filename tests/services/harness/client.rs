//! Sends signed AWS requests to the gateway over in-memory connections.

use std::fmt;
use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use aws_credential_types::Credentials;
use aws_sigv4::http_request::{SignableBody, SignableRequest, SigningSettings, sign};
use aws_sigv4::sign::v4::SigningParams;
use bytes::Bytes;
use futures::FutureExt as _;
use futures::future::LocalBoxFuture;
use http_body_util::{BodyExt as _, Full};
use hyper::body::Incoming;
use hyper_util::rt::TokioIo;
use levada_gateway::{Gateway, serve_stream};
use serde_json::Value;
use tokio::time::timeout;

use super::{Clock, TestResult, xml};

pub(super) const ROOT_KEY: (&str, &str) = (
    "AKIAROOTROOTROOTROOT",
    "the-secret-of-the-root-user-in-tests",
);
const HOST: &str = "127.0.0.1:4566";
const BUFFER_BYTES: usize = 64 << 10;
/// In simulated time.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(120);

/// The response to a request. It is boxed, because tests would otherwise compile to very large futures.
pub(crate) type Response<'a> = LocalBoxFuture<'a, TestResult<Value>>;

/// A response with an error status.
#[derive(Debug)]
pub(crate) struct ApiError {
    request: String,
    pub(crate) status: u16,
    pub(crate) code: String,
    pub(crate) body: String,
}

impl fmt::Display for ApiError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { request, body, .. } = self;
        write!(f, "{request} failed with status {}: {body}", self.status)
    }
}

/// Asserts that a request failed.
pub(crate) trait ExpectError {
    fn expect_error(self, code: &str) -> ApiError;
}

impl<T: fmt::Debug> ExpectError for TestResult<T> {
    #[track_caller]
    fn expect_error(self, code: &str) -> ApiError {
        let error = self.expect_err("the request succeeded");
        assert_eq!(error.code, code, "{error}");
        error
    }
}

/// A caller with an access key. It does not retry.
#[derive(Clone)]
pub(crate) struct Client {
    gateway: Arc<Gateway>,
    clock: Clock,
    credentials: Credentials,
    region: &'static str,
}

/// Defines a method for each service of the JSON protocol, from its signing name, target prefix and protocol version.
macro_rules! json_services {
    ($($method:ident: $signing_name:literal, $prefix:literal, $version:literal;)*) => {$(
        pub(crate) fn $method(&self, action: &str, input: Value) -> Response<'_> {
            let request = http::Request::post("/")
                .header("x-amz-target", format!("{}.{action}", $prefix))
                .header("content-type", concat!("application/x-amz-json-", $version));
            self.call($signing_name, request, input.to_string())
        }
    )*};
}

impl Client {
    pub(super) fn root(gateway: Arc<Gateway>, clock: Clock) -> Self {
        Self {
            gateway,
            clock,
            credentials: Credentials::new(ROOT_KEY.0, ROOT_KEY.1, None, None, "test"),
            region: "us-east-1",
        }
    }

    /// Returns a client with another access key.
    pub(crate) fn with_key(&self, access_key: &str, secret_key: &str) -> Self {
        Self {
            credentials: Credentials::new(access_key, secret_key, None, None, "test"),
            ..self.clone()
        }
    }

    /// Returns a client with the `Credentials` of an STS response.
    pub(crate) fn with_session(&self, credentials: &Value) -> Self {
        let [key, secret, token] = ["AccessKeyId", "SecretAccessKey", "SessionToken"]
            .map(|member| credentials[member].as_str().unwrap().to_owned());
        Self {
            credentials: Credentials::new(key, secret, Some(token), None, "test"),
            ..self.clone()
        }
    }

    /// Returns a client for another region.
    pub(crate) fn in_region(&self, region: &'static str) -> Self {
        Self {
            region,
            ..self.clone()
        }
    }

    /// The access key ID and the secret.
    pub(crate) fn key(&self) -> (&str, &str) {
        (
            self.credentials.access_key_id(),
            self.credentials.secret_access_key(),
        )
    }

    /// The name of each declared admin operation, and whether it is a change.
    pub(crate) fn admin_operations(&self) -> impl Iterator<Item = (&'static str, bool)> {
        let operations = self.gateway.admin_operations();
        operations.map(|operation| (operation.name, operation.is_change))
    }

    /// Sends a request without a signature, as a browser does. The response can have any status.
    pub(crate) async fn send_unsigned(
        &self,
        request: http::request::Builder,
        body: String,
    ) -> http::Response<String> {
        let request = request.header("host", HOST).body(body).unwrap();
        let response = timeout(RESPONSE_TIMEOUT, self.exchange(request)).await;
        let (head, body) = response.expect("no response").into_parts();
        http::Response::from_parts(head, read_text(body).await)
    }

    /// Simulated time since the epoch.
    pub(crate) fn now_ms(&self) -> u64 {
        self.clock.now_ms()
    }

    json_services! {
        cloudwatch: "monitoring", "GraniteServiceVersion20100801", "1.0";
        events: "events", "AWSEvents", "1.1";
        firehose: "firehose", "Firehose_20150804", "1.1";
        kinesis: "kinesis", "Kinesis_20131202", "1.1";
        logs: "logs", "Logs_20140328", "1.1";
        sqs: "sqs", "AmazonSQS", "1.0";
    }

    pub(crate) fn cloudformation(&self, action: &str, input: Value) -> Response<'_> {
        self.query("cloudformation", "2010-05-15", action, &input)
    }

    pub(crate) fn iam(&self, action: &str, input: Value) -> Response<'_> {
        self.query("iam", "2010-05-08", action, &input)
    }

    pub(crate) fn sns(&self, action: &str, input: Value) -> Response<'_> {
        self.query("sns", "2010-03-31", action, &input)
    }

    pub(crate) fn sts(&self, action: &str, input: Value) -> Response<'_> {
        self.query("sts", "2011-06-15", action, &input)
    }

    /// Calls a service of the REST-JSON protocol. `route` is a method and a path, such as `GET /schedules`.
    pub(crate) fn rest(&self, service: &'static str, route: &str, input: Value) -> Response<'_> {
        let body = Some(input).filter(|input| !input.is_null());
        let body = body.map(|input| input.to_string()).unwrap_or_default();
        self.call(service, parse_route(route), body)
    }

    /// Sends an S3 request without a body.
    pub(crate) fn s3(&self, route: &str) -> Response<'_> {
        let request = parse_route(route).header("x-amz-content-sha256", "UNSIGNED-PAYLOAD");
        self.call("s3", request, String::new())
    }

    /// Calls an operation of the admin API, as the `levada` command does.
    pub(crate) fn admin(&self, operation: &str, input: Value) -> Response<'_> {
        let request = http::Request::post(format!("/_levada/{operation}"));
        self.call(
            "levada",
            request.header("content-type", "application/json"),
            input.to_string(),
        )
    }

    /// Reads one of Levada's own pages, such as `/metrics`.
    pub(crate) fn get(&self, path: &str) -> Response<'_> {
        self.call("levada", http::Request::get(path), String::new())
    }

    /// Calls a service of the Query protocol, and returns the content of its `Result` element.
    fn query(
        &self,
        service: &'static str,
        version: &str,
        action: &str,
        input: &Value,
    ) -> Response<'_> {
        let mut form = form_urlencoded::Serializer::new(String::new());
        form.extend_pairs([("Action", action), ("Version", version)]);
        append_parameters(&mut form, "", input);
        let request =
            http::Request::post("/").header("content-type", "application/x-www-form-urlencoded");
        let element = format!("{action}Result");
        self.call(service, request, form.finish())
            .map(move |response| Ok(response?[element].take()))
            .boxed_local()
    }

    /// Returns the response body as JSON. XML is converted, and any other text becomes a string.
    pub(crate) fn call(
        &self,
        service: &'static str,
        request: http::request::Builder,
        body: String,
    ) -> Response<'_> {
        Box::pin(async move {
            let response = self.open(service, request, body).await?;
            Ok(parse(&read_text(response.into_body()).await))
        })
    }

    /// Returns a successful response without reading its body.
    pub(crate) async fn open(
        &self,
        service: &str,
        request: http::request::Builder,
        body: String,
    ) -> TestResult<http::Response<Incoming>> {
        let mut request = request.header("host", HOST).body(body).unwrap();
        let target = request.headers().get("x-amz-target");
        let description = format!("{} {target:?} {:.300}", request.uri(), request.body());
        self.sign(service, &mut request);
        let response = timeout(RESPONSE_TIMEOUT, self.exchange(request)).await;
        let response = response.unwrap_or_else(|_| panic!("no response to {description}"));
        if response.status().is_success() {
            return Ok(response);
        }
        let (head, body) = response.into_parts();
        let body = read_text(body).await;
        let document = parse(&body);
        let header = head.headers.get("x-amzn-errortype");
        let code = (document["__type"].as_str())
            .or(document["Error"]["Code"].as_str())
            .or(document["Code"].as_str())
            .or(header.and_then(|value| value.to_str().ok()));
        Err(ApiError {
            request: description,
            status: head.status.as_u16(),
            code: code
                .and_then(|code| code.rsplit('#').next())
                .unwrap_or_default()
                .to_owned(),
            body,
        })
    }

    fn sign(&self, service: &str, request: &mut http::Request<String>) {
        let identity = self.credentials.clone().into();
        let params = SigningParams::builder()
            .identity(&identity)
            .region(self.region)
            .name(service)
            .time(self.clock.now())
            .settings(SigningSettings::default())
            .build();
        let headers = request.headers().iter();
        let signable = SignableRequest::new(
            request.method().as_str(),
            request.uri().to_string(),
            headers.map(|(name, value)| (name.as_str(), value.to_str().unwrap())),
            SignableBody::Bytes(request.body().as_bytes()),
        );
        let signed = sign(signable.unwrap(), &params.unwrap().into()).unwrap();
        signed.into_parts().0.apply_to_request_http1x(request);
    }

    async fn exchange(&self, request: http::Request<String>) -> http::Response<Incoming> {
        let (near, far) = tokio::io::duplex(BUFFER_BYTES);
        let peer = SocketAddr::from((Ipv4Addr::LOCALHOST, 0));
        tokio::spawn(serve_stream(self.gateway.clone(), far, peer));
        let handshake = hyper::client::conn::http1::handshake(TokioIo::new(near));
        let (mut sender, connection) = handshake.await.unwrap();
        tokio::spawn(connection);
        let request = request.map(|body| Full::new(Bytes::from(body)));
        sender.send_request(request).await.unwrap()
    }
}

fn parse_route(route: &str) -> http::request::Builder {
    let (method, path) = route.split_once(' ').expect("the route has no method");
    http::Request::builder().method(method).uri(path)
}

/// Flattens JSON to the parameters of the Query protocol. An array becomes a list with `member.N`.
fn append_parameters(
    form: &mut form_urlencoded::Serializer<'_, String>,
    name: &str,
    value: &Value,
) {
    match value {
        Value::Object(fields) => {
            for (field, value) in fields {
                append_parameters(
                    form,
                    format!("{name}.{field}").trim_start_matches('.'),
                    value,
                );
            }
        }
        Value::Array(items) => {
            for (index, item) in items.iter().enumerate() {
                append_parameters(form, &format!("{name}.member.{}", index + 1), item);
            }
        }
        Value::String(text) => drop(form.append_pair(name, text)),
        _ => drop(form.append_pair(name, &value.to_string())),
    }
}

async fn read_text(body: Incoming) -> String {
    String::from_utf8_lossy(&body.collect().await.unwrap().to_bytes()).into_owned()
}

fn parse(body: &str) -> Value {
    if body.starts_with('<') {
        return xml::to_json(body);
    }
    serde_json::from_str(body).unwrap_or_else(|_| body.into())
}
