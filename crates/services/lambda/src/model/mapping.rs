//! The row of an event source mapping.

use std::collections::BTreeMap;

use levada_broker::{Broker, Document, RouteError};
use levada_host::auth::cross_account::Requester;
use levada_host::tags::Tags;
use levada_types::Timestamp;
use levada_wire::lambda::LATEST;
use serde::{Deserialize, Serialize};

use crate::model::name::ResourceKey;
use crate::model::rows_in;
use crate::shapes::{
    EventSourceMappingLoggingConfig, EventSourceMappingMetricsConfig, ProvisionedPollerConfig,
};

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum SourceKind {
    #[default]
    Queue,
    Stream,
    /// A stream's registered consumer.
    Consumer,
    /// A table's stream.
    Table,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum StartingPosition {
    #[default]
    Horizon,
    Latest,
    /// Starts at this time, in milliseconds since the epoch.
    At(u64),
}

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Mapping {
    pub(crate) uuid: String,
    /// The name of the function's row.
    pub(crate) function: String,
    pub(crate) qualifier: Option<String>,
    pub(crate) source_arn: String,
    pub(crate) source: SourceKind,
    /// The id of the queue or stream, which distinguishes it from a later one with the same name.
    #[serde(rename = "source_number")]
    pub(crate) source_id: u64,
    pub(crate) is_enabled: bool,
    pub(crate) created_ms: u64,
    pub(crate) modified_ms: u64,
    pub(crate) batch_size: u32,
    /// The batching window.
    pub(crate) window_secs: u32,
    pub(crate) filters: Vec<String>,
    /// Whether `ReportBatchItemFailures` is enabled.
    pub(crate) reports_failures: bool,
    pub(crate) concurrency_max: Option<u32>,
    pub(crate) tags: Tags,
    /// The principal that connected the source to the function. Mappings stored by older versions do not have it.
    pub(crate) requester: Option<Requester>,

    // The following settings apply only to stream sources.
    pub(crate) start: StartingPosition,
    /// The first position by shard number. Other shards are read from their beginning.
    pub(crate) starts: BTreeMap<u32, u64>,
    /// The `ParallelizationFactor`: how many batches of one shard are processed concurrently.
    #[serde(rename = "lanes")]
    pub(crate) parallelization_factor: u32,
    /// The length of tumbling windows, or 0.
    pub(crate) tumbling_secs: u32,
    pub(crate) age_max_secs: Option<u32>,
    pub(crate) retries_max: Option<u32>,
    pub(crate) bisects: bool,
    /// The ARN of the failure destination.
    pub(crate) on_failure: Option<String>,
    /// The number of times that the mapping was restarted from a new position. Incrementing it invalidates all
    /// checkpoints.
    pub(crate) rewound: u64,
    /// Set if the mapping was disabled because it had processed all records of a closed table stream.
    pub(crate) is_source_closed: bool,

    // The following settings are stored and returned, but have no effect.
    pub(crate) kms_key_arn: Option<String>,
    pub(crate) metrics_config: Option<EventSourceMappingMetricsConfig>,
    pub(crate) logging_config: Option<EventSourceMappingLoggingConfig>,
    pub(crate) poller_config: Option<ProvisionedPollerConfig>,
}

impl Document for Mapping {
    const KIND: &'static str = "function-mapping";
}

impl Mapping {
    /// The mappings of a function and of its versions and aliases, ordered by id.
    pub(crate) fn for_function(broker: &Broker, key: &ResourceKey) -> Vec<Self> {
        let name = key.to_string();
        let mut mappings: Vec<Self> = rows_in(broker, key.account, &key.region);
        mappings.retain(|mapping| mapping.function == name);
        mappings
    }

    /// Enables or disables the mapping at a user's request.
    pub(crate) const fn set_enabled(&mut self, is_enabled: bool) {
        self.is_enabled = is_enabled;
        self.is_source_closed &= !is_enabled;
    }

    /// The qualifier, unless it is `$LATEST`.
    pub(crate) fn scope(&self) -> Option<&str> {
        self.qualifier.as_deref().filter(|name| *name != LATEST)
    }

    /// Translates `start` into a position in each current shard.
    pub(crate) async fn resolve_start_positions(
        &mut self,
        broker: &Broker,
    ) -> Result<(), RouteError> {
        let since = match self.start {
            StartingPosition::Horizon | StartingPosition::Latest => None,
            StartingPosition::At(ms) => Some(Timestamp::from_millis(ms)),
        };
        let Some(stream) = broker.streams().get(self.source_id) else {
            return Ok(());
        };
        for shard in stream.shards() {
            let ends = broker.streams().shard_ends(shard, since).await?;
            let start = match self.start {
                // Records that expired before the mapping started are not counted as dropped.
                StartingPosition::Horizon if ends.horizon == 0 => continue,
                StartingPosition::Horizon => ends.horizon,
                StartingPosition::Latest => ends.next,
                StartingPosition::At(_) => ends.since,
            };
            self.starts.insert(shard.number, start);
        }
        Ok(())
    }
}
