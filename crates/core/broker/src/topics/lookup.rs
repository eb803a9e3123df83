//! Finds topics and subscriptions in the catalog.

use std::sync::Arc;

use levada_engine::proto::TopicRow;
use levada_engine::{Subscription as Row, SubscriptionCounts};
use levada_router::RouteError;
use levada_types::{AccountId, Region, boxed};

use crate::broker::Broker;
use crate::model::Topic;
use crate::state::topics::subscribers::Audience;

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

    /// The audience of a topic's latest version in this node's copy of the catalog; `None` if it was deleted.
    pub fn audience(&self, topic: u64) -> Option<Arc<Audience>> {
        self.state
            .topics
            .audiences
            .latest(self.router.catalog(), topic)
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
