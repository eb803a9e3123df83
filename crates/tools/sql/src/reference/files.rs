//! Reads reference data from the local file system or from a bucket.

use std::fs::File;
use std::io::{self, Read as _};

use bytes::Bytes;
use http::Method;
use levada_client::{Client, Error, Request};
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};

use crate::limits::REFERENCE_BYTES_MAX;
use crate::tokens::{Token, tokens};

/// The characters that Signature Version 4 encodes in a path.
const RESERVED: &AsciiSet = &NON_ALPHANUMERIC
    .remove(b'/')
    .remove(b'-')
    .remove(b'_')
    .remove(b'.')
    .remove(b'~');

/// Reads a path, a `file:` URL or an `s3://` URL.
pub(super) async fn read(store: &Client, path: &str) -> io::Result<Vec<u8>> {
    let mut bytes = Vec::new();
    if let Some(object) = path.strip_prefix("s3://") {
        if !object.contains('/') || object.ends_with('/') {
            return Err(io::ErrorKind::IsADirectory.into());
        }
        bytes = send(store, Method::GET, object)
            .await
            .map_err(io::Error::other)?
            .into();
    } else {
        let local = path
            .strip_prefix("file://")
            .or_else(|| path.strip_prefix("file:"));
        File::open(local.unwrap_or(path))?
            .take(REFERENCE_BYTES_MAX as u64 + 1)
            .read_to_end(&mut bytes)?;
    }
    if bytes.len() > REFERENCE_BYTES_MAX {
        return Err(io::Error::other(format!(
            "the file exceeds {} MiB",
            REFERENCE_BYTES_MAX >> 20
        )));
    }
    Ok(bytes)
}

/// The Flink settings that direct `s3://` to the node, if the script uses one of the node's built-in buckets.
pub(crate) async fn built_in_bucket_settings(
    node: &Client,
    script: &str,
) -> Vec<(&'static str, String)> {
    for url in tokens(script).iter().filter_map(Token::string) {
        let Some(bucket) = url
            .strip_prefix("s3://")
            .and_then(|path| path.split('/').next())
        else {
            continue;
        };
        let error = send(node, Method::HEAD, bucket).await.err();
        if error.is_none_or(|error| error.status() == Some(403)) {
            return vec![
                ("s3.endpoint", node.endpoint().url().to_owned()),
                ("s3.endpoint.region", node.region().to_owned()),
                ("s3.path.style.access", "true".to_owned()),
            ];
        }
    }
    Vec::new()
}

async fn send(store: &Client, method: Method, path: &str) -> Result<Bytes, Error> {
    let path = format!("/{}", utf8_percent_encode(path, RESERVED));
    let request = Request::new("s3", method, &path, Bytes::new())
        .header("x-amz-content-sha256", "UNSIGNED-PAYLOAD")?;
    Ok(store.send(&request).await?.body)
}
