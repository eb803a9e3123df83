//! Measures how fast GetRecords reads a backlog from the start of each shard to its end, with one connection per shard.
//! Records are only counted, and only the next iterator and the lag are parsed.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use tokio::task::JoinSet;

use super::Plan;
use super::tail::iterator;
use crate::http::{self, CallError, Connection};

/// The maximum number of records per GetRecords.
const RECORDS_MAX: usize = 10_000;
/// An upper bound of the response bytes after the records: an iterator of 512 characters, and member names.
const END_BYTES: usize = 1_024;

/// The encoding of requests and responses.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Encoding {
    /// JSON: data in base64.
    Json,
    /// CBOR: raw data.
    Cbor,
}

/// The totals of a drain.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Drained {
    /// Records of all shards.
    pub(crate) records: u64,
    /// Bytes of all response bodies.
    pub(crate) response_bytes: u64,
    /// The time from the first request to the last response.
    pub(crate) time: Duration,
}

/// Reads all shards of the plan's stream concurrently. Stops at the first error.
pub(crate) async fn run(
    plan: &Plan,
    shards: &[String],
    encoding: Encoding,
) -> Result<Drained, CallError> {
    let (records, bytes) = (Arc::new(AtomicU64::new(0)), Arc::new(AtomicU64::new(0)));
    let mut readers = JoinSet::new();
    let started = Instant::now();
    for (index, shard) in shards.iter().enumerate() {
        let endpoint = plan.endpoint(index).to_owned();
        let (stream, shard) = (plan.queue.clone(), shard.clone());
        let (records, bytes) = (Arc::clone(&records), Arc::clone(&bytes));
        readers.spawn(async move {
            let first = iterator(&endpoint, &stream, &shard, "TRIM_HORIZON").await?;
            let mut connection = Connection::open(&endpoint).await?;
            let mut next = first.into_bytes();
            loop {
                let request = request(&endpoint, &next, encoding)?;
                let response = connection.call(&request).await?;
                let found = memchr::memmem::find_iter(response, "SequenceNumber").count();
                records.fetch_add(found as u64, Ordering::Relaxed);
                bytes.fetch_add(response.len() as u64, Ordering::Relaxed);
                let end = &response[response.len().saturating_sub(END_BYTES)..];
                if is_at_end(end, encoding)? {
                    return Ok(());
                }
                next = next_iterator(end, encoding)?.to_vec();
            }
        });
    }
    while let Some(read) = readers.join_next().await {
        read.unwrap_or(Err(CallError::Malformed("a reader exited early")))?;
    }
    Ok(Drained {
        records: records.load(Ordering::Relaxed),
        response_bytes: bytes.load(Ordering::Relaxed),
        time: started.elapsed(),
    })
}

fn request(host: &str, iterator: &[u8], encoding: Encoding) -> Result<Vec<u8>, CallError> {
    if encoding == Encoding::Json {
        let iterator = std::str::from_utf8(iterator)
            .map_err(|_| CallError::Malformed("invalid shard iterator"))?;
        return Ok(get_records(host, iterator));
    }
    let length = u16::try_from(iterator.len())
        .map_err(|_| CallError::Malformed("invalid shard iterator"))?;
    // A CBOR map of two entries: a 13-byte key with a string that has a two-byte length, and a 5-byte key with a
    // two-byte integer.
    let mut body = b"\xa2\x6dShardIterator\x79".to_vec();
    body.extend_from_slice(&length.to_be_bytes());
    body.extend_from_slice(iterator);
    body.extend_from_slice(b"\x65Limit\x19");
    body.extend_from_slice(&(RECORDS_MAX as u16).to_be_bytes());
    Ok(http::request_cbor(host, "GetRecords", &body))
}

/// GetRecords with JSON.
pub(super) fn get_records(host: &str, iterator: &str) -> Vec<u8> {
    let body = format!("{{\"ShardIterator\":\"{iterator}\",\"Limit\":{RECORDS_MAX}}}");
    http::request(host, http::Api::Kinesis, "GetRecords", &body)
}

/// Whether the response reports that no records follow.
fn is_at_end(end: &[u8], encoding: Encoding) -> Result<bool, CallError> {
    let value = after_last(end, b"MillisBehindLatest").ok_or(CallError::Malformed(
        "GetRecords returned no MillisBehindLatest",
    ))?;
    Ok(match encoding {
        Encoding::Json => value.starts_with(b"\":0"),
        Encoding::Cbor => value.starts_with(b"\0"),
    })
}

/// The response's `NextShardIterator`.
fn next_iterator(end: &[u8], encoding: Encoding) -> Result<&[u8], CallError> {
    let value = after_last(end, b"NextShardIterator");
    let iterator = value.and_then(|value| match encoding {
        Encoding::Json => {
            let text = value.strip_prefix(b"\":\"")?;
            text.get(..memchr::memchr(b'"', text)?)
        }
        // A CBOR string with a length of one or two bytes.
        Encoding::Cbor => match value {
            [0x78, length, text @ ..] => text.get(..usize::from(*length)),
            [0x79, high, low, text @ ..] => {
                text.get(..usize::from(u16::from_be_bytes([*high, *low])))
            }
            _ => None,
        },
    });
    iterator.ok_or(CallError::Malformed(
        "GetRecords returned no NextShardIterator",
    ))
}

/// The bytes after the last occurrence of `name`.
fn after_last<'a>(end: &'a [u8], name: &[u8]) -> Option<&'a [u8]> {
    let at = memchr::memmem::rfind(end, name)?;
    end.get(at + name.len()..)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn next_iterator_and_lag_are_parsed_from_the_response_tail() {
        let json = br#"..."}],"NextShardIterator":"AAAB+/=","MillisBehindLatest":1207}"#;
        assert_eq!(next_iterator(json, Encoding::Json).unwrap(), b"AAAB+/=");
        assert!(!is_at_end(json, Encoding::Json).unwrap());
        let json = br#"{"Records":[],"NextShardIterator":"A","MillisBehindLatest":0}"#;
        assert!(is_at_end(json, Encoding::Json).unwrap());
        let cbor = b"\xff\x71NextShardIterator\x78\x03abc\x72MillisBehindLatest\x19\x04\xb7";
        assert_eq!(next_iterator(cbor, Encoding::Cbor).unwrap(), b"abc");
        assert!(!is_at_end(cbor, Encoding::Cbor).unwrap());
        let cbor = b"\x71NextShardIterator\x79\x00\x02ab\x72MillisBehindLatest\x00\xff";
        assert_eq!(next_iterator(cbor, Encoding::Cbor).unwrap(), b"ab");
        assert!(is_at_end(cbor, Encoding::Cbor).unwrap());
        assert!(next_iterator(b"{}", Encoding::Json).is_err());
    }

    #[test]
    fn cbor_request_contains_the_iterator_and_the_limit() {
        let request = request("h:1", b"abc", Encoding::Cbor).unwrap();
        let expected = b"\r\n\r\n\xa2\x6dShardIterator\x79\x00\x03abc\x65Limit\x19\x27\x10";
        assert!(request.ends_with(expected));
    }
}
