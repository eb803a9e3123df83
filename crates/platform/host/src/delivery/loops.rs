//! Stops or throttles records that circulate between routes.
//!
//! Queues, topics, buses and tables store a record's hop counts in its trace header. Streams and log groups do not, so only the
//! account's rate quotas limit a loop through them.

use std::time::Duration;

use tokio::time::{Instant, sleep};

use super::error::{DeliveryError, ErrorKind};
use super::lineage::{self, HOPS_MAX};
use super::record::Record;
use super::route::{LoopGuard, Route};
use super::status::Status;
use crate::quotas::{Quotas, RouteTraffic};

/// The target under which a stopped or throttled loop is recorded. A loop also has successes, which would clear the error of
/// the route's real target.
pub const RECURSION: &str = "recursion";
/// How long a delivery waits for its account's rate before it fails.
const RATE_LIMIT_WAIT_MAX: Duration = Duration::from_secs(2);

/// Adds the route to the record's trace header, unless the record has taken the route too often.
pub(super) fn count_hop(
    route: &Route<'_>,
    record: &mut Record,
    now_ms: u64,
) -> Result<(), DeliveryError> {
    if route.sender.loop_guard != LoopGuard::RatesAndHops {
        return Ok(());
    }
    let name = format!("{} {}", route.source, route.target);
    let trace = lineage::add_route(&record.trace, &name, now_ms).ok_or_else(|| {
        ErrorKind::Invalid.error(format!(
            "Stopped a recursive loop: a record has been delivered to {} {HOPS_MAX} times. Remove the loop.",
            route.target
        ))
    })?;
    // The added header must not make a move count as storage growth. The 4 bytes are its protobuf tag and length.
    let growth = (trace.len() + 4).saturating_sub(record.trace.len());
    (record.credit, record.trace) = (record.credit.plus(growth), trace);
    Ok(())
}

/// Waits until the account's rates admit `traffic`.
pub(super) async fn wait_for_rate_limit(
    quotas: &Quotas,
    status: &Status,
    route: &Route<'_>,
    traffic: RouteTraffic,
) -> Result<(), DeliveryError> {
    let deadline = Instant::now() + RATE_LIMIT_WAIT_MAX;
    while let Err(exceeded) = quotas.admit_route(route.account, traffic) {
        let message = format!(
            "Deliveries are throttled: account {} has reached its {} quota. Check for a loop, or ask the operator to raise the quota.",
            route.account,
            exceeded.quota.name()
        );
        if exceeded.retry_after > deadline.saturating_duration_since(Instant::now()) {
            return Err(ErrorKind::QuotaExceeded.error(message));
        }
        report(status, route, &message);
        sleep(exceeded.retry_after).await;
    }
    Ok(())
}

pub(super) fn report(status: &Status, route: &Route<'_>, message: &str) {
    let target = RECURSION;
    status.set(&Route { target, ..*route }, Some(message));
}
