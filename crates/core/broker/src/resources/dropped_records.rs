//! Counts discarded records under the user-visible resource that they belong to.

use levada_router::{DropReason, Dropped, Router};
use levada_types::{Region, ResourceId};

use crate::broker::Broker;

/// The suffix of the region name of the internal queues for functions' pending asynchronous events.
pub const PENDING_EVENTS_SUFFIX: &str = "functions";
/// The suffix of the region name of the internal queues for invocation results that await their destination.
pub const UNDELIVERED_EVENTS_SUFFIX: &str = "results";
/// The region of the internal queues that store undelivered events of EventBridge targets.
pub const EVENT_RETRIES_REGION: &str = "levada-events";
/// The attribute of an EventBridge retry queue that holds its rule's ARN. Clients cannot set it.
pub const RULE_ARN_ATTRIBUTE: &str = "RuleArn";

impl Broker {
    /// Counts records of the resource `arn` that reached neither their destination nor a failure destination.
    pub fn count_dropped(&self, service: &'static str, arn: &str, reason: DropReason, count: u64) {
        self::count(&self.router, service, arn, reason, count);
    }

    /// The records that this node has discarded since it started.
    pub fn dropped(&self) -> Vec<Dropped> {
        self.router.dropped().all()
    }
}

fn count(router: &Router, service: &'static str, arn: &str, reason: DropReason, count: u64) {
    if count > 0 {
        router.dropped().add(Dropped {
            service,
            resource: arn.to_owned(),
            reason,
            count,
            last_at_ms: router.replicas().clock().now_or_wall().as_millis(),
        });
    }
}

/// Counts a queue's expired messages as dropped records of the resource that the queue serves.
pub(crate) fn count_expired(router: &Router, queue: ResourceId, messages: u64) {
    let add = move |router: &Router| {
        if let Some((service, arn)) = owning_resource(router, queue) {
            count(router, service, &arn, DropReason::Expired, messages);
        }
    };
    if !router.catalog().is_not_yet_known(queue) {
        return add(router);
    }
    // A restarted node can lead the queue's partition before its catalog has the queue.
    let task_router = router.clone();
    router.spawn(async move {
        if let Err(error) = task_router.catch_up_catalog().await {
            tracing::warn!(%queue, messages, %error, "failed to find the queue of expired messages");
        }
        add(&task_router);
    });
}

/// The service and ARN of a queue's owner: the queue itself, or the stream, topic, function or rule that it serves.
fn owning_resource(router: &Router, queue: ResourceId) -> Option<(&'static str, String)> {
    let owner = |service: &'static str, region: &str, account: &str, kind: &str, name: &str| {
        let parsed: Region = region.parse().ok()?;
        let partition = parsed.partition();
        let arn = format!("arn:{partition}:{service}:{region}:{account}:{kind}{name}");
        Some((service, arn))
    };
    router.catalog().read(|catalog| {
        if let Some((row, _)) = catalog.stream_queue(queue.0) {
            return owner("kinesis", &row.region, &row.account, "stream/", &row.name);
        }
        let row = catalog.queue_or_delivery_queue(queue)?;
        if row.subscription != 0 {
            let row = catalog.topic(catalog.subscription(row.subscription)?.topic)?;
            return owner("sns", &row.region, &row.account, "", &row.name);
        }
        if let Some(rule) = row.attributes.get(RULE_ARN_ATTRIBUTE) {
            return Some(("events", rule.clone()));
        }
        match row.region.rsplit_once('-') {
            Some((region, PENDING_EVENTS_SUFFIX | UNDELIVERED_EVENTS_SUFFIX)) => {
                owner("lambda", region, &row.account, "function:", &row.name)
            }
            _ => owner("sqs", &row.region, &row.account, "", &row.name),
        }
    })
}
