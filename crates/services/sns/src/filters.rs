//! Filter policies: validates them, and finds the subscriptions of a topic that get a message.
//!
//! The policies of a topic's subscriptions are parsed once into an index, in which each message is looked up. When the
//! topic changes, the index is updated to the version being published to, and only changed policies are parsed again.
//! The index lives as long as the topic's subscriber list stays in its bounded cache.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use levada_broker::{RouteError, Subscribers};
use levada_engine::Subscription as Row;
use levada_engine::proto::Record;
use levada_host::expressions::{Budget, Expressions, WorkLimitExceeded};
use levada_policy::filter::{
    FilterAttribute, FilterError, FilterIndex, FilterPolicy, FilterScope, Mismatch,
};
use levada_types::AccountId;
use levada_wire::message::StoredMessage;
use serde_json::Value;
use tokio::sync::{OwnedRwLockReadGuard, RwLock};

use crate::codec::{
    FilterPolicyScope, MessageAttributeMap, MessageTexts, SubscriptionAttributes,
    SubscriptionProtocol,
};

/// The cost of comparing a subscription with its previous version, in equivalent policy bytes.
const SUBSCRIPTION_COST_BYTES: usize = 16;

/// Checks the filter policy among a subscription's attributes, if there is one, as AWS does.
pub(crate) async fn check(
    expressions: &Expressions,
    account: AccountId,
    attributes: &SubscriptionAttributes,
) -> Result<(), FilterError> {
    let Some(policy) = &attributes.filter_policy else {
        return Ok(());
    };
    let scope = match attributes.filter_policy_scope.unwrap_or_default() {
        FilterPolicyScope::MessageAttributes => FilterScope::MessageAttributes,
        FilterPolicyScope::MessageBody => FilterScope::MessageBody,
    };
    expressions
        .run_sized(account, policy.len(), || {
            FilterPolicy::parse(policy, scope).map(drop)
        })
        .await
}

/// Returns the subscribers whose filter policies match a message.
pub(crate) async fn matching_subscribers(
    expressions: &Expressions,
    subscribers: &Arc<Subscribers>,
    attributes: &MessageAttributeMap,
    texts: &MessageTexts<'_>,
) -> Result<Result<Arc<Subscribers>, WorkLimitExceeded>, RouteError> {
    let policies = policies_of(expressions, subscribers).await?;
    if policies.index.is_unfiltered() {
        return Ok(Ok(subscribers.clone()));
    }
    let matching = expressions.evaluate(subscribers.topic.account, |budget| {
        policies.matching(attributes, texts, budget)
    });
    let subscriptions = &subscribers.subscriptions;
    Ok(matching.await?.map(|numbers| {
        let found = numbers.into_iter().filter_map(|number| {
            let index = subscriptions.binary_search_by_key(&number, |one| one.row.number);
            subscriptions.get(index.ok()?).cloned()
        });
        Arc::new(subscribers.with_subscriptions(found.collect()))
    }))
}

/// Like [`matching_subscribers`], without an index. The publish was already acknowledged and cannot fail, so a policy
/// that exceeds the work limit counts as a match.
pub(crate) async fn matching_page(
    expressions: &Expressions,
    page: &Subscribers,
    attributes: &MessageAttributeMap,
    texts: &MessageTexts<'_>,
) -> Subscribers {
    let (filtered, mut matching): (Vec<_>, Vec<_>) = page
        .subscriptions
        .iter()
        .cloned()
        .partition(|one| one.row.attribute("FilterPolicy").is_some());
    let bytes = filtered
        .iter()
        .filter_map(|one| one.row.attribute("FilterPolicy"))
        .map(str::len)
        .sum();
    let (account, attributes) = (page.topic.account, filter_attributes(attributes));
    let policies: Vec<_> = expressions
        .run_sized(account, bytes, || {
            filtered
                .iter()
                .map(|one| (policy_of(&one.row), texts.for_key(&one.row.protocol)))
                .collect()
        })
        .await;
    let passed = expressions
        .filter(account, &policies, |(policy, text), budget| {
            policy.is_unfiltered() || policy.matches_message(&attributes, text, budget)
        })
        .await;
    matching.extend(
        filtered
            .into_iter()
            .zip(passed)
            .filter_map(|(one, passes)| passes.then_some(one)),
    );
    page.with_subscriptions(matching)
}

/// Returns a read lock on the policies of exactly this version of the topic.
async fn policies_of(
    expressions: &Expressions,
    subscribers: &Arc<Subscribers>,
) -> Result<OwnedRwLockReadGuard<Policies>, RouteError> {
    let cached = subscribers
        .extension::<Arc<RwLock<Policies>>>()
        .ok_or(RouteError::Unavailable)?;
    let policies = cached.clone().read_owned().await;
    if policies.is_current(subscribers) {
        return Ok(policies);
    }
    drop(policies);
    let mut policies = cached.write_owned().await;
    if !policies.is_current(subscribers) {
        let texts = subscribers
            .subscriptions
            .iter()
            .map(|one| one.row.attribute("FilterPolicy"));
        let bytes = texts
            .map(|text| SUBSCRIPTION_COST_BYTES + text.map_or(0, str::len))
            .sum();
        expressions
            .run_sized(subscribers.topic.account, bytes, || {
                policies.read(subscribers)
            })
            .await;
    }
    Ok(policies.downgrade())
}

/// The filter policies of one version of a topic's subscriptions.
#[derive(Debug, Default)]
struct Policies {
    /// The topic version that the index was built from, or `None` before it is first built.
    version: Option<u64>,
    /// The subscriptions' rows that the index was built from, by number.
    rows: Vec<Arc<Row>>,
    /// The policies of all subscriptions; one without a policy matches everything.
    index: FilterIndex<u64>,
}

impl Policies {
    fn is_current(&self, subscribers: &Subscribers) -> bool {
        self.version == Some(subscribers.topic.row.version)
    }

    /// Updates the index to the rows of `subscribers`, which may also be an older version.
    fn read(&mut self, subscribers: &Subscribers) {
        let mut before = std::mem::take(&mut self.rows).into_iter().peekable();
        for subscription in &subscribers.subscriptions {
            let row = &subscription.row;
            while let Some(removed) = before.next_if(|old| old.number < row.number) {
                self.index.remove(&removed.number);
            }
            let same = before.next_if(|old| old.number == row.number);
            if !same.is_some_and(|old| Arc::ptr_eq(&old, row)) {
                self.index.insert(row.number, policy_of(row));
            }
        }
        for removed in before {
            self.index.remove(&removed.number);
        }
        let rows = subscribers.subscriptions.iter();
        self.rows = rows.map(|one| one.row.clone()).collect();
        self.version = Some(subscribers.topic.row.version);
    }

    /// The numbers of the subscriptions that get a message. A policy on the body is matched against the text that its
    /// subscription gets.
    fn matching(
        &self,
        attributes: &MessageAttributeMap,
        texts: &MessageTexts<'_>,
        budget: &Budget,
    ) -> Vec<u64> {
        let attributes = filter_attributes(attributes);
        let mut numbers: Vec<u64> = self.index.unfiltered().copied().collect();
        numbers.extend(self.index.matching_attributes(&attributes, budget));
        let text_of = |protocol: &SubscriptionProtocol| texts.for_protocol(*protocol);
        let bodies: BTreeSet<&str> = SubscriptionProtocol::ALL.iter().map(text_of).collect();
        for body in bodies {
            let matching = self.index.matching_body(body, budget).into_iter().copied();
            numbers.extend(matching.filter(|number| self.receives_text(*number, body, texts)));
        }
        numbers.sort_unstable();
        numbers
    }

    fn receives_text(&self, number: u64, text: &str, texts: &MessageTexts<'_>) -> bool {
        let index = self.rows.binary_search_by_key(&number, |row| row.number);
        let row = index.ok().and_then(|index| self.rows.get(index));
        row.is_some_and(|row| texts.for_key(&row.protocol) == text)
    }
}

/// Whether each archived message passes a subscription's policy.
pub(crate) async fn match_archived_messages(
    expressions: &Expressions,
    row: &Row,
    account: AccountId,
    records: &[Record],
) -> Vec<bool> {
    let bytes = row.attribute("FilterPolicy").map_or(0, str::len);
    let policy = expressions
        .run_sized(account, bytes, || policy_of(row))
        .await;
    expressions
        .filter(account, records, |record, budget| {
            passes(&policy, record, budget)
        })
        .await
}

pub(crate) fn passes(policy: &FilterPolicy, record: &Record, budget: &Budget) -> bool {
    policy.is_unfiltered()
        || StoredMessage::from_payload(record.payload.clone()).is_ok_and(|stored| {
            let text = std::str::from_utf8(&stored.body).unwrap_or_default();
            policy.matches_message(&filter_attributes(&stored.attribute_map()), text, budget)
        })
}

/// Why a subscription's policy rejects a message.
pub(crate) fn mismatch(
    row: &Row,
    attributes: &MessageAttributeMap,
    texts: &MessageTexts<'_>,
    budget: &Budget,
) -> Option<Mismatch> {
    budget
        .spend_on_parsing(row.attribute("FilterPolicy")?)
        .then(|| policy_of(row))?
        .mismatch(
            &filter_attributes(attributes),
            texts.for_key(&row.protocol),
            budget,
        )
}

/// A sample message for testing filter policies. It is never published.
#[derive(Debug)]
pub(crate) struct Sample<'a> {
    /// Name, type and value of each attribute.
    attributes: Vec<(&'a str, &'static str, String)>,
    text: &'a str,
}

impl<'a> Sample<'a> {
    /// Creates a sample whose attributes are JSON strings, numbers or arrays.
    pub(crate) fn new(attributes: &'a BTreeMap<String, Value>, text: &'a str) -> Self {
        let attribute = |(name, value): (&'a String, &Value)| match value {
            Value::String(text) => (name.as_str(), "String", text.clone()),
            Value::Array(_) => (name.as_str(), "String.Array", value.to_string()),
            Value::Number(_) => (name.as_str(), "Number", value.to_string()),
            other => (name.as_str(), "String", other.to_string()),
        };
        Self {
            attributes: attributes.iter().map(attribute).collect(),
            text,
        }
    }

    /// Returns the reason why a subscription would not receive the sample.
    pub(crate) fn rejection_by(&self, row: &Row, budget: &Budget) -> Option<Mismatch> {
        if !row.is_confirmed() {
            return Some(Mismatch::general(
                "The subscription is pending confirmation.",
            ));
        }
        self.mismatch(&policy_of(row), budget)
    }

    /// Returns the reason why a draft policy rejects the sample. `policy_scope` is a `FilterPolicyScope`; empty means
    /// message attributes.
    ///
    /// # Errors
    /// The policy is invalid.
    pub(crate) fn rejection_by_draft(
        &self,
        policy: &str,
        policy_scope: &str,
        budget: &Budget,
    ) -> Result<Option<Mismatch>, FilterError> {
        let policy = FilterPolicy::parse(policy, policy_scope.parse().unwrap_or_default())?;
        Ok(self.mismatch(&policy, budget))
    }

    fn mismatch(&self, policy: &FilterPolicy, budget: &Budget) -> Option<Mismatch> {
        let attributes = self.attributes.iter();
        let attributes = attributes.map(|(name, data_type, value)| FilterAttribute {
            name,
            data_type,
            value,
        });
        policy.mismatch(&attributes.collect::<Vec<_>>(), self.text, budget)
    }
}

/// A message's attributes in the form that policies are matched against.
fn filter_attributes(attributes: &MessageAttributeMap) -> Vec<FilterAttribute<'_>> {
    attributes
        .iter()
        .map(|(name, value)| FilterAttribute {
            name,
            data_type: &value.data_type,
            value: value.string_value.as_deref().unwrap_or(""),
        })
        .collect()
}

/// Parses a subscription's policy, which was validated when it was set. A policy that only a newer version understands
/// matches everything, because an extra message is better than a lost one.
fn policy_of(row: &Row) -> FilterPolicy {
    let scope = row.attribute("FilterPolicyScope").unwrap_or_default();
    let scope: FilterScope = scope.parse().unwrap_or_default();
    let policy = row.attribute("FilterPolicy").unwrap_or_default();
    FilterPolicy::parse(policy, scope).unwrap_or_else(|_| FilterPolicy::unfiltered(scope))
}
