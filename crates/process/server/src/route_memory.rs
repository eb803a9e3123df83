//! Reports the use of the routes' memory budgets to Prometheus and to `levada doctor`.

use std::collections::BTreeMap;
use std::sync::Arc;

use levada_host::Host;
use levada_host::delivery::RouteMemory;
use levada_host::prometheus::Page;
use levada_node::Node;

/// Every kind of route has a sample, so the metric also lists the kinds.
pub(crate) fn write_metrics(page: &mut Page, memory: &RouteMemory) {
    let budgets = memory
        .budgets()
        .map(|(name, budget)| (name, budget.usage()));
    let name = "levada_route_memory_bytes";
    let help = "Estimated memory that routes hold on this node, in bytes";
    page.family(name, "gauge", help);
    for (budget, usage) in &budgets {
        for (kind, bytes) in usage.held {
            page.line(name, &[("budget", budget), ("kind", &kind.name())], bytes);
        }
    }
    let name = "levada_route_memory_limit_bytes";
    page.family(name, "gauge", "Size of a memory budget of routes, in bytes");
    for (budget, usage) in &budgets {
        page.line(name, &[("budget", budget)], usage.capacity);
    }
    let name = "levada_route_memory_waiting_requests";
    page.family(name, "gauge", "Requests of routes that wait for memory");
    for (budget, usage) in &budgets {
        let requests: usize = usage.waiting.iter().map(|(_, count)| count).sum();
        page.line(name, &[("budget", budget)], requests);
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
        for (account, wait) in budget.longest_waits() {
            let longest: &mut u64 = waits.entry(account.number()).or_default();
            *longest = (*longest).max(wait.as_millis() as u64);
        }
    }
    waits
}
