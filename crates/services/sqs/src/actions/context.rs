//! The request context of an action: the caller, the broker, and helpers to find and authorize a queue.

use std::sync::Arc;

use levada_broker::{Broker, Queue};
use levada_host::auth::access::AccessRequest;
use levada_host::{Caller, Failure, Host};
use levada_policy::iam::Denial;
use levada_types::QueueArn;

use super::policy;
use crate::codec::{Action, QueueAttributes, QueueProperties, SqsError, queue_url};

/// The context of one request.
pub(super) struct Context<'a> {
    pub(super) host: &'a Host,
    pub(super) broker: &'a Broker,
    pub(super) caller: &'a Caller,
    /// The requested action, for which queue policies are evaluated.
    pub(super) action: Action,
}

impl Context<'_> {
    /// Returns the queue at a URL, if the caller may perform the action on it.
    pub(super) async fn queue(&self, url: &str) -> Result<Arc<Queue>, Failure> {
        if let Some(name) = queue_url::bare_name(url) {
            let (account, region) = (self.caller.account, &self.caller.region);
            let found = self.broker.queues().find(account, region, &name).await?;
            let queue = found.ok_or_else(|| queue_url::invalid_address(url))?;
            return self.authorized(queue).await;
        }
        let queue_url::QueueLocator {
            region,
            account,
            name,
        } = queue_url::parse(url).or_else(|error| {
            let own_queue = |name| queue_url::QueueLocator {
                region: None,
                account: self.caller.account,
                name,
            };
            queue_url::elasticmq_name(url).map(own_queue).ok_or(error)
        })?;
        let region = region.as_ref().unwrap_or(&self.caller.region);
        if self.host.options.check_region(region).is_err() {
            return Err(SqsError::queue_does_not_exist().into());
        }
        let found = self.broker.queues().find(account, region, &name).await?;
        let queue = found.ok_or_else(SqsError::queue_does_not_exist)?;
        self.authorized(queue).await
    }

    /// Returns `queue` if the caller may perform the action on it.
    pub(super) async fn authorized(&self, queue: Arc<Queue>) -> Result<Arc<Queue>, Failure> {
        let access = &self.host.access;
        if access.is_implicitly_allowed(self.caller, queue.account, policy_of(&queue))
            || self.check(&queue).is_ok()
        {
            return Ok(queue);
        }
        // Boxed, so that it does not enlarge the future of every request.
        Box::pin(self.reauthorize(queue)).await
    }

    async fn reauthorize(&self, queue: Arc<Queue>) -> Result<Arc<Queue>, Failure> {
        // Another node may have just changed the policy, so evaluate it again on the current catalog.
        self.broker.catch_up_catalog().await?;
        let (account, region) = (queue.account, &queue.region);
        let found = self.broker.queues().find(account, region, &queue.name);
        let queue = found.await?.ok_or_else(SqsError::queue_does_not_exist)?;
        self.permit(&queue)?;
        Ok(queue)
    }

    /// Authorizes the action against this version of the queue.
    pub(super) fn permit(&self, queue: &Queue) -> Result<(), SqsError> {
        self.check(queue).map_err(|denial| {
            let why = |action: &str| denial.message_suffix(action);
            SqsError::access_denied(
                &self.caller.arn(),
                self.action.permission().unwrap_or(self.action).name(),
                &arn_of(queue),
                why,
            )
        })
    }

    fn check(&self, queue: &Queue) -> Result<(), Denial> {
        let action = match self.action.permission() {
            Some(action) => action,
            None if queue.account == self.caller.account => self.action,
            // No policy can grant this action to another account.
            None => return Err(Denial::NOT_SHARED),
        };
        let request = AccessRequest {
            action: action.policy_name(),
            resource: &queue.arn,
            owner: queue.account,
            keys: &[],
            tags: Some(&queue.tags),
        };
        let access = &self.host.access;
        access.check(self.caller, policy_of(queue), request)
    }

    /// Like `queue`, after catching up with the catalog leader. For actions that describe or update a queue: in a stale
    /// local catalog, the name may still refer to a deleted queue.
    pub(super) async fn current_queue(&self, url: &str) -> Result<Arc<Queue>, Failure> {
        self.broker.catch_up_catalog().await?;
        self.queue(url).await
    }

    /// Returns the queue with this ARN, if it is in the caller's account and region.
    pub(super) async fn queue_of_arn(&self, arn: &QueueArn) -> Result<Option<Arc<Queue>>, Failure> {
        if arn.account != self.caller.account || arn.region != self.caller.region {
            return Ok(None);
        }
        Ok(self
            .broker
            .queues()
            .find(arn.account, &arn.region, &arn.name)
            .await?)
    }

    /// A queue's URL as this caller should use it.
    pub(super) fn url(&self, queue: &Queue) -> String {
        let options = &self.host.options;
        let other = Some(&queue.region).filter(|region| **region != options.default_region);
        queue_url::build(
            &self.caller.base_url(options),
            other,
            queue.account,
            &queue.name,
        )
    }
}

/// The policy that is attached to a queue.
fn policy_of(queue: &Queue) -> Option<&str> {
    queue.attributes.get(policy::ATTRIBUTE).map(String::as_str)
}

/// A queue's ARN.
pub(super) fn arn_of(queue: &Queue) -> QueueArn {
    QueueArn {
        region: queue.region.clone(),
        account: queue.account,
        name: queue.name.clone(),
    }
}

/// A queue's stored attributes, parsed.
pub(super) fn attributes_of(queue: &Queue) -> QueueAttributes {
    QueueAttributes::from_stored(&queue.attributes)
}

/// The settings of a queue that the validation of its messages depends on.
pub(super) fn properties_of(queue: &Queue) -> QueueProperties {
    QueueProperties {
        fifo: queue.settings.fifo,
        content_based_deduplication: queue.settings.content_based_deduplication,
        maximum_message_size_bytes: queue.settings.message_size_max_bytes,
    }
}
