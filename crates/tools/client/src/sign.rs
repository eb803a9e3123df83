//! Credentials, and Signature Version 4 through `aws-sigv4`.

use std::fmt;
use std::time::SystemTime;

use aws_sigv4::http_request::{
    PercentEncodingMode, SignableBody, SignableRequest, SigningSettings, UriPathNormalizationMode,
    sign,
};
use aws_sigv4::sign::v4::SigningParams;

use crate::error::Error;

/// Stands in for a missing key. A node that does not authenticate callers still reads the region from the signature.
pub(crate) const PLACEHOLDER: &str = "any";

/// AWS credentials. `Debug` shows the access key ID only.
#[derive(Clone, PartialEq, Eq)]
pub struct Credentials {
    /// The access key ID.
    pub access_key: String,
    /// The secret access key.
    pub secret_key: String,
    /// The token of temporary credentials.
    pub session_token: Option<String>,
}

/// Placeholders, which a node accepts unless it authenticates callers.
impl Default for Credentials {
    fn default() -> Self {
        Self {
            access_key: PLACEHOLDER.to_owned(),
            secret_key: PLACEHOLDER.to_owned(),
            session_token: None,
        }
    }
}

impl fmt::Debug for Credentials {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Credentials({})", self.access_key)
    }
}

/// The signed parts of a request.
pub struct Signable<'a> {
    /// The HTTP method.
    pub method: &'a str,
    /// The URL, or only its path if `headers` has `host`.
    pub url: &'a str,
    /// Headers with lower-case names. `x-amz-content-sha256` replaces the body's hash.
    pub headers: &'a [(&'a str, &'a str)],
    /// The body.
    pub body: &'a [u8],
}

/// Returns the headers that sign a request at the current time.
pub fn headers(
    request: &Signable<'_>,
    region: &str,
    service: &str,
    credentials: &Credentials,
) -> Result<Vec<(&'static str, String)>, Error> {
    headers_at(SystemTime::now(), request, region, service, credentials)
}

/// Returns the headers that sign a request at the given time.
pub fn headers_at(
    time: SystemTime,
    request: &Signable<'_>,
    region: &str,
    service: &str,
    credentials: &Credentials,
) -> Result<Vec<(&'static str, String)>, Error> {
    let failed =
        |error: &dyn fmt::Display| Error::Invalid(format!("failed to sign the request: {error}"));
    let Credentials {
        access_key,
        secret_key,
        session_token,
    } = credentials;
    let sent = [
        access_key,
        region,
        session_token.as_deref().unwrap_or_default(),
    ];
    if sent
        .iter()
        .any(|text| text.contains(|c: char| !c.is_ascii() || c.is_control()))
    {
        return Err(failed(
            &"the access key, session token or region contains a line break or a non-ASCII character",
        ));
    }
    let identity = aws_credential_types::Credentials::new(
        access_key,
        secret_key,
        session_token.clone(),
        None,
        "levada",
    )
    .into();
    let mut settings = SigningSettings::default();
    if service == "s3" {
        // S3 signs the path exactly as it is sent.
        settings.percent_encoding_mode = PercentEncodingMode::Single;
        settings.uri_path_normalization_mode = UriPathNormalizationMode::Disabled;
    }
    let params = SigningParams::builder()
        .identity(&identity)
        .region(region)
        .name(service)
        .time(time)
        .settings(settings)
        .build()
        .map_err(|error| failed(&error))?;
    let headers = request.headers.iter().copied();
    let body = match headers
        .clone()
        .find(|(name, _)| *name == "x-amz-content-sha256")
    {
        Some((_, hash)) => SignableBody::Precomputed(hash.to_owned()),
        None => SignableBody::Bytes(request.body),
    };
    // The library traces the canonical request, which contains the session token.
    let _untraced = tracing::dispatcher::set_default(&tracing::Dispatch::none());
    let signed = SignableRequest::new(request.method, request.url, headers, body)
        .and_then(|request| sign(request, &params.into()))
        .map_err(|error| failed(&error))?;
    let (headers, _query) = signed.into_parts().0.into_parts();
    Ok(headers
        .iter()
        .map(|header| (header.name(), header.value().to_owned()))
        .collect())
}
