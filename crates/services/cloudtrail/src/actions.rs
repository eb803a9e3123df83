//! LookupEvents: searches the audit stream, newest first.

use levada_host::{Caller, Failure, Host};
use levada_shapes::Timestamp;
use serde::Deserialize;
use serde_json::Value;

use crate::event_stream::{Cursor, scan_backwards};
use crate::shapes::{
    ErrorKind, Event, EventCategory, LookupAttribute, LookupAttributeKey, LookupEventsRequest,
    LookupEventsResponse, Resource,
};

/// The default and the largest page size.
const PAGE_EVENTS_MAX: u32 = 50;
/// Records that one request examines, whether they match or not.
const SCANNED_RECORDS_MAX: u64 = 2_000;
/// Request parameters with these suffixes name resources.
const RESOURCE_SUFFIXES: [&str; 5] = ["Name", "name", "Arn", "ARN", "Url"];

/// The searchable fields of an audit record.
#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct AuditRecord {
    #[serde(rename = "eventID")]
    event_id: Option<String>,
    event_name: Option<String>,
    event_source: Option<String>,
    read_only: bool,
    recipient_account_id: Option<String>,
    user_identity: Identity,
    request_parameters: Value,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct Identity {
    r#type: String,
    user_name: Option<String>,
    access_key_id: Option<String>,
    session_context: Option<Box<SessionContext>>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct SessionContext {
    session_issuer: Identity,
}

pub(crate) async fn lookup_events(
    host: &Host,
    caller: &Caller,
    input: LookupEventsRequest,
) -> Result<LookupEventsResponse, Failure> {
    host.access
        .permit_account(caller, "cloudtrail:LookupEvents")?;
    let Some(stream) = &host.options.audit_stream else {
        let message = "CloudTrail event history is disabled. Set audit.stream (LEVADA_AUDIT_STREAM) to the name of a Kinesis stream.";
        return Err(ErrorKind::UnsupportedOperation.error(message).into());
    };
    let cursor = match input.next_token.as_deref() {
        None | Some("") => None,
        Some(token) => Some(
            Cursor::parse(token)
                .ok_or_else(|| ErrorKind::InvalidNextToken.error("Invalid token."))?,
        ),
    };
    let attributes = input.lookup_attributes.unwrap_or_default();
    if attributes.len() > 1 {
        let message = "You can specify only one attribute to look up events.";
        return Err(ErrorKind::InvalidLookupAttributes.error(message).into());
    }
    let period = input.start_time.map_or(0, Timestamp::as_millis)
        ..=input.end_time.map_or(u64::MAX, Timestamp::as_millis);
    if period.is_empty() {
        let message = "The start time must be before the end time.";
        return Err(ErrorKind::InvalidTimeRange.error(message).into());
    }
    let (account, mut events) = (caller.account.to_string(), Vec::new());
    // Unauthenticated requests belong to no account. Only the operator sees them.
    let operator = host.options.default_account.to_string();
    let visit = |at_ms, data: &[u8]| {
        if period.contains(&at_ms)
            && let Ok(record) = serde_json::from_slice::<AuditRecord>(data)
            && *record.recipient_account_id.as_ref().unwrap_or(&operator) == account
        {
            let event = record.into_event(at_ms, data);
            if attributes
                .iter()
                .all(|attribute| matches(&event, attribute))
            {
                events.push(event);
            }
        }
        events.len() >= input.max_results.unwrap_or(PAGE_EVENTS_MAX) as usize
    };
    let next = match input.event_category {
        // There are no Insights events.
        Some(EventCategory::Insight) => None,
        None => scan_backwards(host, stream, cursor, SCANNED_RECORDS_MAX, visit).await?,
    };
    Ok(LookupEventsResponse {
        events: Some(events),
        next_token: next.map(Cursor::to_token),
    })
}

impl AuditRecord {
    fn into_event(self, at_ms: u64, data: &[u8]) -> Event {
        let identity = self.user_identity;
        let parameters = self.request_parameters.as_object().into_iter().flatten();
        let resources = parameters
            .filter(|(name, _)| {
                RESOURCE_SUFFIXES
                    .iter()
                    .any(|suffix| name.ends_with(suffix))
            })
            .filter_map(|(_, value)| value.as_str())
            .map(|name| Resource {
                resource_name: Some(name.to_owned()),
            });
        Event {
            event_id: self.event_id,
            event_name: self.event_name,
            read_only: Some(self.read_only.to_string()),
            access_key_id: identity.access_key_id,
            event_time: Some(Timestamp::from_millis(at_ms)),
            event_source: self.event_source,
            username: identity
                .user_name
                .or_else(|| identity.session_context?.session_issuer.user_name)
                .or_else(|| (identity.r#type == "Root").then(|| "root".to_owned())),
            resources: Some(resources.collect()),
            cloud_trail_event: Some(String::from_utf8_lossy(data.trim_ascii_end()).into_owned()),
        }
    }
}

fn matches(event: &Event, attribute: &LookupAttribute) -> bool {
    let equals = |field: &Option<String>| field.as_ref() == Some(&attribute.attribute_value);
    match attribute.attribute_key {
        LookupAttributeKey::AccessKeyId => equals(&event.access_key_id),
        LookupAttributeKey::EventId => equals(&event.event_id),
        LookupAttributeKey::EventName => equals(&event.event_name),
        LookupAttributeKey::EventSource => equals(&event.event_source),
        LookupAttributeKey::ReadOnly => {
            event.read_only == Some(attribute.attribute_value.to_ascii_lowercase())
        }
        LookupAttributeKey::Username => equals(&event.username),
        LookupAttributeKey::ResourceName => event
            .resources
            .iter()
            .flatten()
            .any(|resource| equals(&resource.resource_name)),
        // Audit records have no resource types.
        LookupAttributeKey::ResourceType => false,
    }
}
