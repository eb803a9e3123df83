//! Fires a rule's schedule when its timer is due. The rule's progress is stored separately, where earlier releases also read it.
//!
//! A node claims an occurrence with a conditional write, delivers it, and records its completion. Two nodes that both consider
//! themselves the leader therefore cannot both fire. If the node fails in between, the claim expires and the occurrence is
//! delivered again, with the same event id.
//!
//! After an outage, the missed occurrences fire one after another. Those that no target or dead-letter queue would accept
//! because of their age are counted as dropped, in batches.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use levada_broker::{Broker, DropReason, Precondition, PutResult, QuotaMode, RouteError};
use levada_host::quotas::Reservation;
use levada_host::{Host, clock};
use levada_wire::message::Uuid;
use levada_wire::message::deduplication::hash;
use levada_worker::{NextTimer, Timer, TimerHandler, Timers};
use prost::Message;
use tokio::time::sleep;
use tracing::{error, warn};

use crate::delivery::dispatcher::Dispatcher;
use crate::event::{Event, NewEvent};
use crate::limits::EVENT_AGE_SECS_MAX;
use crate::model::{BusKey, DEFAULT_BUS, RuleKey, SERVICE};
use crate::rules::compiled::CompiledRule;

/// The kind of the [`Progress`] rows in the shared store.
const KIND: &str = "events/schedule";
/// How long a claim excludes other nodes.
const CLAIM_TTL_MS: u64 = 30_000;
/// The expired occurrences that are dropped in one step, which bounds its CPU time.
const DROPPED_MAX: usize = 500;
/// The delay between retries.
const RETRY_DELAY: Duration = Duration::from_secs(1);
/// How often a paused schedule checks whether its account is still over its storage quota.
const QUOTA_RETRY_MS: u64 = 5_000;
const CLEANUP_PAGE_ROWS: usize = 1_000;

#[derive(Clone, Copy, PartialEq, Message)]
struct Progress {
    /// All occurrences up to this time have been delivered.
    #[prost(uint64, tag = "1")]
    completed_ms: u64,
    /// When the claim on the next occurrence expires.
    #[prost(uint64, tag = "2")]
    claimed_until_ms: u64,
}

/// A timer's key is the name of a rule on the default bus.
#[derive(Clone)]
pub(super) struct RuleTimers(pub(super) Arc<Host>, pub(super) Arc<Dispatcher>);

impl TimerHandler for RuleTimers {
    const KIND: &'static str = "rule-timers";
    const ROUTE: levada_host::delivery::RouteKind = levada_host::delivery::RouteKind::Rule;

    async fn fire(&self, timer: Timer<'_>) -> Result<NextTimer, RouteError> {
        let key = BusKey::new(timer.account, timer.region, DEFAULT_BUS).rule(timer.key);
        Ok(match fire_if_due(&self.0, &self.1, &key).await? {
            u64::MAX => NextTimer::Delete,
            next_ms => NextTimer::At(next_ms.max(self.0.now_ms()), Bytes::new()),
        })
    }
}

/// Makes the rule's timer due. Until the timer is stored, it fires the rule itself.
pub(super) async fn start(host: &Host, dispatcher: &Dispatcher, key: RuleKey) {
    // The rule is already stored, so its timer must be written even if its account is over its quota.
    let broker = &host.broker().with_quota_mode(QuotaMode::Exempt);
    let timers = Timers {
        broker,
        kind: RuleTimers::KIND,
        account: key.bus.account,
        region: &key.bus.region,
    };
    let mut has_warned = false;
    while let Err(error) = timers.set(&key.name, broker.now_ms()).await {
        if !std::mem::replace(&mut has_warned, true) {
            warn!(%error, rule = key.arn(), "failed to store a rule's timer; it will be retried");
        }
        // The timer's partition may be full or unavailable, while the rule's targets are not.
        if !host.process.is_draining()
            && let Err(error) = fire_if_due(host, dispatcher, &key).await
        {
            warn!(%error, rule = key.arn(), "failed to run a schedule; it will be retried");
        }
        sleep(RETRY_DELAY).await;
    }
}

/// Fires one occurrence or drops a batch of expired ones, and returns when to check again.
async fn fire_if_due(
    host: &Host,
    dispatcher: &Dispatcher,
    key: &RuleKey,
) -> Result<u64, RouteError> {
    let (broker, name) = (host.broker(), key.row_name());
    dispatcher.rules.confirm(broker).await?;
    let stored = broker.shared_store().get(KIND, &name).await?;
    let Some(rule) = dispatcher.rules.rule(broker, key) else {
        return Ok(u64::MAX);
    };
    let progress = Progress::decode(stored.clone().unwrap_or_default()).map_err(|error| {
        error!(kind = KIND, name, %error, "failed to decode a stored metadata record");
        let message = format!(
            "The stored progress of {} is damaged, or was written by a newer version of Levada.",
            rule.arn
        );
        report_paused(host, &rule, &message);
        RouteError::Unreadable(message)
    })?;
    let next = rule
        .schedule
        .as_ref()
        .and_then(|schedule| schedule.next(rule.schedule_start_ms, progress.completed_ms));
    let (due_ms, now_ms) = (next.unwrap_or(u64::MAX), broker.now_ms());
    if now_ms < due_ms {
        return Ok(due_ms);
    }
    if now_ms < progress.claimed_until_ms {
        return Ok(progress.claimed_until_ms);
    }
    let unchanged = stored.map_or(Precondition::Absent, Precondition::Value);
    if drop_expired(host, &rule, due_ms, &unchanged).await? {
        return Ok(0);
    }
    let (event, rules) = (scheduled_event(&rule, due_ms, now_ms), [rule]);
    let _reservation = match reserve_quota(host, dispatcher, &rules, event.as_ref()).await {
        Ok(reservation) => reservation,
        Err(error) => {
            report_paused(host, &rules[0], &error);
            return Ok(now_ms + QUOTA_RETRY_MS);
        }
    };
    let claim = Progress {
        claimed_until_ms: now_ms + CLAIM_TTL_MS,
        ..progress
    };
    let claim = Bytes::from(claim.encode_to_vec());
    match broker
        .shared_store()
        .put(KIND, &name, claim.clone(), &unchanged)
        .await?
    {
        PutResult::Done => {}
        PutResult::Changed => return Ok(0),
        PutResult::Full => return Err(RouteError::DiskFull),
    }
    if let Some(event) = event {
        dispatcher.trigger_scheduled(host, &rules[0], event).await?;
    }
    let completed = Progress {
        completed_ms: due_ms,
        claimed_until_ms: 0,
    };
    let claim = Precondition::Value(claim);
    // Retry until the completion is stored. Otherwise the claim would expire, and the occurrence would be delivered
    // again.
    while broker
        .shared_store()
        .put(KIND, &name, completed.encode_to_vec().into(), &claim)
        .await
        .is_err()
    {
        sleep(RETRY_DELAY).await;
    }
    Ok(0)
}

/// Drops the occurrences from `due_ms` on that exceed the maximum age of every target. Returns whether there were any. If a
/// target has a dead-letter queue, each occurrence must be dispatched instead.
async fn drop_expired(
    host: &Host,
    rule: &CompiledRule,
    due_ms: u64,
    unchanged: &Precondition,
) -> Result<bool, RouteError> {
    let (broker, targets) = (host.broker(), rule.targets(host));
    let settings = || targets.iter().map(|target| &target.row.settings);
    if settings().any(|target| target.dead_letter_config.is_some()) {
        return Ok(false);
    }
    let age_max = settings().map(|target| target.age_max()).max();
    let age_max = age_max.unwrap_or(Duration::from_secs(EVENT_AGE_SECS_MAX.into()));
    let oldest_ms = broker.now_ms().saturating_sub(age_max.as_millis() as u64);
    let next = |at_ms: &u64| rule.schedule.as_ref()?.next(rule.schedule_start_ms, *at_ms);
    let expired = std::iter::successors(Some(due_ms), next).take_while(|at_ms| *at_ms < oldest_ms);
    let Some((count, last_ms)) = (1_u64..).zip(expired.take(DROPPED_MAX)).last() else {
        return Ok(false);
    };
    let progress = Progress {
        completed_ms: last_ms,
        claimed_until_ms: 0,
    };
    // Counting precedes the write, because a write that reports an error may still take effect.
    let events = count * targets.len() as u64;
    broker.count_dropped(SERVICE, &rule.arn, DropReason::Expired, events);
    warn!(
        rule = &*rule.arn,
        count,
        first = clock::iso(due_ms),
        "dropped occurrences of a schedule that were missed by more than MaximumEventAgeInSeconds"
    );
    let (name, progress) = (rule.key.row_name(), progress.encode_to_vec().into());
    match broker
        .shared_store()
        .put(KIND, &name, progress, unchanged)
        .await?
    {
        PutResult::Done | PutResult::Changed => Ok(true),
        PutResult::Full => Err(RouteError::DiskFull),
    }
}

fn report_paused(host: &Host, rule: &CompiledRule, reason: &str) {
    let message = format!("The schedule is paused. {reason}");
    for target in rule.targets(host) {
        host.deliveries.set(&target.route(), Some(&message));
    }
}

/// Reserves storage quota for a scheduled event, which is new data like an entry of `PutEvents`.
async fn reserve_quota(
    host: &Host,
    dispatcher: &Dispatcher,
    rules: &[Arc<CompiledRule>; 1],
    event: Option<&Event>,
) -> Result<Option<Reservation>, String> {
    let (account, Some(event)) = (rules[0].key.bus.account, event) else {
        return Ok(None);
    };
    if !host.quotas.try_store(account, event.json.len()).await {
        return Err(host.quotas.reject_write(account).to_string());
    }
    dispatcher
        .reserve(host, account, rules, event)
        .await
        .map_err(|error| error.message)
}

fn scheduled_event(rule: &CompiledRule, due_ms: u64, now_ms: u64) -> Option<Event> {
    let event = NewEvent {
        account: rule.key.bus.account,
        region: &rule.key.bus.region,
        source: "aws.events",
        detail_type: "Scheduled Event",
        resources: &[rule.key.arn()],
        time_ms: due_ms,
        detail: "{}",
    };
    event.build(
        Uuid::from_random_bytes(hash(format!("{} {due_ms}", rule.arn).as_bytes())),
        now_ms,
    )
}

/// Deletes the progress of deleted rules. A rule that is created again ignores it, because its schedule starts later.
pub(super) async fn delete_orphaned_progress(broker: &Broker) -> Result<(), RouteError> {
    let mut after: Option<String> = None;
    loop {
        let page = broker
            .shared_store()
            .list(KIND, after.as_deref(), CLEANUP_PAGE_ROWS)
            .await?;
        if page.is_empty() {
            return Ok(());
        }
        broker.catch_up_catalog().await?;
        for (name, _) in page {
            if RuleKey::from_row_name(&name).is_none_or(|key| key.find(broker).is_none()) {
                broker.shared_store().remove(KIND, &name).await?;
            }
            after = Some(name);
        }
    }
}
