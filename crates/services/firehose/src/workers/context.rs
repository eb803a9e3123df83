//! The clients and the memory budgets that all workers share.

use std::sync::Arc;

use bytes::Bytes;
use levada_broker::Broker;
use levada_host::Host;
use levada_host::delivery::{ErrorKind, Grant, Grantee, Route, Sender, unqualified};
use levada_identity::AuthMode;
use levada_outbound::Invocation;
use levada_worker::{BatchLimit, compute};
use tokio::sync::{Semaphore, SemaphorePermit};
use tokio::time::{Duration, sleep};

use crate::model::{StreamHeader, StreamKey};
use crate::store::Stores;

pub(crate) const SENDER: Sender = Sender::with_role("firehose");
pub(crate) const MIB: u64 = 1 << 20;
/// The size of each memory budget. A batch that needs more runs alone.
const IN_FLIGHT_MIB_MAX: u32 = 384;
/// Records in a batch, after de-aggregation. It bounds the memory of tiny records and the size of a checkpoint.
pub(crate) const BATCH_RECORDS_MAX: usize = 500_000;
/// Bytes of Kinesis partition keys in a batch whose records keep them.
pub(crate) const BATCH_KEY_BYTES_MAX: u64 = 32 * MIB;
/// Concurrent jobs that parse JSON. Each can need about 100 MiB for one record.
const COMPUTE_JOBS_MAX: usize = 3;
/// Concurrent reads by workers that are sizing their next batch.
const SCANS_MAX: usize = 16;
/// How often a batch that waits for a retry checks whether others need its memory.
const CONTENTION_CHECK: Duration = Duration::from_millis(500);
/// The smallest reservation.
const BATCH_MIB_MIN: u32 = 4;
/// The size of one read from a shard.
pub(crate) const READ_LIMIT: BatchLimit = BatchLimit {
    records: 10_000,
    bytes: 8 << 20,
};

pub(crate) struct WorkerContext {
    pub(crate) host: Arc<Host>,
    pub(crate) broker: Broker,
    pub(crate) stores: Stores,
    pub(crate) bucket_memory: Budget,
    /// For batches that wait for an endpoint or a function, so that an unresponsive one cannot block deliveries to buckets.
    pub(crate) endpoint_memory: Budget,
    pub(crate) scans: Semaphore,
    compute: Arc<Semaphore>,
}

impl WorkerContext {
    pub(crate) fn new(host: Arc<Host>, stores: Stores) -> Self {
        let budget = || Budget(Semaphore::new(IN_FLIGHT_MIB_MAX as usize + 1));
        Self {
            broker: host.broker().clone(),
            host,
            stores,
            bucket_memory: budget(),
            endpoint_memory: budget(),
            scans: Semaphore::new(SCANS_MAX),
            compute: Arc::new(Semaphore::new(COMPUTE_JOBS_MAX)),
        }
    }

    /// Evaluates a function's current policy for the principal who configured the processor.
    pub(crate) fn authorize_function(&self, key: &StreamKey, arn: &str) -> Result<(), String> {
        let requester = StreamHeader::find(&self.broker, key).and_then(|row| row.requester);
        let source = key.arn();
        let route = Route {
            grantee: Some(
                requester
                    .as_ref()
                    .map_or(Grantee::AnyOf(key.account), Grantee::Creator),
            ),
            // As when the processor is configured, only `enforce` requires a grant.
            grant: if self.host.identity().mode() == AuthMode::Enforce {
                Grant::CrossAccount
            } else {
                Grant::Never
            },
            ..SENDER.route(key.account, &source, arn)
        };
        let is_denied = |target| {
            self.host
                .check_delivery(&Route { target, ..route }, None)
                .is_err_and(|error| error.kind == ErrorKind::Denied)
        };
        // Earlier versions stored no requester, and authorized an alias by the function's own policy.
        if is_denied(arn) && (requester.is_some() || is_denied(unqualified(arn))) {
            return Err(format!(
                "Access denied: {arn} is not shared with this delivery stream. Its owner must allow lambda:InvokeFunction."
            ));
        }
        Ok(())
    }

    /// Invokes a processor and waits for its response.
    pub(crate) async fn invoke(&self, invocation: &Invocation) -> Result<Bytes, String> {
        let functions = self
            .host
            .ports
            .functions()
            .map_err(|error| error.to_string())?;
        functions
            .call(
                &self.host,
                &invocation.function_arn,
                invocation.payload.clone(),
            )
            .await
    }

    /// Runs a job that parses JSON on a blocking thread.
    pub(crate) async fn compute<T: Send + 'static>(
        &self,
        job: impl FnOnce() -> Result<T, String> + Send + 'static,
    ) -> Result<T, String> {
        let permit = self.compute.clone().acquire_owned().await;
        let done = compute(move || {
            let _permit = permit;
            job()
        });
        done.await.map_err(|error| error.to_string())?
    }
}

/// Memory for batches in flight: a permit for each MiB, and a spare one so that the largest batch alone does not exhaust it.
pub(crate) struct Budget(Semaphore);

impl Budget {
    /// Waits until `bytes` are available.
    pub(crate) async fn reserve(&self, bytes: u64) -> Result<SemaphorePermit<'_>, String> {
        let mib = u32::try_from(bytes.div_ceil(MIB)).unwrap_or(u32::MAX);
        let permit = self
            .0
            .acquire_many(mib.clamp(BATCH_MIB_MIN, IN_FLIGHT_MIB_MAX));
        permit.await.map_err(|error| error.to_string())
    }

    /// Waits until the budget is exhausted. The semaphore assigns all free permits to its first waiter.
    pub(crate) async fn contended(&self) {
        while self.0.available_permits() > 0 {
            sleep(CONTENTION_CHECK).await;
        }
    }
}
