//! `POST /_levada/...`: the JSON requests and responses of cluster operations. The cluster crate implements the
//! operations.

use std::sync::Arc;

use bytes::Bytes;
use levada_admin_model::node_names::NodeNames;
use levada_admin_model::{cluster, report};
use levada_cluster::master::MasterKeys;
use levada_cluster::{ClusterReport, NodeReport, OperationError, Operator, PartitionReport};
use levada_gateway::{AdminResponse, Operation};
use levada_host::Host;
use levada_node::ClusterStatus;
use levada_types::PartitionId;
use serde::Deserialize;
use serde_json::{Value, json};

use crate::{backups, config, status, upgrade};

/// Attempts of an operation that races with a membership change.
const ATTEMPTS_MAX: usize = 3;

/// The parameters of an operation. Each operation uses a subset.
#[derive(Debug, Default, Deserialize)]
#[serde(deny_unknown_fields, default)]
struct Request {
    partition: Option<u32>,
    to: Option<String>,
    node: Option<String>,
    address: Option<String>,
    count: Option<u32>,
    cancel: bool,
}

/// Executes the operation `name`, if the node has joined its cluster.
pub(crate) fn operate(
    node: Option<(Operator, ClusterStatus)>,
    host: Option<Arc<Host>>,
    master_keys: Option<MasterKeys>,
    name: &str,
    body: Bytes,
) -> Operation {
    let name = name.to_owned();
    Box::pin(async move {
        let Some(((operator, status), host)) = node.zip(host) else {
            return AdminResponse::no_cluster_yet();
        };
        match backups::operate(&operator, &host, master_keys.as_ref(), &name, &body).await {
            Ok(Some(response)) => return response,
            Ok(None) => {}
            Err(e) => return AdminResponse::failed(status_of(&e), &e.to_string()),
        }
        let mut request = match serde_json::from_slice::<Request>(&body) {
            Ok(request) => request,
            Err(e) => {
                return AdminResponse::failed(
                    400,
                    &format!("invalid request body for {name}: {e}"),
                );
            }
        };
        let names = NodeNames::new(status.members.iter().map(|m| (m.node, &m.peer_address)));
        for node in [&mut request.node, &mut request.to].into_iter().flatten() {
            *node = names.resolve(node).to_owned();
        }
        let mut outcome = run(&operator, &status, &name, &request).await;
        // A node that announces its address also changes the membership. Each attempt reads the membership again.
        for _ in 1..ATTEMPTS_MAX {
            if !matches!(outcome, Some(Err(OperationError::Conflict))) {
                break;
            }
            outcome = run(&operator, &status, &name, &request).await;
        }
        match outcome {
            Some(Ok(document)) => AdminResponse::json(200, &document),
            Some(Err(e)) => {
                AdminResponse::failed(status_of(&e), &names.replace_ids(&e.to_string()))
            }
            None => AdminResponse::failed(404, &format!("unknown admin operation {name}")),
        }
    })
}

async fn run(
    operator: &Operator,
    status: &ClusterStatus,
    name: &str,
    request: &Request,
) -> Option<Result<Value, OperationError>> {
    let missing =
        |what: &str| OperationError::NotFound(format!("operation {name} requires {what}"));
    let node = || request.node.as_deref().ok_or_else(|| missing("a node"));
    let named = |node: levada_types::NodeId| {
        json!(cluster::AffectedNode {
            node: node.to_string()
        })
    };
    let upgrade_status = async || json!(upgrade::document(operator, &operator.report().await));
    let result = async {
        Ok(Some(match name {
            "cluster/transfer" => {
                let partition = request.partition.ok_or_else(|| missing("a partition"))?;
                let to = request.to.as_deref().ok_or_else(|| missing("a node"))?;
                let to = operator.transfer_leader(PartitionId(partition), to).await?;
                json!(cluster::Transfer {
                    partition,
                    leader: to.to_string()
                })
            }
            "cluster/rebalance" => {
                operator.rebalance_leaders().await?;
                json!({})
            }
            "cluster/drain" => named(operator.set_draining(node()?, true).await?),
            "cluster/undrain" => named(operator.set_draining(node()?, false).await?),
            "cluster/step-down" => json!(cluster::StepDown {
                handed_over: operator.step_down().await
            }),
            "cluster/add" => {
                let address = request.address.as_deref();
                let address = address.ok_or_else(|| missing("an address"))?;
                // The cluster would wait for a node with an invalid address.
                let address = config::member_address(address).map_err(|expected| {
                    OperationError::Rejected(format!("{address:?} is not {expected}"))
                })?;
                operator.add_member(&address).await?;
                let members = status.members.iter().map(|m| m.peer_address.clone());
                json!(cluster::PeerAddresses {
                    members: members.collect()
                })
            }
            "cluster/remove" => named(operator.remove_member(node()?).await?),
            "cluster/replace" => named(operator.replace_member(node()?).await?),
            "cluster/cancel" => {
                operator.cancel_membership_change().await?;
                json!({})
            }
            "cluster/partitions" => {
                let count = request.count.ok_or_else(|| missing("a count"))?;
                let before = operator.increase_partitions(count).await?;
                json!(cluster::PartitionCount {
                    before,
                    partitions: count
                })
            }
            "upgrade/status" => upgrade_status().await,
            "upgrade/hold" => {
                operator.set_upgrade_hold(!request.cancel).await?;
                upgrade_status().await
            }
            "upgrade/finalize" => {
                operator.finalize_upgrade().await?;
                upgrade_status().await
            }
            "report" => json!(report(operator, &operator.report().await)),
            _ => return Ok(None),
        }))
    };
    result.await.transpose()
}

/// Converts the members' reports to the admin API's document.
fn report(operator: &Operator, report: &ClusterReport) -> report::Report {
    let members = report
        .members
        .iter()
        .map(|(node, response)| report::MemberReport {
            node: node.to_string(),
            error: response.as_ref().err().cloned(),
            health: response.as_ref().ok().map(health),
        });
    let partitions = report.partitions.iter().map(|(id, p)| partition(*id, p));
    let mut blocked_repairs = std::collections::BTreeMap::new();
    for reason in report.repairs.values().filter_map(|repair| repair.err()) {
        *blocked_repairs.entry(reason.to_string()).or_default() += 1;
    }
    report::Report {
        blocked_repairs,
        partition_count: report.partition_count,
        unfinished: report.pending_work(),
        members: members.collect(),
        partitions: partitions.collect(),
        backups: backups::last(operator),
        upgrade: Some(upgrade::document(operator, report)),
    }
}

fn health(report: &NodeReport) -> report::Health {
    let dropped = report.dropped.iter().map(|dropped| report::DroppedRecords {
        resource: dropped.resource.clone(),
        reason: dropped.reason.clone(),
        count: dropped.count,
        last_age_ms: dropped.last_age_ms,
    });
    let own = &report.health;
    let names = |ids: &[u64]| {
        let nodes = ids.iter().copied().map(levada_types::NodeId);
        nodes.map(|node| node.to_string()).collect()
    };
    let diverged = own.diverged.iter().map(|data| report::DivergedData {
        path: data.path.clone(),
        lost_partitions: data.lost.clone(),
        unverified_partitions: data.unverified.clone(),
    });
    let notices = report.notices.iter().map(|notice| report::Notice {
        is_problem: notice.is_problem,
        text: notice.text.clone(),
    });
    let waits = report.memory_wait_ms.iter();
    report::Health {
        version: report.version.clone(),
        format: report.format,
        dropped: dropped.collect(),
        workers_paused: report.workers_paused,
        signing_percent: report.signing_percent,
        memory_wait_ms: waits.map(|(id, ms)| (format!("{id:012}"), *ms)).collect(),
        capacity: own.capacity.as_ref().map(crate::memory::report),
        failed_tasks: report.failed_tasks.clone(),
        clock_skewed: report.clock_skewed,
        disk_stalled: report.disk_stalled,
        clock_ahead_ms: report.clock_ahead_ms,
        clock_error_ms: report.clock_error_ms,
        disk_free_bytes: report.disk_free_bytes,
        disk_total_bytes: report.disk_total_bytes,
        unready_reason: status::unready_reason(own),
        stuck_partitions: own.stuck.clone(),
        relayed_peers: names(&own.relayed),
        reverted_peers: names(&own.reverted),
        diverged_data: diverged.collect(),
        notices: notices.collect(),
        deployment: serde_json::from_slice(&report.deployment).ok(),
        time_zones: report
            .time_zones
            .clone()
            .map(|database| report::TimeZoneDatabase {
                version: database.version,
                source: database.source,
                digest: database.digest,
                error: Some(database.error).filter(|error| !error.is_empty()),
            }),
    }
}

fn partition(id: PartitionId, partition: &PartitionReport) -> report::PartitionReport {
    let names = |nodes: &std::collections::BTreeSet<levada_types::NodeId>| {
        nodes.iter().map(ToString::to_string).collect::<Vec<_>>()
    };
    report::PartitionReport {
        partition: id.0,
        leader: partition.leader.to_string(),
        term: partition.term,
        voters: names(&partition.voters),
        learners: names(&partition.learners),
        settled: partition.settled,
        bytes_per_s: partition.bytes_per_s,
        lag: status::lag(&partition.lag),
    }
}

fn status_of(error: &OperationError) -> u16 {
    match error {
        OperationError::Rejected(_) | OperationError::Conflict => 409,
        OperationError::NotFound(_) => 404,
        OperationError::Unavailable(_) => 503,
    }
}
