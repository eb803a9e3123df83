//! The `Decompression` and `CloudWatchLogProcessing` processors, for records from CloudWatch Logs.

use std::io::Read as _;

use bytes::Bytes;
use flate2::bufread::MultiGzDecoder;
use serde::Deserialize;

use crate::error_record::RecordError;

pub(crate) const ERROR_TYPE: &str = "decompression-failed";
/// Maximum decompressed size of a record. A log event of 1 MiB needs up to 6 MiB as JSON.
const RECORD_BYTES_MAX: u64 = 8 << 20;
/// A batch ends when its decompressed records reach this size.
pub(crate) const BATCH_BYTES_MAX: u64 = 32 << 20;
/// The highest compression ratio of DEFLATE.
const COMPRESSION_RATIO_MAX: u64 = 1_032;

#[derive(Clone, Copy)]
pub(crate) struct Decompression {
    /// Whether a record is replaced by the messages of its log events, one per line.
    pub(crate) extracts_messages: bool,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Subscription {
    message_type: String,
    log_events: Vec<LogEvent>,
}

#[derive(Deserialize)]
struct LogEvent {
    message: String,
}

/// The largest possible size of a batch after decompression.
pub(crate) fn expanded_bytes_max(bytes: u64) -> u64 {
    bytes
        .saturating_mul(COMPRESSION_RATIO_MAX)
        .min(BATCH_BYTES_MAX + RECORD_BYTES_MAX)
}

impl Decompression {
    /// Decompresses a record. Returns `None` for a CloudWatch Logs control message, which has no log events to extract.
    pub(crate) fn apply(self, data: &[u8]) -> Result<Option<Bytes>, RecordError> {
        let failure = |message: String| RecordError::new("Decompression.Failed", &message);
        let mut text = Vec::new();
        let read = MultiGzDecoder::new(data)
            .take(RECORD_BYTES_MAX + 1)
            .read_to_end(&mut text);
        if read.map_err(|error| failure(format!("The record is not valid GZIP: {error}")))? as u64
            > RECORD_BYTES_MAX
        {
            return Err(failure(format!(
                "The decompressed record exceeds {RECORD_BYTES_MAX} bytes."
            )));
        }
        if self.extracts_messages {
            let subscription: Subscription = serde_json::from_slice(&text).map_err(|error| {
                failure(format!("The record is not from CloudWatch Logs: {error}"))
            })?;
            if subscription.message_type == "CONTROL_MESSAGE" {
                return Ok(None);
            }
            text.clear();
            for event in subscription.log_events {
                text.extend(event.message.as_bytes());
                if !event.message.ends_with('\n') {
                    text.push(b'\n');
                }
            }
        }
        text.shrink_to_fit();
        Ok(Some(text.into()))
    }
}

#[cfg(test)]
mod tests {
    use flate2::Compression;
    use flate2::bufread::GzEncoder;

    use super::*;

    fn gzip(data: &[u8]) -> Vec<u8> {
        let mut compressed = Vec::new();
        GzEncoder::new(data, Compression::fast())
            .read_to_end(&mut compressed)
            .unwrap();
        compressed
    }

    #[test]
    fn invalid_and_oversized_records_are_rejected() {
        let processor = Decompression {
            extracts_messages: true,
        };
        for (data, cause) in [
            (Vec::new(), "GZIP"),
            (gzip(b"truncated")[..15].to_vec(), "GZIP"),
            (gzip(b"{}"), "CloudWatch Logs"),
            (gzip(&[0; 1 << 16]).repeat(200), "exceeds"),
        ] {
            assert!(processor.apply(&data).unwrap_err().message.contains(cause));
        }
    }
}
