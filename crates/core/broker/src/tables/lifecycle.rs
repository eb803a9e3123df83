//! Finds, creates, changes and deletes tables.

use std::collections::BTreeSet;
use std::sync::Arc;

use levada_engine::proto::{
    self, DropTable, SetTable, TableRow, TableSizeReply, catalog, catalog_outcome, command,
};
use levada_engine::table_config_of;
use levada_router::{CatalogResult, RouteError, unexpected_outcome};
use levada_types::{AccountId, Region, boxed};

use super::read;
use crate::broker::Tables;
use crate::model::{Table, is_internal};

impl Tables {
    /// Finds a user table by name. On a miss, it catches up with the catalog's leader and tries again.
    #[boxed]
    pub async fn find(
        &self,
        account: AccountId,
        region: &Region,
        name: &str,
    ) -> Result<Option<Arc<Table>>, RouteError> {
        if is_internal(name) {
            return Ok(None);
        }
        self.find_any_table(account, region, name).await
    }

    /// Like [`Self::find`], including internal tables.
    pub(crate) async fn find_any_table(
        &self,
        account: AccountId,
        region: &Region,
        name: &str,
    ) -> Result<Option<Arc<Table>>, RouteError> {
        self.router
            .find_in_catalog(|| self.find_local(account, region, name))
            .await
    }

    /// Looks a table up in the local catalog, which may lag.
    pub fn find_local(
        &self,
        account: AccountId,
        region: &Region,
        name: &str,
    ) -> Option<Arc<Table>> {
        let key = (account, region.clone(), name.into());
        let read = |catalog: &levada_engine::Catalog| {
            let row = catalog.table_by_name(&account.to_string(), region.as_str(), name);
            row.cloned().and_then(Table::from_row)
        };
        self.state.tables.get(self.router.catalog(), &key, read)
    }

    /// The user table with this ID, according to the local catalog.
    pub fn get(&self, id: u64) -> Option<Table> {
        let row = self.router.catalog().read(|c| c.table(id).cloned())?;
        Table::from_row(row).filter(|table| !is_internal(&table.row.name))
    }

    /// Lists up to `max` tables of an account and region whose names follow `after`, ordered by name. Internal tables
    /// are omitted.
    pub fn list(
        &self,
        account: AccountId,
        region: &Region,
        after: Option<&str>,
        max: usize,
    ) -> Vec<Table> {
        let rows: Vec<TableRow> = self.router.catalog().read(|catalog| {
            let found = catalog.tables_after(&account.to_string(), region.as_str(), after, max);
            found.into_iter().cloned().collect()
        });
        let seen = rows.into_iter().filter(|row| !is_internal(&row.name));
        seen.filter_map(Table::from_row).collect()
    }

    /// The regions in which an account has tables.
    pub fn regions(&self, account: AccountId) -> Vec<Region> {
        let account = account.to_string();
        self.router.catalog().read(|catalog| {
            let rows = catalog
                .tables()
                .filter(|row| row.account == account && !is_internal(&row.name));
            let regions: BTreeSet<&str> = rows.map(|row| row.region.as_str()).collect();
            regions.into_iter().flat_map(str::parse).collect()
        })
    }

    /// Whether an account has at least `count` user tables in a region.
    pub fn has_at_least(&self, account: AccountId, region: &Region, count: usize) -> bool {
        self.router.catalog().read(|catalog| {
            let rows =
                catalog.tables_after(&account.to_string(), region.as_str(), None, usize::MAX);
            rows.len() >= count
                && rows.iter().filter(|row| !is_internal(&row.name)).count() >= count
        })
    }

    /// Creates a table, which can be used as soon as this method returns.
    #[boxed]
    pub async fn create(&self, mut row: TableRow) -> CatalogResult<Arc<Table>> {
        row.partition = self
            .router
            .place_shards(1)
            .first()
            .copied()
            .unwrap_or_default();
        self.set_table(row, 0).await
    }

    /// Replaces a table's row if the stored version still equals `row.version`.
    #[boxed]
    pub async fn change(&self, row: TableRow) -> CatalogResult<Arc<Table>> {
        self.check_new_indexes_fit(&row).await?;
        let version = row.version;
        self.set_table(row, version).await
    }

    /// A partition builds a new index in one step, which cannot be rejected once the catalog has the index.
    async fn check_new_indexes_fit(&self, row: &TableRow) -> Result<(), RouteError> {
        let Some(stored) = self.get(row.table) else {
            return Ok(());
        };
        let mut added = levada_engine::table_config_of(row).indexes;
        added.retain(|index| {
            !stored
                .row
                .indexes
                .iter()
                .any(|old| old.config.as_ref() == Some(index))
        });
        if added.is_empty() {
            return Ok(());
        }
        let bytes = super::read::size(self, &stored, added)
            .await?
            .new_index_memory;
        self.router.check_memory_for(stored.partition(), bytes)
    }

    async fn set_table(&self, row: TableRow, if_version: u64) -> CatalogResult<Arc<Table>> {
        let adds_feed = row.feeds.iter().any(|feed| feed.stream == 0);
        let set = SetTable {
            row: Some(row),
            if_version,
        };
        let table = match self.change_catalog(catalog::Kind::SetTable(set)).await? {
            Ok(catalog_outcome::Kind::Table(row)) => {
                Arc::new(Table::from_row(row).ok_or(RouteError::Unavailable)?)
            }
            other => return unexpected_outcome(other),
        };
        // A partition whose leader is unreachable is configured later: when its leader sees the change in the catalog,
        // or by the first request that finds it out of date.
        let configured = self.configure_table(&table).await;
        // The failure is returned if a change feed was added: until the partition is configured, writes through a node
        // with a stale catalog would bypass the feed.
        if adds_feed && if_version != 0 {
            configured?;
        }
        Ok(Ok(table))
    }

    /// Removes a table with its items, if the stored version still equals `table.row.version`.
    #[boxed]
    pub async fn drop_table(&self, table: &Table) -> CatalogResult<()> {
        let drop = DropTable {
            table: table.row.table,
            if_version: table.row.version,
        };
        let dropped = self.update_catalog(catalog::Kind::DropTable(drop)).await?;
        if dropped.is_ok() {
            // Drop the items immediately, so that a node with a stale catalog can no longer read or write them. If this
            // fails, the partition's leader drops them when it sees the change in the catalog.
            let kind = command::Kind::DropResource(proto::DropResource {
                resource: table.row.table,
            });
            let _ = self.router.write(table.partition(), kind).await;
        }
        Ok(dropped)
    }

    /// Configures a table's partition from its row.
    pub(super) async fn configure_table(&self, table: &Table) -> Result<(), RouteError> {
        let configure = proto::ConfigureTable {
            config: Some(table_config_of(&table.row)),
        };
        let kind = command::Kind::ConfigureTable(configure);
        let (outcome, _) = self.router.write(table.partition(), kind).await?;
        match outcome.kind {
            Some(proto::outcome::Kind::Done(_)) => Ok(()),
            Some(proto::outcome::Kind::Misconfigured(_)) => Err(RouteError::NoSuchTable),
            _ => Err(RouteError::Unavailable),
        }
    }

    /// The number of items in a table and their total size.
    #[boxed]
    pub async fn size(&self, table: &Table) -> Result<TableSizeReply, RouteError> {
        read::size(self, table, Vec::new()).await
    }
}
