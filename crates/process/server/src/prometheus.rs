//! The page of `/metrics`, in Prometheus's text format. Names and meanings: `docs/reference/metrics.md`.
//!
//! A node reports the queue partitions that it leads. Sum over all nodes for a queue's total.

use std::fmt::Display;
use std::time::Duration;

use levada_admin_model::report::LastBackup;
use levada_broker::Broker;
use levada_gateway::{AuthMode, LATENCY_BOUNDS_MICROS, Outcome, RequestMetrics};
use levada_host::Host;
use levada_host::prometheus::Page;
use levada_node::{ClusterStatus, MemberHealth, NodeStats};

use crate::certificate_expiry::Certificates;
use crate::process::Process;

/// A snapshot of a node's metrics.
pub(crate) struct NodeMetrics {
    pub(crate) status: ClusterStatus,
    pub(crate) stats: NodeStats,
    pub(crate) backups: Vec<LastBackup>,
    pub(crate) broker: Broker,
    pub(crate) maintenance: levada_node::Maintenance,
    pub(crate) certificates: Certificates,
    /// The effective auth mode.
    pub(crate) auth: AuthMode,
}

/// Renders all metrics.
pub(crate) fn page(
    requests: &RequestMetrics,
    host: Option<&Host>,
    node: Option<&NodeMetrics>,
    ready: bool,
    up: Duration,
) -> String {
    let mut page = Page(String::with_capacity(16 * 1024));
    page.family(
        "levada_build_info",
        "gauge",
        "Always 1; the version label gives the Levada version",
    );
    page.line(
        "levada_build_info",
        &[("version", &env!("CARGO_PKG_VERSION"))],
        1,
    );
    page.single(
        "levada_ready",
        "gauge",
        "1 if this node is ready to serve requests, otherwise 0",
        u8::from(ready),
    );
    page.single(
        "levada_uptime_seconds",
        "gauge",
        "Time since this node started, in seconds",
        up.as_secs(),
    );
    write_process(&mut page);
    write_requests(&mut page, requests);
    if let Some(host) = host {
        crate::quotas::write_metrics(&mut page, &host.quotas);
        host.deliveries.write_metrics(&mut page);
        crate::route_memory::write_metrics(&mut page, &host.memory);
        host.tracer.write_metrics(&mut page);
    }
    for service in host.into_iter().flat_map(Host::services) {
        service.write_metrics(&mut page);
    }
    if let Some(node) = node {
        crate::memory::write_metrics(&mut page, &node.stats);
        page.family(
            "levada_auth_mode",
            "gauge",
            "1 for the cluster's current auth mode: open, report or enforce",
        );
        for one in AuthMode::ALL {
            page.line(
                "levada_auth_mode",
                &[("mode", &one)],
                u8::from(one == node.auth),
            );
        }
    }
    page.single(
        "levada_auth_refused_total",
        "counter",
        "Requests rejected because of a missing or invalid access key or signature",
        requests.authentication_failures(),
    );
    page.single(
        "levada_auth_reported_total",
        "counter",
        "Requests allowed in report mode that enforce mode would reject",
        host.map_or(0, |host| host.access.reports.count()),
    );
    if let Some(node) = node {
        write_queues(&mut page, node);
        write_stream_queues(&mut page, node);
        write_dropped(&mut page, node);
        write_task_failures(&mut page, &node.broker);
        crate::tiering::write_metrics(&mut page, &node.broker);
        crate::scrub::write_metrics(&mut page, &node.maintenance);
        write_partitions(&mut page, &node.status);
        crate::backups::write_metrics(&mut page, &node.backups);
        node.certificates.write_metrics(&mut page);
        write_clock(&mut page, &node.stats);
        write_disk(&mut page, &node.stats);
    }
    page.0
}

fn write_task_failures(page: &mut Page, broker: &Broker) {
    let failures = broker.supervisor().failures();
    page.single(
        "levada_task_failures_total",
        "counter",
        "Background tasks that panicked and were restarted",
        failures.values().map(|task| task.count).sum::<u64>(),
    );
}

fn seconds(micros: u64) -> f64 {
    micros as f64 / 1e6
}

fn write_process(page: &mut Page) {
    let process = Process::read();
    if let Some(bytes) = process.resident_bytes {
        page.single(
            "process_resident_memory_bytes",
            "gauge",
            "Resident memory of the process, in bytes",
            bytes,
        );
    }
    if let Some(seconds) = process.cpu_seconds {
        page.single(
            "process_cpu_seconds_total",
            "counter",
            "CPU time used by the process, in seconds",
            seconds,
        );
    }
    if let Some(files) = process.open_files {
        page.single(
            "process_open_fds",
            "gauge",
            "Open file descriptors, including sockets",
            files,
        );
    }
    if let Some(files) = process.open_files_max {
        page.single(
            "process_max_fds",
            "gauge",
            "Maximum number of open file descriptors",
            files,
        );
    }
    if let Some(seconds) = process.started_at_seconds {
        page.single(
            "process_start_time_seconds",
            "gauge",
            "Start time of the process, in seconds since the Unix epoch",
            seconds,
        );
    }
}

fn write_requests(page: &mut Page, requests: &RequestMetrics) {
    page.single(
        "levada_http_connections",
        "gauge",
        "Open client connections",
        requests.connections(),
    );
    let rejected = requests.connections_rejected();
    page.single(
        "levada_http_connections_refused_total",
        "counter",
        "Client connections rejected because the connection limit was reached",
        rejected,
    );
    let overdue = requests.connections_overdue();
    page.single(
        "levada_http_connections_overdue_total",
        "counter",
        "Client connections closed because they were too slow or idle",
        overdue,
    );
    page.single(
        "levada_tls_handshakes_failed_total",
        "counter",
        "TLS handshakes that failed or timed out",
        requests.handshakes_failed(),
    );
    let actions = requests.actions();
    let name = "levada_requests_total";
    page.family(name, "counter", "Requests by action and result");
    for action in &actions {
        for (outcome, count) in Outcome::ALL
            .iter()
            .zip(action.outcomes)
            .filter(|(_, count)| *count > 0)
        {
            page.line(
                name,
                &[("action", &action.action), ("result", &outcome.as_str())],
                count,
            );
        }
    }
    page.family(
        "levada_request_duration_seconds",
        "histogram",
        "Time from receiving the request headers to the response, including long-poll waits",
    );
    for action in &actions {
        let label: (&str, &dyn Display) = ("action", &action.action);
        let mut sum = 0;
        for (n, count) in action.buckets.iter().enumerate() {
            sum += count;
            let bucket = "levada_request_duration_seconds_bucket";
            match LATENCY_BOUNDS_MICROS.get(n) {
                Some(bound) => page.line(bucket, &[label, ("le", &seconds(*bound))], sum),
                None => page.line(bucket, &[label, ("le", &"+Inf")], sum),
            }
        }
        page.line(
            "levada_request_duration_seconds_sum",
            &[label],
            seconds(action.micros_sum),
        );
        page.line("levada_request_duration_seconds_count", &[label], sum);
    }
}

fn write_queues(page: &mut Page, node: &NodeMetrics) {
    let named = node
        .stats
        .queues
        .iter()
        .filter_map(|entry| Some((node.broker.queues().get(entry.0)?, entry)))
        // Subscriptions' delivery queues have internal names that users do not know.
        .filter(|(queue, _)| queue.subscription.is_none());
    let named: Vec<_> = named.collect();
    let name = "levada_queue_messages";
    page.family(
        name,
        "gauge",
        "Messages in the queue, counting only partitions that this node leads",
    );
    for (queue, (_, counts, _)) in &named {
        for (state, count) in [
            ("ready", counts.ready),
            ("in_flight", counts.in_flight),
            ("delayed", counts.delayed),
        ] {
            let labels: [(&str, &dyn Display); 4] = [
                ("account", &queue.account),
                ("region", &queue.region),
                ("queue", &queue.name),
                ("state", &state),
            ];
            page.line(name, &labels, count);
        }
    }
    let name = "levada_queue_oldest_message_age_seconds";
    page.family(
        name,
        "gauge",
        "Age of the oldest available message in the queue, counting only partitions that this node leads",
    );
    for (queue, (_, _, age_ms)) in &named {
        let labels: [(&str, &dyn Display); 3] = [
            ("account", &queue.account),
            ("region", &queue.region),
            ("queue", &queue.name),
        ];
        page.line(name, &labels, *age_ms as f64 / 1e3);
    }
}

fn write_stream_queues(page: &mut Page, node: &NodeMetrics) {
    let name = "levada_stream_queue_expired_records";
    page.family(
        name,
        "gauge",
        "Stream records that expired before a stream queue's consumers acknowledged them, counting only shards that this node leads",
    );
    for (id, expired) in &node.stats.expired_in_stream_queues {
        let Some(queue) = node.broker.stream_queues().get(id.0) else {
            continue;
        };
        let labels: [(&str, &dyn Display); 4] = [
            ("account", &queue.stream.account),
            ("region", &queue.stream.region),
            ("stream", &queue.stream.row.name),
            ("queue", &queue.row().name),
        ];
        page.line(name, &labels, expired);
    }
}

fn write_dropped(page: &mut Page, node: &NodeMetrics) {
    let name = "levada_records_dropped_total";
    let help = "Records that this node discarded without delivering them";
    page.family(name, "counter", help);
    for dropped in node.broker.dropped() {
        let labels: [(&str, &dyn Display); 3] = [
            ("service", &dropped.service),
            ("resource", &dropped.resource),
            ("reason", &dropped.reason.as_str()),
        ];
        page.line(name, &labels, dropped.count);
    }
}

fn write_partitions(page: &mut Page, status: &ClusterStatus) {
    let of_each = |page: &mut Page,
                   name: &str,
                   help: &str,
                   value: &dyn Fn(&levada_node::PartitionStatus) -> Option<u64>| {
        page.family(name, "gauge", help);
        for partition in &status.partitions {
            // Most values are unknown for a partition without a local replica.
            if let Some(value) = value(partition) {
                page.line(name, &[("partition", &partition.partition.0)], value);
            }
        }
    };
    of_each(
        page,
        "levada_partition_term",
        "Current Raft term of the partition",
        &|p| Some(p.replica.as_ref()?.term),
    );
    of_each(
        page,
        "levada_partition_is_leader",
        "1 if this node is the partition's leader, otherwise 0",
        &|p| Some(u64::from(p.leader == Some(status.node))),
    );
    of_each(
        page,
        "levada_partition_has_leader",
        "1 if the partition has a leader and a majority that this node can reach, otherwise 0",
        &|p| Some(u64::from(p.is_available)),
    );
    of_each(
        page,
        "levada_partition_last_log_index",
        "Index of the partition's last Raft log entry on this node",
        &|p| Some(p.replica.as_ref()?.last_log_index),
    );
    of_each(
        page,
        "levada_partition_applied_index",
        "Index of the partition's last Raft log entry applied on this node",
        &|p| Some(p.replica.as_ref()?.applied_index),
    );
    let name = "levada_partition_lag_entries";
    page.family(
        name,
        "gauge",
        "Replication lag of a member in Raft log entries, reported by the partition's leader",
    );
    for partition in &status.partitions {
        for (node, lag) in &partition.lag {
            page.line(
                name,
                &[("partition", &partition.partition.0), ("node", node)],
                lag,
            );
        }
    }
    write_repair(page, status);
    write_member_health(page, status);
    let name = "levada_member_up";
    page.family(
        name,
        "gauge",
        "1 if this node can reach the cluster member, otherwise 0",
    );
    for member in &status.members {
        let up = u8::from(matches!(member.state, "up" | "self"));
        page.line(
            name,
            &[("node", &member.node), ("address", &member.peer_address)],
            up,
        );
    }
}

fn write_repair(page: &mut Page, status: &ClusterStatus) {
    let repair = &status.repair;
    let help = "Partitions with fewer live replicas than the replication factor";
    let count = repair.under_replicated.len();
    page.single("levada_partitions_under_replicated", "gauge", help, count);
    for (name, help, nodes) in [
        (
            "levada_member_dead",
            "Whether a member has been unreachable for the repair delay",
            &repair.dead,
        ),
        (
            "levada_member_disk_full",
            "Whether a member's free space is below the reserve",
            &repair.disk_full,
        ),
    ] {
        page.family(name, "gauge", help);
        for member in &status.members {
            page.line(
                name,
                &[("node", &member.node), ("address", &member.peer_address)],
                u8::from(nodes.contains(&member.node)),
            );
        }
    }
}

/// What each reachable member reports about itself.
fn write_member_health(page: &mut Page, status: &ClusterStatus) {
    let mut family = |name: &str, help: &str, value: fn(&MemberHealth) -> usize| {
        page.family(name, "gauge", help);
        for member in &status.members {
            if let Some(health) = status.repair.members.get(&member.node) {
                page.line(
                    name,
                    &[("node", &member.node), ("address", &member.peer_address)],
                    value(health),
                );
            }
        }
    };
    family(
        "levada_member_unready",
        "1 if a reachable member has reported not ready for 5 seconds, otherwise 0",
        |health| usize::from(!health.unready_reason.is_empty()),
    );
    family(
        "levada_member_stuck_replicas",
        "A member's replicas that are behind and have applied nothing for 10 seconds",
        |health| health.stuck.len(),
    );
    family(
        "levada_member_relayed_peers",
        "Peers that a member reaches only through another member",
        |health| health.relayed.len(),
    );
    family(
        "levada_member_diverged_directories",
        "Directories that a member has set aside with acknowledged writes that the cluster lacks or may lack",
        |health| health.diverged.len(),
    );
}

fn write_clock(page: &mut Page, stats: &NodeStats) {
    let help = "How far this node's wall clock is ahead of cluster time";
    let offset = stats.clock_offset_ms as f64 / 1e3;
    page.single("levada_clock_offset_seconds", "gauge", help, offset);
    let help = "1 if this node's wall clock disagrees with the majority of members, otherwise 0";
    let skewed = u8::from(stats.clock_skewed);
    page.single("levada_clock_skewed", "gauge", help, skewed);
    let help = "1 if this node's disk has stopped completing syncs, otherwise 0";
    let stalled = u8::from(stats.disk_stalled);
    page.single("levada_disk_stalled", "gauge", help, stalled);
}

fn write_disk(page: &mut Page, stats: &NodeStats) {
    let summary = |page: &mut Page, name: &str, help: &str, count: u64, micros: u64| {
        page.family(name, "summary", help);
        page.line(&format!("{name}_sum"), &[], seconds(micros));
        page.line(&format!("{name}_count"), &[], count);
    };
    page.single(
        "levada_log_bytes",
        "gauge",
        "Size of the Raft log files, in bytes",
        stats.log_disk_bytes,
    );
    page.single(
        "levada_segment_bytes",
        "gauge",
        "Size of the segment files that store message payloads, in bytes",
        stats.segment_disk_bytes,
    );
    page.single(
        "levada_checkpoint_bytes",
        "gauge",
        "Size of the page files of the checkpoints, in bytes",
        stats.checkpoint_disk_bytes,
    );
    page.single(
        "levada_checkpoints_failing",
        "gauge",
        "Partitions whose last checkpoint on this node has failed",
        stats.failed_checkpoints,
    );
    summary(
        page,
        "levada_fsync_duration_seconds",
        "Duration of Raft log fsync calls, in seconds",
        stats.fsyncs,
        stats.fsync_micros_sum,
    );
    let help = "Time to commit Raft proposals made on this node, in seconds";
    summary(
        page,
        "levada_commit_duration_seconds",
        help,
        stats.commits,
        stats.commit_micros_sum,
    );
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn page_without_a_node_is_well_formed() {
        let text = page(
            &RequestMetrics::default(),
            None,
            None,
            false,
            Duration::from_secs(3),
        );
        assert!(
            text.contains("\nlevada_ready 0\n") && text.contains("\nlevada_uptime_seconds 3\n")
        );
        for line in text.lines().filter(|line| !line.starts_with('#')) {
            let (name, value) = line.rsplit_once(' ').unwrap();
            assert!(
                value.parse::<f64>().is_ok() && name.starts_with(|c: char| c.is_ascii_lowercase()),
                "{line}"
            );
        }
    }

    #[test]
    fn labels_are_escaped() {
        let mut page = Page(String::new());
        page.line("a", &[("b", &"x\"y\\z\n"), ("c", &1)], 2);
        assert_eq!(page.0, "a{b=\"x\\\"y\\\\z\\n\",c=\"1\"} 2\n");
    }
}
