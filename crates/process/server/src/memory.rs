//! Creates the node's memory pool, and reports its use.

use levada_admin_model::report::{Capacity, MemoryUse};
use levada_capacity::{Level, MEMORY_LIMIT_MIN, MemoryPool, available_memory, resident_probe};
use levada_host::prometheus::Page;
use levada_node::{CapacityReport, NodeStats};

/// Sizes the pool from the lowest of the setting, the cgroup's limit and the machine's memory.
pub(crate) fn create_pool(configured: Option<u64>) -> Result<MemoryPool, String> {
    let limit = configured.into_iter().chain(available_memory()).min();
    let limit = limit.ok_or("failed to determine the machine's memory; set memory_limit")?;
    if limit < MEMORY_LIMIT_MIN {
        return Err(format!(
            "a node needs at least {} MiB of memory, but its container or machine has {} MiB",
            MEMORY_LIMIT_MIN >> 20,
            limit >> 20
        ));
    }
    let pool = MemoryPool::new(limit, resident_probe());
    tracing::info!(
        limit_mib = limit >> 20,
        state_limit_mib = pool.state_limit() >> 20,
        "memory"
    );
    Ok(pool)
}

pub(crate) fn report(report: &CapacityReport) -> Capacity {
    let [uses, accounts, resources] =
        [&report.uses, &report.accounts, &report.resources].map(|uses| {
            let mut uses = Vec::from_iter(uses.iter().map(|used| MemoryUse {
                name: used.name.clone(),
                bytes: used.bytes,
            }));
            uses.sort_by_key(|used| std::cmp::Reverse(used.bytes));
            uses
        });
    Capacity {
        memory_level: Level::from_number(report.memory_level).name().to_owned(),
        disk_level: Level::from_number(report.disk_level).name().to_owned(),
        limit_bytes: report.limit_bytes,
        resident_bytes: report.resident_bytes,
        state_bytes: report.state_bytes,
        state_limit_bytes: report.state_limit_bytes,
        heaviest_accounts: report
            .heaviest_in_memory
            .iter()
            .map(|number| format!("{number:012}"))
            .collect(),
        uses,
        accounts,
        resources,
    }
}

pub(crate) fn write_metrics(page: &mut Page, stats: &NodeStats) {
    let (report, rejected) = (&stats.capacity, stats.rejected_writes);
    for (name, help, value) in [
        (
            "levada_memory_limit_bytes",
            "Memory that this node may use, in bytes",
            report.limit_bytes,
        ),
        (
            "levada_memory_resident_bytes",
            "Resident size of this node, in bytes",
            report.resident_bytes,
        ),
        (
            "levada_memory_state_bytes",
            "Memory that the state takes, including unsaved changes, in bytes",
            report.state_bytes,
        ),
        (
            "levada_memory_state_limit_bytes",
            "Memory that the state may take, in bytes",
            report.state_limit_bytes,
        ),
        (
            "levada_memory_level",
            "0 normal, 1 nearly full, 2 rejecting the heaviest accounts, 3 rejecting all accounts, 4 also pausing deliveries",
            report.memory_level.into(),
        ),
    ] {
        page.family(name, "gauge", help);
        page.line(name, &[], value);
    }
    for (name, help, label, uses) in [
        (
            "levada_memory_bytes",
            "Memory by use, in bytes",
            "use",
            &report.uses,
        ),
        (
            "levada_memory_account_bytes",
            "State of the accounts that use the most memory, in bytes",
            "account",
            &report.accounts,
        ),
    ] {
        page.family(name, "gauge", help);
        for used in uses {
            page.line(name, &[(label, &used.name)], used.bytes);
        }
    }
    let name = "levada_capacity_rejections_total";
    page.family(
        name,
        "counter",
        "Writes that this node rejected because a node's memory or disk was nearly full",
    );
    for (cause, count) in ["memory", "disk"].into_iter().zip(rejected) {
        page.line(name, &[("cause", &cause)], count);
    }
}
