//! Finds, creates, reshards and deletes streams.

use std::sync::Arc;

use levada_engine::proto::{
    DropStream, SetStream, ShardRow, StreamRow, StreamStatus, catalog, catalog_outcome, command,
    outcome,
};
use levada_engine::{proto, shard_config_of};
use levada_router::{Change, RouteError, unexpected};
use levada_types::{AccountId, PartitionId, Region, boxed};

use super::reshard::{self, Resharding};
use crate::broker::Broker;
use crate::model::{Stream, is_open};

/// How many shards of a new stream share a partition. A partition carries a hundred times what AWS lets a shard take,
/// and records for several shards of it are written as one entry, not as one for each shard. A stream that is split
/// spreads out, see ADR 25.
const SHARDS_TOGETHER: u32 = 4;

impl Broker {
    /// The stream of that name; asks the catalog's leader before it says that there is none.
    #[boxed]
    pub async fn find_stream(
        &self,
        account: AccountId,
        region: &Region,
        name: &str,
    ) -> Result<Option<Arc<Stream>>, RouteError> {
        self.router
            .find_in_catalog(|| self.known_stream(account, region, name))
            .await
    }

    /// As [`Self::find_stream`], but only in this node's copy of the catalog.
    pub fn known_stream(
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

    /// The stream of that number in this node's copy of the catalog.
    pub fn numbered_stream(&self, number: u64) -> Option<Arc<Stream>> {
        let catalog = self.router.catalog();
        let row = catalog.read(|catalog| catalog.stream(number).cloned())?;
        Stream::from_row(row).map(Arc::new)
    }

    /// Up to `max` streams of an account in a region behind a name, by name.
    pub fn streams(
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

    /// How many open shards an account has in a region, and how many streams of each mode: provisioned, on demand.
    pub fn stream_counts(&self, account: AccountId, region: &Region) -> StreamCounts {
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

    /// A new stream with so many shards of equal shares, [`SHARDS_TOGETHER`] in a partition. Its row's names and
    /// settings are the caller's; it is being created when this answers.
    #[boxed]
    pub async fn create_stream(&self, mut row: StreamRow, shards: u32) -> Change<Arc<Stream>> {
        let partitions = self
            .router
            .place_shards(shards.div_ceil(SHARDS_TOGETHER) as usize);
        row.shards = reshard::equal_shares(shards, &partitions);
        self.set_stream(row, 0).await
    }

    /// Replaces a stream's row if its version is still the one that was read.
    #[boxed]
    pub async fn change_stream(&self, row: StreamRow) -> Change<Arc<Stream>> {
        let version = row.version;
        self.set_stream(row, version).await
    }

    /// Begins to split or merge shards. The stream is `UPDATING` when this returns, and until the change is finished.
    #[boxed]
    pub async fn reshard(&self, stream: &Stream, step: Resharding) -> Change<Arc<Stream>> {
        let partitions = self.router.place_shards(1);
        let row = reshard::with_children(&stream.row, &[step], &partitions);
        self.change_stream(row).await
    }

    /// Begins to split and merge shards until there are `wanted` open ones with equal shares of the hash keys.
    #[boxed]
    pub async fn update_shard_count(&self, stream: &Stream, wanted: u32) -> Change<Arc<Stream>> {
        let mut row = stream.row.clone();
        row.shards_wanted = wanted;
        row.set_status(StreamStatus::Updating);
        self.change_stream(row).await
    }

    /// Begins to delete the stream. It is `DELETING` when this returns.
    #[boxed]
    pub async fn delete_stream(&self, stream: &Stream) -> Change<Arc<Stream>> {
        let mut row = stream.row.clone();
        row.set_status(StreamStatus::Deleting);
        self.change_stream(row).await
    }

    pub(super) async fn set_stream(&self, row: StreamRow, if_version: u64) -> Change<Arc<Stream>> {
        let set = SetStream {
            row: Some(row),
            if_version,
        };
        match self.change_catalog(catalog::Kind::SetStream(set)).await? {
            Ok(catalog_outcome::Kind::Stream(row)) => match Stream::from_row(row) {
                Some(stream) => Ok(Ok(Arc::new(stream))),
                None => Err(RouteError::Unavailable),
            },
            other => unexpected(other),
        }
    }

    /// Removes a stream's row at once; its shards' leaders see that in the catalog and drop the records.
    pub(super) async fn drop_stream(&self, stream: u64) -> Change<()> {
        self.update_catalog(catalog::Kind::DropStream(DropStream { stream }))
            .await
    }

    /// Configures a shard as its row says. Returns the position that its next record would get.
    pub(super) async fn configure_shard(
        &self,
        stream: &StreamRow,
        shard: &ShardRow,
    ) -> Result<u64, RouteError> {
        let configure = proto::ConfigureShard {
            config: Some(shard_config_of(stream, shard)),
        };
        let kind = command::Kind::ConfigureShard(configure);
        let (answer, _) = self
            .router
            .write(PartitionId(shard.partition), kind)
            .await?;
        match answer.kind {
            Some(outcome::Kind::ConfigureShard(shard)) => Ok(shard.next_position),
            Some(outcome::Kind::Misconfigured(_)) => Err(RouteError::NoSuchStream),
            _ => Err(RouteError::Unavailable),
        }
    }
}

/// What an account has in a region.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct StreamCounts {
    /// Shards that take records.
    pub open_shards: usize,
    /// Streams in provisioned mode.
    pub provisioned: usize,
    /// Streams in on-demand mode.
    pub on_demand: usize,
}
