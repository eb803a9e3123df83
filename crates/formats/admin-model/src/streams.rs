//! Kinesis streams.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::common::Origin;

/// `streams/list`.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct StreamList {
    #[serde(flatten)]
    pub origin: Origin,
    pub streams: Vec<Stream>,
    pub after: Option<String>,
}

/// A stream in a list.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Stream {
    pub name: String,
    pub status: String,
    pub on_demand: bool,
    pub created_at_ms: u64,
    pub retention_hours: u64,
    pub open_shards: u64,
    pub closed_shards: u64,
    pub consumer_count: u64,
    pub queue_count: u64,
}

/// `streams/show`.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct StreamDetails {
    #[serde(flatten)]
    pub origin: Origin,
    #[serde(flatten)]
    pub stream: Stream,
    pub tags: BTreeMap<String, String>,
    pub consumers: Vec<Consumer>,
    pub queues: Vec<StreamQueue>,
    pub shards: Vec<Shard>,
}

/// A registered consumer.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Consumer {
    pub name: String,
    pub active: bool,
}

/// A queue on a stream.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct StreamQueue {
    pub name: String,
    pub status: String,
}

/// A shard. Its counts are None if its leader did not respond.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Shard {
    pub shard: String,
    pub open: bool,
    pub first_hash: String,
    pub last_hash: String,
    pub parents: Vec<String>,
    pub partition: u32,
    pub records: Option<u64>,
    #[serde(rename = "bytes_about")]
    pub estimated_bytes: Option<u64>,
    pub newest_age_ms: Option<u64>,
}
