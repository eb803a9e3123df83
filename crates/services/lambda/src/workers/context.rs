//! The context and the configuration that workers run with.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use bytes::Bytes;
use levada_broker::{Broker, Document, DropReason};
use levada_host::Host;
use levada_host::delivery::{ErrorKind, INVOCATION};
use levada_host::expressions::Budget;
use levada_host::table_streams::TableStream;
use levada_host::trace::{Rejection, SpanContext};
use levada_wire::kinesis::ShardId;
use levada_worker::{ConfigSource, Settled};
use serde_json::Value;
use tokio::sync::watch;

use crate::destination::SENDER;
use crate::dispatch::dispatcher::{WorkerLost, follow};
use crate::dispatch::outcome::Outcome;
use crate::dispatch::pool::{Job, Pool, Reservation};
use crate::format::new_id;
use crate::limits::{MAPPING_BYTES_MAX, NODE_BYTES_MAX};
use crate::metrics::Metric;
use crate::model::function::Function;
use crate::model::mapping::{Mapping, SourceKind};
use crate::model::name::{FunctionRef, ResourceKey};
use crate::model::version::{Resolved, Routing, Version, version_of};
use crate::source_policy::authorize_source;
use crate::trace::{InvocationTrace, WORKER_LOST};
use crate::workers::batch_result::BatchResult;
use crate::workers::filters::Filters;

/// The service label of dropped records.
pub(crate) const SERVICE: &str = "lambda";
/// How often a mapping that was denied access to its source checks again.
pub(crate) const AUTHORIZE_INTERVAL: Duration = Duration::from_secs(1);

/// A snapshot of a mapping and its function.
#[derive(Clone, Debug)]
pub(crate) struct MappingConfig {
    pub(crate) key: ResourceKey,
    pub(crate) function: Function,
    pub(crate) mapping: Mapping,
    pub(crate) filters: Filters,
    /// The source, if it is a table's stream.
    pub(crate) table: Option<TableStream>,
    /// The execution role of the mapped version, or else the account's root.
    pub(crate) identity_arn: String,
    /// The name of the mapping's catalog row.
    row: String,
    /// The versions of the mapping's row and of the function's row.
    versions: (u64, u64),
}

impl PartialEq for MappingConfig {
    fn eq(&self, other: &Self) -> bool {
        self.versions == other.versions
    }
}

/// Configuration updates. `None` tells the worker to finish its batches in flight and exit.
pub(crate) type Updates = watch::Receiver<Option<Arc<MappingConfig>>>;

/// The dependencies of one function's workers.
#[derive(Clone)]
pub(crate) struct WorkerContext {
    pub(crate) broker: Broker,
    pub(crate) host: Arc<Host>,
    pub(crate) pool: Arc<Pool>,
    /// How many mappings this node runs.
    pub(crate) mapping_count: Arc<AtomicUsize>,
}

/// The configuration of one mapping, for the delivery loop.
pub(crate) struct ConfigWatch(pub(crate) WorkerContext, pub(crate) Updates);

impl ConfigSource for ConfigWatch {
    type Config = Arc<MappingConfig>;

    fn current(&self) -> Option<Arc<MappingConfig>> {
        self.0.current(&mut self.1.clone())
    }

    async fn changed(&self, config: &Arc<MappingConfig>) {
        let mut updates = self.1.clone();
        while self.0.current(&mut updates).as_ref() == Some(config) {
            updated(&mut updates).await;
        }
    }
}

/// Waits for an update after the last call of [`WorkerContext::current`] with this receiver.
pub(crate) async fn updated(updates: &mut Updates) {
    // The reconciler sends `None` before it closes the channel, unless the node is stopping.
    if updates.changed().await.is_err() {
        std::future::pending::<()>().await;
    }
}

/// Checks that a mapping's version or alias exists, and that its source's policy admits it.
pub(crate) fn check_mapping(
    host: &Host,
    key: &ResourceKey,
    function: &Function,
    mapping: &Mapping,
) -> Result<(), String> {
    match mapping.scope() {
        Some(name) if !function.has_qualifier(host.broker(), key, name) => Err(format!(
            "{}:{name} does not exist. Create it, or update the mapping's FunctionName.",
            key.name
        )),
        _ => authorize_source(host, key, function, mapping),
    }
}

impl WorkerContext {
    /// Counts records of the function at `key` as dropped.
    pub(crate) fn drop_records(
        &self,
        key: &ResourceKey,
        reason: DropReason,
        count: u64,
    ) -> Settled {
        Settled::dropped(&self.broker, SERVICE, &key.arn(), reason, count)
    }

    /// Counts a mapping's attempt to deliver records to its function.
    pub(crate) fn count_attempt(
        &self,
        config: &MappingConfig,
        error: Option<ErrorKind>,
        records: usize,
    ) {
        let source = match config.mapping.source {
            SourceKind::Queue => "sqs",
            SourceKind::Stream | SourceKind::Consumer => "kinesis",
            SourceKind::Table => "dynamodb",
        };
        self.host.deliveries.count(source, SERVICE, error, records);
    }

    /// Counts the records of an invocation by their result.
    pub(crate) fn count_batch(&self, config: &MappingConfig, result: &BatchResult, records: usize) {
        let failed = match result {
            BatchResult::Success => 0,
            BatchResult::PartialFailure(failed) => failed.len(),
            BatchResult::Failed(_) => records,
        };
        self.count_attempt(config, None, records.saturating_sub(failed));
        self.count_attempt(config, Some(ErrorKind::Failed), failed);
    }

    /// Records the result of an asynchronous invocation, as the last delivery from the function's queue to its code.
    pub(crate) fn record_invocation(&self, key: &ResourceKey, error: Option<&str>) {
        self.host
            .deliveries
            .set(&SENDER.route(key.account, &key.arn(), INVOCATION), error);
    }

    /// Waits until messages that have no worker yet must be left to the function's next owner.
    pub(crate) async fn ownership_ending(&self) {
        tokio::select! {
            () = self.pool.closed() => {}
            () = self.broker.shutdown().begun() => {}
        }
    }

    /// Bytes of source data at which this mapping stops reading ahead.
    pub(crate) fn read_ahead_bytes_max(&self) -> usize {
        let mappings = self.mapping_count.load(Ordering::Relaxed);
        MAPPING_BYTES_MAX.min(NODE_BYTES_MAX / mappings.max(1))
    }

    /// The configuration in the local catalog, which may be ahead of the reconciler. `None` if the worker must stop.
    pub(crate) fn current(&self, updates: &mut Updates) -> Option<Arc<MappingConfig>> {
        let previous = updates.borrow_and_update().clone()?;
        previous.refresh(&self.broker)
    }

    /// Runs [`check_mapping`], and records its error for `levada functions show`.
    pub(crate) fn authorize(&self, config: &MappingConfig) -> Result<(), String> {
        let result = check_mapping(&self.host, &config.key, &config.function, &config.mapping);
        self.pool
            .record_denial(&config.mapping.uuid, result.as_ref().err());
        self.count_attempt(config, Some(ErrorKind::Denied), result.is_err().into());
        result
    }
}

impl MappingConfig {
    /// Reads an enabled mapping and its function from the local catalog.
    pub(crate) fn load(broker: &Broker, row: &str) -> Option<Arc<Self>> {
        let (mapping, mapping_version) = broker.value(Mapping::KIND, row)?;
        let mapping = serde_json::from_slice::<Mapping>(&mapping)
            .ok()
            .filter(|mapping| mapping.is_enabled)?;
        let (function, function_version) = broker.value(Function::KIND, &mapping.function)?;
        let function: Function = serde_json::from_slice(&function).ok()?;
        let key = ResourceKey::parse(&mapping.function)?;
        let mapped = Resolved::find(
            broker,
            &FunctionRef::new(&key, mapping.scope()),
            Routing::Primary,
        );
        let role = mapped.as_ref().map_or(&function, Resolved::snapshot).role();
        let root = || format!("arn:{}:iam::{}:root", key.region.partition(), key.account);
        Some(Arc::new(Self {
            identity_arn: role.map_or_else(root, str::to_owned),
            key,
            function,
            filters: Filters::of(&mapping.filters),
            table: TableStream::with_id(broker, mapping.source_id),
            mapping,
            row: row.to_owned(),
            versions: (mapping_version, function_version),
        }))
    }

    /// Reloads changed rows. `None` if the mapping was disabled, deleted or moved to another function.
    pub(crate) fn refresh(self: Arc<Self>, broker: &Broker) -> Option<Arc<Self>> {
        let (_, mapping) = broker.value(Mapping::KIND, &self.row)?;
        let (_, function) = broker.value(Function::KIND, &self.mapping.function)?;
        if self.versions == (mapping, function) {
            return Some(self);
        }
        Self::load(broker, &self.row).filter(|current| current.key == self.key)
    }

    pub(crate) fn shard_id(&self, number: u32) -> String {
        self.table
            .as_ref()
            .map_or_else(|| ShardId(number.into()).to_string(), TableStream::shard_id)
    }

    /// The worker groups for the next invocation. A weighted alias chooses at random.
    pub(crate) fn worker_groups(&self) -> Vec<String> {
        self.function
            .worker_groups(self.mapping.qualifier.as_deref())
    }

    /// Invokes the function. Returns the request id, the outcome unless it timed out, and the trace that the caller must finish.
    pub(crate) async fn run(
        &self,
        host: &Host,
        reservation: Reservation,
        groups: Vec<String>,
        event: Bytes,
        (header, spans): (&str, &[Option<SpanContext>]),
    ) -> Result<(String, Option<Outcome>, InvocationTrace), WorkerLost> {
        let (broker, id) = (host.broker(), new_id());
        let published = Version::find(broker, &self.key, version_of(&groups));
        let function = published
            .as_ref()
            .map_or(&self.function, |version| &version.function);
        let trace = InvocationTrace::start(host, &self.key, function, &id, spans);
        let job = Job {
            id,
            event,
            timeout: Duration::from_secs(function.timeout_secs()),
            client_context: None,
            trace: trace.header(header, &self.key, broker.now_ms()),
            qualifier: self.mapping.qualifier.clone(),
            groups,
        };
        let _work = broker.shutdown().track_long_work();
        match follow(broker, &self.key, reservation.run(&job).await).await {
            Ok(outcome) => Ok((job.id, outcome, trace)),
            Err(lost) => {
                trace.fail(host, WORKER_LOST);
                Err(lost)
            }
        }
    }

    /// Records why the mapping's filters rejected a traced record. `event` builds the filters' input.
    pub(crate) fn trace_rejection(
        &self,
        host: &Host,
        span: Option<SpanContext>,
        event: impl Fn(&Budget) -> Option<Value>,
    ) {
        let Some(parent) = span else { return };
        let arn = self.key.arn();
        host.tracer
            .record_rejections(parent, &arn, 1, [&self.filters], |filters, budget| {
                Some(Rejection {
                    mismatch: filters.mismatch(&event(budget)?, budget)?,
                    resource: arn.clone(),
                    target: String::new(),
                })
            });
    }

    pub(crate) fn count_filtered(&self, host: &Host, count: usize) {
        if count > 0 {
            Metric::FILTERED_OUT.record_for_mapping(
                host,
                &self.key,
                &self.mapping.uuid,
                count as u64,
            );
        }
    }
}
