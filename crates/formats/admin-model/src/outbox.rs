//! The outbox: notifications that could not be sent, and copies of sent ones.

use serde::{Deserialize, Serialize};

/// `outbox/list`, oldest first. Only an empty page is the last one.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct EntryList {
    pub at_ms: u64,
    pub entries: Vec<Entry>,
    pub after: Option<String>,
}

/// An entry without its text. This is also the stored form. Only mobile pushes have `platform` and `token`.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Entry {
    pub id: String,
    pub at_ms: u64,
    pub protocol: String,
    pub to: String,
    pub from: Option<String>,
    pub subject: Option<String>,
    #[serde(rename = "beginning")]
    pub preview: String,
    pub topic_arn: Option<String>,
    pub message_id: String,
    pub confirm_url: Option<String>,
    pub unsubscribe_url: Option<String>,
    #[serde(rename = "not_sent")]
    pub unsent_reason: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub platform: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub token: Option<String>,
}

/// `outbox/show`.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct EntryDetails {
    #[serde(flatten)]
    pub entry: Entry,
    pub text: String,
    pub now_ms: u64,
}
