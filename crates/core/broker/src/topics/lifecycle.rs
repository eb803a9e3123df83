//! Changes topics and subscriptions. A change is applied to the catalog and then to every topic partition before it is
//! acknowledged.

use std::collections::BTreeMap;
use std::sync::Arc;

use futures::future::{join_all, try_join_all};
use levada_engine::proto::{
    self, ConfigureTopic, DeliveryQueue, DropResource, DropSubscription, DropTopic,
    SetSubscription, SetTopic, SubscriptionOutcome, SubscriptionRow, TopicConfig, TopicRow,
    catalog, catalog_outcome, command, outcome,
};
use levada_engine::{Catalog, topic_config_of};
use levada_router::{CatalogResult, RouteError, unexpected_outcome};
use levada_types::{PartitionId, boxed};

use crate::broker::Topics;
use crate::model::Topic;

/// The result of creating or updating a subscription.
#[derive(Clone, Debug, PartialEq)]
pub struct Subscribed {
    /// The subscription.
    pub row: SubscriptionRow,
    /// Whether a subscription with this protocol and endpoint already existed. If so, it is unchanged.
    pub existed: bool,
}

impl Topics {
    /// Creates a topic. The caller sets the row's names, attributes and tags.
    #[boxed]
    pub async fn create(&self, mut row: TopicRow) -> CatalogResult<Arc<Topic>> {
        let fifo = row.name.ends_with(".fifo");
        row.partitions = self.router.place_queue(&row.name, fifo);
        let topic = match self.write_topic(row, 0).await? {
            Ok(topic) => topic,
            Err(error) => return Ok(Err(error)),
        };
        // Failures are ignored, because the topic has no subscriptions yet. A partition whose leader is unreachable is
        // configured when that leader sees the change in the catalog, or by the first publish that finds it out of
        // date.
        let config = topic_config_of(&topic.row);
        let partitions = topic.partitions.iter();
        join_all(partitions.map(|partition| self.configure_topic(*partition, config))).await;
        Ok(Ok(topic))
    }

    /// Replaces a topic's attributes and tags if the stored version still equals `row.version`.
    #[boxed]
    pub async fn set_topic(&self, row: TopicRow) -> CatalogResult<Arc<Topic>> {
        let version = row.version;
        let changed = self.write_topic(row, version).await?;
        if let Ok(topic) = &changed {
            self.configure_topic_partitions(topic.row.topic).await?;
        }
        Ok(changed)
    }

    async fn write_topic(&self, row: TopicRow, if_version: u64) -> CatalogResult<Arc<Topic>> {
        let set = SetTopic {
            row: Some(row),
            if_version,
        };
        match self.change_catalog(catalog::Kind::SetTopic(set)).await? {
            Ok(catalog_outcome::Kind::Topic(row)) => {
                let topic = Topic::from_row(row).ok_or(RouteError::Unavailable)?;
                Ok(Ok(Arc::new(topic)))
            }
            other => unexpected_outcome(other),
        }
    }

    /// Deletes a topic regardless of its version. Up to 1,000 subscriptions are deleted with it, and the reconciler
    /// deletes the rest.
    #[boxed]
    pub async fn delete(&self, topic: &Topic) -> CatalogResult<()> {
        let dropped = self.drop_topic(topic.row.topic).await?;
        if dropped.is_ok() {
            // Drop the topic from its partitions immediately, so that a node with a stale catalog can no longer
            // publish. If this fails, each leader drops it when it sees the change in the catalog.
            let drops = topic.partitions.iter().map(|partition| {
                let queue = topic.row.topic;
                self.router.write(
                    *partition,
                    command::Kind::DropResource(DropResource { resource: queue }),
                )
            });
            join_all(drops).await;
        }
        Ok(dropped)
    }

    pub(super) async fn drop_topic(&self, topic: u64) -> CatalogResult<()> {
        let drop = DropTopic {
            topic,
            if_version: 0,
        };
        self.update_catalog(catalog::Kind::DropTopic(drop)).await
    }

    /// Creates a subscription, or returns the existing one for its protocol and endpoint. If it is confirmed, every
    /// publish that starts after this has returned reaches it. With `delivery`, it gets a delivery queue with these
    /// attributes.
    ///
    /// # Errors
    /// A topic partition could not be updated. The subscription exists nevertheless, and subscribing again updates the
    /// partitions.
    #[boxed]
    pub async fn subscribe(
        &self,
        mut row: SubscriptionRow,
        delivery: Option<BTreeMap<String, String>>,
    ) -> CatalogResult<Subscribed> {
        row.version = 0;
        self.set_subscription(row, delivery).await
    }

    /// Replaces a subscription's attributes, token and confirmation if the stored version still equals `row.version`.
    /// With `delivery`, a subscription that has no delivery queue gets one with these attributes.
    ///
    /// # Errors
    /// See [`Self::subscribe`]. The change is stored in the catalog nevertheless.
    #[boxed]
    pub async fn set_subscription(
        &self,
        row: SubscriptionRow,
        delivery: Option<BTreeMap<String, String>>,
    ) -> CatalogResult<Subscribed> {
        let delivery = delivery.map(|attributes| {
            if attributes == Catalog::implicit_attributes() {
                return DeliveryQueue {
                    is_implicit: true,
                    ..DeliveryQueue::default()
                };
            }
            DeliveryQueue {
                partitions: self.router.place_queue(&row.endpoint, false),
                attributes,
                is_implicit: false,
            }
        });
        let set = SetSubscription {
            if_version: row.version,
            row: Some(row),
            delivery,
        };
        let outcome = match self
            .change_catalog(catalog::Kind::SetSubscription(set))
            .await?
        {
            Ok(catalog_outcome::Kind::Subscription(outcome)) => outcome,
            other => return unexpected_outcome(other),
        };
        let SubscriptionOutcome { row, existed } = outcome;
        let row = row.ok_or(RouteError::Unavailable)?;
        self.configure_topic_partitions(row.topic).await?;
        Ok(Ok(Subscribed { row, existed }))
    }

    /// Deletes a subscription and the messages in its delivery queue. A nonzero `if_version` must match its version.
    ///
    /// # Errors
    /// A topic partition could not be updated, so the subscription may receive messages a little longer.
    #[boxed]
    pub async fn unsubscribe(&self, topic: u64, number: u64, if_version: u64) -> CatalogResult<()> {
        let drop = DropSubscription {
            subscription: number,
            if_version,
        };
        let kind = catalog::Kind::DropSubscription(drop);
        let dropped = self.update_catalog(kind).await?;
        if dropped.is_ok() {
            match self.configure_topic_partitions(topic).await {
                // The topic was deleted, too.
                Ok(()) | Err(RouteError::NoSuchTopic) => {}
                Err(error) => return Err(error),
            }
        }
        Ok(dropped)
    }

    /// Configures every partition of a topic from the local catalog.
    pub(super) async fn configure_topic_partitions(&self, topic: u64) -> Result<(), RouteError> {
        let found = self.router.catalog().read(|catalog| {
            let row = catalog.topic(topic)?;
            Some((topic_config_of(row), row.partitions.clone()))
        });
        let (config, partitions) = found.ok_or(RouteError::NoSuchTopic)?;
        let ids = partitions.into_iter().map(PartitionId);
        try_join_all(ids.map(|partition| self.configure_topic(partition, config))).await?;
        Ok(())
    }

    /// Configures a topic in one partition.
    pub(super) async fn configure_topic(
        &self,
        partition: PartitionId,
        config: TopicConfig,
    ) -> Result<(), RouteError> {
        let configure = ConfigureTopic {
            config: Some(config),
        };
        let kind = command::Kind::ConfigureTopic(configure);
        let (outcome, _) = self.router.write(partition, kind).await?;
        match outcome.kind {
            Some(outcome::Kind::Done(proto::Done {})) => Ok(()),
            Some(outcome::Kind::Misconfigured(_)) => Err(RouteError::NoSuchTopic),
            _ => Err(RouteError::Unavailable),
        }
    }
}
