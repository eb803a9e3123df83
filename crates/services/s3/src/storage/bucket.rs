//! A bucket: a blob store whose attributes hold the bucket's configuration.

use std::collections::{BTreeMap, BTreeSet};

use levada_broker::{BlobStore, Broker, DropReason, RouteError};
use levada_engine::proto::{Blob, BlobCondition, BlobPage, BlobWrite, ListBlobs};
use levada_host::limits::CHANGE_ATTEMPTS_MAX;
use levada_host::tags::Tags;
use levada_types::{AccountId, Region};

use crate::error::{Error, Result, no_such_bucket};
use crate::limits::PAGE_ITEMS_MAX;
use crate::model::notification::Notifications;
use crate::model::object::Object;
use crate::model::public_access::PublicAccessBlock;
use crate::model::{from_json, keys};

/// Precedes a bucket's name in the name of its store.
pub(crate) const STORE_PREFIX: &str = "s3:";

pub(crate) type Attributes = BTreeMap<String, String>;

/// The names of attributes. Other documents are stored under the name of their subresource.
pub(crate) mod attribute {
    pub(crate) const REGION: &str = "region";
    pub(crate) const TAGS: &str = "tags";
    pub(crate) const NOTIFICATIONS: &str = "notification";
    pub(crate) const ENCRYPTION: &str = "encryption";
    pub(crate) const LIFECYCLE: &str = "lifecycle";
    pub(crate) const PUBLIC_ACCESS_BLOCK: &str = "publicAccessBlock";
    /// IAM updates the policies under this name when it deletes or renames a principal.
    pub(crate) const POLICY: &str = "aws:levada:policy";
}

pub(crate) fn bucket_arn(region: &Region, name: &str) -> String {
    format!("arn:{}:s3:::{name}", region.partition())
}

/// A request for the first page of the blobs with a prefix.
pub(crate) fn first_page_request(prefix: impl Into<String>) -> ListBlobs {
    ListBlobs {
        prefix: prefix.into(),
        count_max: PAGE_ITEMS_MAX,
        ..ListBlobs::default()
    }
}

/// One version of a bucket's configuration, and access to its contents.
#[derive(Clone)]
pub(crate) struct Bucket {
    pub(crate) broker: Broker,
    pub(crate) store: BlobStore,
}

impl Bucket {
    /// Looks up a bucket in the local catalog, which may be stale.
    pub(crate) fn local(broker: &Broker, name: &str) -> Option<Self> {
        let store = broker
            .blobs()
            .find_store(&format!("{STORE_PREFIX}{name}"))?;
        Some(Self {
            broker: broker.clone(),
            store,
        })
    }

    /// Looks up a bucket with every acknowledged change of its configuration.
    pub(crate) async fn find(broker: &Broker, name: &str) -> Result<Self> {
        broker.catch_up_catalog().await?;
        Self::local(broker, name).ok_or_else(|| no_such_bucket(name))
    }

    /// The current version of this bucket. A new bucket with the same name does not count.
    pub(crate) async fn reload(&self) -> Result<Self> {
        let current = Self::find(&self.broker, self.name()).await?;
        (current.store.id() == self.store.id())
            .then_some(current)
            .ok_or_else(|| no_such_bucket(self.name()))
    }

    /// The buckets of all accounts in the local catalog.
    pub(crate) fn all(broker: &Broker) -> Vec<Self> {
        let stores = broker.blobs().list_stores(STORE_PREFIX).into_iter();
        stores
            .map(|store| Self {
                broker: broker.clone(),
                store,
            })
            .collect()
    }

    /// An account's buckets in the local catalog, by name.
    pub(crate) fn owned_by(broker: &Broker, account: AccountId) -> Vec<Self> {
        let mut buckets = Self::all(broker);
        buckets.retain(|bucket| bucket.owner() == account);
        buckets.sort_unstable_by(|a, b| a.name().cmp(b.name()));
        buckets
    }

    pub(crate) fn name(&self) -> &str {
        self.store.name().trim_start_matches(STORE_PREFIX)
    }

    pub(crate) fn owner(&self) -> AccountId {
        self.store.owner()
    }

    pub(crate) fn attribute(&self, name: &str) -> Option<&str> {
        self.store.attributes().get(name).map(String::as_str)
    }

    pub(crate) fn region(&self) -> Region {
        self.attribute(attribute::REGION)
            .and_then(|name| name.parse().ok())
            .unwrap_or_else(Region::us_east_1)
    }

    pub(crate) fn arn(&self) -> String {
        bucket_arn(&self.region(), self.name())
    }

    pub(crate) fn tags(&self) -> Tags {
        self.attribute(attribute::TAGS)
            .and_then(|json| from_json(json.as_bytes()).ok())
            .unwrap_or_default()
    }

    pub(crate) fn public_access_block(&self) -> PublicAccessBlock {
        self.attribute(attribute::PUBLIC_ACCESS_BLOCK)
            .map(PublicAccessBlock::from_stored)
            .unwrap_or_default()
    }

    pub(crate) fn notifications(&self) -> Result<Notifications> {
        from_json(
            self.attribute(attribute::NOTIFICATIONS)
                .unwrap_or("{}")
                .as_bytes(),
        )
    }

    /// The ARN of the owner's default event bus.
    pub(crate) fn event_bus(&self) -> String {
        let region = self.region();
        format!(
            "arn:{}:events:{region}:{}:event-bus/default",
            region.partition(),
            self.owner()
        )
    }

    /// The ARNs that receive notifications.
    pub(crate) fn destinations(&self) -> Result<BTreeSet<String>> {
        let notifications = self.notifications()?;
        let bus = notifications.uses_event_bridge().then(|| self.event_bus());
        Ok(notifications
            .rules()
            .map(|rule| rule.arn.clone())
            .chain(bus)
            .collect())
    }

    /// Sets or removes an attribute. `value` runs again after a concurrent update.
    pub(crate) async fn update(
        &self,
        name: &str,
        value: &(dyn Fn(&Self) -> Result<Option<String>> + Sync),
    ) -> Result<()> {
        for _ in 0..CHANGE_ATTEMPTS_MAX {
            let current = self.reload().await?;
            let mut attributes = current.store.attributes().clone();
            attributes.remove(name);
            attributes.extend(value(&current)?.map(|value| (name.to_owned(), value)));
            if self
                .broker
                .blobs()
                .update_store(&current.store, attributes)
                .await?
                .is_ok()
            {
                return Ok(());
            }
        }
        Err(RouteError::Overloaded.into())
    }

    pub(crate) fn route_error(&self, error: RouteError) -> Error {
        match error {
            RouteError::NoSuchTable => no_such_bucket(self.name()),
            other => other.into(),
        }
    }

    pub(crate) async fn blob(&self, key: &str) -> Result<Option<Blob>> {
        self.broker
            .blobs()
            .get(&self.store, key)
            .await
            .map_err(|error| self.route_error(error))
    }

    pub(crate) async fn object(&self, key: &str) -> Result<Option<Object>> {
        self.blob(&keys::object(key))
            .await?
            .map(Object::decode)
            .transpose()
    }

    pub(crate) async fn list(&self, request: ListBlobs) -> Result<BlobPage> {
        self.broker
            .blobs()
            .list(&self.store, request)
            .await
            .map_err(|error| self.route_error(error))
    }

    /// The next page of a scan; None at its end.
    pub(crate) async fn scan(&self, cursor: &mut ListBlobs) -> Result<Option<Vec<Blob>>> {
        let blobs = self.list(cursor.clone()).await?.blobs;
        let Some(last) = blobs.last() else {
            return Ok(None);
        };
        cursor.from = keys::after(&last.key);
        Ok(Some(blobs))
    }

    /// Applies writes that need no capacity. Returns false if a condition does not hold.
    pub(crate) async fn write(
        &self,
        conditions: Vec<BlobCondition>,
        writes: Vec<BlobWrite>,
    ) -> Result<bool> {
        let outcome = self
            .broker
            .blobs()
            .write(&self.store, conditions, writes, None)
            .await;
        Ok(outcome
            .map_err(|error| self.route_error(error))?
            .failed_condition
            .is_none())
    }

    /// Deletes a multipart upload with its parts. Returns false if it does not exist.
    pub(crate) async fn abort_upload(&self, key: &str, id: &str) -> Result<bool> {
        let upload = keys::upload(key, id);
        let writes = vec![
            BlobWrite::delete(&upload),
            BlobWrite::delete_prefix(keys::parts(id)),
        ];
        self.write(vec![BlobCondition::exists(upload)], writes)
            .await
    }

    /// Deletes a bucket that has the key [`keys::CLOSED`], and counts its undelivered notifications as dropped.
    pub(crate) async fn delete_closed(&self) -> Result<()> {
        let mut cursor = first_page_request(keys::EVENTS);
        while let Some(events) = self.scan(&mut cursor).await? {
            self.broker
                .count_dropped("s3", &self.arn(), DropReason::Rejected, events.len() as u64);
        }
        self.broker
            .blobs()
            .delete_store(&self.store)
            .await?
            .map_err(|_| no_such_bucket(self.name()))
    }
}
