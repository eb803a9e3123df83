//! The admin operations behind `levada functions` and the console.

mod filter_test;
pub(crate) mod topology;

use futures::future::join_all;
use levada_admin_model::functions as model;
use levada_broker::{Broker, DocumentError, RouteError};
use levada_host::Host;
use levada_host::admin::{
    AdminCall, AdminOperation, AdminResult, PAGE, Request, Scope, Target, ViewError,
};
use levada_host::consumers::Lag;
use levada_host::delivery::INVOCATION;
use levada_types::ResourceId;
use levada_worker::LagMeter;
use serde_json::{Value, json};

use crate::dispatch::dispatcher::fetch_status;
use crate::model::function::Function;
use crate::model::mapping::{Mapping, SourceKind, StartingPosition};
use crate::model::name::ResourceKey;
use crate::model::rows_in;
use crate::workers::context::mapping_problem;
use crate::workers::destinations::RESULT_KEY;
use crate::workers::event_queue::EventQueue;
use crate::workers::isolation;
use crate::{consumers, recursion};

const FUNCTION: Target = Target::Named("lambda", "function:");
const LOGS: Target = Target::Resolved(function_and_logs);
const MAPPINGS: Target = Target::Resolved(function_and_mappings);
const DESCRIBE: &str = "lambda:GetFunction";
const UPDATE: &[&str] = &["lambda:UpdateEventSourceMapping"];

pub(crate) const OPERATIONS: &[AdminOperation] = &[
    AdminOperation::view("functions/list", Target::Collection)
        .equivalent_to(&["lambda:ListFunctions", DESCRIBE]),
    AdminOperation::view("functions/show", FUNCTION).equivalent_to(&[DESCRIBE]),
    AdminOperation::view("functions/logs", LOGS).equivalent_to(&[
        DESCRIBE,
        "logs:GetLogEvents",
        "logs:FilterLogEvents",
    ]),
    AdminOperation::view("functions/try", FUNCTION)
        .granted_by("functions/show")
        .equivalent_to(&[DESCRIBE]),
    AdminOperation::change("functions/pause", MAPPINGS).equivalent_to(UPDATE),
    AdminOperation::change("functions/resume", MAPPINGS).equivalent_to(UPDATE),
    AdminOperation::change("functions/rewind", MAPPINGS).equivalent_to(UPDATE),
];

/// The function, and its log group in both forms that policies use.
fn function_and_logs(call: AdminCall<'_>) -> Result<Vec<String>, ViewError> {
    let (scope, request) = (call.local_scope()?, call.parse::<Request>()?);
    let key = ResourceKey::new(scope.account, &scope.region, request.name()?);
    let group = scope.arn("logs", &format!("log-group:/aws/lambda/{}", key.name));
    Ok(vec![key.arn(), format!("{group}:*"), group])
}

/// The function, and each selected mapping with its source and its version or alias.
fn function_and_mappings(call: AdminCall<'_>) -> Result<Vec<String>, ViewError> {
    let (scope, request) = (call.local_scope()?, call.parse::<Request>()?);
    let key = ResourceKey::new(scope.account, &scope.region, request.name()?);
    let mut arns = vec![key.arn()];
    for mapping in selected_mappings(&scope.broker, &key, &request).unwrap_or_default() {
        arns.push(mapping_arn(&key, &mapping.uuid));
        arns.extend(mapping.scope().map(|name| key.qualified_arn(Some(name))));
        arns.push(mapping.source_arn);
    }
    Ok(arns)
}

fn mapping_arn(function: &ResourceKey, uuid: &str) -> String {
    ResourceKey::new(function.account, &function.region, uuid).arn_of("event-source-mapping")
}

/// The function's mappings that the caller is not denied.
fn listed_mappings(call: AdminCall<'_>, key: &ResourceKey) -> Vec<Mapping> {
    let mut mappings = Mapping::for_function(call.host.broker(), key);
    mappings.retain(|mapping| call.may_list(&mapping_arn(key, &mapping.uuid)));
    mappings
}

pub(crate) async fn call(call: AdminCall<'_>) -> AdminResult {
    let (scope, request) = call.scope().await?;
    if call.name == "functions/list" {
        return Ok(list(call, &scope, &request).await);
    }
    let (broker, key) = (
        &scope.broker,
        ResourceKey::new(scope.account, &scope.region, request.name()?),
    );
    let function =
        Function::find(broker, &key).ok_or_else(|| scope.missing("function", &key.name))?;
    match call.name {
        "functions/logs" => return logs(broker, &key).await,
        "functions/try" => return filter_test::run(call, &key, &request).await,
        "functions/show" => {}
        "functions/pause" | "functions/resume" => {
            let is_enabled = call.name == "functions/resume";
            for mapping in selected_mappings(broker, &key, &request)? {
                update(&scope, &mapping.uuid, &|row| row.set_enabled(is_enabled)).await?;
            }
        }
        "functions/rewind" => rewind(&scope, &key, &request).await?,
        _ => return Err(call.unknown()),
    }
    let function = describe(call, &scope, &function).await;
    Ok(json!(model::FunctionDetails {
        origin: scope.origin(),
        function
    }))
}

async fn list(call: AdminCall<'_>, scope: &Scope, request: &Request) -> Value {
    let mut functions: Vec<Function> = rows_in(&scope.broker, scope.account, &scope.region);
    functions.retain(|function| Some(&function.name) > request.after.as_ref());
    let arn = |name: &str| ResourceKey::new(scope.account, &scope.region, name).arn();
    functions.retain(|function| call.may_list(&arn(&function.name)));
    functions.truncate(PAGE);
    let documents = join_all(
        functions
            .iter()
            .map(|function| describe(call, scope, function)),
    )
    .await;
    json!(model::FunctionList {
        origin: scope.origin(),
        functions: documents,
        after: functions.get(PAGE - 1).map(|last| last.name.clone())
    })
}

/// The log tails of recent invocations, in base64.
async fn logs(broker: &Broker, key: &ResourceKey) -> AdminResult {
    let status = fetch_status(broker, key).await?;
    let logs = status.log.iter().map(|log| String::from_utf8_lossy(log));
    Ok(json!(model::Logs {
        logs: logs.map(String::from).collect()
    }))
}

/// Restarts a function's stream mappings from a new position.
async fn rewind(scope: &Scope, key: &ResourceKey, request: &Request) -> Result<(), ViewError> {
    let start = match request.to.as_deref().unwrap_or("start") {
        "start" => StartingPosition::Horizon,
        "latest" => StartingPosition::Latest,
        time => StartingPosition::At(time.parse().map_err(|_| {
            let expected = "start, latest, or a time in milliseconds since 1970";
            ViewError::Malformed(format!("invalid position {time:?}: expected {expected}"))
        })?),
    };
    let mut mappings = selected_mappings(&scope.broker, key, request)?;
    mappings.retain(|mapping| mapping.source != SourceKind::Queue);
    if mappings.is_empty() {
        return Err(ViewError::Malformed(format!(
            "{} has no stream event source, and a queue cannot be rewound",
            key.name
        )));
    }
    for mapping in &mut mappings {
        mapping.start = start;
        mapping.starts.clear();
        mapping.resolve_start_positions(&scope.broker).await?;
    }
    for mapping in mappings {
        update(scope, &mapping.uuid, &|row| {
            row.start = start;
            row.starts.clone_from(&mapping.starts);
            row.rewound += 1;
        })
        .await?;
    }
    Ok(())
}

/// The function's mappings of the requested source, or all of them.
fn selected_mappings(
    broker: &Broker,
    key: &ResourceKey,
    request: &Request,
) -> Result<Vec<Mapping>, ViewError> {
    let source = request.source.as_deref();
    let mut mappings = Mapping::for_function(broker, key);
    mappings.retain(|mapping| source.is_none_or(|arn| mapping.source_arn == arn));
    if mappings.is_empty() {
        let (name, source) = (&key.name, source.unwrap_or("any queue or stream"));
        return Err(ViewError::Unknown(format!(
            "{name} has no event source mapping for {source}"
        )));
    }
    Ok(mappings)
}

async fn update(
    scope: &Scope,
    uuid: &str,
    edit: &(dyn Fn(&mut Mapping) + Sync),
) -> Result<(), ViewError> {
    let name = ResourceKey::new(scope.account, &scope.region, uuid).to_string();
    let changed = scope
        .broker
        .catalog()
        .change_document(name, |mut row: Option<Mapping>| {
            if let Some(mapping) = &mut row {
                edit(mapping);
                mapping.modified_ms = scope.broker.now_ms();
            }
            Ok((row, ()))
        });
    changed.await.map_err(|error| match error {
        DocumentError::Rejected(error) => error,
        DocumentError::Route(error) => error.into(),
        DocumentError::Full => RouteError::Overloaded.into(),
    })
}

/// Describes a function. Values that must be fetched from an unavailable node are null.
async fn describe(call: AdminCall<'_>, scope: &Scope, function: &Function) -> model::Function {
    let host = call.host;
    let (broker, key) = (
        &scope.broker,
        ResourceKey::new(scope.account, &scope.region, &function.name),
    );
    let pending = EventQueue::Pending.count(broker, &key).await.ok();
    let undelivered = EventQueue::Undelivered.count(broker, &key).await.ok();
    let status = fetch_status(broker, &key).await.ok();
    let mappings = listed_mappings(call, &key);
    let backlogs = join_all(mappings.iter().map(|mapping| backlog(host, mapping))).await;
    let stats = status.as_ref().map(|status| status.stats);
    let results = status.unwrap_or_default().results;
    let sources = mappings.iter().zip(backlogs).map(|(mapping, backlog)| {
        let (waiting, behind_ms) = backlog.ok().unzip();
        model::EventSource {
            uuid: mapping.uuid.clone(),
            arn: mapping.source_arn.clone(),
            qualifier: mapping.scope().map(str::to_owned),
            is_enabled: mapping.is_enabled,
            filters: mapping.filters.clone(),
            waiting,
            lag_ms: behind_ms.flatten(),
            result: mapping_problem(host, function, mapping)
                .or_else(|| results.get(&mapping.uuid).cloned()),
        }
    });
    model::Function {
        name: function.name.clone(),
        timeout_secs: function.timeout_secs(),
        memory_mb: function.memory_mb(),
        idle: stats.map(|stats| stats.idle as u64),
        busy: stats.map(|stats| stats.busy as u64),
        process_count: stats.and_then(|stats| stats.processes),
        invocations: stats.map(|stats| stats.invocations),
        errors: stats.map(|stats| stats.errors),
        average_ms: stats.and_then(|stats| stats.duration_ms.checked_div(stats.invocations)),
        pending_events: pending,
        last_error: host
            .deliveries
            .failure(&key.arn(), INVOCATION)
            .map(|failure| failure.message)
            .or_else(|| recursion::recent_error(host, &key, function))
            .or_else(|| isolation::recent_error(host, &key)),
        undelivered_events: undelivered,
        destination_error: results
            .get(RESULT_KEY)
            .filter(|_| undelivered != Some(0))
            .cloned(),
        sources: sources.collect(),
    }
}

/// The number of unprocessed messages or records, and a stream's lag in milliseconds.
async fn backlog(host: &Host, mapping: &Mapping) -> Result<(u64, Option<u64>), RouteError> {
    let broker = host.broker();
    if mapping.source == SourceKind::Queue {
        let queue = broker
            .queues()
            .get(ResourceId(mapping.source_id))
            .ok_or(RouteError::NoSuchQueue)?;
        return Ok((broker.queues().counts(&queue).await?.ready, None));
    }
    let consumer = consumers::consumer(host, mapping.clone()).ok_or(RouteError::NoSuchStream)?;
    let lag = LagMeter::new(broker).measure(&consumer).await;
    let lag = lag.and_then(Lag::exact).unwrap_or_default();
    Ok((lag.records.ok_or(RouteError::Unavailable)?, lag.age_ms))
}
