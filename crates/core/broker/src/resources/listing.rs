//! Lists resources across accounts and regions, for metrics and background workers.

use std::sync::Arc;

use levada_engine::proto::{StreamRow, TableRow};
use levada_types::{AccountId, ResourceId};

use crate::broker::Broker;
use crate::model::{Queue, Stream, Table, Topic, is_internal};

impl Broker {
    /// All queues, including internal ones, except the delivery queues of subscriptions.
    pub fn all_queues(&self) -> Vec<Arc<Queue>> {
        let catalog = self.router.catalog();
        let numbers: Vec<ResourceId> = catalog.read(|catalog| {
            let queues = catalog.queues().filter(|row| row.subscription == 0);
            queues.map(|row| ResourceId(row.queue)).collect()
        });
        numbers
            .into_iter()
            .filter_map(|number| self.queues().get(number))
            .collect()
    }

    /// An account's topics in all regions.
    pub fn topics_of_account(&self, account: AccountId) -> Vec<Arc<Topic>> {
        let account = account.to_string();
        let ids: Vec<u64> = self.router.catalog().read(|catalog| {
            let rows = catalog.topics().filter(|row| row.account == account);
            rows.map(|row| row.topic).collect()
        });
        ids.into_iter()
            .filter_map(|id| self.topics().get(id))
            .collect()
    }

    /// The user tables that match `is_selected`, which runs while the catalog is locked and must be quick.
    pub fn tables_where(&self, is_selected: &dyn Fn(&TableRow) -> bool) -> Vec<Table> {
        let rows: Vec<TableRow> = self.router.catalog().read(|catalog| {
            let rows = catalog.tables().filter(|row| !is_internal(&row.name));
            rows.filter(|row| is_selected(row)).cloned().collect()
        });
        rows.into_iter().filter_map(Table::from_row).collect()
    }

    /// The streams that match `is_selected`, which runs while the catalog is locked and must be quick. The rows are
    /// cloned one at a time.
    pub fn streams_where(
        &self,
        is_selected: &dyn Fn(&StreamRow) -> bool,
    ) -> impl Iterator<Item = Stream> + use<> {
        let router = self.router.clone();
        let ids: Vec<u64> = router.catalog().read(|catalog| {
            let rows = catalog.streams().filter(|row| is_selected(row));
            rows.map(|row| row.stream).collect()
        });
        ids.into_iter().filter_map(move |id| {
            Stream::from_row(
                router
                    .catalog()
                    .read(|catalog| catalog.stream(id).cloned())?,
            )
        })
    }
}
