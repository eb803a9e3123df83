//! `PutObject` and `CopyObject`.

use http::StatusCode;
use levada_host::web::response::HttpResponse;
use levada_wire::protocol::xml::XmlWriter;

use super::call::Call;
use super::get::{is_modified, set_checksum};
use crate::error::{Code, Result, precondition_failed};
use crate::model::event::EventKind;
use crate::model::object::{Metadata, Object};
use crate::protocol::checksum::Algorithm;
use crate::protocol::payload::Payload;
use crate::protocol::{range, xml};
use crate::storage::bucket::{Bucket, attribute};
use crate::storage::download::Download;
use crate::storage::encryption::{ALGORITHM_HEADER, BUCKET_KEY_HEADER};
use crate::storage::upload::Staged;

/// Each of these headers makes a copy of an object onto itself legal, whatever its value.
const CHANGE_HEADERS: [&str; 4] = [
    "x-amz-checksum-algorithm",
    "x-amz-storage-class",
    ALGORITHM_HEADER,
    BUCKET_KEY_HEADER,
];

pub(super) async fn object(call: &Call<'_>, payload: Payload<'_>) -> Result<HttpResponse> {
    let (bucket, request) = (call.bucket().await?, call.request);
    if request.parameter("partNumber").is_some() {
        return Err(Code::InvalidArgument.error("partNumber requires an uploadId"));
    }
    let headers = request.object_headers()?;
    let kms_key = call
        .key_access(&bucket, &request.key)
        .new_key(Some(request))?;
    let _slot = call.reserve_body(payload.declared_bytes).await?;
    let mut staged = Staged::write(call.storage_limits(), &bucket, payload).await?;
    staged.metadata.headers = headers;
    staged.metadata.latin1_headers = request.latin1_headers.clone();
    staged.metadata.kms_key = kms_key;
    let (metadata, _) = commit(call, &bucket, staged, EventKind::Put).await?;
    Ok(call.with_encryption(upload_response(&metadata), metadata.kms_key.as_ref()))
}

pub(super) async fn copy(call: &Call<'_>) -> Result<HttpResponse> {
    let (bucket, request) = (call.bucket().await?, call.request);
    let headers = match request.header("x-amz-metadata-directive") {
        None | Some("COPY") => None,
        Some("REPLACE") => Some((request.object_headers()?, request.latin1_headers.clone())),
        Some(_) => return Err(Code::InvalidArgument.error("Unknown metadata directive.")),
    };
    let algorithm = request
        .header("x-amz-checksum-algorithm")
        .map(Algorithm::parse)
        .transpose()?;
    if headers.is_none() && request.copy_source()? == (request.bucket.clone(), request.key.clone())
    {
        check_copy_in_place(call, &bucket).await?;
    }
    let kms_key = call
        .key_access(&bucket, &request.key)
        .new_key(Some(request))?;
    let (mut staged, source) = stage_copy(call, &bucket, None, algorithm).await?;
    (staged.metadata.headers, staged.metadata.latin1_headers) =
        headers.unwrap_or((source.headers, source.latin1_headers));
    staged.metadata.kms_key = kms_key;
    let (metadata, modified_ms) = commit(call, &bucket, staged, EventKind::Copy).await?;
    let response = xml::document("CopyObjectResult", |out| {
        write_summary(out, &metadata, modified_ms)
    });
    Ok(call.with_encryption(response, metadata.kms_key.as_ref()))
}

/// Rejects a copy of an object onto itself, unless it sets the storage class or changes the encryption.
async fn check_copy_in_place(call: &Call<'_>, bucket: &Bucket) -> Result<()> {
    let request = call.request;
    let has_change = CHANGE_HEADERS
        .iter()
        .any(|name| request.header(name).is_some());
    if has_change || bucket.attribute(attribute::ENCRYPTION).is_some() {
        return Ok(());
    }
    call.permit(bucket, "s3:GetObject", Some(&request.key))?;
    match bucket.object(&request.key).await? {
        None => Err(call.missing_key_error(bucket, &request.key)),
        Some(object) if object.metadata.uses_kms || object.metadata.kms_key.is_some() => Ok(()),
        Some(_) => Err(Code::InvalidRequest.error("This copy request is illegal because it is trying to copy an object to itself without changing the object's metadata, storage class, website redirect location or encryption attributes.")),
    }
}

async fn commit(
    call: &Call<'_>,
    bucket: &Bucket,
    staged: Staged,
    kind: EventKind,
) -> Result<(Metadata, u64)> {
    // The notification configuration may have changed during the upload.
    let bucket = bucket.reload().await?;
    staged
        .commit_object(
            call.conditional_transaction(&bucket).await?,
            call.event(kind, &call.request.key),
        )
        .await
}

/// Authorizes the read of the request's copy source, and stages its data in `bucket`. Also returns the source's metadata.
pub(super) async fn stage_copy(
    call: &Call<'_>,
    bucket: &Bucket,
    range: Option<&str>,
    algorithm: Option<Algorithm>,
) -> Result<(Staged, Metadata)> {
    let (name, key) = call.request.copy_source()?;
    let source = call
        .find(&name, "x-amz-source-expected-bucket-owner")
        .await?;
    call.permit(&source, "s3:GetObject", Some(&key))?;
    let select = |object: &Object| {
        if !is_modified(call.request, "x-amz-copy-source-", object)? {
            return Err(precondition_failed());
        }
        let size = object.blob.size();
        let selected = range.map_or(Some(0..size), |header| range::parse(header, u64::MAX));
        selected.filter(|range| range.end <= size).ok_or_else(|| {
            Code::InvalidArgument.error(format!(
                "Range specified is not valid for source object of size: {size}"
            ))
        })
    };
    let _transfer = call.reserve_transfer().await?;
    let Download {
        object,
        length,
        data,
    } = Download::open(call.key_access(&source, &key), &select)
        .await?
        .ok_or_else(|| call.missing_key_error(&source, &key))?;
    let mut payload = Payload::new(data, Some(length));
    if let Some(algorithm) = algorithm.or(object
        .metadata
        .checksum
        .as_ref()
        .map(|checksum| checksum.algorithm))
    {
        payload.compute(algorithm)?;
    }
    Ok((
        Staged::write(call.storage_limits(), bucket, payload).await?,
        object.metadata,
    ))
}

/// The response to the upload of an object or a part.
pub(super) fn upload_response(metadata: &Metadata) -> HttpResponse {
    let mut response = xml::empty(StatusCode::OK);
    xml::set_header(&mut response, "etag", &metadata.quoted_etag());
    set_checksum(&mut response, metadata);
    response
}

pub(super) fn write_summary(out: &mut XmlWriter<'_>, metadata: &Metadata, modified_ms: u64) {
    out.text_element("LastModified", &xml::timestamp(modified_ms));
    out.text_element("ETag", &metadata.quoted_etag());
    if let Some(checksum) = &metadata.checksum {
        out.text_element(&checksum.element(), &checksum.value);
    }
}
