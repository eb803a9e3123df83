//! Reads a body in chunks, and verifies its length, signed hash and checksums.

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use bytes::Bytes;
use futures::StreamExt as _;
use futures::stream::{self, BoxStream};
use levada_broker::BLOB_CHUNK_BYTES_MAX;
use levada_types::hex;
use levada_wire::AwsError;
use levada_wire::s3::CONTENT_SHA256;
use levada_wire::sigv4::ChunkVerifier;
use md5::{Digest as _, Md5};
use ring::digest::{Context, SHA256};
use tokio::time::timeout;

use super::checksum::{Algorithm, Checksum, Hasher};
use super::chunked::Decoder;
use super::request::Request;
use super::routes::Action;
use super::xml;
use crate::error::{Code, Error, Result, unsupported};
use crate::limits::CHUNK_TIMEOUT;

pub(crate) type Source<'a> = BoxStream<'a, Result<Bytes>>;

pub(crate) fn buffered_source(body: Bytes) -> Source<'static> {
    stream::iter([Ok(body)]).boxed()
}

pub(crate) fn incomplete() -> Error {
    Code::IncompleteBody.error(
        "You did not provide the number of bytes specified by the Content-Length HTTP header",
    )
}

pub(crate) struct Payload<'a> {
    source: stream::Fuse<Source<'a>>,
    decoder: Option<Decoder>,
    /// Received and not yet decoded.
    encoded: Bytes,
    /// Decoded and not yet returned.
    decoded: Bytes,
    pub(crate) declared_bytes: Option<u64>,
    pub(crate) bytes_read: u64,
    md5: Md5,
    expected_md5: Option<Vec<u8>>,
    /// The hasher and the signed hash.
    sha256: Option<(Context, String)>,
    checksum: Option<Hasher>,
    expected_checksum: Option<String>,
    /// The name of the trailer with the checksum.
    trailer: Option<String>,
}

impl<'a> Payload<'a> {
    /// Data that needs no decoding.
    pub(crate) fn new(source: Source<'a>, declared_bytes: Option<u64>) -> Self {
        Self {
            source: source.fuse(),
            decoder: None,
            encoded: Bytes::new(),
            decoded: Bytes::new(),
            declared_bytes,
            bytes_read: 0,
            md5: Md5::new(),
            expected_md5: None,
            sha256: None,
            checksum: None,
            expected_checksum: None,
            trailer: None,
        }
    }

    /// Applies the encoding and the digests that a request declares.
    pub(crate) fn configure(
        &mut self,
        request: &Request,
        verifier: Option<ChunkVerifier>,
    ) -> Result<()> {
        let decoded_length = request.header("x-amz-decoded-content-length");
        match request.header(CONTENT_SHA256) {
            None | Some("UNSIGNED-PAYLOAD") => {
                let is_chunked = request
                    .header("content-encoding")
                    .is_some_and(|names| names.contains("aws-chunked"));
                self.decoder = (is_chunked && decoded_length.is_some()).then(|| Decoder::new(None));
            }
            Some("STREAMING-UNSIGNED-PAYLOAD-TRAILER") => self.decoder = Some(Decoder::new(None)),
            Some(
                "STREAMING-AWS4-HMAC-SHA256-PAYLOAD" | "STREAMING-AWS4-HMAC-SHA256-PAYLOAD-TRAILER",
            ) => {
                self.decoder = Some(Decoder::new(verifier));
            }
            Some(other) if other.starts_with("STREAMING-") => return Err(unsupported(other).into()),
            Some(hash) => self.sha256 = Some((Context::new(&SHA256), hash.to_ascii_lowercase())),
        }
        if self.decoder.is_some() {
            self.declared_bytes = decoded_length.and_then(|length| length.parse().ok());
        }
        if let Some(md5) = request.header("content-md5") {
            let md5 = BASE64_STANDARD
                .decode(md5)
                .ok()
                .filter(|md5| md5.len() == Md5::output_size());
            self.expected_md5 = Some(md5.ok_or_else(|| {
                Code::InvalidDigest.error("The Content-MD5 you specified was invalid.")
            })?);
        }
        // The checksum of `CompleteMultipartUpload` covers the whole object, not the request body.
        if request.action == Action::CompleteMultipartUpload {
            return Ok(());
        }
        for algorithm in Algorithm::ALL {
            if let Some(expected) = request.header(&algorithm.header()) {
                self.compute(algorithm)?;
                self.expected_checksum = Some(expected.to_owned());
            }
        }
        if let Some(trailer) = request.header("x-amz-trailer").map(str::to_ascii_lowercase) {
            self.compute(Algorithm::parse(
                trailer.trim_start_matches("x-amz-checksum-"),
            )?)?;
            self.trailer = Some(trailer);
        }
        Ok(())
    }

    /// Selects the checksum to compute.
    pub(crate) fn compute(&mut self, algorithm: Algorithm) -> Result<()> {
        let selected = self
            .checksum
            .get_or_insert_with(|| Hasher::new(algorithm))
            .algorithm;
        if selected == algorithm {
            return Ok(());
        }
        Err(Code::InvalidRequest.error(format!(
            "Checksum type mismatch: expected {}, but received {}.",
            algorithm.name(),
            selected.name()
        )))
    }

    /// The next chunk. Only the last one is shorter than [`BLOB_CHUNK_BYTES_MAX`]; it can be empty.
    pub(crate) async fn next_chunk(&mut self) -> Result<Bytes> {
        let chunk = timeout(CHUNK_TIMEOUT, self.fill())
            .await
            .map_err(|_| AwsError::request_timeout())??;
        self.md5.update(&chunk);
        if let Some((sha256, _)) = &mut self.sha256 {
            sha256.update(&chunk);
        }
        if let Some(checksum) = &mut self.checksum {
            checksum.update(&chunk);
        }
        Ok(chunk.into())
    }

    async fn fill(&mut self) -> Result<Vec<u8>> {
        let remaining = self.declared_bytes.unwrap_or(u64::MAX) - self.bytes_read;
        let mut chunk = Vec::with_capacity(remaining.min(BLOB_CHUNK_BYTES_MAX as u64) as usize);
        while chunk.len() < BLOB_CHUNK_BYTES_MAX {
            if (chunk.len() + self.decoded.len()) as u64 > remaining {
                return Err(incomplete());
            }
            if !self.decoded.is_empty() {
                let length = self.decoded.len().min(BLOB_CHUNK_BYTES_MAX - chunk.len());
                chunk.extend_from_slice(&self.decoded.split_to(length));
            } else if !self.encoded.is_empty() {
                self.decoded = match &mut self.decoder {
                    Some(decoder) => decoder.decode(&mut self.encoded)?,
                    None => std::mem::take(&mut self.encoded),
                };
            } else if let Some(frame) = self.source.next().await {
                self.encoded = frame?;
            } else {
                break;
            }
        }
        self.bytes_read += chunk.len() as u64;
        Ok(chunk)
    }

    /// Verifies the body after its last chunk. Returns its MD5 in hexadecimal, and its checksum.
    pub(crate) fn finish(self) -> Result<(String, Option<Checksum>)> {
        if self
            .declared_bytes
            .is_some_and(|declared| declared != self.bytes_read)
        {
            return Err(incomplete());
        }
        let trailer = match self.decoder {
            Some(decoder) => decoder.finish(self.trailer.as_deref().unwrap_or_default())?,
            None => None,
        };
        if let (Some(name), None) = (&self.trailer, &trailer) {
            return Err(
                Code::IncompleteBody.error(format!("The request body lacks the trailer {name}."))
            );
        }
        if self
            .sha256
            .is_some_and(|(sha256, signed)| hex(sha256.finish().as_ref()) != signed)
        {
            return Err(Code::XAmzContentSHA256Mismatch.error(
                "The provided 'x-amz-content-sha256' header does not match what was computed.",
            ));
        }
        let md5 = self.md5.finalize();
        if self
            .expected_md5
            .is_some_and(|expected| expected[..] != md5[..])
        {
            return Err(Code::BadDigest
                .error("The Content-MD5 you specified did not match what we received."));
        }
        let checksum = self.checksum.map(Hasher::finish);
        if let (Some(checksum), Some(expected)) = (&checksum, self.expected_checksum.or(trailer)) {
            checksum.verify(&expected)?;
        }
        Ok((hex(&md5), checksum))
    }

    /// Reads and verifies a document.
    pub(crate) async fn text(mut self, bytes_max: usize) -> Result<String> {
        let mut body = Vec::new();
        loop {
            let chunk = self.next_chunk().await?;
            if body.len() + chunk.len() > bytes_max {
                return Err(Code::MaxMessageLengthExceeded.error(format!(
                    "The request body exceeds the limit of {bytes_max} bytes."
                )));
            }
            body.extend_from_slice(&chunk);
            if chunk.len() < BLOB_CHUNK_BYTES_MAX {
                self.finish()?;
                let text = str::from_utf8(&body).map_err(xml::malformed)?;
                return Ok(text[levada_types::bom_len(text)..].to_owned());
            }
        }
    }
}
