//! The backing stream of a video stream: a media shard and an index shard, in an internal region.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use levada_broker::{Broker, QuotaMode, RecordOutcome, RouteError, Stream, StreamRecord};
use levada_engine::proto::{ShardRow, StreamRow, StreamStatus};
use levada_types::limits::MAX_RECORD_SIZE_KIB_MIN;
use levada_types::{Region, boxed};

use crate::limits::RETENTION_MARGIN_HOURS;
use crate::model::{StreamKey, VideoStream};

/// How long to wait for a new backing stream to become active.
const STREAM_READY_TIMEOUT: Duration = Duration::from_secs(10);
/// Attempts of a retention change that conflicts with other updates.
const ATTEMPTS_MAX: usize = 16;

/// Hash keys that select the two shards.
const MEDIA_SHARD: u128 = 0;
const INDEX_SHARD: u128 = u128::MAX;

fn internal_region(region: &Region) -> Region {
    let name = format!("{region}-video");
    name.parse().unwrap_or_else(|_| region.clone())
}

fn backing_retention_hours(retention_hours: u32) -> u32 {
    retention_hours.saturating_add(RETENTION_MARGIN_HOURS)
}

#[derive(Clone, Debug)]
pub(crate) struct Log {
    stream: Arc<Stream>,
    pub(crate) bytes: ShardRow,
    pub(crate) entries: ShardRow,
}

impl Log {
    fn from_stream(stream: Arc<Stream>) -> Option<Self> {
        Some(Self {
            bytes: stream.shard_for(MEDIA_SHARD)?.clone(),
            entries: stream.shard_for(INDEX_SHARD)?.clone(),
            stream,
        })
    }

    /// Appends to the media shard, and returns the committed position.
    pub(crate) async fn put_media(
        &self,
        broker: &Broker,
        partition_key: String,
        data: Bytes,
    ) -> Result<u64, RouteError> {
        self.put(broker, MEDIA_SHARD, partition_key, data).await
    }

    /// Appends to the index shard, and returns the committed position.
    pub(crate) async fn put_entry(&self, broker: &Broker, data: Bytes) -> Result<u64, RouteError> {
        self.put(broker, INDEX_SHARD, String::new(), data).await
    }

    async fn put(
        &self,
        broker: &Broker,
        hash: u128,
        partition_key: String,
        data: Bytes,
    ) -> Result<u64, RouteError> {
        let record = StreamRecord {
            span: None,
            hash,
            partition_key,
            data,
        };
        let put = broker
            .streams()
            .put_records(&self.stream, vec![record])
            .await?;
        match put.first() {
            Some(RecordOutcome::Stored { position, .. }) => Ok(*position),
            _ => Err(RouteError::Unavailable),
        }
    }
}

impl VideoStream {
    /// Creates the backing stream, and waits until it is active.
    #[boxed]
    pub(crate) async fn create_log(
        &self,
        broker: &Broker,
        key: &StreamKey,
    ) -> Result<(), RouteError> {
        let row = StreamRow {
            account: key.account.to_string(),
            region: internal_region(&key.region).to_string(),
            name: self.log.clone(),
            retention_hours: backing_retention_hours(self.retention_hours),
            record_kib_max: MAX_RECORD_SIZE_KIB_MIN,
            ..StreamRow::default()
        };
        // Ignore a rejection, which means that an earlier attempt created the stream.
        let _ = broker
            .with_quota_mode(QuotaMode::Exempt)
            .streams()
            .create(row, 2)
            .await?;
        let ready = async {
            loop {
                // Read the catalog's change counter before checking the stream, so that no change is missed.
                let generation = broker.catalog().generation();
                if self.find_log(broker, key).await?.is_some() {
                    return Ok(());
                }
                broker.catalog().changed(generation).await;
            }
        };
        let ready = tokio::time::timeout(STREAM_READY_TIMEOUT, ready).await;
        ready.unwrap_or(Err(RouteError::Unavailable))
    }

    #[boxed]
    pub(crate) async fn is_ready(
        &self,
        broker: &Broker,
        key: &StreamKey,
    ) -> Result<bool, RouteError> {
        Ok(self.find_log(broker, key).await?.is_some())
    }

    /// The backing stream, if it is active.
    pub(crate) async fn find_log(
        &self,
        broker: &Broker,
        key: &StreamKey,
    ) -> Result<Option<Log>, RouteError> {
        let region = internal_region(&key.region);
        let found = broker
            .streams()
            .find(key.account, &region, &self.log)
            .await?;
        let found = found.filter(|stream| stream.row.status() != StreamStatus::Creating);
        Ok(found.and_then(Log::from_stream))
    }

    /// Copies the row's retention period to the backing stream.
    #[boxed]
    pub(crate) async fn apply_retention(
        &self,
        broker: &Broker,
        key: &StreamKey,
    ) -> Result<(), RouteError> {
        for _ in 0..ATTEMPTS_MAX {
            let Some(log) = self.find_log(broker, key).await? else {
                return Ok(());
            };
            let hours = backing_retention_hours(self.retention_hours);
            if log.stream.row.retention_hours == hours {
                return Ok(());
            }
            let row = StreamRow {
                retention_hours: hours,
                ..log.stream.row.clone()
            };
            if broker.streams().change(row).await?.is_ok() {
                return Ok(());
            }
            broker.catch_up_catalog().await?;
        }
        Err(RouteError::Overloaded)
    }

    #[boxed]
    pub(crate) async fn delete_log(
        &self,
        broker: &Broker,
        key: &StreamKey,
    ) -> Result<(), RouteError> {
        if let Some(log) = self.find_log(broker, key).await? {
            // Ignore a rejection, which means that the stream is already deleted.
            let _ = broker.streams().delete(&log.stream).await?;
        }
        Ok(())
    }
}
