//! Admin views of the outbox, which stores messages that have no configured transport, and optionally copies of sent
//! messages. All accounts and regions share it, so only the operator can read it.

use bytes::Bytes;
use levada_admin_model::outbox::{Entry, EntryDetails, EntryList};
use levada_broker::Broker;
use serde::Deserialize;
use serde_json::json;

use super::outbox_access::Reader;
use crate::deliver::OUTBOX_RETENTION;
use crate::outbox_store::{OutboxStore, cursor_at};
use levada_host::admin::{AdminCall, AdminResult, PAGE, ViewError};

/// The name prefix of the outbox views.
pub(super) const KIND: &str = "outbox/";

/// The parameters of all outbox views.
#[derive(Debug, Default, Deserialize)]
#[serde(deny_unknown_fields, default)]
struct Request {
    /// The entry to show. The default is the latest.
    id: Option<String>,
    /// The cursor from the previous response.
    after: Option<String>,
    /// Selects only entries since this time, in milliseconds since the epoch.
    since_ms: Option<u64>,
}

pub(super) async fn view(call: AdminCall<'_>) -> AdminResult {
    let request: Request = call.parse()?;
    match call.name.strip_prefix(KIND) {
        Some("list") => Ok(json!(list(call, &request).await?)),
        Some("show") => {
            let mut details = show(call.host.broker(), request.id.as_deref()).await?;
            let mut reader = Reader::new(call);
            reader.authorize(&details.entry).await?;
            reader
                .hide_links(&mut details.entry, &mut details.text)
                .await;
            Ok(json!(details))
        }
        _ => Err(call.unknown()),
    }
}

/// The retention cutoff. Older entries are hidden even if they have not been deleted yet.
fn oldest_ms(broker: &Broker) -> u64 {
    let retention_ms = u64::try_from(OUTBOX_RETENTION.as_millis()).unwrap_or(u64::MAX);
    broker.now_ms().saturating_sub(retention_ms)
}

/// A page of entries without their texts, the oldest first.
async fn list(call: AdminCall<'_>, request: &Request) -> Result<EntryList, ViewError> {
    let (broker, mut reader) = (call.host.broker(), Reader::new(call));
    let since = cursor_at(request.since_ms.unwrap_or(0).max(oldest_ms(broker)));
    let mut after = request.after.clone().unwrap_or_default().max(since);
    let mut list = EntryList::default();
    // Clients stop at an empty page, so pages of hidden entries are skipped.
    while list.entries.is_empty() {
        let lines = OutboxStore(broker).summaries(&after, PAGE).await?;
        list.after = lines.last().map(|line| line.cursor.clone());
        let Some(cursor) = &list.after else {
            break;
        };
        after.clone_from(cursor);
        for line in &lines {
            let mut entry = read(&line.summary)?;
            match reader.authorize(&entry).await {
                Err(ViewError::Forbidden(_)) => continue,
                authorized => authorized?,
            }
            reader.hide_links(&mut entry, &mut String::new()).await;
            list.entries.push(entry);
        }
    }
    list.at_ms = broker.now_ms();
    Ok(list)
}

/// One entry with its text.
async fn show(broker: &Broker, id: Option<&str>) -> Result<EntryDetails, ViewError> {
    let id = match id {
        Some(id) => id.to_ascii_lowercase(),
        None => {
            let last = OutboxStore(broker).last().await?;
            let last = last.ok_or_else(|| ViewError::Unknown("the outbox is empty".to_owned()))?;
            read(&last.summary)?.id
        }
    };
    let found = OutboxStore(broker).get(&id).await?;
    let found = found
        .map(|(about, text)| Ok::<_, ViewError>((read(&about)?, text)))
        .transpose()?;
    let Some((entry, text)) = found.filter(|(entry, _)| entry.at_ms >= oldest_ms(broker)) else {
        let why = format!(
            "outbox entry {id} does not exist: entries are retained for one day, and the oldest are deleted when the outbox is full"
        );
        return Err(ViewError::Unknown(why));
    };
    Ok(EntryDetails {
        entry,
        text: String::from_utf8_lossy(&text).into_owned(),
        now_ms: broker.now_ms(),
    })
}

fn read(about: &Bytes) -> Result<Entry, ViewError> {
    let read = serde_json::from_slice(about);
    read.map_err(|e| levada_broker::RouteError::Unreadable(e.to_string()).into())
}
