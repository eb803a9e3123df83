//! Stops functions that invoke themselves in a loop, directly or through other resources.

use levada_host::Host;
use levada_host::delivery::RECURSION;
use levada_host::delivery::lineage::{self, HOPS_MAX};

use crate::destination::SENDER;
use crate::metrics::Metric;
use crate::model::function::Function;
use crate::model::name::ResourceKey;
use crate::shapes::RecursiveLoop;

pub(crate) const LOOP_ERROR: &str = "Lambda stopped a recursive loop: one chain of requests has invoked the function 16 times. Remove the loop, or allow it with PutFunctionRecursionConfig";

/// How often the chain of requests in `trace` has invoked the function.
pub(crate) fn depth(trace: &str, key: &ResourceKey) -> u32 {
    if trace.is_empty() {
        0
    } else {
        lineage::hops(trace, &key.arn())
    }
}

/// Whether the function must not be invoked for a request with this trace header.
pub(crate) fn is_loop(trace: &str, key: &ResourceKey, function: &Function) -> bool {
    !allows_recursion(function) && depth(trace, key) >= HOPS_MAX
}

/// The trace header that an invocation receives.
pub(crate) fn enter(trace: &str, key: &ResourceKey, now_ms: u64) -> String {
    lineage::add_hop(trace, &key.arn(), now_ms)
}

/// The trace header for the failure destination of an event that never ran. `None` if that destination keeps returning
/// the event to the function, which is a loop without invocations.
pub(crate) fn skip(trace: &str, key: &ResourceKey, now_ms: u64) -> Option<String> {
    let resource = format!("{key}/skipped");
    (lineage::hops(trace, &resource) < HOPS_MAX).then(|| lineage::add_hop(trace, &resource, now_ms))
}

/// Records that recursive invocations were stopped. The next success does not clear this status, because a loop also
/// has successes.
pub(crate) fn report(host: &Host, key: &ResourceKey, count: u64) {
    Metric::RECURSIVE_INVOCATIONS_DROPPED.record(host, key, count);
    host.deliveries.set(
        &SENDER.route(key.account, &key.arn(), RECURSION),
        Some(LOOP_ERROR),
    );
}

/// The error, if a loop was stopped recently and is still not allowed.
pub(crate) fn recent_error(host: &Host, key: &ResourceKey, function: &Function) -> Option<String> {
    let failure = host.deliveries.failure(&key.arn(), RECURSION)?;
    (!allows_recursion(function)).then_some(failure.message)
}

fn allows_recursion(function: &Function) -> bool {
    function.attachments.recursive_loop == Some(RecursiveLoop::Allow)
}
