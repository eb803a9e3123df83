//! Encodes the `application/vnd.amazon.eventstream` frames of a streaming response. There is no decoder.
//!
//! ```text
//! u32 total length | u32 headers length | u32 CRC-32 of these 8 bytes
//! headers: u8 name length | name | u8 7 | u16 value length | value     (7 is a string)
//! payload
//! u32 CRC-32 of all before
//! ```

use bytes::Bytes;
use thiserror::Error;

/// The `Content-Type` of the response.
pub const CONTENT_TYPE: &str = "application/vnd.amazon.eventstream";

/// The largest frame payload that the SDKs' decoders accept.
pub const PAYLOAD_BYTES_MAX: usize = 24 * 1024 * 1024;
/// The largest header section that the SDKs' decoders accept.
pub const HEADERS_BYTES_MAX: usize = 128 * 1024;
/// Bytes before the headers, with their checksum.
const PRELUDE_BYTES: usize = 12;
/// Bytes of the checksum after the payload.
const CHECKSUM_BYTES: usize = 4;
/// The type of a header whose value is a string.
const STRING: u8 = 7;

/// A name, a value, the headers or the payload is longer than a frame can hold.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
#[error("the data exceeds the maximum size of an event stream frame")]
pub struct FrameTooLong;

/// Encodes a frame with string headers in the given order.
pub fn frame(headers: &[(&str, &str)], payload: &[u8]) -> Result<Bytes, FrameTooLong> {
    let mut block = Vec::with_capacity(128);
    for (name, value) in headers {
        let name_len = u8::try_from(name.len()).map_err(|_| FrameTooLong)?;
        // The Java decoders read the length as a signed number.
        let value_len = i16::try_from(value.len()).map_err(|_| FrameTooLong)?;
        block.push(name_len);
        block.extend_from_slice(name.as_bytes());
        block.push(STRING);
        block.extend_from_slice(&value_len.to_be_bytes());
        block.extend_from_slice(value.as_bytes());
    }
    if block.len() > HEADERS_BYTES_MAX || payload.len() > PAYLOAD_BYTES_MAX {
        return Err(FrameTooLong);
    }
    let total = PRELUDE_BYTES + block.len() + payload.len() + CHECKSUM_BYTES;
    let mut frame = Vec::with_capacity(total);
    for length in [total, block.len()] {
        let length = u32::try_from(length).map_err(|_| FrameTooLong)?;
        frame.extend_from_slice(&length.to_be_bytes());
    }
    append_checksum(&mut frame);
    frame.extend_from_slice(&block);
    frame.extend_from_slice(payload);
    append_checksum(&mut frame);
    Ok(frame.into())
}

/// Appends the CRC-32 of the frame's bytes so far.
fn append_checksum(frame: &mut Vec<u8>) {
    frame.extend_from_slice(&crc32fast::hash(frame).to_be_bytes());
}

#[cfg(test)]
mod tests {
    use levada_types::hex;

    use super::*;

    /// Uses the test vectors from the format's specification.
    #[test]
    fn frames_match_specification_test_vectors() {
        let empty = frame(&[], b"").unwrap();
        assert_eq!(hex(&empty), "000000100000000005c248eb7d98c8ff");
        let payload = frame(&[], b"{'foo':'bar'}").unwrap();
        assert_eq!(
            hex(&payload),
            "0000001d00000000fd528c5a7b27666f6f273a27626172277dc3653936"
        );
        let headers = [("content-type", "application/json")];
        let header = frame(&headers, b"{'foo':'bar'}").unwrap();
        assert_eq!(
            hex(&header),
            "0000003d0000002007fd83960c636f6e74656e742d747970650700106170706c69636174696f6e2f6a736f6e\
             7b27666f6f273a27626172277d8d9c08b1"
        );
    }

    #[test]
    fn oversized_frame_is_rejected() {
        let long = "v".repeat(32_768);
        assert!(frame(&[("n", &long[1..])], b"").is_ok());
        assert_eq!(frame(&[("n", &long)], b""), Err(FrameTooLong));
        assert_eq!(frame(&[(&long[..256], "v")], b""), Err(FrameTooLong));
        assert_eq!(frame(&[("n", &long[1..]); 5], b""), Err(FrameTooLong));
        let payload = vec![0; PAYLOAD_BYTES_MAX + 1];
        assert!(frame(&[], &payload[1..]).is_ok());
        assert_eq!(frame(&[], &payload), Err(FrameTooLong));
    }
}
