//! A minimal keep-alive HTTP/1.1 client. It sends pre-encoded requests, and parses only the status, length and body of
//! a response.
//!
//! On two cores the load generator competes with the servers that it measures, so its CPU time lowers their results.

use levada_client::sign::{self, Credentials};
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

/// The maximum number of response headers.
const HEADERS_MAX: usize = 64;

/// The maximum response size: ten messages of 1 MiB, or 10,000 records of 1 KiB in base64, plus metadata.
const RESPONSE_BYTES_MAX: usize = 32 << 20;

/// The initial buffer size. It fits a typical response, so most calls need one read.
const BUFFER_BYTES: usize = 32 << 10;

/// Why a call failed.
#[derive(Debug, thiserror::Error)]
pub(crate) enum CallError {
    /// The connection failed or could not be opened. The call may have been executed.
    #[error("connection: {0}")]
    Io(#[from] std::io::Error),
    /// The response is not HTTP/1.1 with a `Content-Length`.
    #[error("invalid response: {0}")]
    Malformed(&'static str),
    /// A batch succeeded, but one of its entries failed.
    #[error("an entry of a batch failed")]
    FailedEntry,
    /// The server returned an error.
    #[error("status {status}: {body}")]
    ErrorStatus {
        /// The HTTP status.
        status: u16,
        /// The body, as text.
        body: String,
    },
}

/// One connection, with one call at a time.
pub(crate) struct Connection {
    stream: TcpStream,
    buffer: Vec<u8>,
    /// The range of the last response's body in the buffer.
    body: std::ops::Range<usize>,
}

impl Connection {
    /// Connects to `host:port`.
    pub(crate) async fn open(address: &str) -> Result<Self, CallError> {
        let stream = TcpStream::connect(address).await?;
        stream.set_nodelay(true)?;
        Ok(Self {
            stream,
            buffer: vec![0; BUFFER_BYTES],
            body: 0..0,
        })
    }

    /// Sends one request and returns the body of a 200 response. After any error other than `ErrorStatus`, the
    /// connection is unusable.
    pub(crate) async fn call(&mut self, request: &[u8]) -> Result<&[u8], CallError> {
        self.stream.write_all(request).await?;
        let mut filled = 0;
        let head = loop {
            filled += self.read_more(filled).await?;
            if let Some(head) = Head::parse(&self.buffer[..filled])? {
                break head;
            }
        };
        let end = head.bytes + head.content_length;
        if end > RESPONSE_BYTES_MAX {
            return Err(CallError::Malformed("the body is too long"));
        }
        while filled < end {
            filled += self.read_more(filled).await?;
        }
        self.body = head.bytes..end;
        if head.status == 200 {
            Ok(self.body())
        } else {
            let body = String::from_utf8_lossy(self.body()).into_owned();
            Err(CallError::ErrorStatus {
                status: head.status,
                body,
            })
        }
    }

    /// The body of the last response.
    pub(crate) fn body(&self) -> &[u8] {
        &self.buffer[self.body.clone()]
    }

    async fn read_more(&mut self, filled: usize) -> Result<usize, CallError> {
        if filled == self.buffer.len() {
            if filled >= RESPONSE_BYTES_MAX {
                return Err(CallError::Malformed("the response is too long"));
            }
            self.buffer.resize(filled * 2, 0);
        }
        match self.stream.read(&mut self.buffer[filled..]).await? {
            0 => Err(CallError::Io(std::io::ErrorKind::UnexpectedEof.into())),
            read => Ok(read),
        }
    }
}

/// The parsed fields of a response head.
struct Head {
    status: u16,
    bytes: usize,
    content_length: usize,
}

impl Head {
    /// `None` while the head is not complete.
    fn parse(buffer: &[u8]) -> Result<Option<Self>, CallError> {
        let mut headers = [httparse::EMPTY_HEADER; HEADERS_MAX];
        let mut response = httparse::Response::new(&mut headers);
        let parsed = response
            .parse(buffer)
            .map_err(|_| CallError::Malformed("malformed headers"))?;
        let httparse::Status::Complete(bytes) = parsed else {
            return Ok(None);
        };
        let status = response.code.ok_or(CallError::Malformed("no status"))?;
        let length = response
            .headers
            .iter()
            .find(|header| header.name.eq_ignore_ascii_case("content-length"))
            .and_then(|header| std::str::from_utf8(header.value).ok()?.parse().ok());
        let content_length = length.ok_or(CallError::Malformed("no content-length"))?;
        Ok(Some(Self {
            status,
            bytes,
            content_length,
        }))
    }
}

/// Which of AWS's services a request is for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Api {
    /// Queues.
    Sqs,
    /// Topics.
    Sns,
    /// Streams.
    Kinesis,
    /// Event buses.
    Events,
}

impl Api {
    /// The services that the reference server imitates.
    pub(crate) const ALL: [Self; 3] = [Self::Sqs, Self::Sns, Self::Kinesis];

    /// The prefix of `X-Amz-Target` before the action. `None` if the action is a form field.
    pub(crate) const fn target_prefix(self) -> Option<&'static str> {
        match self {
            Self::Sqs => Some("AmazonSQS."),
            Self::Sns => None,
            Self::Events => Some("AWSEvents."),
            Self::Kinesis => Some("Kinesis_20131202."),
        }
    }

    /// Its name in signatures.
    pub(crate) const fn scope(self) -> &'static str {
        match self {
            Self::Sqs => "sqs",
            Self::Sns => "sns",
            Self::Events => "events",
            Self::Kinesis => "kinesis",
        }
    }

    /// The content type of its requests.
    pub(crate) const fn content_type(self) -> &'static str {
        match self {
            Self::Sqs => "application/x-amz-json-1.0",
            Self::Sns => "application/x-www-form-urlencoded",
            Self::Kinesis | Self::Events => "application/x-amz-json-1.1",
        }
    }
}

/// The API version in SNS requests.
const SNS_VERSION: &str = "2010-03-31";

/// The characters to percent-encode in a form. The placeholder character of templates is exempt.
const PLAIN: &AsciiSet = &NON_ALPHANUMERIC
    .remove(b'-')
    .remove(b'.')
    .remove(b'_')
    .remove(b'@');

/// The content type of Kinesis requests in CBOR.
const CBOR: &str = "application/x-amz-cbor-1.1";

/// The headers of a request, except its host and length. They include a credential scope, from which the server reads
/// the account and region, but no valid signature.
pub(crate) fn headers(
    api: Api,
    action: &str,
    content_type: &'static str,
) -> impl Iterator<Item = (&'static str, String)> {
    let (target, scope) = (api.target_prefix(), api.scope());
    let target = target.map(|target| ("X-Amz-Target", format!("{target}{action}")));
    let others = [
        ("Content-Type", content_type.to_owned()),
        ("X-Amz-Date", "20260101T000000Z".to_owned()),
        (
            "Authorization",
            format!(
                "AWS4-HMAC-SHA256 Credential=test/20260101/us-east-1/{scope}/aws4_request, \
                 SignedHeaders=host;x-amz-date, Signature=0000"
            ),
        ),
    ];
    others.into_iter().chain(target)
}

/// Encodes a request with a JSON body.
pub(crate) fn request(host: &str, api: Api, action: &str, body: &str) -> Vec<u8> {
    encode(host, api, action, api.content_type(), body.as_bytes())
}

/// Calls an admin operation on a new connection, and returns the response body.
pub(crate) async fn admin(
    host: &str,
    operation: &str,
    body: &serde_json::Value,
) -> Result<Vec<u8>, String> {
    let body = body.to_string();
    let request = format!(
        "POST /_levada/{operation} HTTP/1.1\r\nHost: {host}\r\nContent-Type: application/json\r\nContent-Length: {}\r\n\r\n{body}",
        body.len()
    );
    let response = async {
        Connection::open(host)
            .await?
            .call(request.as_bytes())
            .await
            .map(Vec::from)
    };
    response
        .await
        .map_err(|error| format!("{operation}: {error}"))
}

/// Encodes an SNS request as a form with these fields.
pub(crate) fn form(host: &str, action: &str, fields: &[(&str, &str)]) -> Vec<u8> {
    let mut body = format!("Action={action}&Version={SNS_VERSION}");
    for (name, value) in fields {
        body.extend(["&", name, "="]);
        body.push_str(&encoded(value));
    }
    encode(
        host,
        Api::Sns,
        action,
        Api::Sns.content_type(),
        body.as_bytes(),
    )
}

/// Percent-encodes a form value.
pub(crate) fn encoded(text: &str) -> String {
    utf8_percent_encode(text, PLAIN).to_string()
}

/// Encodes a Kinesis request with a CBOR body.
pub(crate) fn request_cbor(host: &str, action: &str, body: &[u8]) -> Vec<u8> {
    encode(host, Api::Kinesis, action, CBOR, body)
}

fn encode(host: &str, api: Api, action: &str, content_type: &'static str, body: &[u8]) -> Vec<u8> {
    let mut request = format!("POST / HTTP/1.1\r\nHost: {host}\r\n").into_bytes();
    for (name, value) in headers(api, action, content_type) {
        request.extend_from_slice(format!("{name}: {value}\r\n").as_bytes());
    }
    request.extend_from_slice(format!("Content-Length: {}\r\n\r\n", body.len()).as_bytes());
    request.extend_from_slice(body);
    request
}

/// Signs an encoded request with the current time. Servers accept the signature for 15 minutes.
pub(crate) fn signed(request: &[u8], service: &str, key: &Credentials) -> Vec<u8> {
    let end = memchr::memmem::find(request, b"\r\n\r\n").unwrap_or(request.len());
    let head = String::from_utf8_lossy(&request[..end]);
    let path = head.split(' ').nth(1).unwrap_or("/");
    let headers = head.split("\r\n").filter_map(|line| line.split_once(": "));
    let headers: Vec<(String, &str)> = headers
        .map(|(name, value)| (name.to_ascii_lowercase(), value))
        .collect();
    let signed_headers: Vec<(&str, &str)> = headers
        .iter()
        .map(|(name, value)| (name.as_str(), *value))
        .filter(|(name, _)| !["authorization", "x-amz-date", "content-length"].contains(name))
        .collect();
    let body = request.get(end + 4..).unwrap_or_default();
    let unsigned = sign::Signable {
        method: "POST",
        url: path,
        headers: &signed_headers,
        body,
    };
    let created = sign::headers(&unsigned, "us-east-1", service, key)
        .expect("the benchmark's keys are ASCII");
    let length = body.len().to_string();
    let created = created.iter().map(|(name, value)| (*name, value.as_str()));
    let mut signed = format!("POST {path} HTTP/1.1\r\n").into_bytes();
    for (name, value) in signed_headers
        .into_iter()
        .chain(created)
        .chain([("content-length", length.as_str())])
    {
        signed.extend_from_slice(format!("{name}: {value}\r\n").as_bytes());
    }
    signed.extend_from_slice(b"\r\n");
    signed.extend_from_slice(body);
    signed
}

/// Whether a batch response contains a failed entry. Only failed entries have a `SenderFault` or an error code.
pub(crate) fn has_failed_entry(api: Api, response: &[u8]) -> bool {
    let sign: &[u8] = match api {
        Api::Sqs => b"\"SenderFault\"",
        Api::Sns => b"<SenderFault>",
        Api::Kinesis | Api::Events => b"\"ErrorCode\":\"",
    };
    memchr::memmem::find(response, sign).is_some()
}

/// Makes one call on a new connection, for setup that is not measured.
pub(crate) async fn once(
    host: &str,
    api: Api,
    action: &str,
    body: &serde_json::Value,
) -> Result<serde_json::Value, CallError> {
    let mut connection = Connection::open(host).await?;
    let response = connection
        .call(&request(host, api, action, &body.to_string()))
        .await?;
    if response.is_empty() {
        return Ok(serde_json::Value::Null);
    }
    serde_json::from_slice(response).map_err(|_| CallError::Malformed("the body is not JSON"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn response_head_is_parsed_only_when_complete() {
        let whole = b"HTTP/1.1 200 OK\r\nDate: x\r\nContent-Length: 5\r\n\r\nhello";
        let head = Head::parse(whole).unwrap().unwrap();
        assert_eq!((head.status, head.content_length), (200, 5));
        assert_eq!(&whole[head.bytes..], b"hello");
        assert!(Head::parse(&whole[..20]).unwrap().is_none());
        assert!(Head::parse(b"HTTP/1.1 200 OK\r\n\r\n").is_err());
        assert!(Head::parse(b"SSH-2.0-x\r\n").is_err());
    }

    #[test]
    fn failed_batch_entry_is_detected() {
        let good = br#"{"Successful":[{"Id":"0"}],"Failed":[]}"#;
        assert!(!has_failed_entry(Api::Sqs, good));
        let failed = br#"{"Failed":[{"Id":"0","Code":"InternalError","SenderFault":false}]}"#;
        assert!(has_failed_entry(Api::Sqs, failed));
        // Some servers serialize absent members as null.
        let good = br#"{"FailedRecordCount":0,"Records":[{"ShardId":"s","ErrorCode":null}]}"#;
        assert!(!has_failed_entry(Api::Kinesis, good));
        let failed = br#"{"FailedRecordCount":1,"Records":[{"ErrorCode":"InternalFailure"}]}"#;
        assert!(has_failed_entry(Api::Kinesis, failed));
    }

    #[test]
    fn a_form_is_encoded_and_names_its_action() {
        let text = String::from_utf8(form("h:1", "Publish", &[("Message", "a b&@")])).unwrap();
        assert!(text.ends_with("\r\n\r\nAction=Publish&Version=2010-03-31&Message=a%20b%26@"));
        assert!(!text.contains("X-Amz-Target"));
    }

    #[test]
    fn a_signed_request_has_one_signature_and_the_same_body() {
        let key = Credentials {
            access_key: "AKID".to_owned(),
            secret_key: "s".to_owned(),
            session_token: None,
        };
        let plain = request("h:1", Api::Sqs, "SendMessage", "{}");
        let text = String::from_utf8(signed(&plain, "sqs", &key)).unwrap();
        assert_eq!(text.matches("authorization: ").count(), 1);
        assert!(text.contains("Credential=AKID/"));
        assert!(text.contains("x-amz-target: AmazonSQS.SendMessage\r\n"));
        assert!(text.ends_with("content-length: 2\r\n\r\n{}"));
    }

    #[test]
    fn request_has_a_content_length() {
        let text = String::from_utf8(request("h:1", Api::Sqs, "SendMessage", "{}")).unwrap();
        assert!(text.contains("X-Amz-Target: AmazonSQS.SendMessage\r\n"));
        assert!(text.ends_with("Content-Length: 2\r\n\r\n{}"));
    }
}
