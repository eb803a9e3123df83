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

/// `streams/consumers`: the consumers of a stream that store their position, with the largest lag first.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct ConsumerList {
    pub consumers: Vec<ConsumerLag>,
    /// Whether the caller may not list some types of consumer.
    pub is_restricted: bool,
    /// Whether a lease table could not be read.
    pub is_incomplete: bool,
}

impl ConsumerList {
    /// Descriptions of everything that the list omits.
    pub fn caveats(&self) -> impl Iterator<Item = &'static str> {
        let caveats = [
            (
                self.is_restricted,
                "Consumers that you are not permitted to list are omitted.",
            ),
            (
                self.is_incomplete,
                "KCL applications may be missing, because a lease table is unavailable or too large.",
            ),
        ];
        caveats
            .into_iter()
            .filter_map(|(applies, text)| applies.then_some(text))
    }
}

/// A consumer with its lag.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct ConsumerLag {
    #[serde(rename = "type")]
    pub kind: ConsumerKind,
    pub name: String,
    /// Its function, pipe, delivery stream or lease table.
    pub arn: String,
    /// The UUID of an event source mapping.
    pub id: Option<String>,
    pub is_enabled: bool,
    /// The workers that hold leases of a KCL application.
    pub workers: Option<u64>,
    /// Why it is not making progress.
    pub error: Option<String>,
    #[serde(flatten)]
    pub lag: Lag,
    pub risk: Option<Risk>,
}

/// The type of a consumer.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum ConsumerKind {
    Kcl,
    Lambda,
    Pipe,
    Firehose,
    Channel,
    TableDestination,
    /// A type that a newer version added.
    #[default]
    #[serde(other)]
    Other,
}

impl ConsumerKind {
    /// The value of a metric's label or dimension.
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Kcl => "kcl",
            Self::Lambda => "lambda",
            Self::Pipe => "pipe",
            Self::Firehose => "firehose",
            Self::Channel => "channel",
            Self::TableDestination => "table-destination",
            Self::Other => "other",
        }
    }

    /// The name of the type in a sentence.
    pub const fn noun(self) -> &'static str {
        match self {
            Self::Kcl => "KCL application",
            Self::Lambda => "function",
            Self::Pipe => "pipe",
            Self::Firehose => "delivery stream",
            Self::Channel => "channel",
            Self::TableDestination => "Kinesis destination",
            Self::Other => "consumer",
        }
    }
}

/// The retained records after a consumer's checkpoints. If some shards are unknown, the values are lower bounds, and are None
/// instead of zero.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Lag {
    pub records: Option<u64>,
    /// The age of the oldest unprocessed record, or 0 if there is none.
    pub age_ms: Option<u64>,
    /// Records after the checkpoints that retention has already removed.
    pub expired_records: u64,
    pub unknown_shards: u64,
    pub unknown_reason: Option<String>,
}

impl Lag {
    /// The lag of a consumer that has processed every record.
    pub const ZERO: Self = Self {
        records: Some(0),
        age_ms: Some(0),
        expired_records: 0,
        unknown_shards: 0,
        unknown_reason: None,
    };

    /// The lag in a shard that cannot be measured.
    pub fn unknown(reason: &str) -> Self {
        Self {
            unknown_shards: 1,
            unknown_reason: Some(reason.to_owned()),
            ..Self::default()
        }
    }

    /// Combines the lags of two sets of shards.
    #[must_use]
    pub fn merge(self, other: Self) -> Self {
        let unknown_shards = self.unknown_shards + other.unknown_shards;
        let known = |value: u64| (value > 0 || unknown_shards == 0).then_some(value);
        let records = [self.records, other.records].into_iter().flatten();
        Self {
            records: known(records.fold(0, u64::saturating_add)),
            age_ms: known(self.age_ms.max(other.age_ms).unwrap_or(0)),
            expired_records: self.expired_records.saturating_add(other.expired_records),
            unknown_shards,
            unknown_reason: self.unknown_reason.or(other.unknown_reason),
        }
    }

    /// The lag, unless it is only a lower bound.
    pub fn exact(self) -> Option<Self> {
        (self.unknown_shards == 0).then_some(self)
    }

    /// How close the consumer is to losing records.
    pub fn risk(&self, retention_ms: u64) -> Option<Risk> {
        if self.expired_records > 0 {
            return Some(Risk::Lost);
        }
        match self.age_ms?.saturating_mul(100).checked_div(retention_ms)? {
            CRITICAL_PERCENT.. => Some(Risk::Critical),
            WARNING_PERCENT.. => Some(Risk::Warning),
            _ => None,
        }
    }
}

/// The percentages of the retention period at which a lag is reported. The Prometheus alerts use the same values.
const WARNING_PERCENT: u64 = 50;
const CRITICAL_PERCENT: u64 = 80;

/// How close a consumer is to losing records to retention.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Risk {
    Warning,
    Critical,
    /// Records have expired unprocessed.
    Lost,
}

/// `streams/leases`: the lag in the shards of a KCL application, by lease key.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct LeaseLags {
    pub leases: BTreeMap<String, LeaseLag>,
}

/// The lag in the shard of one lease.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct LeaseLag {
    pub stream: String,
    #[serde(flatten)]
    pub lag: Lag,
}

/// The hash key of a lease table, in every version of the KCL.
pub const LEASE_KEY: &str = "leaseKey";

/// The components of a lease key: `SHARD`, or `ACCOUNT:STREAM:CREATION:SHARD` in an application that reads several
/// streams.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct LeaseKey<'a> {
    pub account: Option<&'a str>,
    pub stream: Option<&'a str>,
    pub shard: &'a str,
}

impl<'a> LeaseKey<'a> {
    /// Splits a key. Any other text counts as a shard ID.
    pub fn parse(key: &'a str) -> Self {
        match key.splitn(5, ':').collect::<Vec<_>>()[..] {
            [account, stream, _, shard] => Self {
                account: Some(account),
                stream: Some(stream),
                shard,
            },
            _ => Self {
                shard: key,
                ..Self::default()
            },
        }
    }
}
