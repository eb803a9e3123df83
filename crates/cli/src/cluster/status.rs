//! `levada cluster status`: nodes, partitions, leaders and lag, as one node sees them.

use std::fmt::Write as _;

use levada_admin_model::status::{Partition, Status};

use crate::document::or_dash;

/// Formats the status as tables.
pub(super) fn table(document: &Status) -> String {
    let mut out = String::new();
    let names = document.names();
    let name = |id: &Option<String>| or_dash(id.as_ref().map(|id| names.name(id)));
    let is_ready = document.readiness.ready;
    let state = if is_ready {
        "ready".to_owned()
    } else {
        format!("not ready: {}", or_dash(document.readiness.reason.as_ref()))
    };
    // Writing to a String does not fail.
    let _ = writeln!(
        out,
        "cluster {}, seen by {}, {state}",
        or_dash(document.cluster.as_ref()),
        name(&document.node)
    );
    if let Some(change) = &document.change {
        let (kind, address) = (&change.kind, &change.address);
        let _ = writeln!(
            out,
            "membership change in progress: {kind} {address} {}",
            name(&change.node)
        );
    }
    if let Some(summary) = document.repair_summary() {
        let _ = writeln!(out, "{summary}");
    }
    // Zones and replica sets are shown only if there are any: in a small cluster, every member has a replica of every
    // partition.
    let has_zones = document.members.iter().any(|m| !m.zone.is_empty());
    let partial = 1..document.members.len();
    let has_sets = document
        .partitions
        .iter()
        .any(|p| partial.contains(&p.replica_set.len()));
    let mut heads = vec!["node", "peers", "clients", "state", "leads"];
    heads.extend(has_sets.then_some("replicas"));
    heads.extend(has_zones.then_some("zone"));
    // Logs and metrics identify nodes by ID.
    let has_names = document
        .members
        .iter()
        .any(|m| names.get(&m.node).is_some());
    heads.extend(has_names.then_some("id"));
    let mut members = vec![heads.into_iter().map(str::to_owned).collect::<Vec<_>>()];
    members.extend(document.members.iter().map(|member| {
        let mut row = vec![
            names.name(&member.node).to_owned(),
            member.peer_address.clone(),
            member.client_address(),
            member.state.clone(),
            member.leads.to_string(),
        ];
        row.extend(has_sets.then(|| member.replicas.to_string()));
        row.extend(has_zones.then(|| member.zone.clone()));
        row.extend(has_names.then(|| member.node.clone()));
        row.extend(member.draining.then(|| "draining".to_owned()));
        row.extend(member.leaving.then(|| "leaving".to_owned()));
        row.extend(member.dead.then(|| "dead".to_owned()));
        row.extend(member.disk_full.then(|| "disk full".to_owned()));
        row.extend(member.relayed.then(|| "relayed".to_owned()));
        let reason = member.unready_reason.iter();
        row.extend(reason.map(|reason| format!("not ready: {reason}")));
        row
    }));
    let mut partitions = vec![
        ["partition", "leader", "term", "last", "applied", "lag"]
            .map(str::to_owned)
            .to_vec(),
    ];
    if has_sets {
        partitions[0].push("replicas".to_owned());
    }
    partitions.extend(document.partitions.iter().map(|partition| {
        let mut row = vec![
            partition.partition.to_string(),
            name(&partition.leader),
            or_dash(partition.term),
            or_dash(partition.last_log_index),
            or_dash(partition.applied_index),
            names.replace_ids(&lag(partition)),
        ];
        row.extend(has_sets.then(|| names.replace_ids(&partition.replica_set.join(" "))));
        row.extend(
            partition
                .under_replicated
                .then(|| "under-replicated".to_owned()),
        );
        row
    }));
    for rows in [members, partitions] {
        out.push('\n');
        align(&mut out, &rows);
    }
    out
}

/// Each lagging member's lag in log entries.
fn lag(partition: &Partition) -> String {
    let behind = partition.lag.iter().filter(|(_, entries)| **entries > 0);
    let words: Vec<String> = behind
        .map(|(node, entries)| format!("{node}:{entries}"))
        .collect();
    if words.is_empty() {
        "-".to_owned()
    } else {
        words.join(" ")
    }
}

/// Writes a table with columns as wide as their widest cells.
pub(crate) fn align(out: &mut String, rows: &[Vec<String>]) {
    let columns = rows.iter().map(Vec::len).max().unwrap_or(0);
    let width = |column: usize| {
        rows.iter()
            .filter_map(|row| row.get(column))
            .map(String::len)
            .max()
            .unwrap_or(0)
    };
    let widths: Vec<usize> = (0..columns).map(width).collect();
    for row in rows {
        let cells = row
            .iter()
            .zip(&widths)
            .map(|(cell, width)| format!("{cell:<width$}"));
        out.push_str(cells.collect::<Vec<_>>().join("  ").trim_end());
        out.push('\n');
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::document::parse;

    #[test]
    fn status_is_formatted_as_table() {
        let document = serde_json::json!({
            "cluster": "00ff", "node": "n1", "ready": false, "reason": "no leader",
            "members": [{ "node": "n1", "peer_address": "a:1", "http_address": "0.0.0.0:2", "state": "self", "leads": 1, "draining": true }],
            "change": { "kind": "add", "address": "b:1", "node": null },
            "partitions": [
                { "partition": 0, "leader": "n1", "term": 3, "last_log_index": 9, "applied_index": 9, "lag": { "n1": 0, "n2": 4 } },
                { "partition": 1, "leader": null, "term": 3, "last_log_index": 9, "applied_index": 9, "lag": {} },
            ],
        });
        let expected = "\
cluster 00ff, seen by a, not ready: no leader
membership change in progress: add b:1 -

node  peers  clients  state  leads  id
a     a:1    a:2      self   1      n1  draining

partition  leader  term  last  applied  lag
0          a       3     9     9        n2:4
1          -       3     9     9        -
";
        assert_eq!(table(&parse(&document).unwrap()), expected);
    }

    #[test]
    fn replica_sets_and_zones_are_shown_if_present() {
        let member = |node: &str, zone: &str| serde_json::json!({ "node": node, "peer_address": "a:1", "http_address": "a:2", "state": "up", "leads": 1, "copies": 1, "zone": zone });
        let document = serde_json::json!({
            "cluster": "00ff", "node": "n1", "ready": true,
            "members": [member("n1", "east"), member("n2", "")],
            "partitions": [{ "partition": 1, "leader": "n2", "set": ["n2"], "term": null, "last_log_index": null, "applied_index": null, "lag": {} }],
        });
        let expected = "\
cluster 00ff, seen by n1, ready

node  peers  clients  state  leads  replicas  zone
n1    a:1    a:2      up     1      1         east
n2    a:1    a:2      up     1      1

partition  leader  term  last  applied  lag  replicas
1          n2      -     -     -        -    n2
";
        assert_eq!(table(&parse(&document).unwrap()), expected);
    }
}
