//! An incremental decoder of the `aws-chunked` content encoding.
//!
//! ```text
//! HEX-SIZE[;chunk-signature=SIGNATURE]\r\nDATA\r\n ... 0[;chunk-signature=SIGNATURE]\r\n[NAME:VALUE\r\n ...]\r\n
//! ```
//!
//! Data is returned before its signature is verified. It must not be committed until [`Decoder::finish`] has succeeded.

use bytes::Bytes;
use levada_wire::AwsError;
use levada_wire::sigv4::ChunkVerifier;
use ring::digest::{Context, SHA256};

use crate::error::{Code, Error, Result};

/// The limit of a chunk's header, and of all trailers together.
const TEXT_BYTES_MAX: usize = 1_024;
const TRAILER_SIGNATURE: &str = "x-amz-trailer-signature";

#[derive(Clone, Copy, PartialEq, Eq)]
enum State {
    Header,
    Data { remaining: usize },
    EndOfData,
    Trailers,
}

pub(crate) struct Decoder {
    state: State,
    /// The incomplete line, or the trailers.
    text: Vec<u8>,
    verifier: Option<ChunkVerifier>,
    /// The signature and the hash of the current chunk.
    signature: String,
    hash: Context,
}

fn malformed() -> Error {
    Code::IncompleteBody.error("The request body is not valid aws-chunked data.")
}

impl Decoder {
    pub(crate) fn new(verifier: Option<ChunkVerifier>) -> Self {
        Self {
            state: State::Header,
            text: Vec::new(),
            verifier,
            signature: String::new(),
            hash: Context::new(&SHA256),
        }
    }

    /// Consumes a prefix of `input`, and returns the data in it, which can be empty.
    pub(crate) fn decode(&mut self, input: &mut Bytes) -> Result<Bytes> {
        if let State::Data { remaining } = self.state {
            let data = input.split_to(remaining.min(input.len()));
            if self.verifier.is_some() {
                self.hash.update(&data);
            }
            self.state = match remaining - data.len() {
                0 => State::EndOfData,
                remaining => State::Data { remaining },
            };
            return Ok(data);
        }
        let newline = input.iter().position(|byte| *byte == b'\n');
        let text = input.split_to(newline.map_or(input.len(), |index| index + 1));
        if self.text.len() + text.len() > TEXT_BYTES_MAX {
            return Err(malformed());
        }
        self.text.extend_from_slice(&text);
        if newline.is_some() && self.state != State::Trailers {
            let line =
                String::from_utf8(std::mem::take(&mut self.text)).map_err(|_| malformed())?;
            self.state = self.parse_line(line.trim_end())?;
        }
        Ok(Bytes::new())
    }

    fn parse_line(&mut self, line: &str) -> Result<State> {
        if self.state == State::EndOfData {
            self.verify_chunk()?;
            return line
                .is_empty()
                .then_some(State::Header)
                .ok_or_else(malformed);
        }
        let (size, signature) = line.split_once(";chunk-signature=").unwrap_or((line, ""));
        signature.clone_into(&mut self.signature);
        match usize::from_str_radix(size, 16).map_err(|_| malformed())? {
            0 => self.verify_chunk().map(|()| State::Trailers),
            remaining => Ok(State::Data { remaining }),
        }
    }

    fn verify_chunk(&mut self) -> Result<()> {
        if let Some(verifier) = &mut self.verifier {
            let hash = std::mem::replace(&mut self.hash, Context::new(&SHA256)).finish();
            if !verifier.verify_chunk(hash.as_ref(), &self.signature) {
                return Err(AwsError::signature_does_not_match().into());
            }
        }
        Ok(())
    }

    /// Checks that the body is complete, and returns the value of the trailer `trailer_name`.
    pub(crate) fn finish(self, trailer_name: &str) -> Result<Option<String>> {
        if self.state != State::Trailers {
            return Err(malformed());
        }
        let text = String::from_utf8_lossy(&self.text);
        let trailer = |name: &str| {
            let mut pairs = text.lines().filter_map(|line| line.split_once(':'));
            pairs
                .find(|pair| pair.0.eq_ignore_ascii_case(name))
                .map(|pair| pair.1.trim())
        };
        if let (Some(mut verifier), Some(value)) = (self.verifier, trailer(trailer_name))
            && !verifier.verify_trailers(
                &format!("{trailer_name}:{value}\n"),
                trailer(TRAILER_SIGNATURE).unwrap_or_default(),
            )
        {
            return Err(AwsError::signature_does_not_match().into());
        }
        Ok(trailer(trailer_name).map(str::to_owned))
    }
}

#[cfg(test)]
mod tests {
    use proptest::collection::vec;
    use proptest::prelude::*;

    use super::*;

    fn decode(body: &[u8], frame_bytes: usize) -> Result<(Vec<u8>, Option<String>)> {
        let (mut decoder, mut data) = (Decoder::new(None), Vec::new());
        for mut frame in body.chunks(frame_bytes).map(Bytes::copy_from_slice) {
            while !frame.is_empty() {
                data.extend(decoder.decode(&mut frame)?);
            }
        }
        Ok((data, decoder.finish("sum")?))
    }

    proptest! {
        #[test]
        fn decoding_ignores_frame_boundaries_and_detects_truncation(chunks in vec(vec(any::<u8>(), 1..40), 0..5), frame_bytes in 1..50_usize, cut: usize) {
            let mut body = Vec::new();
            for chunk in &chunks {
                body.extend([format!("{:x}\r\n", chunk.len()).as_bytes(), chunk, b"\r\n"].concat());
            }
            body.extend(b"0;chunk-signature=ab\r\n");
            prop_assert!(decode(&body[..cut % body.len()], frame_bytes).is_err());
            body.extend(b"Sum: 12\r\n\r\n");
            prop_assert_eq!(decode(&body, frame_bytes).unwrap(), (chunks.concat(), Some("12".to_owned())));
        }
    }
}
