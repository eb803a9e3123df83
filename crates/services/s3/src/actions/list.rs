//! Lists objects and multipart uploads.

use levada_engine::proto::{BlobPage, ListBlobs};
use levada_host::web::response::HttpResponse;
use levada_types::{from_hex, hex};
use levada_wire::protocol::xml::XmlWriter;

use super::call::Call;
use crate::error::{Code, Result, unsupported};
use crate::model::keys;
use crate::model::object::Object;
use crate::protocol::request::{Request, encode_key};
use crate::protocol::routes::Action;
use crate::protocol::xml;
use crate::storage::bucket::{Bucket, first_page_request};

/// A page, and the parameters that all list actions share.
struct Listing<'a> {
    request: &'a Request,
    page: BlobPage,
    /// The stored key or prefix after which the next page starts.
    next: Option<String>,
}

impl<'a> Listing<'a> {
    async fn read(
        bucket: &Bucket,
        request: &'a Request,
        kind: &str,
        from: String,
        count_max: u64,
    ) -> Result<Self> {
        if !matches!(request.parameter("encoding-type"), None | Some("url")) {
            return Err(Code::InvalidArgument.error("Invalid Encoding Method specified in Request"));
        }
        let prefix = [kind, request.parameter("prefix").unwrap_or_default()].concat();
        let delimiter = request
            .parameter("delimiter")
            .unwrap_or_default()
            .to_owned();
        let page = bucket
            .list(ListBlobs {
                from,
                delimiter,
                count_max,
                ..first_page_request(prefix)
            })
            .await?;
        let last = page
            .blobs
            .last()
            .map(|blob| &blob.key)
            .max(page.prefixes.last());
        let next = last.filter(|_| page.is_truncated).cloned();
        Ok(Self {
            request,
            page,
            next,
        })
    }

    fn write_key(&self, out: &mut XmlWriter<'_>, element: &str, key: Option<&str>) {
        match self.request.parameter("encoding-type") {
            Some(_) => out.optional_element(element, key.map(encode_key).as_deref()),
            None => out.optional_element(element, key),
        }
    }

    fn write_parameters(&self, out: &mut XmlWriter<'_>) {
        self.write_key(out, "Prefix", self.request.parameter("prefix").or(Some("")));
        self.write_key(out, "Delimiter", self.request.parameter("delimiter"));
        out.optional_element("EncodingType", self.request.parameter("encoding-type"));
        out.text_element("IsTruncated", &self.next.is_some().to_string());
    }

    fn write_prefixes(&self, out: &mut XmlWriter<'_>) {
        for prefix in &self.page.prefixes {
            out.open("CommonPrefixes");
            self.write_key(out, "Prefix", Some(keys::name(prefix)));
            out.close("CommonPrefixes");
        }
    }
}

/// The key after which a page of objects starts.
fn marker(request: &Request) -> Result<String> {
    let parameter = match (request.action, request.parameter("continuation-token")) {
        (Action::ListObjectsV2, Some(token)) => {
            let key = from_hex(token.as_bytes()).and_then(|key| String::from_utf8(key).ok());
            return key.ok_or_else(|| {
                Code::InvalidArgument.error("The continuation token provided is incorrect")
            });
        }
        (Action::ListObjectsV2, None) => "start-after",
        (Action::ListObjectVersions, _) => "key-marker",
        _ => "marker",
    };
    Ok(request.parameter(parameter).unwrap_or_default().to_owned())
}

pub(super) async fn objects(call: &Call<'_>) -> Result<HttpResponse> {
    let (bucket, request) = (call.bucket().await?, call.request);
    let (marker, count_max) = (marker(request)?, request.page_size("max-keys")?);
    let mut listing = Listing::read(
        &bucket,
        request,
        keys::OBJECTS,
        keys::after(&keys::object(&marker)),
        count_max,
    )
    .await?;
    let objects = listing
        .page
        .blobs
        .drain(..)
        .map(Object::decode)
        .collect::<Result<Vec<_>>>()?;
    let next = listing.next.as_deref().map(keys::name);
    let has_versions = request.action == Action::ListObjectVersions;
    let has_owner =
        request.action != Action::ListObjectsV2 || request.parameter("fetch-owner") == Some("true");
    let (root, entry) = if has_versions {
        ("ListVersionsResult", "Version")
    } else {
        ("ListBucketResult", "Contents")
    };
    Ok(xml::document(root, |out| {
        out.text_element("Name", bucket.name());
        out.text_element("MaxKeys", &count_max.to_string());
        listing.write_parameters(out);
        match request.action {
            Action::ListObjectsV2 => {
                out.text_element(
                    "KeyCount",
                    &(objects.len() + listing.page.prefixes.len()).to_string(),
                );
                listing.write_key(out, "StartAfter", request.parameter("start-after"));
                out.optional_element("ContinuationToken", request.parameter("continuation-token"));
                out.optional_element(
                    "NextContinuationToken",
                    next.map(|key| hex(key.as_bytes())).as_deref(),
                );
            }
            Action::ListObjectVersions => {
                listing.write_key(out, "KeyMarker", Some(&marker));
                listing.write_key(out, "NextKeyMarker", next);
                out.optional_element("NextVersionIdMarker", next.and(Some("null")));
            }
            _ => {
                listing.write_key(out, "Marker", Some(&marker));
                listing.write_key(out, "NextMarker", next);
            }
        }
        for Object { blob, metadata } in &objects {
            out.open(entry);
            listing.write_key(out, "Key", Some(keys::name(&blob.key)));
            if has_versions {
                out.text_element("VersionId", "null");
                out.text_element("IsLatest", "true");
            }
            // Milliseconds are retained, so that `aws s3 sync` does not upload a file again that was written in the same second.
            out.text_element("LastModified", &xml::timestamp(blob.modified_at));
            out.text_element("ETag", &metadata.quoted_etag());
            out.text_element("Size", &blob.size().to_string());
            out.text_element("StorageClass", "STANDARD");
            if has_owner {
                xml::owner(out, bucket.owner());
            }
            out.close(entry);
        }
        listing.write_prefixes(out);
    }))
}

pub(super) async fn uploads(call: &Call<'_>) -> Result<HttpResponse> {
    let (bucket, request) = (call.bucket().await?, call.request);
    // Stored keys end with the upload id, in which other delimiters could occur.
    if !matches!(request.parameter("delimiter"), None | Some("/")) {
        return Err(unsupported("delimiters other than / in ListMultipartUploads").into());
    }
    let (key_marker, id_marker) = (
        request.parameter("key-marker"),
        request.parameter("upload-id-marker"),
    );
    // A tilde sorts after every upload id.
    let from = keys::after(&keys::upload(
        key_marker.unwrap_or_default(),
        id_marker.unwrap_or("~"),
    ));
    let count_max = request.page_size("max-uploads")?;
    let listing = Listing::read(&bucket, request, keys::UPLOADS, from, count_max).await?;
    let next = listing.next.as_deref().map(|next| {
        if next.ends_with('/') {
            (keys::name(next), "")
        } else {
            keys::split_upload(next)
        }
    });
    Ok(xml::document("ListMultipartUploadsResult", |out| {
        out.text_element("Bucket", bucket.name());
        out.text_element("MaxUploads", &count_max.to_string());
        listing.write_parameters(out);
        listing.write_key(out, "KeyMarker", key_marker);
        out.optional_element("UploadIdMarker", id_marker);
        listing.write_key(out, "NextKeyMarker", next.map(|(key, _)| key));
        out.optional_element("NextUploadIdMarker", next.map(|(_, id)| id));
        for blob in &listing.page.blobs {
            let (key, id) = keys::split_upload(&blob.key);
            out.open("Upload");
            listing.write_key(out, "Key", Some(key));
            out.text_element("UploadId", id);
            out.text_element("Initiated", &xml::timestamp(blob.modified_at));
            out.text_element("StorageClass", "STANDARD");
            xml::owner(out, bucket.owner());
            out.close("Upload");
        }
        listing.write_prefixes(out);
    }))
}
