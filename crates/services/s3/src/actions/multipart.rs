//! Multipart uploads. Completion moves the chunks of the parts to the object, without copying data.

use std::collections::BTreeMap;

use http::StatusCode;
use levada_engine::proto::{BlobCondition, BlobWrite, ListBlobs};
use levada_host::encryption::KeyOperation;
use levada_host::web::response::HttpResponse;
use levada_types::{from_hex, hex};
use md5::{Digest as _, Md5};
use serde::Deserialize;

use super::call::Call;
use super::put::{stage_copy, upload_response, write_summary};
use crate::error::{Code, Error, Result, no_such_upload};
use crate::limits::{DOCUMENT_BYTES_MAX, PART_BYTES_MIN, PARTS_MAX};
use crate::model::event::EventKind;
use crate::model::object::{Metadata, Object, Upload};
use crate::model::{from_json, keys, to_json};
use crate::protocol::checksum::{Algorithm, Checksum};
use crate::protocol::payload::Payload;
use crate::protocol::request::{Request, encode_key};
use crate::protocol::routes::Action;
use crate::protocol::xml;
use crate::storage::bucket::{Bucket, first_page_request};
use crate::storage::transaction::Transaction;
use crate::storage::upload::{Staged, check_size};

#[derive(Deserialize)]
struct Completion {
    #[serde(rename = "Part")]
    parts: Vec<CompletedPart>,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct CompletedPart {
    part_number: u64,
    e_tag: String,
    #[serde(
        alias = "ChecksumCRC32",
        alias = "ChecksumCRC32C",
        alias = "ChecksumCRC64NVME",
        alias = "ChecksumSHA1",
        alias = "ChecksumSHA256",
        alias = "ChecksumSHA512"
    )]
    checksum: Option<String>,
}

fn invalid_part() -> Error {
    Code::InvalidPart.error("One or more of the specified parts could not be found. The part may not have been uploaded, or the specified entity tag may not match the part's entity tag.")
}

fn upload_id(request: &Request) -> Result<&str> {
    request
        .parameter("uploadId")
        .filter(|id| !id.contains(keys::SEPARATOR))
        .ok_or_else(no_such_upload)
}

async fn find(bucket: &Bucket, request: &Request) -> Result<Option<Upload>> {
    let blob = bucket
        .blob(&keys::upload(&request.key, upload_id(request)?))
        .await?;
    blob.map(|blob| from_json(&blob.value)).transpose()
}

pub(super) async fn create(call: &Call<'_>) -> Result<HttpResponse> {
    let (bucket, request) = (call.bucket().await?, call.request);
    let algorithm = request
        .header("x-amz-checksum-algorithm")
        .map(Algorithm::parse)
        .transpose()?;
    let is_full_object = match request.header("x-amz-checksum-type") {
        None => algorithm == Some(Algorithm::Crc64Nvme),
        Some("FULL_OBJECT") if algorithm.and_then(Algorithm::crc).is_some() => true,
        Some("COMPOSITE") if algorithm != Some(Algorithm::Crc64Nvme) => false,
        Some(_) => {
            return Err(Code::InvalidRequest
                .error("The checksum type cannot be used with the checksum algorithm."));
        }
    };
    let kms_key = call
        .key_access(&bucket, &request.key)
        .new_key(Some(request))?;
    let upload = to_json(&Upload {
        headers: request.object_headers()?,
        latin1_headers: request.latin1_headers.clone(),
        kms_key: kms_key.clone(),
        algorithm,
        is_full_object,
    });
    call.storage_limits()
        .check_write(&bucket, upload.len())
        .await?;
    let id = keys::new_id(call.cx.host.now_ms());
    let mut transaction = Transaction::new(&bucket)?;
    transaction.write(BlobWrite::put(keys::upload(&request.key, &id), upload));
    transaction.commit().await?;
    let mut response = xml::document("InitiateMultipartUploadResult", |out| {
        out.text_element("Bucket", bucket.name());
        out.text_element("Key", &request.key);
        out.text_element("UploadId", &id);
    });
    if let Some(algorithm) = algorithm {
        xml::set_header(&mut response, "x-amz-checksum-algorithm", algorithm.name());
        xml::set_header(
            &mut response,
            "x-amz-checksum-type",
            if is_full_object {
                "FULL_OBJECT"
            } else {
                "COMPOSITE"
            },
        );
    }
    Ok(call.with_encryption(response, kms_key.as_ref()))
}

pub(super) async fn upload_part(call: &Call<'_>, mut payload: Payload<'_>) -> Result<HttpResponse> {
    let (bucket, request) = (call.bucket().await?, call.request);
    let number = request
        .number("partNumber")?
        .filter(|number| (1..=PARTS_MAX).contains(number));
    let number = number.ok_or_else(|| {
        Code::InvalidArgument.error(format!(
            "Part number must be an integer between 1 and {PARTS_MAX}, inclusive"
        ))
    })?;
    let upload = find(&bucket, request).await?.ok_or_else(no_such_upload)?;
    let kms_key = upload.kms_key.as_ref();
    call.key_access(&bucket, &request.key)
        .check(kms_key, &[KeyOperation::Decrypt])?;
    let is_copy = request.action == Action::UploadPartCopy;
    // A copy reserves its own slot.
    let _slot = if is_copy {
        None
    } else {
        call.reserve_body(payload.declared_bytes).await?
    };
    let staged = if is_copy {
        stage_copy(
            call,
            &bucket,
            request.header("x-amz-copy-source-range"),
            upload.algorithm,
        )
        .await?
        .0
    } else {
        if let Some(algorithm) = upload.algorithm {
            payload.compute(algorithm)?;
        }
        Staged::write(call.storage_limits(), &bucket, payload).await?
    };
    let id = upload_id(request)?;
    let mut transaction = Transaction::new(&bucket)?;
    transaction.require(
        BlobCondition::exists(keys::upload(&request.key, id)),
        no_such_upload(),
    );
    let (metadata, modified_ms) = staged
        .commit_part(transaction, keys::part(id, number))
        .await?;
    let response = if is_copy {
        xml::document("CopyPartResult", |out| {
            write_summary(out, &metadata, modified_ms)
        })
    } else {
        upload_response(&metadata)
    };
    Ok(call.with_encryption(response, kms_key))
}

pub(super) async fn complete(call: &Call<'_>, payload: Payload<'_>) -> Result<HttpResponse> {
    let (bucket, request) = (call.bucket().await?, call.request);
    let _slot = call.reserve_body(payload.declared_bytes).await?;
    let completion: Completion = xml::parse(
        &payload.text(DOCUMENT_BYTES_MAX).await?,
        "CompleteMultipartUpload",
    )?;
    let metadata = match assemble(call, &bucket, &completion.parts).await {
        Ok(metadata) => metadata,
        // An earlier attempt of this request may have completed the upload.
        Err(error) => match bucket.object(&request.key).await? {
            Some(object) if object.metadata.upload_id.as_deref() == Some(upload_id(request)?) => {
                object.metadata
            }
            _ => return Err(error),
        },
    };
    let base_url = call.cx.caller.base_url(&call.cx.host.options);
    let is_hosted = base_url.contains(&format!("://{}.", bucket.name()));
    let bucket_url = if is_hosted {
        base_url
    } else {
        format!("{base_url}/{}", bucket.name())
    };
    let response = xml::document("CompleteMultipartUploadResult", |out| {
        out.text_element(
            "Location",
            &format!("{bucket_url}/{}", encode_key(&request.key)),
        );
        out.text_element("Bucket", bucket.name());
        out.text_element("Key", &request.key);
        out.text_element("ETag", &metadata.quoted_etag());
        if let Some(checksum) = &metadata.checksum {
            out.text_element(&checksum.element(), &checksum.value);
            out.text_element("ChecksumType", checksum.kind());
        }
    });
    Ok(call.with_encryption(response, metadata.kms_key.as_ref()))
}

async fn assemble(call: &Call<'_>, bucket: &Bucket, listed: &[CompletedPart]) -> Result<Metadata> {
    let (request, id) = (call.request, upload_id(call.request)?);
    let upload = find(bucket, request).await?.ok_or_else(no_such_upload)?;
    call.key_access(bucket, &request.key)
        .check(upload.kms_key.as_ref(), &[])?;
    let parts = select_parts(bucket, id, listed).await?;
    let size = parts.iter().map(|part| part.blob.size()).sum();
    check_size(size)?;
    if request
        .header("x-amz-mp-object-size")
        .is_some_and(|expected| expected.parse() != Ok(size))
    {
        return Err(Code::InvalidRequest.error(format!(
            "x-amz-mp-object-size does not match the object's size of {size} bytes"
        )));
    }
    let digests: Vec<u8> = parts
        .iter()
        .filter_map(|part| from_hex(part.metadata.etag.as_bytes()))
        .flatten()
        .collect();
    let metadata = Metadata {
        etag: format!("{}-{}", hex(&Md5::digest(digests)), parts.len()),
        checksum: checksum(request, &upload, &parts)?,
        headers: upload.headers,
        latin1_headers: upload.latin1_headers,
        uses_kms: false,
        kms_key: upload.kms_key,
        upload_id: Some(id.to_owned()),
        part_sizes: parts.iter().map(|part| part.blob.size()).collect(),
    };
    let mut transaction = call.conditional_transaction(bucket).await?;
    transaction.require(
        BlobCondition::exists(keys::upload(&request.key, id)),
        no_such_upload(),
    );
    let mut content = BlobWrite::default();
    for part in parts {
        transaction.require(
            BlobCondition::version(&part.blob.key, part.blob.version),
            invalid_part(),
        );
        content.sources.push(part.blob.key);
    }
    transaction.put_object(
        call.event(EventKind::CompleteMultipartUpload, &request.key),
        &metadata,
        size,
        content,
    );
    transaction.write(BlobWrite::delete(keys::upload(&request.key, id)));
    transaction.write(BlobWrite::delete_prefix(keys::parts(id)));
    transaction.commit().await?;
    Ok(metadata)
}

/// The stored parts that a completion lists.
async fn select_parts(bucket: &Bucket, id: &str, listed: &[CompletedPart]) -> Result<Vec<Object>> {
    if !listed.is_sorted_by(|a, b| a.part_number < b.part_number) {
        return Err(Code::InvalidPartOrder.error(
            "The list of parts was not in ascending order. Parts must be ordered by part number.",
        ));
    }
    let (mut stored, mut cursor) = (BTreeMap::new(), first_page_request(keys::parts(id)));
    while let Some(blobs) = bucket.scan(&mut cursor).await? {
        stored.extend(blobs.into_iter().map(|blob| (blob.key.clone(), blob)));
    }
    let mut parts = Vec::new();
    for expected in listed {
        let part = Object::decode(
            stored
                .remove(&keys::part(id, expected.part_number))
                .ok_or_else(invalid_part)?,
        )?;
        let checksums = expected
            .checksum
            .as_ref()
            .filter(|value| !value.is_empty())
            .zip(part.metadata.checksum.as_ref());
        if expected.e_tag.trim().trim_matches('"') != part.metadata.etag
            || checksums.is_some_and(|(expected, stored)| *expected != stored.value)
        {
            return Err(invalid_part());
        }
        parts.push(part);
    }
    if parts
        .iter()
        .rev()
        .skip(1)
        .any(|part| part.blob.size() < PART_BYTES_MIN)
    {
        return Err(
            Code::EntityTooSmall.error("Every part except the last must have at least 5 MiB.")
        );
    }
    Ok(parts)
}

/// Computes the object's checksum, and verifies the one in the request.
fn checksum(request: &Request, upload: &Upload, parts: &[Object]) -> Result<Option<Checksum>> {
    let kind = if upload.is_full_object {
        "FULL_OBJECT"
    } else {
        "COMPOSITE"
    };
    if upload.algorithm.is_some()
        && request
            .header("x-amz-checksum-type")
            .is_some_and(|given| given != kind)
    {
        return Err(Code::BadDigest.error(format!(
            "The upload was created with the checksum type {kind}."
        )));
    }
    let checksums: Vec<_> = parts
        .iter()
        .filter_map(|part| Some((part.metadata.checksum.clone()?, part.blob.size())))
        .collect();
    let combined = upload
        .algorithm
        .map(|algorithm| Checksum::combine(algorithm, upload.is_full_object, &checksums));
    for algorithm in Algorithm::ALL {
        if let Some(expected) = request.header(&algorithm.header()) {
            let undeclared = || {
                Code::InvalidRequest.error(format!(
                    "The upload was not created with the checksum algorithm {}.",
                    algorithm.name()
                ))
            };
            combined
                .as_ref()
                .filter(|checksum| checksum.algorithm == algorithm)
                .ok_or_else(undeclared)?
                .verify(expected)?;
        }
    }
    Ok(combined)
}

pub(super) async fn abort(call: &Call<'_>) -> Result<HttpResponse> {
    if !call
        .bucket()
        .await?
        .abort_upload(&call.request.key, upload_id(call.request)?)
        .await?
    {
        return Err(no_such_upload());
    }
    Ok(xml::empty(StatusCode::NO_CONTENT))
}

pub(super) async fn list_parts(call: &Call<'_>) -> Result<HttpResponse> {
    let (bucket, request) = (call.bucket().await?, call.request);
    let upload = find(&bucket, request).await?.ok_or_else(no_such_upload)?;
    let (id, count_max) = (upload_id(request)?, request.page_size("max-parts")?);
    let marker = request
        .number("part-number-marker")?
        .unwrap_or(0)
        .min(PARTS_MAX);
    let prefix = keys::parts(id);
    let page = bucket
        .list(ListBlobs {
            from: keys::part(id, marker + 1),
            count_max,
            ..first_page_request(&prefix)
        })
        .await?;
    let parts = page
        .blobs
        .into_iter()
        .map(Object::decode)
        .collect::<Result<Vec<_>>>()?;
    let number = |part: &Object| {
        part.blob.key[prefix.len()..]
            .trim_start_matches('0')
            .to_owned()
    };
    Ok(xml::document("ListPartsResult", |out| {
        out.text_element("Bucket", bucket.name());
        out.text_element("Key", &request.key);
        out.text_element("UploadId", id);
        out.text_element("StorageClass", "STANDARD");
        out.optional_element("ChecksumAlgorithm", upload.algorithm.map(Algorithm::name));
        out.text_element("PartNumberMarker", &marker.to_string());
        out.optional_element("NextPartNumberMarker", parts.last().map(number).as_deref());
        out.text_element("MaxParts", &count_max.to_string());
        out.text_element(
            "IsTruncated",
            &(page.is_truncated && !parts.is_empty()).to_string(),
        );
        for part in &parts {
            out.open("Part");
            out.text_element("PartNumber", &number(part));
            write_summary(out, &part.metadata, part.blob.modified_at);
            out.text_element("Size", &part.blob.size().to_string());
            out.close("Part");
        }
    }))
}
