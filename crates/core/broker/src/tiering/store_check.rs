//! Decides periodically whether this node may upload and delete: its store must have the cluster's marker, and its data
//! directory must own the prefix.

use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use levada_router::tier::TierOptions;
use tokio::time::{Instant, sleep};

use super::marker::{check_marker, create_marker, key, test_store_access};
use super::owner;
use super::timing::POLL_INTERVAL;
use crate::broker::Broker;

/// The interval at which the marker is read again after a successful check.
const MARKER_CHECK_INTERVAL: Duration = Duration::from_secs(10);

pub(super) async fn run(broker: &Broker, options: &TierOptions) {
    let state = &broker.state.tiering;
    // After a restart, the local catalog may not show the marker yet.
    while broker.catch_up_catalog().await.is_err() {
        sleep(POLL_INTERVAL).await;
    }
    let mut probed_at = None;
    loop {
        let result = check(broker, options, &mut probed_at).await;
        let is_store_verified = result == Ok(true);
        probed_at = probed_at.filter(|_| result.is_ok());
        state.is_store_verified.store(is_store_verified, Relaxed);
        state.checks.record(result.err());
        sleep(if is_store_verified {
            MARKER_CHECK_INTERVAL
        } else {
            POLL_INTERVAL
        })
        .await;
    }
}

/// Returns whether this node may upload and delete objects. Only the prefix's owner writes a marker or a probe.
async fn check(
    broker: &Broker,
    options: &TierOptions,
    probed_at: &mut Option<Instant>,
) -> Result<bool, String> {
    let (store, cluster) = (&*options.store, format!("{:016x}", broker.cluster()));
    if let Some(key) = key(broker) {
        check_marker(store, &key).await?;
        return owner::check(broker, options).await;
    }
    let has_data = has_data_to_tier(broker);
    // Without data, the check continues at the usual interval, so that the owner can reject a takeover.
    let is_idle = !has_data && probed_at.is_some_and(|at| at.elapsed() < MARKER_CHECK_INTERVAL);
    if is_idle || !owner::check(broker, options).await? {
        return Ok(false);
    }
    if has_data {
        create_marker(broker, store, &cluster).await?;
    } else if probed_at.replace(Instant::now()).is_none() {
        let key = format!("{cluster}/probe-{}", broker.router.node());
        let probed = test_store_access(store, &key).await;
        probed.map_err(|error| error.to_string())?;
    }
    Ok(false)
}

/// Whether the cluster has data to tier. No marker is written before that, so the operator can still change the store.
fn has_data_to_tier(broker: &Broker) -> bool {
    let status = broker.tiering_status();
    status.local_bytes + status.objects + status.pending_deletes > 0
}
