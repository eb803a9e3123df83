//! `GetObject`, `HeadObject` and `GetObjectTagging`.

use std::ops::Range;
use std::time::{Duration, UNIX_EPOCH};

use base64::prelude::{BASE64_STANDARD, Engine as _};
use bytes::Bytes;
use futures::TryStreamExt as _;
use http::{Method, StatusCode};
use levada_host::encryption::KeyOperation;
use levada_host::limits::SMALL_BYTES_MAX;
use levada_host::web::response::{self, FrameSender, HttpResponse, ResponseBody};
use tokio::time::{Instant, timeout_at};

use super::call::Call;
use crate::error::{Code, Result, precondition_failed};
use crate::limits::CHUNK_TIMEOUT;
use crate::model::lifecycle::Lifecycle;
use crate::model::object::{Metadata, Object};
use crate::protocol::payload::{Source, buffered_source};
use crate::protocol::request::{CONTENT_HEADERS, Request, USER_METADATA_PREFIX, encode_key};
use crate::protocol::xml::{set_header, set_header_bytes};
use crate::protocol::{range, xml};
use crate::storage::bucket::{Bucket, attribute};
use crate::storage::download::Download;

pub(super) async fn object(call: &Call<'_>) -> Result<HttpResponse> {
    let (bucket, request) = (call.bucket().await?, call.request);
    let is_head = request.method == Method::HEAD;
    let access = call.key_access(&bucket, &request.key);
    let missing = || call.missing_key_error(&bucket, &request.key);
    let (object, data, transfer) = if is_head {
        let object = bucket.object(&request.key).await?.ok_or_else(missing)?;
        // As on AWS, the checksum is the only metadata that requires the key.
        if request.header("x-amz-checksum-mode").is_some() {
            access.check(object.metadata.kms_key.as_ref(), &[KeyOperation::Decrypt])?;
        }
        (object, buffered_source(Bytes::new()), None)
    } else {
        let transfer = call.reserve_transfer().await?;
        let select = |object: &Object| status_and_range(request, object).map(|(_, range)| range);
        let download = Download::open(access, &select).await?.ok_or_else(missing)?;
        (download.object, download.data, Some(transfer))
    };
    let (status, range) = status_and_range(request, &object)?;

    let (sender, frames) = response::frames(1);
    tokio::spawn(async move {
        if send(data, &sender).await.is_none() {
            sender.abort();
        }
        drop(transfer);
    });
    let mut response = HttpResponse::new(ResponseBody::Stream(frames));
    *response.status_mut() = status;
    set_object_headers(&mut response, request, &bucket, &object);
    if status != StatusCode::NOT_MODIFIED {
        set_header(
            &mut response,
            "content-length",
            &(range.end - range.start).to_string(),
        );
    }
    if status == StatusCode::PARTIAL_CONTENT {
        set_header(
            &mut response,
            "content-range",
            &format!(
                "bytes {}-{}/{}",
                range.start,
                range.end - 1,
                object.blob.size()
            ),
        );
    }
    if status == StatusCode::OK && request.header("x-amz-checksum-mode").is_some() {
        set_checksum(&mut response, &object.metadata);
    }
    Ok(call.with_encryption(response, object.metadata.kms_key.as_ref()))
}

/// Streams an object's data. Returns `None` if it is unreadable, or the client has disconnected or is too slow.
async fn send(mut data: Source<'_>, sender: &FrameSender) -> Option<()> {
    let log = |error| tracing::warn!(?error, "failed to read an object; aborting the response");
    while let Some(chunk) = data.try_next().await.map_err(log).ok()? {
        let deadline = Instant::now() + CHUNK_TIMEOUT;
        // Copied, so that a frame that the client never reads does not retain its whole chunk.
        for frame in chunk.chunks(SMALL_BYTES_MAX) {
            timeout_at(deadline, sender.frames.send(frame.to_vec().into()))
                .await
                .ok()?
                .ok()?;
        }
    }
    Some(())
}

/// The status of the response, and the bytes that it contains.
fn status_and_range(request: &Request, object: &Object) -> Result<(StatusCode, Range<u64>)> {
    if !is_modified(request, "", object)? {
        return Ok((StatusCode::NOT_MODIFIED, 0..0));
    }
    let size = object.blob.size();
    let partial = match (request.header("range"), request.number("partNumber")?) {
        (Some(_), Some(_)) => {
            return Err(Code::InvalidRequest
                .error("Cannot specify both Range header and partNumber query parameter"));
        }
        (Some(header), None) => {
            let is_current = |validator| {
                object.metadata.matches(validator)
                    || validator == http_date(object.blob.modified_at)
            };
            range::parse(header, size).filter(|_| request.header("if-range").is_none_or(is_current))
        }
        (None, Some(number)) => (size > 0).then_some(part_range(object, number)?),
        (None, None) => None,
    };
    match partial {
        Some(range) if range.is_empty() => Err(Code::InvalidRange.with(
            "The requested range is not satisfiable",
            &[("ActualObjectSize", &size.to_string())],
        )),
        Some(range) => Ok((StatusCode::PARTIAL_CONTENT, range)),
        None => Ok((StatusCode::OK, 0..size)),
    }
}

fn part_range(object: &Object, number: u64) -> Result<Range<u64>> {
    match object.metadata.part_sizes.get(..number as usize) {
        Some([before @ .., size]) => {
            let start = before.iter().sum::<u64>();
            Ok(start..start + size)
        }
        None if number == 1 => Ok(0..object.blob.size()),
        _ => Err(Code::InvalidPartNumber.error("The requested partnumber is not satisfiable")),
    }
}

/// Evaluates the conditional headers whose names start with `prefix`. A condition on the ETag overrides the
/// corresponding one on the time.
pub(super) fn is_modified(request: &Request, prefix: &str, object: &Object) -> Result<bool> {
    let header = |name: &str| request.header(&format!("{prefix}{name}"));
    let modified = UNIX_EPOCH + Duration::from_secs(object.blob.modified_at / 1_000);
    let differs = |etag_header: &str, time_header: &str| match header(etag_header) {
        Some(etags) => Some(!object.metadata.matches(etags)),
        None => Some(modified > httpdate::parse_http_date(header(time_header)?).ok()?),
    };
    if differs("if-match", "if-unmodified-since") == Some(true) {
        return Err(precondition_failed());
    }
    Ok(differs("if-none-match", "if-modified-since").unwrap_or(true))
}

fn http_date(time_ms: u64) -> String {
    levada_types::calendar::utc(time_ms as i64)
        .strftime("%a, %d %b %Y %T GMT")
        .to_string()
}

fn set_object_headers(
    response: &mut HttpResponse,
    request: &Request,
    bucket: &Bucket,
    object: &Object,
) {
    let Object { blob, metadata } = object;
    set_header(response, "etag", &metadata.quoted_etag());
    set_header(response, "last-modified", &http_date(blob.modified_at));
    set_header(response, "accept-ranges", "bytes");
    set_header(response, "content-type", "binary/octet-stream");
    for (name, value) in &metadata.headers {
        if name.starts_with(USER_METADATA_PREFIX) && !value.is_ascii() {
            // Encode non-ASCII metadata as an RFC 2047 encoded word.
            set_header(
                response,
                name,
                &format!("=?UTF-8?B?{}?=", BASE64_STANDARD.encode(value)),
            );
        } else if metadata.latin1_headers.contains(name) {
            let bytes = value.chars().filter_map(|c| u8::try_from(c).ok());
            set_header_bytes(response, name, &Vec::from_iter(bytes));
        } else {
            set_header(response, name, value);
        }
    }
    for name in CONTENT_HEADERS {
        if let Some(value) = request.parameter(&format!("response-{name}")) {
            set_header(response, name, value);
        }
    }
    if request.parameter("partNumber").is_some() && !metadata.part_sizes.is_empty() {
        set_header(
            response,
            "x-amz-mp-parts-count",
            &metadata.part_sizes.len().to_string(),
        );
    }
    if let Some(Ok(lifecycle)) = bucket.attribute(attribute::LIFECYCLE).map(Lifecycle::parse)
        && let Some((at, rule)) = lifecycle.expiration(&request.key, blob.size(), blob.modified_at)
    {
        set_header(
            response,
            "x-amz-expiration",
            &format!(
                r#"expiry-date="{}", rule-id="{}""#,
                http_date(at),
                encode_key(rule)
            ),
        );
    }
}

pub(super) fn set_checksum(response: &mut HttpResponse, metadata: &Metadata) {
    if let Some(checksum) = &metadata.checksum {
        set_header(response, &checksum.algorithm.header(), &checksum.value);
        set_header(response, "x-amz-checksum-type", checksum.kind());
    }
}

/// Returns an empty tag set. Levada stores no object tags, but the AWS CLI and Terraform request them.
pub(super) async fn tags(call: &Call<'_>) -> Result<HttpResponse> {
    let (bucket, key) = (call.bucket().await?, &call.request.key);
    bucket
        .object(key)
        .await?
        .ok_or_else(|| call.missing_key_error(&bucket, key))?;
    Ok(xml::document("Tagging", |out| {
        xml::element(out, "TagSet", &[])
    }))
}
