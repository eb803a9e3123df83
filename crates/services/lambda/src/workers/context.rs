//! The context and the configuration that workers run with.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use levada_broker::{Broker, Document, DropReason, RouteError};
use levada_host::Host;
use levada_host::delivery::{ErrorKind, INVOCATION};
use levada_host::expressions::Budget;
use levada_host::table_streams::TableStream;
use levada_host::trace::{Rejection, SpanContext};
use levada_wire::kinesis::ShardId;
use levada_worker::{ConfigSource, RouteWatch, RowReader, Settled};
use serde_json::Value;

use crate::destination::SENDER;
use crate::dispatch::dispatcher::{WorkerLost, await_across_owners};
use crate::dispatch::outcome::Outcome;
use crate::dispatch::pool::{Job, PROBLEM_PREFIX, Pool, Reservation};
use crate::format::new_id;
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
    /// The versions of the mapping's row and of the function's row.
    versions: (u64, u64),
}

impl PartialEq for MappingConfig {
    fn eq(&self, other: &Self) -> bool {
        self.versions == other.versions
    }
}

/// Configuration updates. `None` tells the worker to finish its batches in flight and exit.
pub(crate) type Updates = RouteWatch<Arc<MappingConfig>>;

/// The dependencies of one function's workers.
#[derive(Clone)]
pub(crate) struct WorkerContext {
    pub(crate) broker: Broker,
    pub(crate) host: Arc<Host>,
    pub(crate) pool: Arc<Pool>,
}

/// The configuration of one mapping, for the delivery loop.
pub(crate) struct ConfigWatch(pub(crate) WorkerContext, pub(crate) Updates);

impl ConfigSource for ConfigWatch {
    type Config = Arc<MappingConfig>;

    fn current(&self) -> Option<Arc<MappingConfig>> {
        self.1.current()
    }

    async fn changed(&self, config: &Arc<MappingConfig>) {
        self.1.changed(config).await;
    }
}

/// Checks that a mapping's version or alias exists, and that its source's policy admits it.
fn check_mapping(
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

/// Returns the reason why a mapping that no user has disabled cannot poll, if any. The reason is computed on demand,
/// because an idle worker runs no checks.
pub(crate) fn mapping_problem(
    host: &Host,
    function: &Function,
    mapping: &Mapping,
) -> Option<String> {
    if mapping.is_source_closed && !mapping.is_enabled {
        return Some(format!("{PROBLEM_PREFIX}Stream is closed"));
    }
    let key = ResourceKey::parse(&mapping.function).filter(|_| mapping.is_enabled)?;
    if mapping.source != SourceKind::Queue
        && host.broker().streams().get(mapping.source_id).is_none()
    {
        let arn = &mapping.source_arn;
        return Some(format!(
            "{PROBLEM_PREFIX}the stream {arn} was deleted. Delete the mapping and create a new one."
        ));
    }
    let error = check_mapping(host, &key, function, mapping).err()?;
    Some(format!("{PROBLEM_PREFIX}{error}"))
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

    /// Resolves when this node is about to stop owning the function. Messages without a worker must then be released.
    pub(crate) async fn wait_for_ownership_end(&self) {
        tokio::select! {
            () = self.pool.closed() => {}
            () = self.broker.shutdown().started() => {}
        }
    }

    /// Runs [`check_mapping`], and counts a denial.
    pub(crate) fn authorize(&self, config: &MappingConfig) -> Result<(), String> {
        let result = check_mapping(&self.host, &config.key, &config.function, &config.mapping);
        self.count_attempt(config, Some(ErrorKind::Denied), result.is_err().into());
        result
    }
}

impl MappingConfig {
    /// Reads a mapping and its function, if the mapping is enabled and this node owns the function.
    pub(crate) fn load(
        rows: &mut RowReader<'_>,
        name: &str,
    ) -> Result<Option<Arc<Self>>, RouteError> {
        let stored = rows.value::<Mapping>(Mapping::KIND, name)?;
        let Some((mapping, mapping_version)) =
            stored.filter(|(mapping, _)| mapping.is_enabled && rows.owns(&mapping.function))
        else {
            return Ok(None);
        };
        let stored = rows.value::<Function>(Function::KIND, &mapping.function)?;
        let Some((function, function_version)) = stored else {
            return Ok(None);
        };
        let key = ResourceKey::parse(&mapping.function).ok_or_else(|| {
            RouteError::Unreadable(format!("the mapping {name} has an invalid function name"))
        })?;
        let broker = rows.broker;
        let mapped = Resolved::find(
            broker,
            &FunctionRef::new(&key, mapping.scope()),
            Routing::Primary,
        );
        let role = mapped.as_ref().map_or(&function, Resolved::snapshot).role();
        let root = || format!("arn:{}:iam::{}:root", key.region.partition(), key.account);
        Ok(Some(Arc::new(Self {
            identity_arn: role.map_or_else(root, str::to_owned),
            key,
            function,
            filters: Filters::new(&mapping.filters),
            table: TableStream::with_id(broker, mapping.source_id),
            mapping,
            versions: (mapping_version, function_version),
        })))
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

    /// Invokes the function. Returns the request id, the outcome unless it timed out, and the trace that the caller
    /// must finish.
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
        match await_across_owners(broker, &self.key, reservation.run(&job).await).await {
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
