//! Keeps received messages hidden for exactly as long as their worker is alive.

use std::sync::Arc;
use std::time::Duration;

use levada_broker::{Broker, Queue};
use levada_types::Receipt;

/// The visibility timeout with which workers receive. After a crash, their messages are retried within this time.
pub const LEASE: Duration = Duration::from_secs(15);
/// A lease outlasts a renewal that runs into the request timeout.
pub const LEASE_RENEWAL: Duration = Duration::from_secs(4);

/// Runs `work` while renewing the lease of messages. If the node stops first, it releases them and returns `None`.
pub async fn with_lease<T>(
    broker: &Broker,
    queue: &Arc<Queue>,
    receipts: &[Receipt],
    work: impl Future<Output = T>,
) -> Option<T> {
    let _work = broker.shutdown().track_long_work();
    // If a request fails, the lease expires by itself, and the messages are delivered again.
    let renew = async {
        loop {
            tokio::time::sleep(LEASE_RENEWAL).await;
            let _ = broker.renew_visibility(queue, receipts, LEASE).await;
        }
    };
    tokio::select! {
        biased;
        output = work => return Some(output),
        () = renew => {}
        () = broker.shutdown().expired() => {}
    }
    let _ = broker
        .renew_visibility(queue, receipts, Duration::ZERO)
        .await;
    None
}
