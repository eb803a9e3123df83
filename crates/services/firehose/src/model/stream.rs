//! The catalog row of a delivery stream.

use std::collections::BTreeMap;
use std::fmt;

use levada_broker::{Broker, RouteError, Stream};
use levada_engine::proto::{CatalogError, ValueWrite};
use levada_host::auth::cross_account::Requester;
use levada_host::tags::Tags;
use levada_types::{AccountId, Region, boxed};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use super::destination::StoredDestination;
use crate::shapes::DeliveryStreamEncryptionConfiguration;

pub(crate) const STREAM_KIND: &str = "firehose";
pub(super) const PROGRESS_KIND: &str = "firehose-progress";
/// Channels are stored under a pseudo-region, which hides them from Firehose's API.
const CHANNEL_REGION_SUFFIX: &str = "-channel";
/// Maximum attempts of an update that conflicts with concurrent updates.
const CHANGE_ATTEMPTS_MAX: usize = 16;

/// Identifies a delivery stream. Its `Display` form is the name of its rows.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct StreamKey {
    pub(crate) account: AccountId,
    pub(crate) region: Region,
    pub(crate) name: String,
}

impl StreamKey {
    pub(crate) fn new(account: AccountId, region: &Region, name: &str) -> Self {
        Self {
            account,
            region: region.clone(),
            name: name.to_owned(),
        }
    }

    pub(crate) fn parse(row_name: &str) -> Option<Self> {
        let mut parts = row_name.splitn(3, '/');
        Some(Self {
            account: parts.next()?.parse().ok()?,
            region: parts.next()?.parse().ok()?,
            name: parts.next()?.to_owned(),
        })
    }

    /// Parses `arn:aws:firehose:REGION:ACCOUNT:deliverystream/NAME`.
    pub(crate) fn from_arn(arn: &str) -> Option<Self> {
        let mut parts = arn.splitn(6, ':').skip(3);
        Some(Self {
            region: parts.next()?.parse().ok()?,
            account: parts.next()?.parse().ok()?,
            name: parts.next()?.strip_prefix("deliverystream/")?.to_owned(),
        })
    }

    /// The delivery streams of an account in a region whose names follow `after`, ordered by name.
    pub(crate) fn list(
        broker: &Broker,
        account: AccountId,
        region: &Region,
        after: Option<&str>,
    ) -> impl Iterator<Item = Self> + use<> {
        let prefix = format!("{account}/{region}/");
        let rows = broker.catalog().scan_values(
            STREAM_KIND,
            &prefix,
            after.map(|name| format!("{prefix}{name}")),
        );
        rows.filter_map(|(name, _)| Self::parse(&name))
    }

    pub(crate) fn arn(&self) -> String {
        let Self {
            account,
            region,
            name,
        } = self;
        let partition = region.partition();
        format!("arn:{partition}:firehose:{region}:{account}:deliverystream/{name}")
    }

    pub(crate) fn channel_region(region: &Region) -> Region {
        format!("{region}{CHANNEL_REGION_SUFFIX}")
            .parse()
            .unwrap_or_else(|_| region.clone())
    }

    pub(crate) fn is_channel(&self) -> bool {
        self.region.as_str().ends_with(CHANNEL_REGION_SUFFIX)
    }

    pub(crate) fn channel_arn(&self) -> String {
        let (partition, account, name) = (self.region.partition(), self.account, &self.name);
        let region = self.region.as_str().trim_end_matches(CHANNEL_REGION_SUFFIX);
        format!("arn:{partition}:kinesis:{region}:{account}:channel/{name}")
    }
}

impl fmt::Display for StreamKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}/{}", self.account, self.region, self.name)
    }
}

pub(crate) type DeliveryStream = StreamRow<StoredDestination>;
/// A read-only row without its destination, which is the expensive part to decode.
pub(crate) type StreamHeader = StreamRow<SkippedDestination>;

#[derive(Default, Deserialize)]
pub(crate) struct SkippedDestination {}

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct StreamRow<D> {
    pub(crate) name: String,
    pub(crate) created_ms: u64,
    pub(crate) updated_ms: Option<u64>,
    /// Starts at 1, and increases with each change of the destination.
    pub(crate) version: u64,
    pub(crate) tags: Tags,
    #[serde(flatten)]
    pub(crate) destination: D,
    pub(crate) encryption: Option<DeliveryStreamEncryptionConfiguration>,
    /// The time of the last flush request.
    pub(crate) flushed_ms: u64,
    /// The name of the internal stream that stores directly put records.
    pub(crate) buffer: String,
    pub(crate) throughput_hint_mbs: Option<u32>,
    pub(crate) source: Option<KinesisSource>,
    /// The principal that configured the processors. Each invocation of the Lambda processor is authorized as this
    /// principal.
    pub(crate) requester: Option<Requester>,
    /// Backup buckets that did not exist at creation, and that the creator was not allowed to write to. Workers never
    /// write to them.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) denied_buckets: Vec<String>,
}

/// The Kinesis stream that a delivery stream or a channel reads.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct KinesisSource {
    /// The stream's ARN.
    pub arn: String,
    /// The `RoleARN` from the request that created the delivery stream or channel.
    pub role_arn: String,
    /// The stream's id, which distinguishes it from a later stream with the same name.
    pub stream: u64,
    /// The first position to deliver, by shard. Newer shards are read from their start.
    pub(crate) starts: BTreeMap<u32, u64>,
    pub(crate) started_ms: u64,
}

impl KinesisSource {
    /// A source that starts at the current end of each shard.
    ///
    /// # Errors
    /// A shard is unavailable.
    #[boxed]
    pub async fn latest(
        broker: &Broker,
        stream: &Stream,
        arn: String,
        role_arn: String,
    ) -> Result<Self, RouteError> {
        let started_ms = broker.now_ms();
        let mut starts = BTreeMap::new();
        for shard in stream.shards() {
            starts.insert(
                shard.number,
                broker.streams().shard_ends(shard, None).await?.next,
            );
        }
        Ok(Self {
            arn,
            role_arn,
            stream: stream.row.stream,
            starts,
            started_ms,
        })
    }
}

pub(crate) enum ChangeError<E> {
    Failed(E),
    CatalogFull,
}

impl<E: From<RouteError>> From<RouteError> for ChangeError<E> {
    fn from(error: RouteError) -> Self {
        Self::Failed(error.into())
    }
}

impl<E: From<RouteError>> ChangeError<E> {
    /// Converts to the caller's error type. A full catalog is reported as overload.
    pub(crate) fn flatten(self) -> E {
        match self {
            Self::Failed(error) => error,
            Self::CatalogFull => RouteError::Overloaded.into(),
        }
    }
}

impl<D: Default + DeserializeOwned> StreamRow<D> {
    /// Reads the local catalog, which may lag.
    pub(crate) fn find(broker: &Broker, key: &StreamKey) -> Option<Self> {
        read_row(broker, STREAM_KIND, key).0
    }

    /// Like [`Self::find`], but catches up with the catalog's leader before it reports a row as missing.
    pub(crate) async fn lookup(
        broker: &Broker,
        key: &StreamKey,
    ) -> Result<Option<Self>, RouteError> {
        if let Some(row) = Self::find(broker, key) {
            return Ok(Some(row));
        }
        broker.catch_up_catalog().await?;
        Ok(Self::find(broker, key))
    }

    /// The rows of all accounts, including channels.
    pub(crate) fn all(broker: &Broker) -> BTreeMap<StreamKey, Self> {
        Vec::from_iter(broker.catalog().scan_values(STREAM_KIND, "", None))
            .iter()
            .filter_map(|(name, value)| Some((StreamKey::parse(name)?, decode(name, value)?)))
            .collect()
    }
}

impl DeliveryStream {
    /// Creates, updates or deletes a row, and returns its new value. `edit` runs again after a conflict.
    pub(crate) async fn change<E: From<RouteError>>(
        broker: &Broker,
        key: &StreamKey,
        edit: &(dyn Fn(Option<Self>) -> Result<Option<Self>, E> + Sync),
    ) -> Result<Option<Self>, ChangeError<E>> {
        for _ in 0..CHANGE_ATTEMPTS_MAX {
            broker.catch_up_catalog().await?;
            let (before, version) = read_row::<Self>(broker, STREAM_KIND, key);
            let after = edit(before.clone()).map_err(ChangeError::Failed)?;
            if after == before {
                return Ok(after);
            }
            let mut writes = vec![row_write(STREAM_KIND, key, after.as_ref(), Some(version))];
            // The worker of a deleted stream with the same name may have left its progress behind.
            if after.is_none() || before.is_none() {
                writes.push(row_write::<()>(PROGRESS_KIND, key, None, None));
            }
            match broker.catalog().set_values(writes).await? {
                Ok(()) => return Ok(after),
                Err(CatalogError::Changed) => {}
                Err(_) => return Err(ChangeError::CatalogFull),
            }
        }
        Err(RouteError::Overloaded.into())
    }
}

fn decode<T: DeserializeOwned>(name: &str, value: &[u8]) -> Option<T> {
    serde_json::from_slice(value)
        .inspect_err(|error| tracing::error!(stream = name, %error, "failed to decode a delivery stream's stored metadata"))
        .ok()
}

/// A row and its version, which is 0 if the row does not exist.
pub(super) fn read_row<T: DeserializeOwned>(
    broker: &Broker,
    kind: &str,
    key: &StreamKey,
) -> (Option<T>, u64) {
    let name = key.to_string();
    broker
        .catalog()
        .value(kind, &name)
        .map_or((None, 0), |(value, version)| {
            (decode(&name, &value), version)
        })
}

pub(super) fn row_write<T: Serialize>(
    kind: &str,
    key: &StreamKey,
    row: Option<&T>,
    if_version: Option<u64>,
) -> ValueWrite {
    ValueWrite {
        kind: kind.to_owned(),
        name: key.to_string(),
        value: row.map(|row| serde_json::to_vec(row).unwrap_or_default().into()),
        if_version,
    }
}
