//! Writes items. A write is acknowledged when it is on the disks of a majority.

use std::sync::Arc;

use levada_engine::EncodedCommand;
use levada_engine::proto::{WriteItems, WriteItemsOutcome, command, item_write, outcome};
use levada_router::RouteError;
use levada_types::boxed;

use crate::broker::Tables;
use crate::model::Table;

/// Maximum number of attempts at a write. Each may configure one more table that the partition lacks.
const WRITE_ATTEMPTS_MAX: usize = 8;

impl Tables {
    /// Applies all writes or none. `tables` must contain every table that they name, all in one partition.
    #[boxed]
    pub async fn write_items(
        &self,
        tables: &[Arc<Table>],
        writes: WriteItems,
    ) -> Result<WriteItemsOutcome, RouteError> {
        let partition = tables.first().ok_or(RouteError::NoSuchTable)?.partition();
        let puts = |action: &Option<item_write::Action>| {
            matches!(action, Some(item_write::Action::Put(_)))
        };
        // On a nearly full disk, puts are rejected but updates are not, because clients renew leases with updates. If a
        // table has a change feed, every write stores a stream record, so every write needs free space.
        let has_feeds = tables.iter().any(|table| !table.row.feeds.is_empty());
        if has_feeds || writes.writes.iter().any(|write| puts(&write.action)) {
            self.router.check_capacity(partition)?;
        }
        self.write_items_unchecked(tables, writes).await
    }

    /// Like [`Self::write_items`], without checking free space.
    pub(crate) async fn write_items_unchecked(
        &self,
        tables: &[Arc<Table>],
        writes: WriteItems,
    ) -> Result<WriteItemsOutcome, RouteError> {
        let partition = tables.first().ok_or(RouteError::NoSuchTable)?.partition();
        let command = EncodedCommand::from(command::Kind::WriteItems(writes));
        for _ in 0..WRITE_ATTEMPTS_MAX {
            let (outcome, _) = self.router.write(partition, command.clone()).await?;
            match outcome.kind {
                Some(outcome::Kind::WriteItems(done)) => return Ok(done),
                Some(outcome::Kind::Misconfigured(m)) => {
                    self.reconfigure_table(tables, m.queue, m.dropped).await?;
                }
                _ => break,
            }
        }
        Err(RouteError::Unavailable)
    }

    /// Configures a table in a partition that lacks it or has an older version of it.
    pub(super) async fn reconfigure_table(
        &self,
        tables: &[Arc<Table>],
        table: u64,
        is_dropped: bool,
    ) -> Result<(), RouteError> {
        let table = tables.iter().find(|one| one.row.table == table);
        match table {
            Some(table) if !is_dropped => self.configure_table(table).await,
            _ => Err(RouteError::NoSuchTable),
        }
    }
}
