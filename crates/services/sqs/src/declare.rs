//! Makes the queues that the configuration declares, once the cluster is ready.

use std::time::Duration;

use levada_host::Host;
use tracing::{error, info, warn};

use crate::actions::{EnsureQueueError, QueueDeclaration, ensure_queue};

/// Pause before a queue that the cluster could not make is tried anew.
const RETRY_PAUSE: Duration = Duration::from_secs(1);
/// Tries of one queue before the node says so and goes on.
const ATTEMPTS_MAX: usize = 30;

/// Makes those that do not exist. All nodes may do so at once: it is the same as doing it once.
pub(crate) async fn declare(host: &Host, declarations: &[QueueDeclaration]) {
    for declaration in declarations {
        ensure(host, declaration).await;
    }
    if !declarations.is_empty() {
        info!(
            queues = declarations.len(),
            "finished processing the queues declared in the configuration"
        );
    }
}

async fn ensure(host: &Host, declaration: &QueueDeclaration) {
    let queue = &declaration.name;
    for _ in 0..ATTEMPTS_MAX {
        match ensure_queue(host, declaration).await {
            Ok(()) => return,
            Err(EnsureQueueError::Unavailable(_)) => tokio::time::sleep(RETRY_PAUSE).await,
            Err(e @ EnsureQueueError::Differs(_)) => {
                warn!(
                    queue,
                    "a declared queue differs from its configuration: {e}"
                );
                return;
            }
            Err(e @ EnsureQueueError::Refused(_)) => {
                error!(
                    queue,
                    "failed to create a queue declared in the configuration: {e}"
                );
                return;
            }
        }
    }
    error!(
        queue,
        "failed to create a queue declared in the configuration: the cluster did not respond"
    );
}
