//! Counters of deliveries on this node, for display.

use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Mutex, PoisonError};
use std::time::{Duration, SystemTime};

use levada_outbound::{Report, Verdict};

use crate::deliver::schedule::NextAction;

/// Delivery counters, which several workers can share.
#[derive(Debug, Default)]
pub(super) struct DeliveryStats {
    delivered: AtomicU64,
    failed: AtomicU64,
    not_tried: AtomicU64,
    given_up: AtomicU64,
    dwell_ms_sum: AtomicU64,
    dwell_ms_max: AtomicU64,
    in_flight: AtomicU64,
    last_error: Mutex<Option<LastError>>,
}

/// The last attempt that failed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct LastError {
    /// The time of the failure.
    pub at: SystemTime,
    /// The status code of the response, if there was one.
    pub status: Option<u16>,
    /// The response text, or the error.
    pub detail: String,
}

/// A snapshot of the delivery counters.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct StatsSnapshot {
    /// Messages delivered.
    pub delivered: u64,
    /// Failed attempts, including final ones.
    pub failed: u64,
    /// Attempts that were postponed because no socket was free.
    pub not_tried: u64,
    /// Messages whose delivery was abandoned.
    pub given_up: u64,
    /// Sum of the times from publishing to delivery, over all delivered messages, in milliseconds.
    pub dwell_ms_sum: u64,
    /// The longest time from publishing to delivery, in milliseconds.
    pub dwell_ms_max: u64,
    /// Attempts in flight.
    pub in_flight: u64,
    /// The last attempt that failed.
    pub last_error: Option<LastError>,
}

impl DeliveryStats {
    /// Returns the current counters. They are not read atomically.
    pub(super) fn snapshot(&self) -> StatsSnapshot {
        let get = |number: &AtomicU64| number.load(Ordering::Relaxed);
        StatsSnapshot {
            delivered: get(&self.delivered),
            failed: get(&self.failed),
            not_tried: get(&self.not_tried),
            given_up: get(&self.given_up),
            dwell_ms_sum: get(&self.dwell_ms_sum),
            dwell_ms_max: get(&self.dwell_ms_max),
            in_flight: get(&self.in_flight),
            last_error: self.last_error().clone(),
        }
    }

    pub(crate) fn start_attempt(&self) {
        self.in_flight.fetch_add(1, Ordering::Relaxed);
    }

    pub(crate) fn end_attempt(&self) {
        self.in_flight.fetch_sub(1, Ordering::Relaxed);
    }

    pub(crate) fn record(
        &self,
        report: &Report,
        next: NextAction,
        dwell: Duration,
        at: SystemTime,
    ) {
        let one_more = |number: &AtomicU64| {
            number.fetch_add(1, Ordering::Relaxed);
        };
        match report.verdict {
            Verdict::Delivered => {
                let ms = u64::try_from(dwell.as_millis()).unwrap_or(u64::MAX);
                one_more(&self.delivered);
                self.dwell_ms_sum.fetch_add(ms, Ordering::Relaxed);
                self.dwell_ms_max.fetch_max(ms, Ordering::Relaxed);
                return;
            }
            Verdict::NotTried => return one_more(&self.not_tried),
            Verdict::Retry | Verdict::InDoubt | Verdict::PermanentFailure => one_more(&self.failed),
        }
        if matches!(next, NextAction::GiveUp(_)) {
            one_more(&self.given_up);
        }
        *self.last_error() = Some(LastError {
            at,
            status: report.status,
            detail: report.detail.clone(),
        });
    }

    fn last_error(&self) -> std::sync::MutexGuard<'_, Option<LastError>> {
        self.last_error
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
    }
}
