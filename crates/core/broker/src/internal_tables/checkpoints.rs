//! How far readers of shards are, by reader and shard: a table of the broker's own, so that what is noted with each batch holds up
//! nothing else.

use bytes::Bytes;
use levada_router::RouteError;
use levada_types::boxed;

use super::table::{Before, InternalTable, InternalWrite, PutResult};
use crate::broker::Broker;

const TABLE_NAME: &str = "checkpoints";
/// Checkpoints that are removed at once.
const PAGE: usize = 100;

impl Broker {
    /// How far a reader is in a shard, as it has noted it.
    #[boxed]
    pub async fn checkpoint(&self, reader: &str, shard: &str) -> Result<Option<Bytes>, RouteError> {
        match InternalTable::open(self, TABLE_NAME).await? {
            Some(table) => table.get(reader, shard).await,
            None => Ok(None),
        }
    }

    /// Notes how far a reader is in a shard, in the place of what it has known. False, if somebody else has noted something.
    #[boxed]
    pub async fn set_checkpoint(
        &self,
        reader: &str,
        shard: &str,
        value: Bytes,
        known: Option<Bytes>,
    ) -> Result<bool, RouteError> {
        let table = InternalTable::open_or_create(self, TABLE_NAME).await?;
        let change = InternalWrite {
            kind: reader,
            name: shard,
            value: Some(value),
            before: known.map_or(Before::Nothing, Before::Value),
        };
        match table.write(vec![change]).await? {
            PutResult::Done => Ok(true),
            PutResult::Changed => Ok(false),
            PutResult::Full => Err(RouteError::DiskFull),
        }
    }

    /// What was noted under names that follow `after`, by name.
    #[boxed]
    pub async fn checkpoints(
        &self,
        reader: &str,
        after: Option<&str>,
        max: usize,
    ) -> Result<Vec<(String, Bytes)>, RouteError> {
        match InternalTable::open(self, TABLE_NAME).await? {
            Some(table) => table.page(reader, after, max).await,
            None => Ok(Vec::new()),
        }
    }

    /// Removes what a reader has noted under some names.
    #[boxed]
    pub async fn forget_checkpoints(
        &self,
        reader: &str,
        names: &[String],
    ) -> Result<(), RouteError> {
        let table = InternalTable::open(self, TABLE_NAME).await?;
        let Some(table) = table.filter(|_| !names.is_empty()) else {
            return Ok(());
        };
        let changes = names.iter().map(|name| InternalWrite {
            kind: reader,
            name,
            value: None,
            before: Before::Anything,
        });
        table.write(changes.collect()).await.map(drop)
    }

    /// Removes everything that a reader has noted.
    #[boxed]
    pub async fn remove_checkpoints(&self, reader: &str) -> Result<(), RouteError> {
        let Some(table) = InternalTable::open(self, TABLE_NAME).await? else {
            return Ok(());
        };
        loop {
            let page = table.page(reader, None, PAGE).await?;
            if page.is_empty() {
                return Ok(());
            }
            let changes = page.iter().map(|(name, _)| InternalWrite {
                kind: reader,
                name,
                value: None,
                before: Before::Anything,
            });
            table.write(changes.collect()).await?;
        }
    }
}
