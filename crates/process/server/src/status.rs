//! The response of `/_levada/status`: the cluster as one node sees it.

use std::collections::BTreeMap;

use levada_admin_model::status::{Change, Member, Partition, Readiness, Status};
use levada_gateway::AuthMode;
use levada_node::{
    ChangeStatus, ClusterStatus, MemberHealth, MemberStatus, PartitionStatus, RepairStatus,
};
use levada_types::NodeId;

/// Builds the status document.
pub(crate) fn document(
    status: ClusterStatus,
    readiness: Readiness,
    auth: AuthMode,
    encrypted: bool,
    plaintext_peers: bool,
) -> Status {
    let repair = &status.repair;
    Status {
        readiness,
        version: env!("CARGO_PKG_VERSION").to_owned(),
        cluster: Some(format!("{:016x}", status.cluster)),
        node: Some(status.node.to_string()),
        encrypted,
        plaintext_peers,
        auth: auth.as_str().to_owned(),
        members: status
            .members
            .into_iter()
            .map(|m| member(m, status.node, repair))
            .collect(),
        members_version: status.members_version,
        change: status.change.map(change),
        repair_after_secs: repair.after.map_or(0, |delay| delay.as_secs()),
        partitions: status
            .partitions
            .iter()
            .map(|p| partition(p, repair))
            .collect(),
    }
}

fn member(member: MemberStatus, me: NodeId, repair: &RepairStatus) -> Member {
    let (own, health) = (repair.members.get(&me), repair.members.get(&member.node));
    Member {
        node: member.node.to_string(),
        peer_address: member.peer_address,
        http_address: member.http_address,
        state: member.state.to_owned(),
        leads: member.leads,
        zone: member.zone,
        replicas: member.replica_count,
        draining: member.draining,
        leaving: member.leaving,
        dead: repair.dead.contains(&member.node),
        disk_full: repair.disk_full.contains(&member.node),
        unready_reason: health.and_then(unready_reason),
        relayed: own.is_some_and(|own| own.relayed.contains(&member.node.0)),
    }
}

pub(crate) fn unready_reason(health: &MemberHealth) -> Option<String> {
    Some(health.unready_reason.clone()).filter(|reason| !reason.is_empty())
}

fn change(change: ChangeStatus) -> Change {
    Change {
        kind: change.kind.to_owned(),
        address: change.address,
        node: change.node.map(|node| node.to_string()),
        since_ms: change.since_ms,
    }
}

fn partition(partition: &PartitionStatus, repair: &RepairStatus) -> Partition {
    let names =
        |nodes: &[NodeId]| -> Vec<String> { nodes.iter().map(ToString::to_string).collect() };
    let replica = partition.replica.as_ref();
    Partition {
        partition: partition.partition.0,
        leader: partition.leader.map(|node| node.to_string()),
        preferred: partition.preferred.map(|node| node.to_string()),
        default_leader: partition.default_leader.map(|node| node.to_string()),
        replica_set: names(&partition.replica_set),
        placed: partition.placed,
        under_replicated: repair.under_replicated.contains(&partition.partition),
        term: replica.map(|replica| replica.term),
        last_log_index: replica.map(|replica| replica.last_log_index),
        applied_index: replica.map(|replica| replica.applied_index),
        voters: replica.map(|replica| names(&replica.voters)),
        raft: replica.map(|replica| replica.raft.clone()),
        lag: lag(&partition.lag),
    }
}

/// The number of log entries that each member lacks, by node ID.
pub(crate) fn lag(lag: &BTreeMap<NodeId, u64>) -> BTreeMap<String, u64> {
    lag.iter()
        .map(|(node, lag)| (node.to_string(), *lag))
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use levada_types::PartitionId;
    use serde_json::{Value, json};

    #[test]
    fn cluster_status_converts_to_expected_json() {
        let status = ClusterStatus {
            cluster: 255,
            node: NodeId(u64::MAX),
            members: Vec::new(),
            members_version: 4,
            change: None,
            repair: RepairStatus::default(),
            partitions: vec![PartitionStatus {
                is_available: true,
                partition: PartitionId(3),
                leader: Some(NodeId(7)),
                preferred: None,
                default_leader: None,
                replica_set: vec![NodeId(7)],
                placed: true,
                replica: None,
                lag: [(NodeId(7), 1)].into(),
            }],
        };
        let readiness = Readiness {
            ready: false,
            reason: Some("starting".into()),
        };
        let document = json!(document(status, readiness, AuthMode::Open, false, false));
        assert_eq!(document["cluster"], "00000000000000ff");
        assert_eq!(document["node"], "n18446744073709551615");
        assert_eq!(
            (&document["ready"], &document["reason"]),
            (&json!(false), &json!("starting"))
        );
        assert_eq!(document["partitions"][0]["leader"], "n7");
        assert_eq!(document["partitions"][0]["set"], json!(["n7"]));
        assert_eq!(document["partitions"][0]["term"], Value::Null);
        assert_eq!(document["partitions"][0]["lag"]["n7"], 1);
    }
}
