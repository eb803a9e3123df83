//! Writes to the outbox: messages that can't be sent, and copies of sent ones.
//!
//! An entry's ID is derived from its message and subscription, so a message that is delivered twice, such as after a
//! worker crash, has only one entry.

use std::collections::BTreeSet;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use crate::outbox_store::{OutboxEntry, OutboxStore, outbox_id};
use crate::transport::{Outbound, PushText};
use bytes::Bytes;
use levada_admin_model::outbox::Entry;
use levada_broker::{Broker, RouteError};
use serde_json::json;
use tokio::sync::Semaphore;
use tracing::{debug, warn};

/// The retention period of an entry.
pub(crate) const RETENTION: Duration = Duration::from_secs(86_400);
/// How often expired entries are removed.
const EXPIRY_INTERVAL: Duration = Duration::from_secs(600);
/// Maximum length of the text preview in a listing.
const PREVIEW_CHARS_MAX: usize = 100;

/// The metadata of an outbox entry.
#[derive(Clone, Debug, Default)]
pub(super) struct EntryInfo {
    /// The subscription's protocol, or the corresponding one for a message published directly to a phone.
    pub(super) protocol: String,
    /// The endpoint; for an app the ARN of its platform endpoint, not just its token.
    pub(super) to: String,
    pub(super) message_id: String,
    /// The subscription's number; 0 for a message that was published without a topic.
    pub(super) subscription: u64,
    pub(super) topic_arn: Option<String>,
    /// The link that confirms the subscription.
    pub(super) confirm_url: Option<String>,
    /// The link that ends the subscription.
    pub(super) unsubscribe_url: Option<String>,
}

impl EntryInfo {
    /// Derives the entry's ID. It is unique, because message IDs are random and a message goes to each subscription
    /// once.
    fn id(&self) -> u64 {
        let digits = self
            .message_id
            .bytes()
            .filter_map(|b| (b as char).to_digit(16));
        let id = digits.fold(0_u128, |id, digit| (id << 4) | u128::from(digit));
        // XOR both halves of the UUID, because each half has some fixed bits (the version and the variant).
        ((id >> 64) as u64 ^ id as u64).wrapping_add(self.subscription)
    }
}

/// This node's outbox writer. Cheap to clone.
#[derive(Clone)]
pub(super) struct Outbox {
    broker: Broker,
    /// Serializes the capacity check and the eviction.
    eviction_lock: Arc<Semaphore>,
    /// The reasons for unsent messages that have already been logged.
    logged: Arc<Mutex<BTreeSet<&'static str>>>,
}

impl Outbox {
    pub(super) fn new(broker: Broker) -> Self {
        Self {
            broker,
            eviction_lock: Arc::new(Semaphore::new(1)),
            logged: Arc::default(),
        }
    }

    /// Adds a message. `not_sent` is the reason why it was not sent; None for a copy of a sent one.
    pub(super) async fn put(
        &self,
        entry_info: &EntryInfo,
        outbound: &Outbound,
        not_sent: Option<&'static str>,
    ) -> Result<(), RouteError> {
        if let Some(reason) = not_sent {
            self.log_once(reason);
        }
        let now = Duration::from_millis(self.broker.now_ms());
        let entry = entry(entry_info, outbound, not_sent, now);
        let permit = self.eviction_lock.acquire().await;
        if !OutboxStore(&self.broker).has_capacity().await? {
            let before = now.saturating_sub(RETENTION);
            OutboxStore(&self.broker).evict(millis(before)).await?;
        }
        drop(permit);
        OutboxStore(&self.broker).put(&entry).await
    }

    /// Logs once for each reason that messages are not sent.
    fn log_once(&self, reason: &'static str) {
        let mut logged = self.logged.lock().unwrap_or_else(PoisonError::into_inner);
        if logged.insert(reason) {
            warn!(
                reason,
                "messages with no configured transport are not sent; they are stored in the outbox for one day: see `levada outbox list`"
            );
        }
    }

    /// Removes entries older than [`RETENTION`]. Runs until it is dropped.
    pub(super) async fn expire(self) {
        loop {
            let before = Duration::from_millis(self.broker.now_ms()).saturating_sub(RETENTION);
            if let Err(error) = OutboxStore(&self.broker).evict(millis(before)).await {
                debug!(%error, "failed to delete expired outbox entries; retrying later");
            }
            tokio::time::sleep(EXPIRY_INTERVAL).await;
        }
    }
}

fn millis(time: Duration) -> u64 {
    u64::try_from(time.as_millis()).unwrap_or(u64::MAX)
}

fn entry(
    entry_info: &EntryInfo,
    outbound: &Outbound,
    not_sent: Option<&str>,
    now: Duration,
) -> OutboxEntry {
    let (from, subject, text) = match outbound {
        Outbound::Mail(mail) => (
            mail.from_name.as_deref(),
            Some(mail.subject.as_str()),
            Bytes::from(mail.text.clone()),
        ),
        Outbound::Sms(text) => (text.sender.as_deref(), None, text.message.clone().into()),
        Outbound::Push(push) => {
            let (PushText::Plain(text) | PushText::Structured(text)) = &push.text;
            (None, None, text.clone().into())
        }
        Outbound::Lambda(invocation) => (None, None, invocation.payload.clone()),
        Outbound::Http(post) => (None, None, post.body.clone()),
        Outbound::Firehose { data, .. } => (None, None, data.clone()),
    };
    let (id, at_ms) = (entry_info.id(), millis(now));
    let mut about = Entry {
        id: outbox_id(id),
        at_ms,
        protocol: entry_info.protocol.clone(),
        to: entry_info.to.clone(),
        from: from.map(str::to_owned),
        subject: subject.map(str::to_owned),
        preview: preview(&text),
        topic_arn: entry_info.topic_arn.clone(),
        message_id: entry_info.message_id.clone(),
        confirm_url: entry_info.confirm_url.clone(),
        unsubscribe_url: entry_info.unsubscribe_url.clone(),
        unsent_reason: not_sent.map(str::to_owned),
        platform: None,
        token: None,
    };
    if let Outbound::Push(push) = outbound {
        about.platform = Some(push.platform.as_str().to_owned());
        about.token = Some(push.token.clone());
    }
    OutboxEntry {
        id,
        at_ms,
        summary: json!(about).to_string().into(),
        text,
    }
}

/// Truncates a text to `PREVIEW_CHARS_MAX` characters.
fn preview(text: &[u8]) -> String {
    let bytes_max = PREVIEW_CHARS_MAX * char::MAX.len_utf8();
    let first = text.get(..bytes_max).unwrap_or(text);
    let first = String::from_utf8_lossy(first);
    first.chars().take(PREVIEW_CHARS_MAX).collect()
}

#[cfg(test)]
mod tests {
    use crate::transport::{Mail, TextMessage};
    use serde_json::Value;

    use super::*;

    fn entry_info(subscription: u64) -> EntryInfo {
        EntryInfo {
            protocol: "email".to_owned(),
            to: "ann@example.com".to_owned(),
            message_id: "4e658b3c-1bf9-5d16-b0f1-d2ab3e2c5cd9".to_owned(),
            subscription,
            ..EntryInfo::default()
        }
    }

    #[test]
    fn entry_id_is_unique_per_message_and_subscription() {
        assert_eq!(entry_info(1).id(), entry_info(1).id());
        assert_ne!(entry_info(1).id(), entry_info(2).id());
        let other = EntryInfo {
            message_id: "4e658b3c-1bf9-5d16-b0f1-d2ab3e2c5cd8".to_owned(),
            ..entry_info(1)
        };
        assert_ne!(other.id(), entry_info(1).id());
    }

    #[test]
    fn entry_has_metadata_and_unsent_reason() {
        let mail = Outbound::Mail(Mail::json(
            "ann@example.com",
            Some("Shop"),
            None,
            "{\"a\":1}",
        ));
        let stored = entry(
            &entry_info(1),
            &mail,
            Some("no server"),
            Duration::from_millis(5),
        );
        let about: Value = serde_json::from_slice(&stored.summary).unwrap();
        let actual = ["from", "subject", "beginning", "not_sent", "at_ms"].map(|key| &about[key]);
        let expected = [
            json!("Shop"),
            json!("AWS Notification Message"),
            json!("{\"a\":1}"),
            json!("no server"),
            json!(5),
        ];
        assert_eq!(actual, expected.each_ref());
        assert_eq!((stored.at_ms, &*stored.text), (5, &b"{\"a\":1}"[..]));
    }

    #[test]
    fn long_text_is_truncated_in_preview() {
        let text = Outbound::Sms(TextMessage {
            to: "+1".to_owned(),
            message: "ü€".repeat(1_000),
            sender: None,
        });
        let stored = entry(&entry_info(1), &text, None, Duration::ZERO);
        let about: Value = serde_json::from_slice(&stored.summary).unwrap();
        assert_eq!(about["beginning"], "ü€".repeat(PREVIEW_CHARS_MAX / 2));
        assert_eq!(about["not_sent"], Value::Null);
    }
}
