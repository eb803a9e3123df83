//! What every action has at hand: the caller, the broker, how to find a topic and a subscription, and how to change
//! them.

use std::sync::Arc;

use levada_broker::{Broker, RouteError, Topic};
use levada_engine::Subscription;
use levada_engine::proto::{CatalogRefusal, SubscriptionRow, TopicRow};
use levada_host::auth::access::AccessRequest;
use levada_host::limits::CHANGE_ATTEMPTS_MAX;
use levada_host::{Caller, Failure, Host};
use levada_policy::iam::Refusal;

use super::{policy, refusal};
use crate::codec::{SnsError, SubscriptionArn, TopicArn, is_shared_action};
use crate::state::State;
use crate::subscription_arn;

/// What the actions need of one request.
pub(super) struct Context<'a> {
    pub(super) state: &'a State,
    pub(super) host: &'a Host,
    pub(super) broker: &'a Broker,
    pub(super) caller: &'a Caller,
}

impl Context<'_> {
    /// A topic, if the caller's account owns it or the topic's policy lets the caller do this to it.
    pub(super) async fn topic(&self, arn: &TopicArn, action: &str) -> Result<Arc<Topic>, Failure> {
        self.topic_for(arn, action, &[]).await
    }

    /// Like `topic`, with condition keys that only this action has.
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
            if access.is_free(self.caller, topic.account, policy_of(&topic)) {
                return Ok(topic);
            }
        } else if !is_shared_action(action) {
            return Err(self.refused(action, arn, Refusal::NOT_OPENED).into());
        }
        // Boxed: otherwise every request's future would be as large as this one.
        Box::pin(self.judged_topic(arn, action, keys)).await
    }

    /// A topic on whose policy it depends. Of another account, a caller whom it does not allow can't learn whether it exists.
    async fn judged_topic(
        &self,
        arn: &TopicArn,
        action: &str,
        keys: &[(&str, &str)],
    ) -> Result<Arc<Topic>, Failure> {
        let mut allowed = self.evaluate(arn, action, keys).await?;
        if allowed.is_err() {
            // Another node may have just changed the policy: it is evaluated again on the current catalog.
            self.broker.catch_up_catalog().await?;
            allowed = self.evaluate(arn, action, keys).await?;
        }
        allowed.map_err(|refusal| self.refused(action, arn, refusal).into())
    }

    /// The topic if the caller may do this to it, else what keeps it from that. Both by this node's copy of the catalog.
    async fn evaluate(
        &self,
        arn: &TopicArn,
        action: &str,
        keys: &[(&str, &str)],
    ) -> Result<Result<Arc<Topic>, Refusal>, RouteError> {
        let (region, name) = (&arn.region, arn.name.as_str());
        let found = self.broker.find_topic(arn.account, region, name).await?;
        let Some(topic) = found else {
            return Ok(Err(Refusal::NOT_OPENED));
        };
        let checked = self.check_topic(&topic, action, keys);
        Ok(checked.map(|()| topic))
    }

    /// Whether the caller may do this to a topic.
    fn check_topic(
        &self,
        topic: &Topic,
        action: &str,
        keys: &[(&str, &str)],
    ) -> Result<(), Refusal> {
        let caller = self.caller.account.to_string();
        // The caller's account. A topic's default policy allows only its owner, by a condition on this key.
        let mut all = vec![("aws:SourceOwner", caller.as_str())];
        all.extend_from_slice(keys);
        let asked = AccessRequest {
            action: &format!("SNS:{action}"),
            resource: &topic.arn(),
            owner: topic.account,
            keys: &all,
            tags: Some(&topic.row.tags),
        };
        let access = &self.host.access;
        access.check(self.caller, policy_of(topic), asked)
    }

    /// Whether the caller may do this to something, as far as its own policies say.
    pub(super) fn check_own(
        &self,
        arn: &impl std::fmt::Display,
        action: &str,
    ) -> Result<(), SnsError> {
        let resource = arn.to_string();
        let asked = AccessRequest {
            action: &format!("SNS:{action}"),
            resource: &resource,
            owner: self.caller.account,
            keys: &[],
            tags: None,
        };
        let checked = self.host.access.check(self.caller, None, asked);
        checked.map_err(|refusal| self.refused(action, arn, refusal))
    }

    /// Like `topic`, after catching up with the catalog's leader: for actions that show or change a topic.
    pub(super) async fn current_topic(
        &self,
        arn: &TopicArn,
        action: &str,
    ) -> Result<Arc<Topic>, Failure> {
        self.broker.catch_up_catalog().await?;
        self.topic(arn, action).await
    }

    /// The topic of an ARN, whoever owns it.
    pub(super) async fn topic_of(&self, arn: &TopicArn) -> Result<Arc<Topic>, Failure> {
        let found = self
            .broker
            .find_topic(arn.account, &arn.region, arn.name.as_str());
        Ok(found.await?.ok_or_else(SnsError::topic_does_not_exist)?)
    }

    /// Changes a topic. If another request changed it meanwhile, `edit` is called again with the new version.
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
                .set_topic(row)
                .await
                .map_err(refusal::of_route)?
            {
                Ok(after) => return Ok(after),
                Err(CatalogRefusal::Changed) => {}
                Err(other) => return Err(refusal::of_change(other, &before.row.name)),
            }
        }
        // Each attempt met a concurrent change of the topic.
        Err(SnsError::throttled().into())
    }

    /// The subscription of an ARN and its topic, after catching up with the catalog's leader.
    pub(super) async fn find_subscription(
        &self,
        arn: &SubscriptionArn,
    ) -> Result<Option<(Arc<Topic>, Arc<Subscription>)>, Failure> {
        self.broker.catch_up_catalog().await?;
        let Some(number) = subscription_arn::number_of(arn) else {
            return Ok(None);
        };
        let Some(row) = self.broker.find_subscription(number).await? else {
            return Ok(None);
        };
        let Some(topic) = self.broker.topic(row.topic) else {
            return Ok(None);
        };
        let is_it = subscription_arn::of(&topic, &row) == arn.to_string();
        Ok(is_it.then_some((topic, row)))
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
        self.check_own(arn, action)?;
        Ok((topic, row))
    }

    /// Whether the caller is a subscription's owner or its topic's.
    pub(super) fn owns(&self, topic: &Topic, row: &Subscription) -> bool {
        let account = self.caller.account;
        topic.account == account || *row.account == *account.to_string()
    }

    /// Changes a subscription. If another request changed it meanwhile, `edit` is called again with the new version.
    pub(super) async fn change_subscription(
        &self,
        number: u64,
        edit: impl Fn(&Subscription, &mut SubscriptionRow) -> Result<(), SnsError> + Send + Sync,
    ) -> Result<SubscriptionRow, Failure> {
        for _ in 0..CHANGE_ATTEMPTS_MAX {
            self.broker.catch_up_catalog().await?;
            let found = self.broker.find_subscription(number).await?;
            let before = found.ok_or_else(SnsError::subscription_does_not_exist)?;
            let mut row = before.to_row();
            edit(&before, &mut row)?;
            let changed = self.broker.set_subscription(row, None).await;
            match changed.map_err(refusal::of_route)? {
                Ok(changed) => return Ok(changed.row),
                Err(CatalogRefusal::Changed) => {}
                Err(other) => return Err(refusal::of_change(other, "a subscription")),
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
        self.refused(action, resource, Refusal::NOT_OPENED)
    }

    fn refused(
        &self,
        action: &str,
        resource: &impl std::fmt::Display,
        refusal: Refusal,
    ) -> SnsError {
        let why = |action: &str| refusal.words(action);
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
