//! Runs the operations that this node accepted, and takes over those whose owner has stopped renewing its lease.

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::panic::AssertUnwindSafe;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use bytes::Bytes;
use futures::FutureExt as _;
use levada_host::{Failure, Host};
use levada_wire::AwsError;
use levada_worker::Supervisor;
use tokio::time::{Instant, sleep};
use tracing::warn;

use super::journal::{self, LEASE_TIME, WRITE_EXPIRY_MS};
use super::{notifications, phases};
use crate::errors::reason;
use crate::state::State;
use crate::store::stacks::{Lease, lease_key};
use crate::store::table::{RowGroup, Store, decode};

const SCAN_INTERVAL: Duration = Duration::from_secs(2);
/// Time for a former owner's writes to finish before a takeover. The router retries a write for 10 s, even after its
/// caller was cancelled.
const WRITE_DRAIN_TIME: Duration = Duration::from_secs(11);
// A former owner's writes must expire before a takeover. The margin allows for nodes whose cluster times differ.
const _: () =
    assert!(WRITE_EXPIRY_MS < (LEASE_TIME.as_secs() + WRITE_DRAIN_TIME.as_secs()) * 1_000);
/// Concurrent operations per node and nesting level. Further operations wait, or move to another node.
const OPERATIONS_MAX: usize = 64;
/// Concurrent operations per account. One account must not use every slot, because custom resources can wait for an
/// hour.
const ACCOUNT_OPERATIONS_MAX: usize = 16;

pub(crate) async fn supervise(host: &Arc<Host>, state: &Arc<State>) -> Infallible {
    let store = Store::new(host);
    let mut operations = Supervisor::new(host.broker(), "stack-operation");
    // The local time at which each lease version was first read, so that expiry needs no other node's clock.
    let mut first_seen: BTreeMap<Bytes, Instant> = BTreeMap::new();
    loop {
        operations.reap();
        let scanned = Instant::now();
        if store.0.exists()
            && let Ok(rows) = store.all(&RowGroup::leases()).await
        {
            let earlier = std::mem::take(&mut first_seen);
            for (key, bytes) in rows {
                let since = earlier.get(&bytes).copied().unwrap_or_else(Instant::now);
                first_seen.insert(bytes.clone(), since);
                let Ok(lease) = decode::<Lease>(&bytes) else {
                    continue;
                };
                let is_available = lease.node == store.0.node().0
                    || scanned >= since + LEASE_TIME + WRITE_DRAIN_TIME;
                // Limits apply per nesting depth: a parent waits for its nested stacks, so a shared limit could cause a
                // deadlock.
                let share = (lease.stack.account, lease.depth);
                let of_account = operations
                    .handles()
                    .filter(|other| **other == share)
                    .count();
                let of_depth = operations
                    .handles()
                    .filter(|(_, depth)| *depth == lease.depth)
                    .count();
                if is_available && of_depth < OPERATIONS_MAX && of_account < ACCOUNT_OPERATIONS_MAX
                {
                    let input = (host.clone(), state.clone(), lease, bytes);
                    operations.start(key, share, input, |(host, state, lease, stored)| {
                        run(host, state, lease, stored)
                    });
                }
            }
        }
        state
            .metrics
            .running
            .store(operations.handles().len() as u64, Ordering::Relaxed);
        tokio::select! {
            biased;
            Some(_) = operations.exited() => {}
            () = state.operation_started.notified() => {}
            () = sleep(SCAN_INTERVAL) => {}
        }
    }
}

async fn run(host: Arc<Host>, state: Arc<State>, lease: Lease, stored: Bytes) {
    let result = AssertUnwindSafe(execute(&host, &state, &lease, stored).boxed())
        .catch_unwind()
        .await;
    if let Err(failure) = result.unwrap_or_else(|_| Err(AwsError::internal_failure().into())) {
        let (stack, error) = (lease.stack.arn(), reason(failure));
        warn!(
            stack,
            error, "a stack operation was interrupted and will be resumed"
        );
        sleep(WRITE_DRAIN_TIME).await;
    }
}

async fn execute(host: &Host, state: &State, lease: &Lease, stored: Bytes) -> Result<(), Failure> {
    let (store, key) = (Store::new(host), lease_key(&lease.stack, lease.operation));
    let Some((journal, writer)) = journal::acquire(host, lease, stored).await? else {
        return Ok(());
    };
    let work = async {
        let (finished, is_finished) = tokio::sync::watch::channel(false);
        let phases = async {
            phases::run(host, state, &journal, lease).await?;
            finished.send_replace(true);
            Ok::<_, Failure>(())
        };
        futures::future::try_join(phases, notifications::publish(host, lease, is_finished)).await?;
        store.clear(&RowGroup::children(&key)).await?;
        store.clear(&RowGroup::responses(&key)).await
    };
    writer.run(work.boxed()).await?;
    store
        .commit(&[RowGroup::leases().delete(&key)])
        .await
        .map(drop)
}
