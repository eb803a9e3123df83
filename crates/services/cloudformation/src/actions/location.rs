//! Reads the template of a request. `TemplateURL` only identifies an object: the node never connects to the URL's host.

use http::Uri;
use levada_host::Failure;
use levada_host::buckets::{BucketActor, ObjectLocation};
use levada_host::stacks::invalid;
use levada_types::{boxed, text_of};
use percent_encoding::percent_decode_str;

use super::call::Call;
use crate::errors::{is_ambiguous, reason};
use crate::limits::TEMPLATE_BYTES_MAX;

#[boxed]
pub(super) async fn read(
    call: &Call<'_>,
    body: Option<&str>,
    url: Option<&str>,
) -> Result<String, Failure> {
    let url = match (body, url) {
        (Some(body), None) => return Ok(body.to_owned()),
        (None, Some(url)) => url,
        (None, None) => {
            return Err(invalid(
                "Either Template URL or Template Body must be specified.",
            ));
        }
        (Some(_), Some(_)) => {
            return Err(invalid(
                "You cannot specify both Template URL and Template Body.",
            ));
        }
    };
    let (bucket, key, version) =
        parse(url).ok_or_else(|| invalid("TemplateURL must be a supported URL."))?;
    let location = ObjectLocation {
        bucket: &bucket,
        key: &key,
        version: version.as_deref(),
    };
    let caller = call.caller.clone().sent_with(&http::HeaderMap::new(), true);
    match call
        .host
        .ports
        .buckets()?
        .get(
            call.host,
            BucketActor::Caller(&caller),
            location,
            TEMPLATE_BYTES_MAX,
        )
        .await
    {
        Ok(bytes) => {
            text_of(bytes).map_err(|error| invalid(format!("Template format error: {error}")))
        }
        Err(failure) if is_ambiguous(&failure) => Err(failure),
        Err(failure) => Err(invalid(format!(
            "S3 error: failed to read the template s3://{bucket}/{key}: {}",
            reason(failure)
        ))),
    }
}

/// The bucket, key and version in a path-style or virtual-hosted URL.
fn parse(url: &str) -> Option<(String, String, Option<String>)> {
    let uri: Uri = url.replace(' ', "%20").parse().ok()?;
    let (host, path) = (uri.host()?, uri.path().trim_start_matches('/'));
    let hosted = host
        .rsplit_once(".s3.")
        .or_else(|| host.rsplit_once(".s3-"))
        .map(|(bucket, _)| bucket);
    let hosted = hosted.or_else(|| {
        host.strip_suffix(".localhost")
            .filter(|bucket| *bucket != "s3")
    });
    let (bucket, key) = match (uri.scheme_str()?, hosted) {
        ("s3", _) => (host, path),
        (_, Some(bucket)) => (bucket, path),
        (_, None) => path.split_once('/')?,
    };
    let decode = |text| percent_decode_str(text).decode_utf8_lossy().into_owned();
    let version = uri
        .query()
        .unwrap_or_default()
        .split('&')
        .find_map(|pair| pair.strip_prefix("versionId="));
    Some((bucket.to_owned(), decode(key), version.map(decode)))
}

#[test]
fn every_url_style_identifies_the_object() {
    for base in [
        "http://127.0.0.1:4566/a.b",
        "https://s3.eu-west-1.amazonaws.com/a.b",
        "https://a.b.s3.amazonaws.com",
        "http://a.b.localhost:4566",
        "s3://a.b",
    ] {
        let expected = ("a.b".to_owned(), "x/y z".to_owned(), Some("7".to_owned()));
        assert_eq!(
            parse(&format!("{base}/x/y%20z?versionId=7")),
            Some(expected)
        );
    }
}
