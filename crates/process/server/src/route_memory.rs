//! Reports the use of the routes' memory budgets to Prometheus and to `levada doctor`.

use std::collections::BTreeMap;
use std::sync::Arc;

use levada_host::Host;
use levada_host::delivery::{RouteKind, RouteMemory};
use levada_host::prometheus::Page;
use levada_node::Node;

/// Every kind of route has a sample, so the metric also lists the kinds.
pub(crate) fn write_metrics(page: &mut Page, memory: &RouteMemory) {
    let budgets = memory
        .budgets()
        .map(|(name, budget)| (name, budget.usage(), budget.capacity()));
    let name = "levada_route_memory_bytes";
    let help = "Estimated memory that routes hold on this node, in bytes";
    page.family(name, "gauge", help);
    for (budget, usage, _) in &budgets {
        for kind in RouteKind::ALL {
            let bytes = usage.held_by_tag.get(kind as usize).unwrap_or(&0);
            page.line(name, &[("budget", budget), ("kind", &kind.name())], bytes);
        }
    }
    let name = "levada_route_memory_limit_bytes";
    page.family(name, "gauge", "Memory that routes may hold now, in bytes");
    for (budget, _, capacity) in &budgets {
        page.line(name, &[("budget", budget)], capacity);
    }
    let name = "levada_route_memory_waiting_requests";
    page.family(name, "gauge", "Requests of routes that wait for memory");
    for (budget, usage, _) in &budgets {
        page.line(name, &[("budget", budget)], usage.waiting);
    }
}

pub(crate) fn add_to_reports(node: &Node, host: &Arc<Host>) {
    // A strong reference would form a cycle through the host's broker.
    let host = Arc::downgrade(host);
    node.report_memory_waits(Box::new(move || {
        host.upgrade()
            .map_or_else(BTreeMap::new, |host| wait_ms(&host.memory))
    }));
}

/// The age of each account's oldest waiting request, in milliseconds.
fn wait_ms(memory: &RouteMemory) -> BTreeMap<u64, u64> {
    let mut waits = BTreeMap::new();
    for (_, budget) in memory.budgets() {
        for (account, wait) in budget.usage().longest_waits {
            let longest: &mut u64 = waits.entry(account.number()).or_default();
            *longest = (*longest).max(wait.as_millis() as u64);
        }
    }
    waits
}
