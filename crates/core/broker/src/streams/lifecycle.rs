//! Finds, creates, reshards and deletes streams.

use std::sync::Arc;

use levada_engine::proto::{
    DropStream, SetStream, ShardRow, StreamRow, StreamStatus, catalog, catalog_outcome, command,
    outcome,
};
use levada_engine::{proto, shard_config_of};
use levada_router::{CatalogResult, RouteError, unexpected_outcome};
use levada_types::{AccountId, PartitionId, Region, boxed};

use super::reshard::{self, Resharding};
use crate::broker::Streams;
use crate::model::{Stream, is_open};

/// Number of shards of a new stream that share a partition. A partition sustains a hundred times AWS's limit for a
/// shard, and records for several of its shards are written as one log entry. Splits spread the stream over more
/// partitions (ADR 25).
const SHARDS_PER_PARTITION: u32 = 4;

impl Streams {
    /// Finds a stream by name. On a miss, it catches up with the catalog's leader and tries again.
    #[boxed]
    pub async fn find(
        &self,
        account: AccountId,
        region: &Region,
        name: &str,
    ) -> Result<Option<Arc<Stream>>, RouteError> {
        self.router
            .find_in_catalog(|| self.find_local(account, region, name))
            .await
    }

    /// Finds a stream by name in the local catalog.
    pub fn find_local(
        &self,
        account: AccountId,
        region: &Region,
        name: &str,
    ) -> Option<Arc<Stream>> {
        let key = (account, region.clone(), name.into());
        let read = |catalog: &levada_engine::Catalog| {
            let row = catalog.stream_by_name(&account.to_string(), region.as_str(), name);
            row.cloned().and_then(Stream::from_row)
        };
        let cached = &self.state.streams.by_name;
        cached.get(self.router.catalog(), &key, read)
    }

    /// Finds a stream by ID in the local catalog.
    pub fn get(&self, number: u64) -> Option<Arc<Stream>> {
        let catalog = self.router.catalog();
        let row = catalog.read(|catalog| catalog.stream(number).cloned())?;
        Stream::from_row(row).map(Arc::new)
    }

    /// Lists up to `max` streams of an account and region whose names follow `after`, ordered by name.
    pub fn list(
        &self,
        account: AccountId,
        region: &Region,
        after: Option<&str>,
        max: usize,
    ) -> Vec<Stream> {
        let rows: Vec<StreamRow> = self.router.catalog().read(|catalog| {
            let found = catalog.streams_after(&account.to_string(), region.as_str(), after, max);
            found.into_iter().cloned().collect()
        });
        rows.into_iter().filter_map(Stream::from_row).collect()
    }

    /// Counts an account's open shards and streams in a region.
    pub fn counts(&self, account: AccountId, region: &Region) -> StreamCounts {
        let (account, region) = (account.to_string(), region.as_str());
        self.router.catalog().read(|catalog| {
            let mut counts = StreamCounts::default();
            for row in catalog.streams_after(&account, region, None, usize::MAX) {
                counts.open_shards += row.shards.iter().filter(|s| is_open(s)).count();
                counts.on_demand += usize::from(row.on_demand);
                counts.provisioned += usize::from(!row.on_demand);
            }
            counts
        })
    }

    /// Creates a stream whose shards have equal hash key ranges, [`SHARDS_PER_PARTITION`] per partition. The caller
    /// sets the row's names and settings. The stream is `CREATING` when this returns.
    #[boxed]
    pub async fn create(&self, mut row: StreamRow, shards: u32) -> CatalogResult<Arc<Stream>> {
        let partitions = self
            .router
            .place_shards(shards.div_ceil(SHARDS_PER_PARTITION) as usize);
        row.shards = reshard::evenly_split_shards(shards, &partitions);
        self.set_stream(row, 0).await
    }

    /// Replaces a stream's row if the stored version still equals `row.version`.
    #[boxed]
    pub async fn change(&self, row: StreamRow) -> CatalogResult<Arc<Stream>> {
        let version = row.version;
        self.set_stream(row, version).await
    }

    /// Starts to split or merge shards. The stream is `UPDATING` until the change is finished.
    #[boxed]
    pub async fn reshard(&self, stream: &Stream, step: Resharding) -> CatalogResult<Arc<Stream>> {
        let partitions = self.router.place_shards(1);
        let row = reshard::with_child_shards(&stream.row, &[step], &partitions);
        self.change(row).await
    }

    /// Starts to split and merge shards until there are `desired` open shards with equal hash key ranges.
    #[boxed]
    pub async fn update_shard_count(
        &self,
        stream: &Stream,
        desired: u32,
    ) -> CatalogResult<Arc<Stream>> {
        let mut row = stream.row.clone();
        row.desired_shards = desired;
        row.set_status(StreamStatus::Updating);
        self.change(row).await
    }

    /// Starts to delete a stream. Its status is `DELETING` when this method returns.
    #[boxed]
    pub async fn delete(&self, stream: &Stream) -> CatalogResult<Arc<Stream>> {
        let mut row = stream.row.clone();
        row.set_status(StreamStatus::Deleting);
        self.change(row).await
    }

    pub(super) async fn set_stream(
        &self,
        row: StreamRow,
        if_version: u64,
    ) -> CatalogResult<Arc<Stream>> {
        let set = SetStream {
            row: Some(row),
            if_version,
        };
        match self.change_catalog(catalog::Kind::SetStream(set)).await? {
            Ok(catalog_outcome::Kind::Stream(row)) => match Stream::from_row(row) {
                Some(stream) => Ok(Ok(Arc::new(stream))),
                None => Err(RouteError::Unavailable),
            },
            other => unexpected_outcome(other),
        }
    }

    /// Removes a stream's row. The leaders of its shards drop the records when they see the change in the catalog.
    pub(super) async fn drop_stream(&self, stream: u64) -> CatalogResult<()> {
        self.update_catalog(catalog::Kind::DropStream(DropStream { stream }))
            .await
    }

    /// Configures a shard from its row. Returns the position of its next record.
    pub(super) async fn configure_shard(
        &self,
        stream: &StreamRow,
        shard: &ShardRow,
    ) -> Result<u64, RouteError> {
        let configure = proto::ConfigureShard {
            config: Some(shard_config_of(stream, shard)),
        };
        let kind = command::Kind::ConfigureShard(configure);
        let (outcome, _) = self
            .router
            .write(PartitionId(shard.partition), kind)
            .await?;
        match outcome.kind {
            Some(outcome::Kind::ConfigureShard(shard)) => Ok(shard.next_position),
            Some(outcome::Kind::Misconfigured(_)) => Err(RouteError::NoSuchStream),
            _ => Err(RouteError::Unavailable),
        }
    }
}

/// The number of streams and shards that an account has in a region.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct StreamCounts {
    /// Shards that accept records.
    pub open_shards: usize,
    /// Streams in provisioned mode.
    pub provisioned: usize,
    /// Streams in on-demand mode.
    pub on_demand: usize,
}
