//! The clients and the limits that all workers share.

use std::sync::Arc;

use bytes::Bytes;
use levada_broker::Broker;
use levada_host::Host;
use levada_host::delivery::{
    ErrorKind, Grant, Grantee, Permit, Route, RouteKind, Sender, unqualified,
};
use levada_identity::AuthMode;
use levada_outbound::Invocation;
use levada_worker::{BatchLimit, compute};
use tokio::sync::{Mutex, MutexGuard, Semaphore};

use crate::model::{DeliveryStream, StreamHeader, StreamKey};
use crate::store::Stores;

pub(crate) const SENDER: Sender = Sender::with_role("firehose");
pub(crate) const MIB: u64 = 1 << 20;
/// Maximum number of records in a batch, after de-aggregation. It bounds the memory of tiny records and the size of a
/// checkpoint.
pub(crate) const BATCH_RECORDS_MAX: usize = 500_000;
/// Maximum total size of the Kinesis partition keys in a batch, if its records retain them.
pub(crate) const BATCH_KEY_BYTES_MAX: u64 = 32 * MIB;
/// Maximum number of concurrent jobs that parse JSON. Each can need about 100 MiB for one record.
const COMPUTE_JOBS_MAX: usize = 3;
/// Minimum memory reservation for a batch.
const RESERVATION_BYTES_MIN: usize = 1 << 20;
/// The size of one read from a shard.
pub(crate) const READ_LIMIT: BatchLimit = BatchLimit {
    records: 10_000,
    bytes: 4 << 20,
};

pub(crate) struct WorkerContext {
    pub(crate) host: Arc<Host>,
    pub(crate) broker: Broker,
    pub(crate) stores: Stores,
    /// One lock per memory budget, held by a batch that exceeds the largest reservation.
    oversized_batch_locks: [Mutex<()>; 2],
    compute: Arc<Semaphore>,
}

impl WorkerContext {
    pub(crate) fn new(host: Arc<Host>, stores: Stores) -> Self {
        Self {
            broker: host.broker().clone(),
            host,
            stores,
            oversized_batch_locks: Default::default(),
            compute: Arc::new(Semaphore::new(COMPUTE_JOBS_MAX)),
        }
    }

    /// Waits for the memory of a batch. Batches that wait for an endpoint or a function use another budget, so that an unresponsive
    /// one cannot block deliveries to buckets.
    ///
    /// A batch that needs more than a quarter of its budget reserves only a quarter, and takes a lock so that only one
    /// such batch runs at a time.
    pub(crate) async fn reserve(
        &self,
        key: &StreamKey,
        calls_endpoint: bool,
        bytes: u64,
    ) -> (Permit, Option<MutexGuard<'_, ()>>) {
        let memory = &self.host.memory;
        let (budget, oversized) = if calls_endpoint {
            (&memory.output, &self.oversized_batch_locks[0])
        } else {
            (&memory.input, &self.oversized_batch_locks[1])
        };
        let (bytes, max) = (
            usize::try_from(bytes).unwrap_or(usize::MAX),
            (budget.capacity() / 4).max(RESERVATION_BYTES_MIN),
        );
        let owner = RouteKind::DeliveryStream.for_account(key.account);
        // Acquire the memory before the lock, so that the memory budget limits how many batches of one account wait for
        // the lock.
        let permit = budget
            .acquire(owner, bytes.clamp(RESERVATION_BYTES_MIN, max))
            .await;
        if bytes <= max {
            return (permit, None);
        }
        (permit, Some(oversized.lock().await))
    }

    /// Cross-account access requires a grant only in `enforce` mode, as when the delivery stream is configured.
    fn grant(&self) -> Grant {
        match self.host.identity().mode() {
            AuthMode::Enforce => Grant::CrossAccount,
            AuthMode::Open | AuthMode::Report => Grant::Never,
        }
    }

    /// Checks that a delivery stream may still read its Kinesis stream.
    pub(crate) fn authorize_source(
        &self,
        key: &StreamKey,
        row: &DeliveryStream,
    ) -> Result<(), String> {
        let (Some(source), arn) = (&row.source, key.arn()) else {
            return Ok(());
        };
        let route = Route {
            role: Some(&*source.role_arn).filter(|role| !role.is_empty()),
            grantee: Some(Grantee::AnyOf(key.account)),
            grant: self.grant(),
            ..SENDER.route(key.account, &arn, &source.arn)
        };
        match self.host.check_source(&route) {
            Err(error) if error.kind == ErrorKind::Denied => Err(error.message),
            _ => Ok(()),
        }
    }

    /// Evaluates a function's current policy for the principal who configured the processor.
    pub(crate) fn authorize_function(&self, key: &StreamKey, arn: &str) -> Result<(), String> {
        let requester = StreamHeader::find(&self.broker, key).and_then(|row| row.requester);
        let (source, row) = (key.arn(), DeliveryStream::find(&self.broker, key));
        let route = Route {
            role: row
                .as_ref()
                .and_then(|row| row.destination.settings()?.processor_role()),
            grantee: Some(
                requester
                    .as_ref()
                    .map_or(Grantee::AnyOf(key.account), Grantee::Creator),
            ),
            grant: self.grant(),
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
