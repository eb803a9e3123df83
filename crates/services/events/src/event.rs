//! An event in the form that targets receive.

use levada_host::clock;
use levada_types::json::compact;
use levada_types::limits::JSON_DEPTH_MAX;
use levada_types::{AccountId, Region};
use levada_wire::message::Uuid;
use serde::Serialize;

/// Separates the envelope from the detail. It cannot occur in an earlier string, where quotes are escaped.
const DETAIL_KEY: &str = r#","detail":"#;

/// An accepted event. Retry queues store it, so never reuse a field number.
#[derive(Clone, PartialEq, prost::Message)]
pub(crate) struct Event {
    #[prost(string, tag = "1")]
    pub(crate) id: String,
    /// The whole event as JSON without whitespace.
    #[prost(string, tag = "2")]
    pub(crate) json: String,
    #[prost(uint64, tag = "3")]
    pub(crate) time_ms: u64,
    #[prost(uint64, tag = "4")]
    pub(crate) ingested_ms: u64,
    #[prost(string, optional, tag = "5")]
    pub(crate) trace_header: Option<String>,
    /// Whether another bus sent the event. Such an event is not forwarded again, which prevents loops.
    #[prost(bool, tag = "6")]
    pub(crate) is_forwarded: bool,
    /// The span context of a traced event.
    #[prost(bytes = "vec", tag = "7")]
    pub(crate) span: Vec<u8>,
}

impl Event {
    /// The value of `<aws.events.event>`: the event without its detail. As on AWS, `detail-type` becomes `detailType`.
    pub(crate) fn envelope(&self) -> String {
        let fields = self.json.split(DETAIL_KEY).next().unwrap_or_default();
        fields.replacen("detail-type", "detailType", 1) + "}"
    }
}

/// The fields that a producer supplies.
pub(crate) struct NewEvent<'a> {
    pub(crate) account: AccountId,
    pub(crate) region: &'a Region,
    pub(crate) source: &'a str,
    pub(crate) detail_type: &'a str,
    pub(crate) resources: &'a [String],
    pub(crate) time_ms: u64,
    pub(crate) detail: &'a str,
}

#[derive(Serialize)]
#[serde(rename_all = "kebab-case")]
struct Envelope<'a> {
    version: &'a str,
    id: &'a str,
    detail_type: &'a str,
    source: &'a str,
    account: String,
    time: String,
    region: &'a str,
    resources: &'a [String],
}

impl NewEvent<'_> {
    /// Returns `None` unless the detail is a JSON object. The detail's key order and numbers are preserved.
    pub(crate) fn build(&self, id: Uuid, now_ms: u64) -> Option<Event> {
        let detail = compact(self.detail)
            .ok()
            .filter(|text| text.starts_with('{'))?;
        let id = id.text();
        let envelope = serde_json::to_string(&Envelope {
            version: "0",
            id: id.as_str(),
            detail_type: self.detail_type,
            source: self.source,
            account: self.account.to_string(),
            time: clock::iso(self.time_ms),
            region: self.region.as_str(),
            resources: self.resources,
        })
        .ok()?;
        let json = [
            envelope.strip_suffix('}')?,
            DETAIL_KEY,
            detail.as_str(),
            "}",
        ]
        .concat();
        // The envelope adds a level of nesting, and an event that is nested too deeply would match no rule.
        if detail.len() >= 2 * JSON_DEPTH_MAX
            && detail.matches(['{', '[']).count() >= JSON_DEPTH_MAX
        {
            compact(&json).ok()?;
        }
        Some(Event {
            id: id.as_str().to_owned(),
            json,
            time_ms: self.time_ms,
            ingested_ms: now_ms,
            trace_header: None,
            is_forwarded: false,
            span: Vec::new(),
        })
    }
}
