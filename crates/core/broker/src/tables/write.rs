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
/// The largest write that is treated as a consumer's checkpoint, and the memory of the largest table that can hold one.
const CHECKPOINT_BYTES_MAX: usize = 4 << 10;
const LEASE_TABLE_MEMORY_MAX: u64 = 8 << 20;

impl Tables {
    /// Applies all writes or none. `tables` must contain every table that they name, all in one partition.
    #[boxed]
    pub async fn write_items(
        &self,
        tables: &[Arc<Table>],
        writes: WriteItems,
    ) -> Result<WriteItemsOutcome, RouteError> {
        let changes_in_place = writes.writes.iter().all(|write| {
            !write.condition.is_empty() || !matches!(write.action, Some(item_write::Action::Put(_)))
        });
        let copies = tables
            .iter()
            .map(|table| 1 + table.row.indexes.len() + table.row.feeds.len());
        let command = EncodedCommand::from(command::Kind::WriteItems(writes))
            .expanded(copies.max().unwrap_or(1));
        // Consumers renew leases and store checkpoints with such writes, so a nearly full node rejects them last.
        let is_checkpoint = changes_in_place
            && command.size() <= CHECKPOINT_BYTES_MAX
            && tables.iter().all(|table| self.may_hold_leases(table));
        self.commit_items(
            tables,
            if is_checkpoint {
                command.essential()
            } else {
                command
            },
        )
        .await
    }

    fn may_hold_leases(&self, table: &Table) -> bool {
        let replica = self.router.replicas().group(table.partition());
        let memory = replica.map_or(0, |group| {
            group
                .read(|partition| partition.table_memory(levada_types::ResourceId(table.row.table)))
        });
        table.row.feeds.is_empty() && memory <= LEASE_TABLE_MEMORY_MAX
    }

    pub(crate) async fn commit_items(
        &self,
        tables: &[Arc<Table>],
        command: EncodedCommand,
    ) -> Result<WriteItemsOutcome, RouteError> {
        let partition = tables.first().ok_or(RouteError::NoSuchTable)?.partition();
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
