//! Checks the queues that the configuration declares against each other, and creates them, dead-letter queues first.

use std::collections::BTreeMap;
use std::time::Duration;

use futures::future::try_join_all;
use levada_host::Host;
use levada_types::{QueueArn, boxed};
use tracing::{info, warn};

use crate::actions::{EnsureQueueError, QueueDeclaration, ensure_queue};
use crate::codec::QueueAttributes;

const RETRY_DELAY: Duration = Duration::from_secs(1);
/// One in this many failed attempts is logged.
const ATTEMPTS_PER_WARNING: u64 = 30;
/// Maximum number of queues that are created concurrently.
const CONCURRENCY_MAX: usize = 16;

/// The declared queues, which are valid and consistent.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct DeclaredQueues {
    /// The queues, grouped in order of creation. A queue's declared dead-letter queue is always in an earlier stage.
    stages: Vec<Vec<QueueDeclaration>>,
    /// Dead-letter queues that are not declared, and so must exist already.
    pub undeclared_targets: Vec<QueueArn>,
    /// Queues that request encryption, which requires a master key under `enforce`.
    pub encrypted: Vec<QueueArn>,
}

impl DeclaredQueues {
    /// Runs every check that needs no cluster.
    ///
    /// # Errors
    /// A declaration is invalid. The message names the queue and the cause.
    pub fn new(declarations: &[QueueDeclaration]) -> Result<Self, String> {
        let invalid = |arn: &QueueArn, cause: &str| {
            format!("the declared queue {} is invalid: {cause}", arn.name)
        };
        let mut all = BTreeMap::new();
        for declaration in declarations {
            let arn = &declaration.arn;
            let attributes = declaration
                .validate()
                .map_err(|error| invalid(arn, &error.message))?;
            if all
                .insert(arn, (declaration, attributes))
                .is_some_and(|(earlier, _)| earlier != declaration)
            {
                return Err(invalid(arn, "it is declared twice with different settings"));
            }
        }
        let mut queues = Self::default();
        let attributes_of = |arn: &QueueArn| all.get(arn).map(|(_, attributes)| attributes);
        for (&arn, (declaration, attributes)) in &all {
            if let Some(target) = dead_letter_target(attributes) {
                check_target(arn, target, attributes_of(target))
                    .map_err(|cause| invalid(arn, &format!("its RedrivePolicy {cause}")))?;
                if !all.contains_key(target) && !queues.undeclared_targets.contains(target) {
                    queues.undeclared_targets.push(target.clone());
                }
            }
            let stage = std::iter::successors(Some(attributes), |attributes| {
                attributes_of(dead_letter_target(attributes)?)
            })
            .skip(1)
            .take(all.len())
            .count();
            if stage == all.len() {
                return Err(invalid(arn, "its dead-letter queues form a cycle"));
            }
            if queues.stages.len() <= stage {
                queues.stages.resize(stage + 1, Vec::new());
            }
            queues.stages[stage].push((*declaration).clone());
            if attributes.kms_master_key_id.is_some()
                || attributes.sqs_managed_sse_enabled == Some(true)
            {
                queues.encrypted.push(arn.clone());
            }
        }
        Ok(queues)
    }

    /// Whether no queue is declared.
    pub fn is_empty(&self) -> bool {
        self.stages.is_empty()
    }

    /// Creates the queues that do not exist, and waits while the cluster is unavailable. Several nodes can run this
    /// concurrently.
    ///
    /// # Errors
    /// SQS rejected a queue.
    #[boxed]
    pub async fn create(&self, host: &Host) -> Result<(), String> {
        let batches: Vec<_> = self
            .stages
            .iter()
            .flat_map(|stage| stage.chunks(CONCURRENCY_MAX))
            .collect();
        let mut count = 0;
        for batch in batches {
            let creating: Vec<_> = batch
                .iter()
                .map(|queue| ensure_with_retries(host, queue))
                .collect();
            count += try_join_all(creating).await?.len();
        }
        info!(
            queues = count,
            "finished processing the queues declared in the configuration"
        );
        Ok(())
    }
}

fn dead_letter_target(attributes: &QueueAttributes) -> Option<&QueueArn> {
    Some(&attributes.redrive_policy.as_ref()?.dead_letter_target)
}

/// Checks a queue's dead-letter target. `declared` has the target's attributes, if the target is also declared.
fn check_target(
    source: &QueueArn,
    target: &QueueArn,
    declared: Option<&QueueAttributes>,
) -> Result<(), String> {
    let cause = if (source.account, &source.region) != (target.account, &target.region) {
        format!(
            "is not in the queue's account {} and region {}",
            source.account, source.region
        )
    } else if source.name.is_fifo() != target.name.is_fifo() {
        "is of another type; both queues must be FIFO, or both standard".to_owned()
    } else if declared
        .and_then(|attributes| attributes.redrive_allow_policy.as_ref())
        .is_some_and(|policy| !policy.allows(source))
    {
        "does not allow this queue in its RedriveAllowPolicy".to_owned()
    } else {
        return Ok(());
    };
    Err(format!("specifies {target}, which {cause}"))
}

async fn ensure_with_retries(host: &Host, declaration: &QueueDeclaration) -> Result<(), String> {
    let (queue, mut attempts) = (declaration.arn.name.as_str(), 0);
    loop {
        match ensure_queue(host, declaration).await.map_err(Into::into) {
            Ok(None) => return Ok(()),
            Ok(Some(attribute)) => {
                warn!(
                    queue,
                    attribute,
                    "a declared queue differs from its configuration; the existing queue's attributes were not changed"
                );
                return Ok(());
            }
            Err(EnsureQueueError::Rejected(cause)) => {
                return Err(format!(
                    "failed to create the declared queue {queue}: {cause}"
                ));
            }
            Err(EnsureQueueError::Retryable(error)) => {
                if attempts % ATTEMPTS_PER_WARNING == 0 {
                    warn!(queue, error, "failed to create a declared queue; retrying");
                }
                attempts += 1;
                tokio::time::sleep(RETRY_DELAY).await;
            }
        }
    }
}
