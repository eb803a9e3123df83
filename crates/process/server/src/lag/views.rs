//! The admin operations behind `levada streams show`, `levada lease show` and a stream's page. They measure on request.

use std::cmp::Reverse;

use futures::future::join_all;
use levada_admin_model::streams::{ConsumerKind, ConsumerLag, ConsumerList, LeaseLag, LeaseLags};
use levada_admin_model::topology::Node;
use levada_broker::{RouteError, Stream, Table};
use levada_host::Host;
use levada_host::admin::{
    AdminCall, AdminOperation, AdminResult, Request, Scope, Target, ViewError,
};
use levada_host::consumers::{Consumer, Lag};
use levada_host::table_streams::TableStream;
use levada_worker::LagMeter;
use serde_json::json;

use super::kcl::{AMBIGUOUS, Application, Finder, lease_tables, table_arn};
use super::{CONCURRENT_CONSUMERS_MAX, Measured, measure};

const STREAM: Target = Target::Named("kinesis", "stream/");
const LEASE_TABLE: Target = Target::Named("dynamodb", "table/");
const SCAN: &str = "dynamodb:Scan";

pub(super) const OPERATIONS: &[AdminOperation] = &[
    AdminOperation::view("streams/consumers", STREAM)
        .granted_by("streams/show")
        .equivalent_to(&["kinesis:DescribeStreamSummary"]),
    AdminOperation::view("streams/leases", LEASE_TABLE).requiring(&[SCAN]),
];

pub(super) async fn call(call: AdminCall<'_>) -> AdminResult {
    let (scope, request) = call.scope().await?;
    Ok(match call.name {
        "streams/consumers" => json!(consumers(call, &scope, request.name()?).await?),
        _ => json!(leases(call, &scope, &request).await?),
    })
}

/// The consumers in the stream's own account.
async fn consumers(
    call: AdminCall<'_>,
    scope: &Scope,
    name: &str,
) -> Result<ConsumerList, ViewError> {
    let (host, broker) = (call.host, &scope.broker);
    let stream = broker
        .streams()
        .find_local(scope.account, &scope.region, name);
    let stream = stream.ok_or_else(|| scope.missing("stream", name))?;
    let (id, meter) = (stream.row.stream, LagMeter::new(broker));
    let (mut list, mut consumers) = (ConsumerList::default(), Vec::new());
    for service in host.services() {
        let mut own = service.consumers(host, Some(scope.account));
        own.retain(|consumer| consumer.stream == id);
        let action = service.topology().map(|topology| topology.list_action());
        let is_listed =
            action.is_some_and(|action| call.may_list_service(action, scope.region.as_str()));
        let count = own.len();
        own.retain(|consumer| {
            let node = Node {
                is_placeholder: false,
                ..Node::placeholder(&consumer.arn)
            };
            is_listed && call.may_see(&node)
        });
        list.is_restricted |= own.len() < count;
        consumers.extend(own);
    }
    let mut tables = lease_tables(broker, Some(scope.account));
    tables.retain(|table| table.region == scope.region);
    if !tables.is_empty() {
        let mut finder = Finder::new(broker, &meter, Some(scope.account)).await;
        let mut readable = Vec::new();
        for table in tables {
            if finder.excludes(&table, &stream) {
                continue;
            }
            match call.require(SCAN, &table_arn(&table)).await {
                Ok(()) => readable.push(table),
                Err(_) => list.is_restricted = true,
            }
        }
        let found = finder.find(&readable, None).await;
        let applications = found.applications.into_iter().map(Consumer::from);
        consumers.extend(applications.filter(|consumer| consumer.stream == id));
        let possible = found.ambiguous.iter().filter(|(_, ids)| ids.contains(&id));
        list.consumers
            .extend(possible.map(|(table, _)| ambiguous(table)));
        list.is_incomplete = !found.unreadable.is_empty();
    }
    let measured = measure(&meter, consumers).await;
    for batch in measured.chunks(CONCURRENT_CONSUMERS_MAX) {
        let described = join_all(batch.iter().map(|one| describe(host, one))).await;
        list.consumers.extend(described);
    }
    list.consumers.sort_by_key(|one| {
        (
            Reverse((one.risk, one.lag.age_ms)),
            one.kind,
            one.name.clone(),
        )
    });
    Ok(list)
}

fn ambiguous(table: &Table) -> ConsumerLag {
    ConsumerLag {
        kind: ConsumerKind::Kcl,
        name: table.row.name.clone(),
        arn: table_arn(table),
        is_enabled: true,
        lag: Lag::unknown(AMBIGUOUS),
        ..ConsumerLag::default()
    }
}

async fn describe(host: &Host, one: &Measured) -> ConsumerLag {
    let consumer = &one.consumer;
    ConsumerLag {
        kind: consumer.kind,
        name: consumer.name.clone(),
        arn: consumer.arn.clone(),
        id: consumer.id.clone(),
        is_enabled: consumer.is_enabled,
        workers: consumer.state.workers(),
        error: if consumer.is_enabled {
            consumer.state.error(host).await
        } else {
            None
        },
        lag: one.lag.clone(),
        risk: one.risk(),
    }
}

/// The lag of each lease in the table `name`. `source` names the stream of a single-stream application.
async fn leases(
    call: AdminCall<'_>,
    scope: &Scope,
    request: &Request,
) -> Result<LeaseLags, ViewError> {
    let (broker, name, source) = (&scope.broker, request.name()?, request.source.as_deref());
    let (account, region) = (scope.account, &scope.region);
    let table = broker.tables().find(account, region, name).await?;
    let table = table.ok_or_else(|| scope.missing("table", name))?;
    let meter = LagMeter::new(broker);
    let mut finder = Finder::new(broker, &meter, Some(account)).await;
    let found = finder.find(&[table], source).await;
    if !found.unreadable.is_empty() {
        return Err(RouteError::Unavailable.into());
    }
    let mut response = LeaseLags::default();
    for Application { stream, leases, .. } in found.applications {
        let table = TableStream::new(stream.clone());
        authorize_read(call, &stream, table.as_ref()).await?;
        let name = table.map_or_else(|| stream.row.name.clone(), |table| table.arn());
        let mut lags = meter.by_shard(&stream, &leases).await;
        for (number, lease) in leases.by_shard {
            let lag = lags.remove(&number);
            let lag = lag.unwrap_or_else(|| Lag::unknown("The stream has no such shard."));
            let stream = name.clone();
            response.leases.insert(lease.key, LeaseLag { stream, lag });
        }
    }
    Ok(response)
}

async fn authorize_read(
    call: AdminCall<'_>,
    stream: &Stream,
    table: Option<&TableStream>,
) -> Result<(), ViewError> {
    if let Some(table) = table {
        return call.require("dynamodb:GetRecords", &table.arn()).await;
    }
    let (region, account, name) = (&stream.region, stream.account, &stream.row.name);
    let partition = region.partition();
    let arn = format!("arn:{partition}:kinesis:{region}:{account}:stream/{name}");
    call.require("kinesis:GetRecords", &arn).await
}
