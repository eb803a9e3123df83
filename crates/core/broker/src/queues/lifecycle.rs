//! Finds, creates, changes and deletes queues, and starts move tasks.

use std::collections::BTreeMap;
use std::sync::Arc;

use levada_engine::EncodedCommand;
use levada_engine::proto::{
    self, CatalogError, CreateQueue, DeleteQueue, MoveTaskRow, QueueRow, RecordPurge,
    SetQueueAttributes, StartMoveTask, TagQueue, UntagQueue, UpdateMoveTask, catalog,
    catalog_outcome, command, outcome,
};
use levada_router::{CatalogResult, RouteError, unexpected_outcome};
use levada_types::{AccountId, PartitionId, QueueName, Region, ResourceId, boxed};

use super::messages::{LatestQueue, Source};
use crate::broker::Queues;
use crate::model::{Queue, QueueCounts};

impl Queues {
    /// Finds a queue by name. On a miss, it catches up with the catalog's leader and tries again.
    #[boxed]
    pub async fn find(
        &self,
        account: AccountId,
        region: &Region,
        name: &QueueName,
    ) -> Result<Option<Arc<Queue>>, RouteError> {
        let key = (account, region.clone(), name.clone());
        self.router.find_in_catalog(|| self.find_local(&key)).await
    }

    /// Finds a queue by name in the local catalog.
    pub fn find_local(&self, key: &(AccountId, Region, QueueName)) -> Option<Arc<Queue>> {
        let (account, region, name) = key;
        let read = |catalog: &levada_engine::Catalog| {
            let row = catalog.queue_by_name(&account.to_string(), region.as_str(), name.as_str());
            row.and_then(Queue::from_row)
        };
        let catalog = self.router.catalog();
        self.state.queues.by_name.get(catalog, key, read)
    }

    /// Finds a queue by ID in the local catalog.
    pub fn get(&self, id: ResourceId) -> Option<Arc<Queue>> {
        self.state.queues.queue_by_id(self.router.catalog(), id)
    }

    /// Whether an account has at least `count` queues in the local catalog.
    pub fn has_at_least(&self, account: AccountId, count: usize) -> bool {
        let (catalog, account) = (self.router.catalog(), account.to_string());
        catalog.read(|catalog| catalog.has_queue_count_at_least(&account, count))
    }

    /// Lists up to `max` queues of an account and region whose names start with `prefix` and follow `after`, ordered by
    /// name.
    pub fn list(
        &self,
        account: AccountId,
        region: &Region,
        prefix: &str,
        after: Option<&str>,
        max: usize,
    ) -> Vec<Arc<Queue>> {
        let rows = self.router.catalog().read(|catalog| -> Vec<QueueRow> {
            let found =
                catalog.queues_by_prefix(&account.to_string(), region.as_str(), prefix, after, max);
            found.into_iter().cloned().collect()
        });
        to_queues(&rows)
    }

    /// Lists up to `max` queues whose redrive policy names `target` and whose names follow `after`, ordered by name.
    pub fn dead_letter_sources(
        &self,
        target: ResourceId,
        after: Option<&str>,
        max: usize,
    ) -> Vec<Arc<Queue>> {
        let mut rows: Vec<QueueRow> = self.router.catalog().read(|catalog| {
            let found = catalog.dead_letter_sources(target);
            found.into_iter().cloned().collect()
        });
        rows.sort_by(|a, b| a.name.cmp(&b.name));
        rows.retain(|row| after.is_none_or(|after| row.name.as_str() > after));
        rows.truncate(max);
        to_queues(&rows)
    }

    /// Creates a queue and configures its partitions. The command's `partitions` field is overwritten.
    #[boxed]
    pub async fn create(&self, mut command: CreateQueue) -> CatalogResult<Arc<Queue>> {
        command.partitions = if command.name.ends_with(".fifo") {
            let limit = command.attributes.get("FifoThroughputLimit");
            let single = limit.is_none_or(|limit| limit != "perMessageGroupId");
            self.router.place_queue(&command.name, single)
        } else {
            self.router.place_standard_queue(&command.name)
        };
        let row = match self
            .change_catalog(catalog::Kind::CreateQueue(command))
            .await?
        {
            Ok(catalog_outcome::Kind::Queue(row)) => row,
            other => return unexpected_outcome(other),
        };
        self.configure_queue(&row).await
    }

    /// Sets attributes and reconfigures the queue's partitions. An empty value removes an attribute.
    #[boxed]
    pub async fn set_attributes(
        &self,
        queue: &Queue,
        attributes: BTreeMap<String, String>,
        if_version: Option<u64>,
    ) -> CatalogResult<Arc<Queue>> {
        let change = SetQueueAttributes {
            queue: queue.id.0,
            attributes,
            if_version: if_version.unwrap_or(0),
        };
        let row = match self
            .change_catalog(catalog::Kind::SetQueueAttributes(change))
            .await?
        {
            Ok(catalog_outcome::Kind::Queue(row)) => row,
            other => return unexpected_outcome(other),
        };
        self.configure_queue(&row).await
    }

    /// Deletes a queue. The leaders of its partitions drop its messages when they see the change in the catalog.
    #[boxed]
    pub async fn delete(&self, queue: &Queue) -> CatalogResult<()> {
        self.update_catalog(catalog::Kind::DeleteQueue(DeleteQueue {
            queue: queue.id.0,
        }))
        .await
    }

    /// Adds tags to a queue, or replaces their values.
    #[boxed]
    pub async fn tag(&self, queue: &Queue, tags: BTreeMap<String, String>) -> CatalogResult<()> {
        self.update_catalog(catalog::Kind::TagQueue(TagQueue {
            queue: queue.id.0,
            tags,
        }))
        .await
    }

    /// Removes tags from a queue.
    #[boxed]
    pub async fn untag(&self, queue: &Queue, keys: Vec<String>) -> CatalogResult<()> {
        self.update_catalog(catalog::Kind::UntagQueue(UntagQueue {
            queue: queue.id.0,
            keys,
        }))
        .await
    }

    /// Deletes all messages of a queue. A purge within 60 seconds of the previous one is rejected.
    #[boxed]
    pub async fn purge(&self, queue: &Arc<Queue>) -> CatalogResult<()> {
        // Purge the partitions in the returned row, because the queue may have gained some since the caller looked it
        // up.
        let row = match self
            .change_catalog(catalog::Kind::RecordPurge(RecordPurge {
                queue: queue.id.0,
            }))
            .await?
        {
            Ok(catalog_outcome::Kind::Queue(row)) => row,
            other => return unexpected_outcome(other),
        };
        let partitions: Vec<_> = row.partitions.into_iter().map(PartitionId).collect();
        self.purge_partitions(queue, &partitions).await.map(Ok)
    }

    /// Deletes all messages in some partitions of a queue, regardless of earlier purges.
    #[boxed]
    pub async fn purge_partitions(
        &self,
        queue: &Arc<Queue>,
        partitions: &[PartitionId],
    ) -> Result<(), RouteError> {
        let purges = partitions.iter().map(|partition| {
            let purge = proto::Purge { queue: queue.id.0 };
            self.propose_to_queue(queue.as_ref(), *partition, command::Kind::Purge(purge))
        });
        futures::future::try_join_all(purges).await.map(drop)
    }

    /// Sums the message counts that the leaders of the queue's partitions report.
    #[boxed]
    pub async fn counts(&self, queue: &Arc<Queue>) -> Result<QueueCounts, RouteError> {
        let current = LatestQueue(self, queue).partition_set();
        let requests = current
            .partitions
            .iter()
            .map(|partition| self.partition_counts(queue.id, *partition));
        let mut sum = QueueCounts::default();
        for counts in futures::future::try_join_all(requests).await? {
            sum.ready += counts.ready;
            sum.in_flight += counts.in_flight;
            sum.delayed += counts.delayed;
        }
        Ok(sum)
    }

    /// Starts a message move task (`StartMessageMoveTask`). The command's `to_move` field is overwritten.
    #[boxed]
    pub async fn start_move_task(&self, mut command: StartMoveTask) -> CatalogResult<MoveTaskRow> {
        if let Some(source) = self.get(ResourceId(command.source)) {
            command.to_move = self.counts(&source).await?.ready;
        }
        self.change_move_task(catalog::Kind::StartMoveTask(command))
            .await
    }

    /// Cancels a move task.
    #[boxed]
    pub async fn cancel_move_task(&self, task: u64) -> CatalogResult<MoveTaskRow> {
        let update = UpdateMoveTask {
            task,
            cancel: true,
            ..UpdateMoveTask::default()
        };
        self.change_move_task(catalog::Kind::UpdateMoveTask(update))
            .await
    }

    /// The newest move tasks of a source queue, newest first.
    pub fn move_tasks(&self, source: ResourceId, max: usize) -> Vec<MoveTaskRow> {
        self.router.catalog().read(|catalog| {
            let found = catalog.move_tasks(source).into_iter().take(max);
            found.cloned().collect()
        })
    }

    /// Finds a move task by ID.
    pub fn move_task(&self, task: u64) -> Option<MoveTaskRow> {
        self.router
            .catalog()
            .read(|catalog| catalog.move_task(task).cloned())
    }

    async fn configure_queue(&self, row: &QueueRow) -> CatalogResult<Arc<Queue>> {
        let Some(queue) = Queue::from_row(row).map(Arc::new) else {
            return Ok(Err(CatalogError::Unspecified));
        };
        // A partition whose leader is unreachable is configured later: when its leader sees the change in the catalog,
        // or by the first request that finds it out of date.
        let requests = queue
            .partitions
            .iter()
            .map(|partition| self.router.configure_resource(queue.id, *partition));
        futures::future::join_all(requests).await;
        Ok(Ok(queue))
    }

    /// Proposes a command for a queue or another message source. If the partition's configuration is outdated, updates
    /// it and retries.
    pub(crate) async fn propose_to_queue(
        &self,
        queue: &dyn Source,
        partition: PartitionId,
        kind: command::Kind,
    ) -> Result<outcome::Kind, RouteError> {
        let command = EncodedCommand::from(kind);
        for _ in 0..3 {
            let (outcome, _) = self.router.write(partition, command.clone()).await?;
            match outcome.kind {
                Some(outcome::Kind::Misconfigured(_)) => queue.reconfigure(self, partition).await?,
                Some(kind) => return Ok(kind),
                None => break,
            }
        }
        Err(RouteError::Unavailable)
    }

    /// Configures a queue in a partition that lacks it or has an older version of it.
    pub(crate) async fn reconfigure_queue(
        &self,
        queue: ResourceId,
        partition: PartitionId,
    ) -> Result<(), RouteError> {
        if self.get(queue).is_none() {
            self.router.catch_up_catalog().await?;
        }
        self.router.configure_resource(queue, partition).await
    }

    async fn change_move_task(&self, kind: catalog::Kind) -> CatalogResult<MoveTaskRow> {
        match self.change_catalog(kind).await? {
            Ok(catalog_outcome::Kind::MoveTask(row)) => Ok(Ok(row)),
            other => unexpected_outcome(other),
        }
    }
}

fn to_queues(rows: &[QueueRow]) -> Vec<Arc<Queue>> {
    rows.iter()
        .filter_map(Queue::from_row)
        .map(Arc::new)
        .collect()
}
