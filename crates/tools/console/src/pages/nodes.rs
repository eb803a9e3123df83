//! Nodes, partitions, and a change or upgrade under way.

use std::collections::BTreeMap;

use levada_admin_model::doctor::Diagnosis;
use levada_admin_model::report::{Health, MemoryUse, Report};
use levada_admin_model::status::{Partition, Status};
use maud::{Html, html};
use serde_json::{Value, json};

use super::components::section_error;
use super::findings::render_code_spans;
use crate::documents::PageError;
use crate::layout::{Page, copyable_command};
use crate::view::View;
use crate::words;

pub(crate) async fn page(view: &View<'_>) -> Result<Page, PageError> {
    let (status, report, doctor) = futures::join!(
        view.fetch_global::<Status>("status", Value::Null),
        view.or_cached("report", view.fetch_global::<Report>("report", json!({}))),
        view.or_cached(
            "doctor",
            view.fetch_global::<Diagnosis>("doctor", json!({}))
        ),
    );
    let status = status?;
    let reports: BTreeMap<&str, &Health> = report
        .iter()
        .flat_map(|report| &report.members)
        .filter_map(|member| Some((member.node.as_str(), member.health.as_ref()?)))
        .collect();
    let versions = report.as_deref().map(Report::versions).unwrap_or_default();
    let names = status.names();
    let body = html! {
        h1 { "Nodes " small { "cluster " (status.cluster.as_deref().unwrap_or_default()) ", as reported by " (names.name(status.node.as_deref().unwrap_or_default())) } }
        @if !status.readiness.ready { p.refused { "This node is not ready: " (status.readiness.reason.as_deref().unwrap_or_default()) "." } }
        @if versions.len() > 1 { p.stale { strong { "An upgrade is in progress: " } "the nodes run versions " (versions.join(" and ")) ". Upgrade the remaining nodes one at a time." } }
        @if let Some(change) = &status.change {
            p.stale { strong { "A membership change is in progress: " } (change.kind) " " (change.address) " " (names.name(change.node.as_deref().unwrap_or_default()))
                ", running for " (words::age(view.now_ms.saturating_sub(change.since_ms))) "." }
            (copyable_command(&view.command(&["cluster", "wait"])))
        }
        @if let Err(error) = &report { (section_error("Node health", error)) }
        @for finding in doctor.iter().flat_map(|doctor| doctor.findings.iter()).filter(|finding| finding.area == "cluster" && finding.resource.is_none() && matches!(finding.severity.as_str(), "problem" | "warning")) {
            p.refused[finding.severity == "problem"] { (render_code_spans(&finding.text)) "." }
        }
        (members(&status, &reports))
        (memory(&status, &reports))
        (partitions(&status))
    };
    Ok(Page {
        title: "Nodes".to_owned(),
        section: "nodes",
        commands: vec![
            view.command(&["cluster", "status"]),
            view.command(&["doctor"]),
        ],
        is_live: true,
        body,
    })
}

fn members(status: &Status, reports: &BTreeMap<&str, &Health>) -> Html {
    let names = status.names();
    let has_zones = status.members.iter().any(|member| !member.zone.is_empty());
    html! {
        div.table { table {
            thead { tr { th { "Node" } th { "State" } th.number { "Leader of" } th { "Version" } th.number { "Disk free" } th.number { "Clock offset" } @if has_zones { th { "Zone" } } } }
            tbody { @for member in &status.members {
                @let health = reports.get(member.node.as_str());
                tr data-row {
                    td.name title=(member.node) { (names.name(&member.node)) " " span.soft { (member.client_address()) } }
                    td data-label="State" {
                        @if member.is_up() { "up" } @else { span.refused { (member.state) } }
                        @if member.draining { ", drained" } @if member.leaving { ", leaving" }
                        @if member.relayed { ", relayed" }
                        @if let Some(reason) = &member.unready_reason { ", " span.refused { "not ready: " (reason) } }
                    }
                    td.number data-label="Leader of" { (words::of(member.leads.into(), "partition", "partitions")) }
                    td data-label="Version" { @if let Some(health) = health { (health.version) } }
                    td.number data-label="Disk free" { @if let Some(health) = health { (disk(health.disk_free_bytes, health.disk_total_bytes)) } }
                    td.number data-label="Clock offset" { @if let Some(ms) = health.map(|health| health.clock_ahead_ms) { @if ms.abs() < 50 { "in sync" } @else { (ms) " ms" } } }
                    @if has_zones { td data-label="Zone" { (member.zone) } }
                }
            } }
        } }
    }
}

/// Each node's memory, and what uses it on the fullest one.
fn memory(status: &Status, reports: &BTreeMap<&str, &Health>) -> Html {
    let names = status.names();
    let nodes = Vec::from_iter(
        reports
            .iter()
            .filter_map(|(node, health)| Some((names.name(node), health.capacity.as_ref()?))),
    );
    let fullest = nodes.iter().max_by_key(|(_, capacity)| {
        capacity.state_bytes * 1_000 / capacity.state_limit_bytes.max(1)
    });
    html! {
        @if let Some((name, fullest)) = fullest {
            section aria-labelledby="memory" {
                h2 id="memory" { "Memory " small { "writes are rejected when the state reaches 80 % of its limit" } }
                div.table { table {
                    thead { tr { th { "Node" } th { "Level" } th.number { "State" } th.number { "Resident" } } }
                    tbody { @for (name, capacity) in &nodes {
                        tr {
                            td.name { (name) }
                            td data-label="Level" { span.refused[capacity.memory_level != "normal"] { (capacity.memory_level) } }
                            td.number data-label="State" { (gauge("State", capacity.state_bytes, capacity.state_limit_bytes)) " of " (words::bytes(capacity.state_limit_bytes)) }
                            td.number data-label="Resident" { (gauge("Resident", capacity.resident_bytes, capacity.limit_bytes)) " of " (words::bytes(capacity.limit_bytes)) }
                        }
                    } }
                } }
                details id="memory-uses" open[fullest.memory_level != "normal"] {
                    summary { "What uses the memory of " (name) }
                    (uses("Use", &fullest.uses)) (uses("Account", &fullest.accounts)) (uses("Resource", &fullest.resources))
                }
            }
        }
    }
}

fn uses(heading: &str, uses: &[MemoryUse]) -> Html {
    html! {
        @if let Some(largest) = uses.first() {
            div.table { table {
                thead { tr { th { (heading) } th.number { "Memory" } } }
                tbody { @for used in uses.iter().filter(|used| used.bytes > 0) {
                    tr { td.name { (used.name) } td.number data-label="Memory" { (gauge(&used.name, used.bytes, largest.bytes)) } }
                } }
            } }
        }
    }
}

fn gauge(label: &str, bytes: u64, max: u64) -> Html {
    html! { meter aria-label=(label) value=(bytes) max=(max) {} " " (words::bytes(bytes)) }
}

fn disk(free: u64, total: u64) -> Html {
    html! {
        (words::bytes(free))
        @if let Some(percent) = (free * 100).checked_div(total) { " " span.soft { (percent) " %" } }
    }
}

fn partitions(status: &Status) -> Html {
    let names = status.names();
    let all = &status.partitions;
    let lag = |partition: &Partition| {
        let lags = partition.lag.iter();
        lags.map(|(node, lag)| (node.clone(), *lag))
            .max_by_key(|(_, lag)| *lag)
            .filter(|(_, lag)| *lag > 0)
    };
    let is_odd = |partition: &&Partition| partition.leader.is_none() || partition.is_misplaced();
    let odd = all.iter().filter(is_odd).count();
    html! {
        section aria-labelledby="partitions" {
            h2 id="partitions" { "Partitions " small { (all.len()) @if odd == 0 { ", all on their preferred leader" } @else { ", " (odd) " without a leader or not on their preferred leader" } } }
            details id="all-partitions" open[odd > 0] {
                summary { "Leaders and lag" }
                div.table { table {
                    thead { tr { th.number { "Partition" } th { "Leader" } th.number { "Raft term" } th.number { "Last log index" } th { "Largest replica lag" } } }
                    tbody { @for partition in all {
                        tr {
                            td.number data-label="Partition" { (partition.partition) }
                            td data-label="Leader" { @match partition.leader.as_deref() { Some(leader) => (names.name(leader)), None => span.refused { "none" } } }
                            td.number data-label="Raft term" { @if let Some(term) = partition.term { (term) } }
                            td.number data-label="Last log index" { @if let Some(last) = partition.last_log_index { (words::count(last)) } }
                            td data-label="Largest replica lag" { @if let Some((node, lag)) = lag(partition) { (names.name(&node)) ": " (words::of(lag, "entry", "entries")) } @else { span.soft { "none" } } }
                        }
                    } }
                } }
            }
        }
    }
}
