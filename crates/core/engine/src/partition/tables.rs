//! A partition's tables: commands that change them, and reads on its leader.

use std::collections::BTreeSet;

use levada_types::ResourceId;
use levada_types::limits::PARTITION_TABLES_BYTES_MAX;

use super::Partition;
use super::topics::Kind;
use crate::effects::Effects;
use crate::proto::{
    Done, Misconfigured, QueryTable, ReadItems, ReadItemsReply, TableConfig, TablePage,
    TableSizeReply, TableUnavailable, TokenResult, WriteItems, WriteItemsOutcome, WriteResult,
    WriteStatus, outcome,
};
use crate::shard::Shard;
use crate::table::{Change, Table, TokenStatus};

impl Partition {
    pub(super) fn configure_table(
        &mut self,
        config: Option<TableConfig>,
    ) -> Result<outcome::Kind, Misconfigured> {
        let Some(config) = config else {
            return Ok(outcome::Kind::Done(Done {}));
        };
        let id = ResourceId(config.table);
        if self.is_other_resource_kind(id, Kind::Table) || self.dropped.contains_key(&id) {
            return Err(self.misconfigured(id.0));
        }
        // Create each change feed's shard now, because the table's first write can arrive before the catalog configures
        // that shard.
        for feed in &config.feeds {
            let log = ResourceId(feed.log);
            if log != id
                && !self.is_other_resource_kind(log, Kind::Shard)
                && !self.dropped.contains_key(&log)
            {
                self.shards
                    .entry(log)
                    .or_insert_with(|| Shard::new(feed.initial_shard_config()));
            }
        }
        match self.tables.get_mut(&id) {
            Some(table) => table.configure(config),
            None => {
                self.tables.insert(id, Table::new(config));
            }
        }
        Ok(outcome::Kind::Done(Done {}))
    }

    /// Applies all writes or none.
    pub(super) fn write_items(
        &mut self,
        c: WriteItems,
        effects: &mut Effects,
    ) -> Result<outcome::Kind, Misconfigured> {
        let respond = |results: Vec<WriteResult>, token: TokenResult| {
            outcome::Kind::WriteItems(WriteItemsOutcome {
                results,
                token: token as i32,
            })
        };
        if !c.token.is_empty() {
            match self.transactions.lookup(&c.token, &c.fingerprint) {
                TokenStatus::SameRequest => {
                    return Ok(respond(Vec::new(), TokenResult::DoneBefore));
                }
                TokenStatus::OtherRequest => {
                    return Ok(respond(Vec::new(), TokenResult::OtherRequest));
                }
                TokenStatus::Unknown => {}
            }
        }
        let mut results = Vec::with_capacity(c.writes.len());
        let mut changes: Vec<(ResourceId, Change)> = Vec::with_capacity(c.writes.len());
        let mut growth = 0_i64;
        for write in &c.writes {
            let table = self.table_at_version(write.table, write.version)?;
            match table.evaluate(write) {
                Ok(change) => {
                    growth = growth.saturating_add(change.growth());
                    results.push(change.result());
                    changes.push((ResourceId(write.table), change));
                }
                Err(error) => results.push(error),
            }
        }
        if changes.len() < c.writes.len() {
            return Ok(respond(results, TokenResult::New));
        }
        let row_keys: BTreeSet<_> = changes
            .iter()
            .map(|(id, change)| (id, change.row_key()))
            .collect();
        if row_keys.len() < changes.len() {
            let malformed = WriteResult {
                status: WriteStatus::Malformed as i32,
                ..WriteResult::default()
            };
            return Ok(respond(vec![malformed; c.writes.len()], TokenResult::New));
        }
        let bytes: u64 = self.tables.values().map(Table::bytes).sum();
        if growth > 0 && bytes.saturating_add_signed(growth) > PARTITION_TABLES_BYTES_MAX {
            let full = WriteResult {
                status: WriteStatus::TablesFull as i32,
                ..WriteResult::default()
            };
            return Ok(respond(vec![full; c.writes.len()], TokenResult::New));
        }
        for (id, change) in changes {
            let Some(table) = self.tables.get_mut(&id) else {
                continue;
            };
            let records = table.feed_records(&change, &c.trace);
            table.apply(change);
            for (log, record) in records {
                if let Some(shard) = self.shards.get_mut(&ResourceId(log)) {
                    shard.put(self.at, vec![record], Vec::new(), effects);
                    self.reschedule(ResourceId(log));
                }
            }
        }
        if !c.token.is_empty() {
            self.transactions
                .record_token(self.at, &c.token, &c.fingerprint);
        }
        Ok(respond(results, TokenResult::New))
    }

    /// The table, if its configuration has at least this version.
    fn table_at_version(&self, table: u64, version: u64) -> Result<&Table, Misconfigured> {
        match self.tables.get(&ResourceId(table)) {
            Some(found) if found.config.version >= version => Ok(found),
            Some(found) => Err(Misconfigured {
                queue: table,
                have_version: found.config.version,
                dropped: false,
            }),
            None => Err(self.misconfigured(table)),
        }
    }

    /// The version of a table's configuration; `None` if the table is not in this partition.
    pub fn table_version(&self, table: ResourceId) -> Option<u64> {
        Some(self.tables.get(&table)?.config.version)
    }

    /// A counter that increases with each write to a table. It is not stored, and differs between replicas.
    pub fn table_writes(&self, table: ResourceId) -> Option<u64> {
        Some(self.tables.get(&table)?.local_writes)
    }

    /// The IDs of all tables in this partition, in order.
    pub fn tables(&self) -> impl Iterator<Item = ResourceId> + '_ {
        self.tables.keys().copied()
    }

    /// The item count and size of a table.
    pub fn table_size(&self, table: ResourceId) -> TableSizeReply {
        let table = self.tables.get(&table);
        TableSizeReply {
            items: table.map_or(0, |table| table.len() as u64),
            bytes: table.map_or(0, |table| table.bytes() + table.blobs.metadata_bytes),
            new_index_memory: 0,
        }
    }

    /// Reads items by their keys, as one consistent snapshot.
    pub fn read_items(&self, read: &ReadItems) -> ReadItemsReply {
        let mut reply = ReadItemsReply::default();
        let mut bytes = 0;
        for one in &read.reads {
            match self.table_at_version(one.table, one.version) {
                Ok(table) => reply.items.push(table.get(one)),
                Err(error) => {
                    return ReadItemsReply {
                        unavailable: Some(unavailable(&error)),
                        ..ReadItemsReply::default()
                    };
                }
            }
            bytes += reply.items.last().map_or(0, |item| item.item_bytes);
            if bytes > read.bytes_max {
                return ReadItemsReply {
                    too_large: true,
                    ..ReadItemsReply::default()
                };
            }
        }
        reply
    }

    /// A page of a query or a scan.
    pub fn query_table(&self, query: &QueryTable) -> TablePage {
        match self.table_at_version(query.table, query.version) {
            Ok(table) => table.query(query),
            Err(error) => TablePage {
                unavailable: Some(unavailable(&error)),
                ..TablePage::default()
            },
        }
    }
}

fn unavailable(error: &Misconfigured) -> TableUnavailable {
    TableUnavailable {
        table: error.queue,
        dropped: error.dropped,
    }
}
