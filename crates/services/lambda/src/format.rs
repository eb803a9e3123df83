//! The formats of ids, times and JSON documents in responses and events.

use std::time::Duration;

use levada_types::Timestamp;
use levada_wire::sns::timestamp;
use serde::Serialize;

pub(crate) fn new_id() -> String {
    levada_host::random::uuid().text().to_string()
}

/// For example `2026-12-24T09:30:00.000Z`.
pub(crate) fn iso_time(ms: u64) -> String {
    timestamp(Timestamp::from_millis(ms)).to_string()
}

/// For example `2026-12-24T09:30:00.000+0000`.
pub(crate) fn offset_time(ms: u64) -> String {
    iso_time(ms).replace('Z', "+0000")
}

pub(crate) fn millis(duration: Duration) -> u64 {
    u64::try_from(duration.as_millis()).unwrap_or(u64::MAX)
}

/// Serializes one of this crate's documents. That cannot fail, because their keys are strings.
pub(crate) fn to_json(document: &impl Serialize) -> String {
    serde_json::to_string(document).unwrap_or_default()
}
