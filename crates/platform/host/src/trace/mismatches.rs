//! Records which filters rejected a traced message, and why.
//!
//! Matching uses an index, but an explanation evaluates each filter again. That work is limited, and a summary replaces the rest.

use levada_admin_model::trace::StepKind;
use levada_policy::filter::Mismatch;
use levada_types::{RateLimiter, SpanContext};
use tokio::time::Instant;

use super::segment::hash;
use super::tracer::Tracer;
use crate::expressions::{Budget, evaluate_within};

/// The rejections that are recorded for one message. Those that came closest to a match have priority.
const REJECTIONS_MAX: usize = 20;
/// The work for one message.
const MESSAGE_WORK_MAX: u64 = 3_000_000;
/// The work for each filter besides its evaluation.
const FILTER_WORK: u64 = 3_000;
/// Resources are hashed to this many allowances.
const ALLOWANCES: usize = 16;
/// The refill rate and the capacity of an allowance. The rate is about 1 % of a core.
const WORK_PER_S: u64 = 10_000_000;
const BURST_WORK: u64 = 100_000_000;

/// A filter that rejected a message.
pub struct Rejection {
    /// The ARN of the resource that has the filter.
    pub resource: String,
    /// The destination that does not receive the message, if that is another resource.
    pub target: String,
    /// The cause.
    pub mismatch: Mismatch,
}

/// The work that explanations may still use.
pub(super) struct WorkAllowance([RateLimiter; ALLOWANCES]);

impl Default for WorkAllowance {
    fn default() -> Self {
        Self(std::array::from_fn(|_| {
            RateLimiter::new(WORK_PER_S, BURST_WORK, Instant::now())
        }))
    }
}

impl Tracer {
    /// Records that `count` filters of `resource` rejected a message. `explain` evaluates one of the `filters`.
    pub fn record_rejections<F>(
        &self,
        parent: SpanContext,
        resource: &str,
        count: usize,
        filters: impl IntoIterator<Item = F>,
        explain: impl Fn(F, &Budget) -> Option<Rejection>,
    ) {
        if count == 0 {
            return;
        }
        let allowance = &self.allowance.0[hash(resource) as usize % ALLOWANCES];
        let now = Instant::now();
        let limit = allowance.available(now).min(MESSAGE_WORK_MAX);
        let (mut rejections, mut work) = (Vec::new(), 0);
        for filter in filters {
            let Some(remaining) = limit.checked_sub(work + FILTER_WORK) else {
                break;
            };
            let (rejection, spent) = evaluate_within(remaining, |budget| {
                (explain(filter, budget), budget.spent())
            })
            .unwrap_or((None, remaining));
            rejections.extend(rejection);
            work += FILTER_WORK + spent;
        }
        allowance.spend(work, now);
        rejections.sort_by_key(|rejection| rejection.mismatch.failed_fields);
        rejections.truncate(REJECTIONS_MAX);
        for Rejection {
            resource,
            target,
            mismatch,
        } in &rejections
        {
            self.step(parent, StepKind::FilteredOut, resource)
                .target(target)
                .field(&mismatch.field)
                .detail(&mismatch.to_string())
                .record();
        }
        if let omitted @ 1.. = count.saturating_sub(rejections.len()) {
            let detail = format!(
                "To limit the cost of tracing, {omitted} of {count} rejections are not explained. Test the message against the filters in the console."
            );
            self.step(parent, StepKind::FilteredOut, resource)
                .detail(&detail)
                .record();
        }
    }
}
