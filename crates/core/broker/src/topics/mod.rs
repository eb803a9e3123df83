//! Topics: their rows in the catalog, their subscriptions, and publishing to a topic's parts.
//!
//! The caller decides who gets a message, from an [`Audience`]: the confirmed subscriptions of one version of the
//! topic. A part refuses a message that was made for an older version than the part has, and every part has the new
//! version before a change is answered: no node's publish misses a subscription that was acknowledged before.

mod archive;
mod audience;
mod change;
mod fan_out;
mod keeper;
mod publish;

use std::sync::Arc;

use levada_engine::proto::TopicRow;
use levada_engine::{Subscription as Row, SubscriptionCounts};
use levada_router::RouteError;
use levada_types::{AccountId, PartitionId, Region, boxed};

use crate::Broker;
use crate::cached::{Cached, OwnedName};

pub use archive::ReplayWatch;
pub use audience::{Audience, Subscription};
pub use change::Subscribed;
pub use fan_out::{FanOutPage, PendingFanOut};
pub use keeper::keep_topics;
pub use publish::{Destination, Outgoing, PublishError};

/// What this node keeps of topics.
#[derive(Default)]
pub(crate) struct State {
    by_name: Cached<OwnedName, Topic>,
    audiences: audience::Audiences,
    pub(crate) fan_out_added: tokio::sync::Notify,
}

/// One version of one topic; replaced as a whole when the catalog changes.
#[derive(Clone, Debug)]
pub struct Topic {
    /// The catalog's row.
    pub row: TopicRow,
    /// The account that owns it.
    pub account: AccountId,
    /// The region it was made in.
    pub region: Region,
    partitions: Vec<PartitionId>,
}

impl Topic {
    /// Its ARN.
    pub fn arn(&self) -> String {
        let (region, account, name) = (&self.region, self.account, &self.row.name);
        let partition = region.partition();
        format!("arn:{partition}:sns:{region}:{account}:{name}")
    }

    /// From the catalog's row; `None` if its names are not valid, which whoever writes rows prevents.
    pub fn from_row(row: TopicRow) -> Option<Self> {
        Some(Self {
            account: row.account.parse().ok()?,
            region: row.region.parse().ok()?,
            partitions: row.partitions.iter().copied().map(PartitionId).collect(),
            row,
        })
    }

    /// First in, first out.
    pub fn is_fifo(&self) -> bool {
        self.row.name.ends_with(".fifo")
    }

    /// The partitions that hold its parts.
    pub fn partitions(&self) -> &[PartitionId] {
        &self.partitions
    }
}

impl Broker {
    /// The topic of that name; asks the catalog's leader before it says that there is none.
    #[boxed]
    pub async fn find_topic(
        &self,
        account: AccountId,
        region: &Region,
        name: &str,
    ) -> Result<Option<Arc<Topic>>, RouteError> {
        self.router
            .find_in_catalog(|| self.known_topic(account, region, name))
            .await
    }

    /// As [`Self::find_topic`], but only in this node's copy of the catalog.
    pub fn known_topic(
        &self,
        account: AccountId,
        region: &Region,
        name: &str,
    ) -> Option<Arc<Topic>> {
        let key = (account, region.clone(), name.into());
        let read = |catalog: &levada_engine::Catalog| {
            let row = catalog.topic_by_name(&account.to_string(), region.as_str(), name);
            row.cloned().and_then(Topic::from_row)
        };
        let cached = &self.state.topics.by_name;
        cached.get(self.router.catalog(), &key, read)
    }

    /// The topic of that number in this node's copy of the catalog.
    pub fn topic(&self, topic: u64) -> Option<Arc<Topic>> {
        let catalog = self.router.catalog();
        let row = catalog.read(|catalog| catalog.topic(topic).cloned())?;
        Topic::from_row(row).map(Arc::new)
    }

    /// Up to `max` topics of an account in a region behind a name, by name.
    pub fn topics(
        &self,
        account: AccountId,
        region: &Region,
        after: Option<&str>,
        max: usize,
    ) -> Vec<Topic> {
        let rows: Vec<TopicRow> = self.router.catalog().read(|catalog| {
            let found = catalog.topics_after(&account.to_string(), region.as_str(), after, max);
            found.into_iter().cloned().collect()
        });
        rows.into_iter().filter_map(Topic::from_row).collect()
    }

    /// How many subscriptions a topic has.
    pub fn subscription_counts(&self, topic: u64) -> SubscriptionCounts {
        self.router
            .catalog()
            .read(|catalog| catalog.subscription_counts(topic))
    }

    /// A subscription in the local catalog.
    pub fn subscription(&self, number: u64) -> Option<Arc<Row>> {
        self.router
            .catalog()
            .read(|catalog| catalog.subscription(number).cloned())
    }

    /// The subscription of that number; asks the catalog's leader before it says that there is none.
    #[boxed]
    pub async fn find_subscription(&self, number: u64) -> Result<Option<Arc<Row>>, RouteError> {
        self.find_row(|catalog| catalog.subscription(number)).await
    }

    /// As [`Self::find_subscription`], for the one that waits to be confirmed with this token.
    #[boxed]
    pub async fn find_subscription_by_token(
        &self,
        token: &[u8; 16],
    ) -> Result<Option<Arc<Row>>, RouteError> {
        self.find_row(|catalog| catalog.subscription_by_token(token))
            .await
    }

    /// As [`Self::find_subscription`], for a topic's subscription of a protocol and an endpoint.
    #[boxed]
    pub async fn find_subscription_of(
        &self,
        topic: u64,
        protocol: &str,
        endpoint: &str,
    ) -> Result<Option<Arc<Row>>, RouteError> {
        self.find_row(|catalog| catalog.subscription_of(topic, protocol, endpoint))
            .await
    }

    async fn find_row(
        &self,
        find: impl for<'a> Fn(&'a levada_engine::Catalog) -> Option<&'a Arc<Row>> + Sync,
    ) -> Result<Option<Arc<Row>>, RouteError> {
        let copy = self.router.catalog();
        self.router
            .find_in_catalog(|| copy.read(|catalog| find(catalog).cloned()))
            .await
    }

    /// Up to `max` subscriptions of a topic behind a number, by number; unconfirmed ones, too.
    pub fn subscriptions_of_topic(&self, topic: u64, after: u64, max: usize) -> Vec<Arc<Row>> {
        self.router.catalog().read(|catalog| {
            let found = catalog.subscriptions_of_topic(topic, after, max);
            found.into_iter().cloned().collect()
        })
    }

    /// Up to `max` subscriptions that an account owns in a region, behind a number, by number; unconfirmed ones, too.
    pub fn subscriptions_of_account(
        &self,
        account: AccountId,
        region: &Region,
        after: u64,
        max: usize,
    ) -> Vec<Arc<Row>> {
        let account = account.to_string();
        self.router.catalog().read(|catalog| {
            let found = catalog.subscriptions_of_account(&account, region.as_str(), after, max);
            found.into_iter().cloned().collect()
        })
    }
}
