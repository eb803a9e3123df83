//! Encodes outputs and errors as HTTP responses in each protocol.

use std::io;
use std::mem::MaybeUninit;

use base64_simd::AsOut as _;
use bytes::Bytes;
use serde::Serialize;

use super::Protocol;
use super::cbor::{self, EncodeError};
use super::xml::XmlWriter;
use crate::api::Api;
use crate::error::AwsError;

/// A response that is ready to send. The gateway adds `x-amzn-RequestId` and the date.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Encoded {
    /// HTTP status.
    pub status: u16,
    /// `Content-Type`.
    pub content_type: &'static str,
    /// The `x-amzn-query-error` header, for a JSON error of a service that migrated from the Query protocol.
    pub query_error: Option<String>,
    /// Further headers, by their names in lower case.
    pub headers: Vec<(&'static str, String)>,
    /// The body, or its first chunk.
    pub body: Bytes,
    /// The remaining chunks of a large body.
    pub rest: Vec<Bytes>,
}

/// The chunk size of a large body. The allocator would return one large allocation to the kernel immediately, and the
/// resulting page faults are a third of the cost of reading and sending 10 MiB.
pub(super) const PIECE_BYTES: usize = 1 << 20;

impl Encoded {
    /// A success with this body.
    pub fn ok(protocol: Protocol, body: Vec<u8>) -> Self {
        Self {
            status: 200,
            content_type: protocol.content_type(),
            query_error: None,
            headers: Vec::new(),
            body: body.into(),
            rest: Vec::new(),
        }
    }

    /// Bytes of the whole body.
    #[must_use]
    #[inline]
    pub fn len(&self) -> usize {
        self.body.len() + self.rest.iter().map(Bytes::len).sum::<usize>()
    }

    /// Whether there is no body.
    #[must_use]
    #[inline]
    pub fn is_empty(&self) -> bool {
        self.body.is_empty()
    }
}

/// The output of an action.
pub trait Output: Serialize {
    /// Whether the action has no result: an empty body in JSON, no result element in XML.
    const EMPTY: bool = false;
    /// A guess at the size of the encoded body, so that the buffer need not grow.
    fn size_hint(&self) -> usize {
        256
    }
    /// Writes the members, without the element around them.
    fn write_xml(&self, xml: &mut XmlWriter);
    /// Hand-written JSON encoding for frequent responses. The result must equal serde's.
    fn fast_json(&self) -> Option<Vec<u8>> {
        None
    }
}

/// Encodes the output of an action.
pub fn encode_output<T: Output>(
    output: &T,
    protocol: Protocol,
    api: &Api,
    action: &str,
    request_id: &str,
) -> Encoded {
    if protocol.is_query() {
        let write = |xml: &mut XmlWriter<'_>| output.write_xml(xml);
        let result: Option<WriteResult<'_>> = if T::EMPTY { None } else { Some(&write) };
        let hint = output.size_hint();
        encode_query(result, hint, protocol, api, action, request_id)
    } else if T::EMPTY {
        Encoded::ok(protocol, Vec::new())
    } else if protocol == Protocol::Json10
        && let Some(json) = output.fast_json()
    {
        Encoded::ok(protocol, json)
    } else {
        encode_document(output, output.size_hint(), protocol, api)
    }
}

/// A function that writes the members of a result, without the enclosing element.
pub type WriteResult<'a> = &'a dyn Fn(&mut XmlWriter<'_>);

/// Encodes the output of an action in the Query protocol. An action without output has no result element. `size_hint`
/// estimates the size of the result in bytes.
pub fn encode_query(
    write_result: Option<WriteResult<'_>>,
    size_hint: usize,
    protocol: Protocol,
    api: &Api,
    action: &str,
    request_id: &str,
) -> Encoded {
    let mut buffer = Vec::with_capacity(size_hint + 384);
    let response = format!("{action}Response");
    query_writer(&mut buffer, protocol).document(&response, api.xmlns, |xml| {
        if let Some(write) = write_result {
            let result = format!("{action}Result");
            xml.open(&result);
            write(xml);
            xml.close(&result);
        }
        xml.open("ResponseMetadata");
        xml.text_element("RequestId", request_id);
        xml.close("ResponseMetadata");
    });
    Encoded::ok(protocol, buffer)
}

fn query_writer(buffer: &mut Vec<u8>, protocol: Protocol) -> XmlWriter<'_> {
    if protocol == Protocol::QueryJson {
        XmlWriter::json(buffer)
    } else {
        XmlWriter::new(buffer)
    }
}

/// An error of the Query protocol.
fn query_error(error: &AwsError, protocol: Protocol, api: &Api, request_id: &str) -> Vec<u8> {
    let mut buffer = Vec::with_capacity(384);
    let is_json = protocol == Protocol::QueryJson;
    let message = error.query_message.unwrap_or(&error.message);
    if *error == AwsError::no_operation() {
        // The one error that AWS does not put into an `ErrorResponse`.
        return b"<UnknownOperationException/>\n".to_vec();
    }
    let mut xml = query_writer(&mut buffer, protocol);
    let write = |xml: &mut XmlWriter<'_>| {
        xml.open("Error");
        xml.text_element("Type", error.fault.as_str());
        xml.text_element("Code", error.query_code);
        xml.text_element("Message", message);
        if !is_json && api.errors.has_detail {
            xml.open("Detail");
            xml.close("Detail");
        }
        xml.close("Error");
        xml.text_element("RequestId", request_id);
    };
    if is_json {
        xml.object(write);
    } else {
        xml.document("ErrorResponse", api.xmlns, write);
    }
    buffer
}

/// Encodes a response in JSON or CBOR. `size_hint` estimates the size of the body in bytes.
pub fn encode_document<T: Serialize>(
    output: &T,
    size_hint: usize,
    protocol: Protocol,
    api: &Api,
) -> Encoded {
    let encoded = if size_hint > PIECE_BYTES {
        let mut pieces = Pieces::default();
        write_document(output, &mut pieces, protocol).map(|()| pieces.finish(protocol))
    } else {
        document(output, size_hint, protocol).map(|body| Encoded::ok(protocol, body))
    };
    match encoded {
        Ok(encoded) => encoded,
        // Unreachable in practice: the protocols can represent all of our shapes.
        Err(_) => encode_error(&AwsError::internal_failure(), protocol, api, ""),
    }
}

/// A document in JSON or CBOR: a whole body, or the payload of an event.
pub fn document<T: Serialize>(
    value: &T,
    size_hint: usize,
    protocol: Protocol,
) -> Result<Vec<u8>, EncodeError> {
    let mut buffer = Vec::with_capacity(size_hint);
    write_document(value, &mut buffer, protocol)?;
    Ok(buffer)
}

fn write_document<T: Serialize>(
    value: &T,
    mut out: impl io::Write,
    protocol: Protocol,
) -> Result<(), EncodeError> {
    if matches!(protocol, Protocol::Cbor11 | Protocol::RpcCbor) {
        return cbor::write(value, out);
    }
    let mut json = serde_json::Serializer::with_formatter(&mut out, Json);
    value.serialize(&mut json).map_err(|_| EncodeError)
}

/// A writer that collects a body in chunks.
#[derive(Default)]
struct Pieces {
    whole: Vec<Bytes>,
    /// The last chunk, which is not full yet.
    last: Vec<u8>,
}

impl Pieces {
    fn finish(mut self, protocol: Protocol) -> Encoded {
        self.whole.push(self.last.into());
        let mut pieces = self.whole.into_iter();
        Encoded {
            body: pieces.next().unwrap_or_default(),
            rest: pieces.collect(),
            ..Encoded::ok(protocol, Vec::new())
        }
    }
}

impl io::Write for Pieces {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        if self.last.len() == PIECE_BYTES {
            self.whole.push(std::mem::take(&mut self.last).into());
        }
        if self.last.capacity() == 0 {
            self.last.reserve_exact(PIECE_BYTES);
        }
        let taken = bytes.len().min(PIECE_BYTES - self.last.len());
        self.last.extend_from_slice(&bytes[..taken]);
        Ok(taken)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// A compact JSON formatter that writes bytes as base64. This skips the scan for characters to escape, which base64
/// never contains.
struct Json;

/// Bytes encoded per step. It is a multiple of three, so that only the last chunk is padded.
const BASE64_PIECE_BYTES: usize = 3 * 1_024;

impl serde_json::ser::Formatter for Json {
    fn write_byte_array<W>(&mut self, writer: &mut W, bytes: &[u8]) -> io::Result<()>
    where
        W: ?Sized + io::Write,
    {
        let mut text = [MaybeUninit::uninit(); BASE64_PIECE_BYTES / 3 * 4];
        writer.write_all(b"\"")?;
        for piece in bytes.chunks(BASE64_PIECE_BYTES) {
            writer.write_all(base64_simd::STANDARD.encode(piece, text[..].as_out()))?;
        }
        writer.write_all(b"\"")
    }
}

/// The body of an error in JSON or CBOR.
#[derive(Serialize)]
pub struct ServiceErrorBody<'a> {
    /// The error code.
    pub __type: &'a str,
    /// The error message.
    #[serde(skip_serializing_if = "str::is_empty")]
    pub message: &'a str,
}

/// The only error for which AWS capitalizes the `Message` member.
#[derive(Serialize)]
struct SerializationErrorBody<'a> {
    __type: &'a str,
    #[serde(rename = "Message", skip_serializing_if = "str::is_empty")]
    message: &'a str,
}

/// Encodes an error.
pub fn encode_error(error: &AwsError, protocol: Protocol, api: &Api, request_id: &str) -> Encoded {
    if api.rest_xml.is_some() {
        return crate::s3::encode_error(error, &[], request_id);
    }
    if let Some(rest) = &api.rest {
        return (rest.encode_error)(error);
    }
    let mut query_error_header = None;
    let buffer = if protocol.is_query() {
        query_error(error, protocol, api, request_id)
    } else {
        let message = &*error.message;
        let __type = (api.errors.json_type)(error);
        let body = if error.bare_type() == "SerializationException" {
            document(&SerializationErrorBody { __type, message }, 384, protocol)
        } else {
            document(&ServiceErrorBody { __type, message }, 384, protocol)
        };
        query_error_header = api
            .errors
            .has_query_header
            .then(|| format!("{};{}", error.query_code, error.fault.as_str()));
        body.unwrap_or_default()
    };
    let status = if error.status == 403 {
        api.errors.forbidden_status
    } else {
        error.status
    };
    Encoded {
        status,
        content_type: protocol.content_type(),
        query_error: query_error_header,
        headers: Vec::new(),
        body: buffer.into(),
        rest: Vec::new(),
    }
}

#[cfg(test)]
mod tests {
    use base64::Engine as _;
    use base64::prelude::BASE64_STANDARD;

    use super::*;
    use crate::protocol::member::Blob;

    #[test]
    fn bytes_of_any_length_are_encoded_as_base64_in_json() {
        let piece = BASE64_PIECE_BYTES;
        for length in [
            0,
            1,
            2,
            3,
            1_024,
            piece - 1,
            piece,
            piece + 1,
            3 * piece + 2,
        ] {
            let bytes: Vec<u8> = (0..length).map(|n| (n % 251) as u8).collect();
            let text = BASE64_STANDARD.encode(&bytes);
            let written = document(&Blob(bytes.into()), 0, Protocol::Json11).unwrap();
            assert_eq!(written, format!("\"{text}\"").into_bytes(), "{length}");
        }
    }

    #[test]
    fn chunked_encoding_equals_contiguous_encoding() {
        let blobs: Vec<Blob> = (0..5_000)
            .map(|n| Blob(vec![n as u8; 500].into()))
            .collect();
        for protocol in [Protocol::Json11, Protocol::Cbor11] {
            let one = document(&blobs, 0, protocol).unwrap();
            let encoded = encode_document(&blobs, one.len(), protocol, &Api::new("kinesis", &[]));
            let pieces = std::iter::once(&encoded.body).chain(&encoded.rest);
            let sizes: Vec<usize> = pieces.clone().map(Bytes::len).collect();
            assert!(sizes.len() > 2 && sizes[..sizes.len() - 1].iter().all(|n| *n == PIECE_BYTES));
            let whole: Vec<u8> = pieces.flatten().copied().collect();
            assert_eq!(whole, one);
            assert_eq!(encoded.len(), one.len());
        }
    }
}
