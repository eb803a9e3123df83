//! Tests verification with AWS's published signatures and with requests that were modified after signing.

use http::{HeaderMap, HeaderName, HeaderValue, Method, Uri};
use levada_types::calendar::BasicTime;

use super::{Signature, Signed, SigningKey, parse};
use crate::error::AwsError;

const SECRET: &str = "wJalrXUtnFEMI/K7MDENG+bPxRfiCYEXAMPLEKEY";
const TIME: &str = "20150830T123600Z";

struct Request {
    method: Method,
    uri: Uri,
    headers: HeaderMap,
    body: Vec<u8>,
}

impl Request {
    fn new(method: Method, uri: &str, headers: &[(&'static str, &str)], body: &str) -> Self {
        let pair = |(name, value): &(&'static str, &str)| {
            (
                HeaderName::from_static(name),
                HeaderValue::from_bytes(value.as_bytes()).unwrap(),
            )
        };
        let mut map = HeaderMap::new();
        for (name, value) in headers.iter().map(pair) {
            map.append(name, value);
        }
        Self {
            method,
            uri: uri.parse().unwrap(),
            headers: map,
            body: body.as_bytes().to_vec(),
        }
    }

    /// Adds an `Authorization` header that signs the headers in `names`.
    fn signed(mut self, service: &str, names: &str, signature: &str) -> Self {
        let value = format!(
            "AWS4-HMAC-SHA256 Credential=AKIDEXAMPLE/20150830/us-east-1/{service}/aws4_request, SignedHeaders={names}, Signature={signature}"
        );
        self.headers.insert(
            "authorization",
            HeaderValue::from_bytes(value.as_bytes()).unwrap(),
        );
        self
    }

    fn signature(&self) -> Signature {
        parse(&self.uri, &self.headers).unwrap().unwrap()
    }

    fn check(&self, now: &str, hosts: &[&str]) -> Result<(), AwsError> {
        let signature = self.signature();
        let now = BasicTime::parse(now).unwrap();
        let params = signature.check_params(&self.uri, &self.headers, now)?;
        let key = SigningKey::new(
            SECRET,
            &signature.date,
            &signature.region,
            &signature.service,
        );
        let request = Signed {
            is_streamed: false,
            method: &self.method,
            uri: &self.uri,
            headers: &self.headers,
            body: &self.body,
        };
        let hosts = hosts.iter().map(|host| host.as_bytes());
        signature.verify(&request, &params, &key, hosts)
    }
}

const HOST: &str = "example.amazonaws.com";

fn vanilla(method: Method, uri: &str, signature: &str) -> Request {
    Request::new(method, uri, &[("x-amz-date", TIME)], "").signed(
        "service",
        "host;x-amz-date",
        signature,
    )
}

/// The example of the IAM user guide, and some of the cases that come with AWS's libraries.
#[test]
fn published_signatures_verify() {
    let form = "application/x-www-form-urlencoded; charset=utf-8";
    let list_users = Request::new(
        Method::GET,
        "/?Action=ListUsers&Version=2010-05-08",
        &[("content-type", form), ("x-amz-date", TIME)],
        "",
    )
    .signed(
        "iam",
        "content-type;host;x-amz-date",
        "5d672d79c15b13162d9279b0855cfba6789a8edb4c82c400e06b5924a6f2b5d7",
    );
    assert_eq!(list_users.check(TIME, &["iam.amazonaws.com"]), Ok(()));
    let get = "5fa00fa31553b73ebf1942676e86291e8372ff2a2260956d9b8aae1d763fbf31";
    let post = "5da7c1a2acd57cee7505fc6676e4e544621c30862966e37dddb68e92efbe5d6b";
    for path in ["/", "//", "/./", "/example/.."] {
        assert_eq!(
            vanilla(Method::GET, path, get).check(TIME, &[HOST]),
            Ok(()),
            "{path}"
        );
    }
    assert_eq!(
        vanilla(Method::POST, "/", post).check(TIME, &[HOST]),
        Ok(())
    );
    let form = [
        ("content-type", "application/x-www-form-urlencoded"),
        ("x-amz-date", TIME),
    ];
    let posted = Request::new(Method::POST, "/", &form, "Param1=value1").signed(
        "service",
        "content-type;host;x-amz-date",
        "ff11897932ad3f4e8b18135d722051e5ac45fc38421b1da7b9d196a0fe09473a",
    );
    assert_eq!(posted.check(TIME, &[HOST]), Ok(()));
}

#[test]
fn signature_may_use_any_host_name_of_the_server() {
    let get = "5fa00fa31553b73ebf1942676e86291e8372ff2a2260956d9b8aae1d763fbf31";
    let request = vanilla(Method::GET, "/", get);
    assert_eq!(request.check(TIME, &["upstream:4566", HOST]), Ok(()));
    let failure = request.check(TIME, &["upstream:4566"]).unwrap_err();
    assert_eq!(
        (failure.query_code, failure.status),
        ("SignatureDoesNotMatch", 403)
    );
    // Client authors compare this text with the request that they signed.
    assert!(
        failure.message.contains("\nhost:upstream:4566\n"),
        "{failure}"
    );
    assert!(
        failure
            .message
            .contains("AWS4-HMAC-SHA256\n20150830T123600Z\n"),
        "{failure}"
    );
}

#[test]
fn modified_request_is_rejected() {
    let get = "5fa00fa31553b73ebf1942676e86291e8372ff2a2260956d9b8aae1d763fbf31";
    let mut body = vanilla(Method::GET, "/", get);
    body.body = b"more".to_vec();
    let mut hash = vanilla(Method::GET, "/", get);
    hash.headers.insert(
        "x-amz-content-sha256",
        HeaderValue::from_static("UNSIGNED-PAYLOAD"),
    );
    for request in [
        body,
        hash,
        vanilla(Method::PUT, "/", get),
        vanilla(Method::GET, "/other", get),
        vanilla(Method::GET, "/?a=1", get),
        vanilla(Method::GET, "/", &get.to_uppercase()),
        vanilla(Method::GET, "/", "00"),
        vanilla(Method::GET, "/", "not hexadecimal"),
    ] {
        let failure = request.check(TIME, &[HOST]).unwrap_err();
        assert_eq!(failure.query_code, "SignatureDoesNotMatch");
    }
}

#[test]
fn signature_is_valid_only_within_clock_skew() {
    let get = "5fa00fa31553b73ebf1942676e86291e8372ff2a2260956d9b8aae1d763fbf31";
    let request = vanilla(Method::GET, "/", get);
    for now in ["20150830T122100Z", "20150830T125100Z"] {
        assert_eq!(request.check(now, &[HOST]), Ok(()));
    }
    let late = request.check("20150830T125101Z", &[HOST]).unwrap_err();
    assert_eq!(
        late.message,
        "Signature expired: 20150830T123600Z is now earlier than 20150830T123601Z (20150830T125101Z - 15 min.)"
    );
    let early = request.check("20150830T122059Z", &[HOST]).unwrap_err();
    assert_eq!(
        early.message,
        "Signature not yet current: 20150830T123600Z is still later than 20150830T123559Z (20150830T122059Z + 15 min.)"
    );
}

#[test]
fn errors_identify_the_invalid_component() {
    let names = "host;x-amz-date";
    let plain = |headers: &[(&'static str, &str)]| Request::new(Method::POST, "/", headers, "");
    let dated = [("x-amz-date", TIME)];
    for (request, code, part) in [
        (
            plain(&dated).signed("sqs", "x-amz-date", "00"),
            "SignatureDoesNotMatch",
            "'Host'",
        ),
        (
            plain(&[]).signed("sqs", names, "00"),
            "IncompleteSignature",
            "'X-Amz-Date' or a 'Date'",
        ),
        (
            plain(&[("x-amz-date", "2015-08-30")]).signed("sqs", names, "00"),
            "IncompleteSignature",
            "ISO-8601 'basic format'. Got '2015-08-30'",
        ),
        (
            plain(&[
                ("x-amz-date", TIME),
                ("x-amz-target", "AmazonSQS.SendMessage"),
            ])
            .signed("sqs", names, "00"),
            "SignatureDoesNotMatch",
            "'X-Amz-Target'",
        ),
        (
            plain(&[("x-amz-date", "20150831T000000Z")]).signed("sqs", names, "00"),
            "SignatureDoesNotMatch",
            "'20150830' != '20150831', from '20150831T000000Z'",
        ),
    ] {
        let failure = request.check("20150831T000000Z", &[HOST]).unwrap_err();
        assert_eq!(failure.query_code, code, "{failure}");
        assert!(failure.message.contains(part), "{failure}");
    }
    let signature = plain(&dated).signed("sqs", names, "00").signature();
    assert_eq!(signature.check_service("sqs"), Ok(()));
    let failure = signature.check_service("sns").unwrap_err();
    assert_eq!(
        failure.message,
        "Credential should be scoped to correct service: 'sns'. "
    );
}

#[test]
fn presigned_url_is_valid_until_it_expires() {
    let url = |expires: &str| {
        let uri = format!(
            "/?Action=ListQueues&X-Amz-Algorithm=AWS4-HMAC-SHA256&X-Amz-Credential=AKIDEXAMPLE%2F20150830%2Fus-east-1%2Fsqs%2Faws4_request&X-Amz-Date={TIME}&{expires}X-Amz-SignedHeaders=host&X-Amz-Signature=00"
        );
        Request::new(Method::GET, &uri, &[], "")
    };
    let failure = |request: Request, now: &str| {
        let now = BasicTime::parse(now).unwrap();
        let signature = request.signature();
        signature
            .check_params(&request.uri, &request.headers, now)
            .map(|params| String::from_utf8(params.time.into()).unwrap())
    };
    assert_eq!(
        failure(url("X-Amz-Expires=60&"), "20150830T123700Z"),
        Ok(TIME.to_owned())
    );
    let expired = failure(url("X-Amz-Expires=60&"), "20150830T123701Z").unwrap_err();
    assert_eq!(
        expired.message,
        "Signature expired: 20150830T123700Z is now earlier than 20150830T123701Z"
    );
    for wrong in [
        "",
        "X-Amz-Expires=604801&",
        "X-Amz-Expires=0&",
        "X-Amz-Expires=soon&",
    ] {
        let error = failure(url(wrong), TIME).unwrap_err();
        assert_eq!(error.query_code, "IncompleteSignature", "{wrong}");
    }
    let mut twice = url("X-Amz-Expires=60&");
    twice = twice.signed("sqs", "host", "00");
    assert_eq!(
        failure(twice, TIME).unwrap_err().query_code,
        "SignatureDoesNotMatch"
    );
}
