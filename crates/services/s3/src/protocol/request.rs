//! The decoded head of a request.

use std::collections::{BTreeMap, BTreeSet};

use http::request::Parts;
use http::{HeaderName, HeaderValue, Method};
use levada_host::protection::Exempt;
use levada_wire::s3;
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, percent_decode_str, utf8_percent_encode};

use super::routes::{self, Action};
use crate::error::{Code, Result, unsupported};
use crate::limits::{HEADERS_BYTES_MAX, KEY_BYTES_MAX, PAGE_ITEMS_MAX, USER_METADATA_BYTES_MAX};

/// The standard headers that are stored with an object.
pub(crate) const CONTENT_HEADERS: [&str; 6] = [
    "cache-control",
    "content-disposition",
    "content-encoding",
    "content-language",
    "content-type",
    "expires",
];
pub(crate) const USER_METADATA_PREFIX: &str = "x-amz-meta-";

/// The prefix of a header, its one accepted value, and the feature that other values require.
const UNSUPPORTED_HEADERS: &[(&str, &str, &str)] = &[
    ("x-amz-bucket-namespace", "global", "bucket namespaces"),
    ("x-amz-bucket-object-lock", "false", "Object Lock"),
    ("x-amz-checksum-md5", "", "this checksum algorithm"),
    ("x-amz-checksum-xxhash", "", "this checksum algorithm"),
    (
        "x-amz-copy-source-server-side-encryption-customer",
        "",
        "customer-provided keys",
    ),
    ("x-amz-grant-", "", "ACLs"),
    ("x-amz-if-match-", "", "the conditions of directory buckets"),
    ("x-amz-object-lock", "", "Object Lock"),
    (
        "x-amz-server-side-encryption-customer",
        "",
        "customer-provided keys",
    ),
    (
        "x-amz-storage-class",
        "STANDARD",
        "storage classes other than STANDARD",
    ),
    ("x-amz-website", "", "website hosting"),
    ("x-amz-write-offset-bytes", "", "appending to objects"),
];

const ESCAPED_IN_KEYS: &AsciiSet = &NON_ALPHANUMERIC
    .remove(b'/')
    .remove(b'-')
    .remove(b'_')
    .remove(b'.')
    .remove(b'*');

#[derive(Debug)]
pub(crate) struct Request {
    pub(crate) action: Action,
    pub(crate) method: Method,
    pub(crate) bucket: String,
    /// Empty for an action on a bucket.
    pub(crate) key: String,
    /// The condition keys that describe a client's signature and connection.
    pub(crate) transport_keys: Vec<(&'static str, String)>,
    /// The content headers that are not UTF-8, and were decoded as Latin-1.
    pub(crate) latin1_headers: BTreeSet<String>,
    /// Whether a stack has marked the request as [`Exempt`].
    pub(crate) is_exempt: bool,
    query: Vec<(String, String)>,
    headers: BTreeMap<String, String>,
}

impl Request {
    pub(crate) fn parse(action: usize, head: &Parts) -> Result<Self> {
        let (bucket, key) = routes::address(head);
        let mut headers = s3::headers(head);
        // JavaScript's presigner adds the CRC of an empty body to the URL of an upload.
        if !head.headers.contains_key("x-amz-checksum-crc32")
            && headers
                .get("x-amz-checksum-crc32")
                .is_some_and(|crc| crc == "AAAAAA==")
        {
            headers.remove("x-amz-checksum-crc32");
        }
        let mut latin1_headers = BTreeSet::new();
        for name in CONTENT_HEADERS {
            let values = || head.headers.get_all(name).iter().map(HeaderValue::as_bytes);
            if values().any(|value| str::from_utf8(value).is_err()) {
                let bytes = Vec::from_iter(values()).join(&b',');
                headers.insert(name.to_owned(), bytes.into_iter().map(char::from).collect());
                latin1_headers.insert(name.to_owned());
            }
        }
        let request = Self {
            action: Action::ALL[action],
            method: head.method.clone(),
            bucket: decode(bucket)?,
            key: decode(key)?,
            transport_keys: Vec::new(),
            latin1_headers,
            is_exempt: head.extensions.get::<Exempt>().is_some(),
            query: form_urlencoded::parse(head.uri.query().unwrap_or_default().as_bytes())
                .into_owned()
                .collect(),
            headers,
        };
        check_key(&request.key)?;
        check_version(request.parameter("versionId"))?;
        request.check_features()?;
        Ok(request)
    }

    fn check_features(&self) -> Result<()> {
        for (name, value) in &self.headers {
            for (prefix, accepted, feature) in UNSUPPORTED_HEADERS {
                if name.starts_with(prefix)
                    && !value.is_empty()
                    && !value.eq_ignore_ascii_case(accepted)
                {
                    return Err(unsupported(&format!("{feature} ({name})")).into());
                }
            }
        }
        if self.header("x-amz-tagging").is_some() {
            return Err(unsupported("object tags (x-amz-tagging)").into());
        }
        match self.header("x-amz-acl") {
            None | Some("private" | "bucket-owner-full-control" | "bucket-owner-read") => Ok(()),
            Some(_) => {
                Err(Code::AccessControlListNotSupported.error("The bucket does not allow ACLs"))
            }
        }
    }

    /// A header, unless it is empty.
    pub(crate) fn header(&self, name: &str) -> Option<&str> {
        self.headers
            .get(name)
            .map(String::as_str)
            .filter(|value| !value.is_empty())
    }

    /// All values of a query parameter.
    pub(crate) fn parameters(&self, name: &str) -> Vec<&str> {
        self.query
            .iter()
            .filter(|(key, _)| key == name)
            .map(|(_, value)| value.as_str())
            .collect()
    }

    /// The last value of a query parameter, unless it is empty.
    pub(crate) fn parameter(&self, name: &str) -> Option<&str> {
        self.parameters(name)
            .pop()
            .filter(|value| !value.is_empty())
    }

    pub(crate) fn number(&self, name: &str) -> Result<Option<u64>> {
        let number = self.parameter(name).map(str::parse).transpose();
        number.map_err(|_| {
            Code::InvalidArgument.error(format!("{name} must be a non-negative integer"))
        })
    }

    pub(crate) fn page_size(&self, name: &str) -> Result<u64> {
        Ok(self
            .number(name)?
            .unwrap_or(PAGE_ITEMS_MAX)
            .min(PAGE_ITEMS_MAX))
    }

    /// The bucket and key of `x-amz-copy-source`.
    pub(crate) fn copy_source(&self) -> Result<(String, String)> {
        let source = self.header("x-amz-copy-source").unwrap_or_default();
        let (path, version) = source.split_once("?versionId=").unwrap_or((source, "null"));
        check_version(Some(version))?;
        let path = decode(path)?;
        match path.strip_prefix('/').unwrap_or(&path).split_once('/') {
            Some((bucket, key)) if !key.is_empty() => Ok((bucket.to_owned(), key.to_owned())),
            _ => Err(Code::InvalidArgument.error(
                "Copy Source must mention the source bucket and key: sourcebucket/sourcekey",
            )),
        }
    }

    /// The headers to store with a new object.
    pub(crate) fn object_headers(&self) -> Result<BTreeMap<String, String>> {
        let mut stored = self.headers.clone();
        if let Some(encodings) = stored.get_mut("content-encoding") {
            *encodings = Vec::from_iter(
                encodings
                    .split(',')
                    .map(str::trim_ascii)
                    .filter(|name| *name != "aws-chunked"),
            )
            .join(",");
        }
        stored.retain(|name, value| {
            name.starts_with(USER_METADATA_PREFIX)
                || (CONTENT_HEADERS.contains(&name.as_str()) && !value.is_empty())
        });
        let bytes = |prefix: &str| -> usize {
            stored
                .iter()
                .filter_map(|(name, value)| Some(name.strip_prefix(prefix)?.len() + value.len()))
                .sum()
        };
        if bytes(USER_METADATA_PREFIX) > USER_METADATA_BYTES_MAX || bytes("") > HEADERS_BYTES_MAX {
            return Err(Code::MetadataTooLarge
                .error("Your metadata headers exceed the maximum allowed metadata size"));
        }
        for (name, value) in &stored {
            if HeaderName::try_from(name).is_err()
                || HeaderValue::from_bytes(value.as_bytes()).is_err()
            {
                return Err(
                    Code::InvalidArgument.error(format!("{name:?} is not a valid HTTP header"))
                );
            }
        }
        Ok(stored)
    }
}

fn decode(text: &str) -> Result<String> {
    let decoded = percent_decode_str(text).decode_utf8();
    Ok(decoded
        .map_err(|_| Code::InvalidURI.error("Object keys must be encoded in UTF-8."))?
        .into_owned())
}

/// Percent-encodes a key, except for its slashes.
pub(crate) fn encode_key(key: &str) -> String {
    utf8_percent_encode(key, ESCAPED_IN_KEYS).to_string()
}

pub(crate) fn check_key(key: &str) -> Result<()> {
    if key.len() > KEY_BYTES_MAX {
        return Err(Code::KeyTooLongError.error("Your key is too long"));
    }
    Ok(())
}

/// Without versioning, the only version of an object is `null`.
pub(crate) fn check_version(version: Option<&str>) -> Result<()> {
    match version {
        None | Some("" | "null") => Ok(()),
        Some(_) => Err(Code::InvalidArgument.error("Invalid version id specified")),
    }
}
