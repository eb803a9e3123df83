//! The request context of an action: the caller, the broker, and helpers to find, authorize and update topics and
//! subscriptions.

use std::sync::Arc;

use levada_broker::{Broker, RouteError, Topic};
use levada_engine::Subscription;
use levada_engine::proto::{CatalogError, SubscriptionRow, TopicRow};
use levada_host::auth::access::AccessRequest;
use levada_host::limits::CHANGE_ATTEMPTS_MAX;
use levada_host::{Caller, Failure, Host};
use levada_policy::iam::Denial;

use super::{errors, policy};
use crate::codec::{SnsError, SubscriptionArn, TopicArn, is_cross_account_action};
use crate::state::State;
use crate::subscription_arn;

/// The context of one request.
pub(super) struct Context<'a> {
    pub(super) state: &'a State,
    pub(super) host: &'a Host,
    pub(super) broker: &'a Broker,
    pub(super) caller: &'a Caller,
}

impl Context<'_> {
    /// Returns a topic if the caller's account owns it or its policy allows the caller to perform `action`.
    pub(super) async fn topic(&self, arn: &TopicArn, action: &str) -> Result<Arc<Topic>, Failure> {
        self.topic_for(arn, action, &[]).await
    }

    /// Like `topic`, with additional condition keys that are specific to this action.
    pub(super) async fn topic_for(
        &self,
        arn: &TopicArn,
        action: &str,
        keys: &[(&str, &str)],
    ) -> Result<Arc<Topic>, Failure> {
        if arn.region != self.caller.region {
            return Err(SnsError::invalid_parameter("TopicArn").into());
        }
        if arn.account == self.caller.account {
            let topic = self.topic_of(arn).await?;
            let access = &self.host.access;
            if access.is_implicitly_allowed(self.caller, topic.account, policy_of(&topic)) {
                return Ok(topic);
            }
        } else if !is_cross_account_action(action) {
            return Err(self
                .authorization_error(action, arn, Denial::NOT_SHARED)
                .into());
        }
        // Boxed, so that it does not enlarge the future of every request.
        Box::pin(self.authorize_topic(arn, action, keys)).await
    }

    /// Returns a topic after evaluating its policy. A denied caller from another account cannot learn whether the topic
    /// exists.
    async fn authorize_topic(
        &self,
        arn: &TopicArn,
        action: &str,
        keys: &[(&str, &str)],
    ) -> Result<Arc<Topic>, Failure> {
        let mut allowed = self.evaluate(arn, action, keys).await?;
        if allowed.is_err() {
            // Another node may have just changed the policy, so evaluate it again on the current catalog.
            self.broker.catch_up_catalog().await?;
            allowed = self.evaluate(arn, action, keys).await?;
        }
        allowed.map_err(|denial| self.authorization_error(action, arn, denial).into())
    }

    /// Returns the topic if `action` is allowed, or else the reason for the denial. Reads only the local catalog.
    async fn evaluate(
        &self,
        arn: &TopicArn,
        action: &str,
        keys: &[(&str, &str)],
    ) -> Result<Result<Arc<Topic>, Denial>, RouteError> {
        let (region, name) = (&arn.region, arn.name.as_str());
        let found = self.broker.topics().find(arn.account, region, name).await?;
        let Some(topic) = found else {
            return Ok(Err(Denial::NOT_SHARED));
        };
        let checked = self.check_topic(&topic, action, keys);
        Ok(checked.map(|()| topic))
    }

    /// Checks that the caller may perform `action` on a topic.
    fn check_topic(
        &self,
        topic: &Topic,
        action: &str,
        keys: &[(&str, &str)],
    ) -> Result<(), Denial> {
        let caller = self.caller.account.to_string();
        // `aws:SourceOwner` is the caller's account. A topic's default policy uses this key to allow only the topic's
        // owner.
        let mut all = vec![("aws:SourceOwner", caller.as_str())];
        all.extend_from_slice(keys);
        let request = AccessRequest {
            action: &format!("SNS:{action}"),
            resource: &topic.arn(),
            owner: topic.account,
            keys: &all,
            tags: Some(&topic.row.tags),
        };
        let access = &self.host.access;
        access.check(self.caller, policy_of(topic), request)
    }

    /// Checks that the caller's identity-based policies allow `action` on a resource.
    pub(super) fn check_identity_policies(
        &self,
        arn: &impl std::fmt::Display,
        action: &str,
    ) -> Result<(), SnsError> {
        let resource = arn.to_string();
        let request = AccessRequest {
            action: &format!("SNS:{action}"),
            resource: &resource,
            owner: self.caller.account,
            keys: &[],
            tags: None,
        };
        let checked = self.host.access.check(self.caller, None, request);
        checked.map_err(|denial| self.authorization_error(action, arn, denial))
    }

    /// Like [`Self::check_identity_policies`] for a subscription. A `Deny` on its topic also applies.
    pub(super) fn check_subscription_policies(
        &self,
        arn: &SubscriptionArn,
        action: &str,
    ) -> Result<(), SnsError> {
        self.check_identity_policies(arn, action)?;
        let Some(principal) = self.caller.principal() else {
            return Ok(());
        };
        let request = AccessRequest {
            action: &format!("SNS:{action}"),
            resource: &arn.topic.to_string(),
            owner: self.caller.account,
            keys: &[],
            tags: None,
        };
        let decision = self
            .host
            .access
            .with_request(self.caller, request, |request| {
                principal.authorize(request, principal.account, None)
            });
        match decision {
            Err(denial) if denial.is_explicit && !self.caller.is_report_only() => {
                Err(self.authorization_error(action, &arn.topic, denial))
            }
            _ => Ok(()),
        }
    }

    /// Like `topic`, after catching up with the catalog leader. For actions that describe or update a topic.
    pub(super) async fn current_topic(
        &self,
        arn: &TopicArn,
        action: &str,
    ) -> Result<Arc<Topic>, Failure> {
        self.broker.catch_up_catalog().await?;
        self.topic(arn, action).await
    }

    /// Returns the topic with this ARN, without authorization.
    pub(super) async fn topic_of(&self, arn: &TopicArn) -> Result<Arc<Topic>, Failure> {
        let found = self
            .broker
            .topics()
            .find(arn.account, &arn.region, arn.name.as_str());
        Ok(found.await?.ok_or_else(SnsError::topic_does_not_exist)?)
    }

    /// Updates a topic. After a concurrent update, `edit` is called again with the new version.
    pub(super) async fn change_topic(
        &self,
        arn: &TopicArn,
        action: &str,
        edit: impl Fn(&Topic, &mut TopicRow) -> Result<(), SnsError> + Send + Sync,
    ) -> Result<Arc<Topic>, Failure> {
        for _ in 0..CHANGE_ATTEMPTS_MAX {
            let before = self.current_topic(arn, action).await?;
            let mut row = before.row.clone();
            edit(&before, &mut row)?;
            match self
                .broker
                .topics()
                .set_topic(row)
                .await
                .map_err(errors::from_route_error)?
            {
                Ok(after) => return Ok(after),
                Err(CatalogError::Changed) => {}
                Err(other) => return Err(errors::from_catalog_error(other, &before.row.name)),
            }
        }
        // Every attempt conflicted with a concurrent update.
        Err(SnsError::throttled().into())
    }

    /// Returns the subscription with this ARN and its topic, after catching up with the catalog leader.
    pub(super) async fn find_subscription(
        &self,
        arn: &SubscriptionArn,
    ) -> Result<Option<(Arc<Topic>, Arc<Subscription>)>, Failure> {
        self.broker.catch_up_catalog().await?;
        let Some(number) = subscription_arn::number_of(arn) else {
            return Ok(None);
        };
        let Some(row) = self.broker.topics().find_subscription(number).await? else {
            return Ok(None);
        };
        let Some(topic) = self.broker.topics().get(row.topic) else {
            return Ok(None);
        };
        let is_match = subscription_arn::from_row(&topic, &row) == arn.to_string();
        Ok(is_match.then_some((topic, row)))
    }

    /// Like `find_subscription`, for a caller who must own the subscription or its topic.
    pub(super) async fn subscription(
        &self,
        arn: &SubscriptionArn,
        action: &str,
    ) -> Result<(Arc<Topic>, Arc<Subscription>), Failure> {
        let found = self.find_subscription(arn).await?;
        let (topic, row) = found.ok_or_else(SnsError::subscription_does_not_exist)?;
        if !self.owns(&topic, &row) {
            return Err(self.not_authorized(action, arn).into());
        }
        self.check_subscription_policies(arn, action)?;
        Ok((topic, row))
    }

    /// Whether the caller owns the subscription or its topic.
    pub(super) fn owns(&self, topic: &Topic, row: &Subscription) -> bool {
        let account = self.caller.account;
        topic.account == account || *row.account == *account.to_string()
    }

    /// Updates a subscription. After a concurrent update, `edit` is called again with the new version.
    pub(super) async fn change_subscription(
        &self,
        number: u64,
        edit: impl Fn(&Subscription, &mut SubscriptionRow) -> Result<(), SnsError> + Send + Sync,
    ) -> Result<SubscriptionRow, Failure> {
        for _ in 0..CHANGE_ATTEMPTS_MAX {
            self.broker.catch_up_catalog().await?;
            let found = self.broker.topics().find_subscription(number).await?;
            let before = found.ok_or_else(SnsError::subscription_does_not_exist)?;
            let mut row = before.to_row();
            edit(&before, &mut row)?;
            let changed = self.broker.topics().set_subscription(row, None).await;
            match changed.map_err(errors::from_route_error)? {
                Ok(changed) => return Ok(changed.row),
                Err(CatalogError::Changed) => {}
                Err(other) => return Err(errors::from_catalog_error(other, "a subscription")),
            }
        }
        Err(SnsError::throttled().into())
    }

    /// AWS's error for a resource of another account.
    pub(super) fn not_authorized(
        &self,
        action: &str,
        resource: &impl std::fmt::Display,
    ) -> SnsError {
        self.authorization_error(action, resource, Denial::NOT_SHARED)
    }

    fn authorization_error(
        &self,
        action: &str,
        resource: &impl std::fmt::Display,
        denial: Denial,
    ) -> SnsError {
        let why = |action: &str| denial.message_suffix(action);
        SnsError::not_authorized(&self.caller.arn(), action, resource, why)
    }
}

/// The policy that is attached to a topic.
fn policy_of(topic: &Topic) -> Option<&str> {
    topic
        .row
        .attributes
        .get(policy::ATTRIBUTE)
        .map(String::as_str)
}
