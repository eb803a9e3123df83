//! Checkpoints: the progress of shard readers, by reader and shard. They have their own internal table, so that the
//! write after each batch does not delay other writes.

use std::collections::BTreeSet;

use bytes::Bytes;
use levada_router::RouteError;
use levada_types::boxed;

use super::table::{InternalTable, InternalWrite, Precondition, PutResult};
use crate::broker::Checkpoints;

const TABLE_NAME: &str = "checkpoints";
/// Number of checkpoints that one command deletes.
const DELETES_PER_COMMAND: usize = 100;

impl Checkpoints {
    /// Returns the checkpoint that a reader has stored for a shard.
    #[boxed]
    pub async fn get(&self, reader: &str, shard: &str) -> Result<Option<Bytes>, RouteError> {
        match InternalTable::open(self, TABLE_NAME).await? {
            Some(table) => table.get(reader, shard).await,
            None => Ok(None),
        }
    }

    /// Stores a reader's checkpoint for a shard if the stored checkpoint still equals `known`. Returns false otherwise.
    #[boxed]
    pub async fn set(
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
            precondition: known.map_or(Precondition::Absent, Precondition::Value),
        };
        match table.write(vec![change]).await? {
            PutResult::Done => Ok(true),
            PutResult::Changed => Ok(false),
            PutResult::Full => Err(RouteError::DiskFull),
        }
    }

    /// Lists up to `max` checkpoints of a reader whose names follow `after`, ordered by name.
    #[boxed]
    pub async fn list(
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

    /// Lists the readers that have checkpoints.
    #[boxed]
    pub async fn readers(&self) -> Result<BTreeSet<String>, RouteError> {
        match InternalTable::open(self, TABLE_NAME).await? {
            Some(table) => table.kinds().await,
            None => Ok(BTreeSet::new()),
        }
    }

    /// Deletes the checkpoints of a reader that have these names.
    #[boxed]
    pub async fn remove_named(&self, reader: &str, names: &[String]) -> Result<(), RouteError> {
        let table = InternalTable::open(self, TABLE_NAME).await?;
        let Some(table) = table.filter(|_| !names.is_empty()) else {
            return Ok(());
        };
        let changes = names.iter().map(|name| InternalWrite {
            kind: reader,
            name,
            value: None,
            precondition: Precondition::Any,
        });
        table.write(changes.collect()).await.map(drop)
    }

    /// Deletes all checkpoints of a reader.
    #[boxed]
    pub async fn remove(&self, reader: &str) -> Result<(), RouteError> {
        let Some(table) = InternalTable::open(self, TABLE_NAME).await? else {
            return Ok(());
        };
        loop {
            let page = table.page(reader, None, DELETES_PER_COMMAND).await?;
            if page.is_empty() {
                return Ok(());
            }
            let changes = page.iter().map(|(name, _)| InternalWrite {
                kind: reader,
                name,
                value: None,
                precondition: Precondition::Any,
            });
            table.write(changes.collect()).await?;
        }
    }
}
