//! Decodes the response of a destination that enriches a pipe's events.

use std::io::Read;

use flate2::read::{DeflateDecoder, MultiGzDecoder, ZlibDecoder};
use http::{StatusCode, header};
use levada_host::delivery::{DeliveryError, ErrorKind};
use levada_outbound::CallResponse;

use super::request::RESPONSE_BYTES_MAX;

/// The decompressed body. It is an error if the body is incomplete or too large.
pub(super) fn text(response: &CallResponse) -> Result<String, DeliveryError> {
    let too_large = || ErrorKind::Failed.error("The response is larger than 1 MiB.");
    let body = &response.body[..];
    // A server that honors the request's `Range` truncates the body.
    let is_truncated =
        response.status == StatusCode::PARTIAL_CONTENT && body.len() == RESPONSE_BYTES_MAX;
    if is_truncated || body.len() > RESPONSE_BYTES_MAX {
        return Err(too_large());
    }
    let encoding = response.headers.get(header::CONTENT_ENCODING);
    let encoding = encoding.map(|value| value.as_bytes().to_ascii_lowercase());
    let decoded = match encoding.as_deref().filter(|_| !body.is_empty()) {
        Some(b"gzip" | b"x-gzip") => read(MultiGzDecoder::new(body)),
        // Some servers omit the zlib header (RFC 9110, section 8.4.1.2).
        Some(b"deflate") => {
            read(ZlibDecoder::new(body)).or_else(|| read(DeflateDecoder::new(body)))
        }
        _ => return Ok(response.text()),
    };
    let decoded = decoded.ok_or_else(|| {
        ErrorKind::Failed.error("The response does not match its Content-Encoding.")
    })?;
    if decoded.len() > RESPONSE_BYTES_MAX {
        return Err(too_large());
    }
    Ok(String::from_utf8_lossy(&decoded).into_owned())
}

/// Reads at most one byte more than the limit.
fn read(decoder: impl Read) -> Option<Vec<u8>> {
    let mut decoded = Vec::new();
    let mut decoder = decoder.take(RESPONSE_BYTES_MAX as u64 + 1);
    decoder.read_to_end(&mut decoded).ok().map(|_| decoded)
}
