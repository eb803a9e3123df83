//! A read-only view of a Direct PUT delivery stream, which the Kinesis API serves to stream processors such as Flink.
//!
//! A buffer retains its records for 24 hours whether or not they were delivered, so readers and delivery are independent.

use std::sync::Arc;

use bytes::Bytes;
use levada_broker::Stream;
use levada_host::auth::access::AccessRequest;
use levada_host::{Caller, Failure, Host};
use levada_types::boxed;
use levada_wire::kinesis::{KinesisError, KinesisErrorKind, aggregated};
use serde::de::IgnoredAny;

use crate::ingest::find_buffer;
use crate::model::{StreamHeader, StreamKey};

/// The stream name of a view is this prefix followed by the name of the delivery stream.
pub const NAME_PREFIX: &str = "levada.firehose.";
/// The factor by which [`split_objects`] can enlarge records, apart from a fixed overhead.
pub const GROWTH_MAX: usize = 4;

/// Returns the buffer of a delivery stream in the caller's account and region.
///
/// # Errors
/// The caller is not allowed `firehose:GetRecords`, or the delivery stream has a Kinesis source.
#[boxed]
pub async fn open(
    host: &Host,
    caller: &Caller,
    name: &str,
) -> Result<Option<Arc<Stream>>, Failure> {
    let key = StreamKey::new(caller.account, &caller.region, name);
    let row = StreamHeader::lookup(host.broker(), &key).await?;
    let request = AccessRequest {
        action: "firehose:GetRecords",
        resource: &key.arn(),
        owner: key.account,
        keys: &[],
        tags: row.as_ref().map(|row| &row.tags),
    };
    host.access
        .permit(caller, request)
        .map_err(|error| KinesisError::new(KinesisErrorKind::AccessDenied, error.message))?;
    let Some(row) = row else { return Ok(None) };
    if let Some(source) = &row.source {
        let message = format!(
            "Delivery stream {name} has a Kinesis source. Read {} instead.",
            source.arn
        );
        return Err(KinesisError::invalid_argument(message).into());
    }
    Ok(find_buffer(host.broker(), &key, &row.buffer).await?)
}

/// Converts a record with several JSON objects to a KPL aggregate. Firehose producers often concatenate objects, and Flink
/// would read only the first.
pub fn split_objects(data: Bytes) -> Bytes {
    let mut rest = data.trim_ascii();
    if object_length(rest).is_none_or(|length| length == rest.len()) {
        return data;
    }
    let objects = std::iter::from_fn(|| {
        // A remainder that is not JSON becomes the last user record.
        let (object, tail) = rest.split_at(object_length(rest).unwrap_or(rest.len()));
        rest = tail.trim_ascii();
        (!object.is_empty()).then_some(object)
    });
    aggregated::aggregate("firehose", objects)
}

/// The length of the JSON object at the start of `data`.
fn object_length(data: &[u8]) -> Option<usize> {
    let mut values = serde_json::Deserializer::from_slice(data).into_iter::<IgnoredAny>();
    (data.starts_with(b"{") && values.next()?.is_ok()).then(|| values.byte_offset())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_concatenated_objects_are_aggregated() {
        for data in ["", "1 2", "{\"a\":\n\"}{\"}\n", "{broken}{}"] {
            assert_eq!(split_objects(data.into()), data);
        }
        let records =
            aggregated::unpacked(&split_objects("{}{\"a\":1}\r\n{broken\n".into())).unwrap();
        let data: Vec<_> = records.into_iter().map(|(_, data)| data).collect();
        assert_eq!(data, ["{}", "{\"a\":1}", "{broken"]);
    }
}
