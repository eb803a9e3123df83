//! Decompresses gzip request bodies, which SDKs send for metric data.

use std::io::Read as _;

use bytes::Bytes;
use flate2::read::GzDecoder;

use crate::error::AwsError;

/// Decompresses a body. Fails if the result exceeds `bytes_max`.
pub(crate) fn unpack(body: &[u8], bytes_max: usize) -> Result<Bytes, AwsError> {
    let mut unpacked = Vec::new();
    // Read one extra byte to detect that the limit is exceeded.
    let mut decoder = GzDecoder::new(body).take(bytes_max as u64 + 1);
    if decoder.read_to_end(&mut unpacked).is_err() {
        return Err(AwsError::serialization(
            "The request body does not match its Content-Encoding.",
        ));
    }
    if unpacked.len() > bytes_max {
        return Err(AwsError::request_entity_too_large(bytes_max));
    }
    Ok(unpacked.into())
}

#[cfg(test)]
mod tests {
    use std::io::Write as _;

    use flate2::Compression;
    use flate2::write::GzEncoder;

    use super::*;

    #[test]
    fn decompression_bomb_is_rejected() {
        let mut packed = GzEncoder::new(Vec::new(), Compression::default());
        packed.write_all(&[7; 5_000]).unwrap();
        let packed = packed.finish().unwrap();
        assert_eq!(unpack(&packed, 5_000).unwrap().len(), 5_000);
        assert_eq!(unpack(&packed, 4_999).unwrap_err().status, 413);
        assert_eq!(unpack(b"plain", 10).unwrap_err().status, 400);
    }
}
