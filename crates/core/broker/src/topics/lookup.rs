//! Finds topics and subscriptions in the catalog.

use std::sync::Arc;

use levada_engine::proto::TopicRow;
use levada_engine::{Subscription as Row, SubscriptionCounts};
use levada_router::RouteError;
use levada_types::{AccountId, Region, boxed};

use crate::broker::Topics;
use crate::model::Topic;
use crate::state::topics::subscribers::Subscribers;

impl Topics {
    /// Finds a topic by name. On a miss, it catches up with the catalog's leader and tries again.
    #[boxed]
    pub async fn find(
        &self,
        account: AccountId,
        region: &Region,
        name: &str,
    ) -> Result<Option<Arc<Topic>>, RouteError> {
        self.router
            .find_in_catalog(|| self.find_local(account, region, name))
            .await
    }

    /// Finds a topic by name in the local catalog.
    pub fn find_local(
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

    /// Finds a topic by ID in the local catalog.
    pub fn get(&self, topic: u64) -> Option<Arc<Topic>> {
        let catalog = self.router.catalog();
        let row = catalog.read(|catalog| catalog.topic(topic).cloned())?;
        Topic::from_row(row).map(Arc::new)
    }

    /// Lists up to `max` topics of an account and region whose names follow `after`, ordered by name.
    pub fn list(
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

    /// The subscribers of a topic's latest version in the local catalog, or `None` if the topic was deleted.
    pub fn subscribers(&self, topic: u64) -> Option<Arc<Subscribers>> {
        self.state
            .topics
            .subscribers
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

    /// Finds a subscription by ID. On a miss, it catches up with the catalog's leader and tries again.
    #[boxed]
    pub async fn find_subscription(&self, number: u64) -> Result<Option<Arc<Row>>, RouteError> {
        self.find_subscription_row(|catalog| catalog.subscription(number))
            .await
    }

    /// Like [`Self::find_subscription`], by the token of a pending confirmation.
    #[boxed]
    pub async fn find_subscription_by_token(
        &self,
        token: &[u8; 16],
    ) -> Result<Option<Arc<Row>>, RouteError> {
        self.find_subscription_row(|catalog| catalog.subscription_by_token(token))
            .await
    }

    /// Like [`Self::find_subscription`], by topic, protocol and endpoint.
    #[boxed]
    pub async fn find_subscription_by_endpoint(
        &self,
        topic: u64,
        protocol: &str,
        endpoint: &str,
    ) -> Result<Option<Arc<Row>>, RouteError> {
        self.find_subscription_row(|catalog| catalog.subscription_of(topic, protocol, endpoint))
            .await
    }

    async fn find_subscription_row(
        &self,
        find: impl for<'a> Fn(&'a levada_engine::Catalog) -> Option<&'a Arc<Row>> + Sync,
    ) -> Result<Option<Arc<Row>>, RouteError> {
        let local_catalog = self.router.catalog();
        self.router
            .find_in_catalog(|| local_catalog.read(|catalog| find(catalog).cloned()))
            .await
    }

    /// Whether any subscription of any account matches, according to the local catalog.
    pub fn any_subscription(&self, matches: &dyn Fn(&Row) -> bool) -> bool {
        let topics: Vec<_> =
            (self.router.catalog()).read(|catalog| catalog.topics().map(|row| row.topic).collect());
        let subscriptions = |topic| self.subscriptions_of_topic(topic, 0, usize::MAX);
        topics
            .into_iter()
            .flat_map(subscriptions)
            .any(|row| matches(&row))
    }

    /// Lists up to `max` subscriptions of a topic whose IDs follow `after`, including unconfirmed ones, ordered by ID.
    pub fn subscriptions_of_topic(&self, topic: u64, after: u64, max: usize) -> Vec<Arc<Row>> {
        self.router.catalog().read(|catalog| {
            let found = catalog.subscriptions_of_topic(topic, after, max);
            found.into_iter().cloned().collect()
        })
    }

    /// Lists up to `max` subscriptions of an account and region whose IDs follow `after`, including unconfirmed ones,
    /// ordered by ID.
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
