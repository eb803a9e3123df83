//! The catalog row that tracks how far a delivery stream has been delivered.

use std::collections::BTreeMap;

use levada_broker::{Broker, QuotaMode};
use levada_engine::proto::CatalogError;
use levada_worker::{ClosedShards, Settled};
use serde::{Deserialize, Serialize};

use super::checkpoint::Checkpoint;
use super::stream::{DeliveryStream, PROGRESS_KIND, StreamKey, read_row, row_write};
use crate::shapes::{DataFormatConversionConfiguration, ProcessingConfiguration};

const REASON_CHARS_MAX: usize = 1_000;
/// Bounds on how much output a Lambda processor or a format conversion may buffer before it is written.
const OUTPUT_BYTES_MIN: u64 = 16 << 20;
const OUTPUT_BYTES_MAX: u64 = 128 << 20;

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Progress {
    /// The position of the first undelivered record, by shard.
    pub(crate) next: BTreeMap<u32, u64>,
    /// Aggregated records that are partly delivered, at most one for each shard.
    pub(crate) offsets: Vec<Offset>,
    pub(crate) closed: ClosedShards,
    /// The shard epoch that the positions refer to.
    pub(crate) as_of_ms: u64,
    /// The batch in flight.
    pub(crate) sealed: Option<SealedBatch>,
    #[serde(rename = "refusal")]
    pub(crate) last_error: Option<LastError>,
}

/// The error of the latest delivery attempt.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct LastError {
    pub(crate) at_ms: u64,
    #[serde(rename = "why")]
    pub(crate) reason: String,
}

/// A batch that is closed to further records: its range and its object keys. It is committed before the first attempt.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct SealedBatch {
    pub(crate) bucket: String,
    pub(crate) key: String,
    /// The position after the last record, by shard.
    pub(crate) ends: BTreeMap<u32, u64>,
    pub(crate) bytes: u64,
    /// The arrival time of the oldest record.
    pub(crate) oldest_ms: u64,
    /// When the batch was sealed.
    pub(crate) at_ms: u64,
    /// The request ID for an HTTP destination, the same in each attempt. If set, `key` is the key of that destination's
    /// error output.
    pub(crate) request_id: Option<String>,
    /// The key template for all other error output. It contains [`ERROR_TYPE_PLACEHOLDER`].
    #[serde(rename = "failed_key")]
    pub(crate) error_key: Option<String>,
    #[serde(rename = "failed_bucket")]
    pub(crate) error_bucket: Option<String>,
    #[serde(rename = "copy")]
    pub(crate) backup: Option<Backup>,
    /// The compression format. It is fixed when the batch is sealed, so that a retry produces the same bytes.
    pub(crate) compression: String,
    pub(crate) delimits: bool,
    /// The number of records, including those inside KPL aggregates. None if an older release sealed the batch.
    pub(crate) records: Option<u64>,
    /// Set if the batch ends inside a KPL aggregate: the one at its shard's position in `ends`. The batch includes the
    /// user records before this offset.
    pub(crate) partial: Option<Offset>,
    /// The processing settings of the batch. `None` if an older release sealed it.
    pub(crate) settings: Option<Settings>,
    pub(crate) checkpoint: Checkpoint,
}

/// A user record inside an aggregated record.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Offset {
    pub(crate) shard: u32,
    pub(crate) position: u64,
    pub(crate) index: usize,
}

/// The settings that determine the contents of a batch's objects, as of the time when its keys were assigned.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Settings {
    pub(crate) version: u64,
    pub(crate) processing: Option<ProcessingConfiguration>,
    pub(crate) conversion: Option<DataFormatConversionConfiguration>,
}

impl Settings {
    pub(crate) fn from_stream(row: &DeliveryStream) -> Self {
        let settings = row.destination.settings();
        Self {
            version: row.version,
            processing: settings.and_then(|all| all.processing_configuration.clone()),
            conversion: settings.and_then(|all| all.data_format_conversion_configuration.clone()),
        }
    }
}

impl SealedBatch {
    /// Returns the destination version that the batch's keys were derived from. If it is unknown, every destination
    /// update counts as newer.
    pub(crate) fn version(&self) -> u64 {
        self.settings
            .as_ref()
            .map_or(1, |settings| settings.version)
    }

    /// The size at which the output of a function or a format conversion is written before more is produced.
    pub(crate) fn output_bytes_max(&self) -> usize {
        self.bytes
            .saturating_mul(2)
            .clamp(OUTPUT_BYTES_MIN, OUTPUT_BYTES_MAX) as usize
    }
}

impl LastError {
    pub(crate) fn now(broker: &Broker, reason: &str) -> Self {
        Self {
            at_ms: broker.now_ms(),
            reason: reason.chars().take(REASON_CHARS_MAX).collect(),
        }
    }
}

/// Replaced by the error type when an error object is written.
pub(crate) const ERROR_TYPE_PLACEHOLDER: &str = "!{firehose:error-output-type}";

/// The backup object, which receives a batch's records before they are processed.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Backup {
    pub(crate) bucket: String,
    pub(crate) key: String,
    pub(crate) compression: String,
}

impl Progress {
    /// Loads the progress row and its version. An unreadable row is an error, because starting over would deliver every
    /// record again.
    pub(crate) fn load(broker: &Broker, stream_key: &StreamKey) -> Result<(Self, u64), String> {
        match read_row(broker, PROGRESS_KIND, stream_key) {
            (None, 1..) => Err(
                "the stored progress is damaged, or was written by a newer version of Levada"
                    .to_owned(),
            ),
            (progress, version) => Ok((progress.unwrap_or_default(), version)),
        }
    }

    /// Loads the progress row for status output. A decoding error is reported as the last error.
    pub(crate) fn find(broker: &Broker, stream_key: &StreamKey) -> Self {
        Self::load(broker, stream_key).map_or_else(
            |reason| Self {
                last_error: Some(LastError::now(broker, &reason)),
                ..Self::default()
            },
            |(progress, _)| progress,
        )
    }

    /// Replaces the row if it still has `version`. Returns false if it does not.
    pub(crate) async fn store(
        &self,
        broker: &Broker,
        stream_key: &StreamKey,
        version: u64,
    ) -> Result<bool, String> {
        let broker = &broker.with_quota_mode(QuotaMode::Exempt);
        let write = row_write(PROGRESS_KIND, stream_key, Some(self), Some(version));
        match broker.catalog().set_values(vec![write]).await.map_err(|error| error.to_string())? {
            Ok(()) => Ok(true),
            Err(CatalogError::Changed) => Ok(false),
            Err(_) => Err("failed to store the delivery stream's progress because the cluster's metadata catalog is full: delete unused resources, or shorten its configuration".to_owned()),
        }
    }

    /// The number of user records already delivered from the aggregated record at `position`.
    pub(crate) fn delivered_count(&self, shard: u32, position: u64) -> usize {
        let mut offsets = self.offsets.iter();
        offsets
            .find(|offset| (offset.shard, offset.position) == (shard, position))
            .map_or(0, |offset| offset.index)
    }

    /// Marks the sealed batch as delivered, and advances the positions past it.
    pub(crate) fn complete(&mut self, _: Settled) {
        let Some(sealed) = self.sealed.take() else {
            return;
        };
        self.offsets.retain(|offset| {
            sealed
                .ends
                .get(&offset.shard)
                .is_none_or(|end| *end <= offset.position)
                && sealed
                    .partial
                    .is_none_or(|partial| partial.shard != offset.shard)
        });
        self.offsets.extend(sealed.partial);
        self.next.extend(sealed.ends);
    }

    /// Stores an error for `levada firehose show`, on a best-effort basis.
    pub(crate) async fn store_error(broker: &Broker, stream_key: &StreamKey, reason: &str) {
        let Ok((mut progress, version)) = Self::load(broker, stream_key) else {
            return;
        };
        progress.last_error = Some(LastError::now(broker, reason));
        let _ = progress.store(broker, stream_key, version).await;
    }
}
