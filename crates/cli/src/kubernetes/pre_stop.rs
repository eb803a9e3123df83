//! The `preStop` hook. A pod that is scaled away keeps running until its node has been removed from the cluster.
//!
//! If that takes longer than the grace period allows, the pod defers the scale-down and restarts. Kubernetes terminates
//! all surplus pods at once, so they restart at different times, and only while the other members are up.

use std::time::{Duration, Instant};

use levada_admin_model::cluster::StepDown;
use levada_admin_model::status::{Member, Status};
use serde_json::json;

use super::plan::{self, Names};
use super::{Pod, defer, is_listening, print_progress};
use crate::error::Error;

/// How often a stopping pod checks whether its node has been removed.
const POLL_INTERVAL: Duration = Duration::from_millis(500);
/// The number of pods that the chart can scale away at once, each of which gets its own restart time.
const RESTART_SLOTS: u32 = 4;

pub(super) async fn run(pod: &Pod, linger_secs: u64, leave_max: Duration) -> Result<(), Error> {
    let names = pod.names()?;
    match scale_down_target(pod, &names).await {
        None => tokio::time::sleep(Duration::from_secs(linger_secs)).await,
        Some(target) => {
            if !wait_for_removal(pod, &names, target, leave_max).await? {
                return Ok(());
            }
        }
    }
    let done: StepDown = pod.node.admin("cluster/step-down", &json!({})).await?;
    print_progress(&format!(
        "transferred leadership of {} partitions",
        done.handed_over
    ))
}

/// The number of pods that remain, if this pod is not among them. If that is unknown, the pod is assumed to stay.
async fn scale_down_target(pod: &Pod, names: &Names) -> Option<u64> {
    match pod.replicas_with_retries(names).await {
        // With 0 replicas the whole cluster is stopped, and later starts again with its volumes.
        Ok(desired) => (1..=names.own).contains(&desired).then_some(desired),
        Err(error) => {
            // If the standard error is closed, the message is lost.
            let _ = print_progress(&error.to_string());
            None
        }
    }
}

/// Returns whether the node stops as a member of a running cluster.
async fn wait_for_removal(
    pod: &Pod,
    names: &Names,
    target: u64,
    leave_max: Duration,
) -> Result<bool, Error> {
    print_progress(&format!(
        "the StatefulSet was scaled down; waiting for {} to be removed from the cluster",
        pod.pod
    ))?;
    let started = Instant::now();
    let slot = u32::try_from(names.own).unwrap_or(0) % RESTART_SLOTS;
    // The first restart comes after a quarter of the time, so that the others fit into the rest.
    let (first_wait, spacing) = (leave_max / 4, leave_max / 32 * (slot + 1));
    let mut restart_after = first_wait + spacing;
    let mut last_error = "the node did not report its status".to_owned();
    while started.elapsed() < leave_max {
        tokio::time::sleep(POLL_INTERVAL).await;
        // A removed node closes its ports. The status of a node that never was a member names no node.
        let status = match pod.node.status::<Status>().await {
            Ok(status) if status.node.is_some() => status,
            Err(_) if is_listening(&format!("127.0.0.1:{}", pod.peers_port)).await => continue,
            _ => return print_progress("the node was removed from the cluster").map(|()| false),
        };
        let scale = pod.scale(names).await;
        let is_stopped = scale.as_ref().map_or(true, |scale| scale.replicas == 0);
        if is_stopped && !plan::has_live_member_below(&status, target, names) {
            return print_progress("the cluster was stopped or deleted").map(|()| false);
        }
        let elapsed = started.elapsed();
        if !status.members.iter().all(Member::is_up) {
            restart_after = restart_after.max(elapsed + spacing);
        }
        // Near the end, a restart is better than losing the pod, even if another member is down.
        if elapsed < restart_after.min(leave_max - leave_max / 8) {
            continue;
        }
        let deferred = async {
            let scale = scale?;
            match plan::deferral(&status, scale.replicas, names) {
                Some(deferral) => defer(names, &scale, deferral).await,
                None => Ok("the scale-down was deferred or cancelled".to_owned()),
            }
        };
        match deferred.await {
            Ok(line) => return print_progress(&line).map(|()| true),
            Err(error) => last_error = error.to_string(),
        }
    }
    // Kubernetes records the message of a failed hook as an event.
    Err(Error::Message(format!(
        "timed out waiting for the node's removal: {last_error}"
    )))
}
