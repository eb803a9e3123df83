//! Harnesses for HTTP requests: decoding, validation and authentication.

use base64::Engine as _;
use base64::prelude::BASE64_URL_SAFE_NO_PAD;
use bytes::Bytes;
use http::Request;
use levada_dynamodb::codec as tables;
use levada_dynamodb::codec::expression::{Variables, key_query};
use levada_kinesis::codec as kinesis;
use levada_shapes::Source;
use levada_sns::codec as sns;
use levada_sqs::codec as sqs;
use levada_types::attribute::{decode_item, encode_item};
use levada_types::calendar::BasicTime;
use levada_wire::sigv4::{self, Signed, SigningKey};
use levada_wire::{Api, ApiRequest, ApiRoute, AwsError};

use crate::private::{cloudwatch, firehose, has_supported_challenge, lambda, web_tokens};

/// The tuned codecs, and generated ones for each protocol. All generated codecs share one decoder.
static APIS: [&Api; 7] = [
    &sqs::API,
    &sns::API,
    &kinesis::API,
    &tables::API,
    &levada_cloudwatch::API,
    &levada_firehose::API,
    &levada_lambda::API,
];

/// When the seeds were signed.
const NOW: &str = "20260101T000000Z";
const NOW_MS: u64 = 1_767_225_600_000;

/// Reads `METHOD URI`, lines of `name:value`, an empty line and a body.
fn http_request(data: &[u8]) -> Option<Request<Bytes>> {
    let end = data.windows(2).position(|pair| pair == b"\n\n")?;
    let mut lines = data[..end].split(|byte| *byte == b'\n');
    let (method, uri) = str::from_utf8(lines.next()?).ok()?.split_once(' ')?;
    let mut request = Request::builder().method(method).uri(uri);
    for line in lines {
        let colon = line.iter().position(|byte| *byte == b':')?;
        request = request.header(&line[..colon], &line[colon + 1..]);
    }
    request.body(Bytes::copy_from_slice(&data[end + 2..])).ok()
}

/// An HTTP request in JSON, CBOR, Query or REST, with or without gzip.
pub fn requests(data: &[u8]) -> bool {
    let Some((head, body)) = http_request(data).map(Request::into_parts) else {
        return false;
    };
    let mut route = ApiRoute::from_head(&APIS, &head);
    route.working_bytes(&head, &body);
    let decoded = route
        .read(&APIS, &head, &body)
        .and_then(|request| decode(route.api, request));
    decoded
        .inspect_err(|error| assert_ne!(route.encode_error(error, "id").status, 500, "{error:?}"))
        .is_ok()
}

fn decode(api: &Api, request: ApiRequest<'_>) -> Result<(), AwsError> {
    let (action, body, source) = (request.action, &request.body, Source::from(&request));
    match api.signing_name {
        "sqs" => drop(sqs::decode(request)?.validate()),
        "sns" => drop(sns::Request::from_form(sns::Action::ALL[action], &request.form)?.validate()),
        "kinesis" => {
            let request =
                kinesis::Request::decode(kinesis::Action::ALL[action], request.protocol, body)?;
            drop((request.validate(), request.stream()));
        }
        "dynamodb" => drop(parse_table_request(&tables::Request::decode(
            tables::Action::ALL[action],
            body,
        )?)),
        "monitoring" => drop(cloudwatch::Request::decode(
            cloudwatch::Action::ALL[action],
            source,
        )?),
        "firehose" => drop(firehose::Request::decode(
            firehose::Action::ALL[action],
            source,
        )?),
        _ => drop(lambda::Request::decode(
            lambda::Action::ALL[action],
            source,
        )?),
    }
    Ok(())
}

fn parse_table_request(request: &tables::Request) -> Result<(), tables::DynamoDbError> {
    request.validate()?;
    match request {
        tables::Request::PutItem(put) => put.condition().map(drop),
        tables::Request::UpdateItem(update) => update.parse_expressions().map(drop),
        tables::Request::Query(query) => query.parse_expressions("a", Some("b")).map(drop),
        tables::Request::Scan(scan) => scan.parse_expressions().map(drop),
        tables::Request::TransactWriteItems(all) => all
            .transact_items
            .iter()
            .flatten()
            .try_for_each(|one| one.parse().map(drop)),
        _ => Ok(()),
    }
}

/// A DynamoDB expression of any kind, then its values in JSON.
pub fn dynamodb(data: &[u8]) -> bool {
    let text = String::from_utf8_lossy(data);
    let (expression, values) = text.split_once('\0').unwrap_or((&text, "{}"));
    let body = format!(r#"{{"Item":{values}}}"#);
    let Ok(tables::Request::PutItem(put)) =
        tables::Request::decode(tables::Action::PutItem, body.as_bytes())
    else {
        return false;
    };
    let values = put.item.unwrap_or_default();
    if values.values().all(|value| value.is_within_nesting_limit()) {
        assert_eq!(decode_item(&encode_item(&values)).as_ref(), Ok(&values));
    }
    let names = [("#n".to_owned(), "name".to_owned())].into();
    let Ok(mut variables) = Variables::new(Some(&names), Some(&values)) else {
        return false;
    };
    let condition = variables.condition("ConditionExpression", Some(expression));
    condition
        .map(|steps| key_query(&steps, "a", Some("b")))
        .is_ok()
        | variables.update(Some(expression)).is_ok()
        | variables.projection(Some(expression)).is_ok()
}

/// A request with a SigV4 signature or an authentication challenge; or a JWT's header, claims and key set.
pub fn signatures(data: &[u8]) -> bool {
    if let Some(request) = http_request(data) {
        return verify(&request).is_some() | has_supported_challenge(request.headers());
    }
    let text = String::from_utf8_lossy(data);
    let [header, claims, keys] = text.splitn(3, '\0').collect::<Vec<_>>()[..] else {
        return web_tokens::read(&text).is_ok();
    };
    let parts = [header.as_bytes(), claims.as_bytes(), &[1; 64]];
    let token = parts
        .map(|part| BASE64_URL_SAFE_NO_PAD.encode(part))
        .join(".");
    assert!(
        web_tokens::verify(&token, keys, NOW_MS).is_err(),
        "an unsigned token was accepted"
    );
    let _ = levada_client::oidc::Metadata::parse("https://a", keys.as_bytes());
    let values = web_tokens::read(&token).map(|claims| claims.values().count());
    web_tokens::has_keys(keys) & values.is_ok()
}

fn verify(request: &Request<Bytes>) -> Option<()> {
    let (method, uri, headers) = (request.method(), request.uri(), request.headers());
    let now = BasicTime::parse(NOW)?;
    let signature = sigv4::parse(uri, headers).ok()??;
    let terms = signature.check_params(uri, headers, now).ok()?;
    let key = SigningKey::new(
        "secret",
        &signature.date,
        &signature.region,
        &signature.service,
    );
    let signed = Signed {
        method,
        uri,
        headers,
        body: request.body(),
        is_streamed: false,
    };
    let hosts = [headers.get("host")?.as_bytes()];
    signature.verify(&signed, &terms, &key, hosts).ok()
}
