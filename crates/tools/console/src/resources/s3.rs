//! Buckets and objects.

use bytes::Bytes;
use http::Method;

use crate::api;
use crate::documents::PageError;
use crate::view::View;

/// The largest object that the console uploads or downloads. The console buffers it, and its Base64 form must fit in a request.
pub(crate) const TRANSFER_BYTES_MAX: u64 = 4 * 1_024 * 1_024;

/// Reads a bucket's listing or one of its configurations.
pub(crate) async fn get(view: &View<'_>, bucket: &str, query: &str) -> Result<Bytes, PageError> {
    let request = api::s3(Method::GET, bucket, &format!("?{query}"));
    Ok(api::send(view, request, Bytes::new()).await?.into_body())
}

/// A bucket's policy, or an empty string.
pub(crate) async fn policy(view: &View<'_>, bucket: &str) -> Result<String, PageError> {
    let policy = api::if_exists(get(view, bucket, "policy").await)?;
    Ok(String::from_utf8_lossy(&policy.unwrap_or_default()).into_owned())
}

/// A key up to and including its last slash.
pub(crate) fn folder_of(key: &str) -> &str {
    key.rfind('/').map_or("", |slash| &key[..=slash])
}
