//! All queues and all streams of the cluster, whoever they belong to: for what counts them.

use std::sync::Arc;

use levada_engine::proto::StreamRow;
use levada_types::{AccountId, QueueId};

use crate::{Broker, Queue, Stream, Topic};

impl Broker {
    /// Every queue that users see or that the broker has for itself, but for those of subscriptions.
    pub fn every_queue(&self) -> Vec<Arc<Queue>> {
        let catalog = self.router.catalog();
        let numbers: Vec<QueueId> = catalog.read(|catalog| {
            let queues = catalog.queues().filter(|row| row.subscription == 0);
            queues.map(|row| QueueId(row.queue)).collect()
        });
        numbers
            .into_iter()
            .filter_map(|number| self.queue(number))
            .collect()
    }

    /// An account's topics in all regions.
    pub fn topics_of_account(&self, account: AccountId) -> Vec<Arc<Topic>> {
        let account = account.to_string();
        let ids: Vec<u64> = self.router.catalog().read(|catalog| {
            let rows = catalog.topics().filter(|row| row.account == account);
            rows.map(|row| row.topic).collect()
        });
        ids.into_iter().filter_map(|id| self.topic(id)).collect()
    }

    /// Every stream.
    pub fn every_stream(&self) -> Vec<Stream> {
        let rows: Vec<StreamRow> = self
            .router
            .catalog()
            .read(|catalog| catalog.streams().cloned().collect());
        rows.into_iter().filter_map(Stream::from_row).collect()
    }
}
