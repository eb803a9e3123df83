//! Lists and shows pipes for the CLI and the console. Each operation needs the permission of the API's equivalent read.

use std::time::Duration;

use futures::future::{join, join_all};
use levada_admin_model::common::LastError;
use levada_admin_model::pipes::{Pipe, PipeDetails, PipeList, State};
use levada_broker::{Document as _, decode_row};
use levada_host::admin::{
    AdminCall, AdminOperation, AdminResult, PAGE, Request, Scope, Target, ViewError, total_counts,
};
use levada_host::delivery::{RECURSION, Source};
use levada_host::topology::Node;
use levada_host::{Host, pagination};
use levada_worker::LagMeter;
use serde_json::json;
use tokio::time::timeout;

use crate::consumers;
use crate::limits::PIPES_MAX;
use crate::model::{PipeRow, SERVICE, row_name};

const PIPE: Target = Target::Named(SERVICE, "pipe/");

pub(crate) const OPERATIONS: &[AdminOperation] = &[
    AdminOperation::view("pipes/list", Target::Collection).requiring(&["pipes:ListPipes"]),
    AdminOperation::view("pipes/show", PIPE).requiring(&["pipes:DescribePipe"]),
];

/// After this time, a backlog is reported as unknown, so that an unavailable partition does not fail the page.
const BACKLOG_TIMEOUT: Duration = Duration::from_millis(1_500);

pub(crate) async fn execute(call: AdminCall<'_>) -> AdminResult {
    let (scope, request) = call.scope().await?;
    Ok(match call.name {
        "pipes/list" => json!(list(call, &scope, &request).await?),
        "pipes/show" => json!(show(call, &scope, request.name()?).await?),
        _ => return Err(call.unknown()),
    })
}

/// Lists one page of pipes. The `text` filter is a case-insensitive substring of a name, or an ARN.
async fn list(
    call: AdminCall<'_>,
    scope: &Scope,
    request: &Request,
) -> Result<PipeList, ViewError> {
    let is_failing_only = match request.state.as_deref() {
        None => false,
        Some("failing") => true,
        Some(other) => {
            let why = format!("invalid state {other:?}: only \"failing\" can be selected");
            return Err(ViewError::Malformed(why));
        }
    };
    let text = request.text.trim();
    let text = text.split_once(":pipe/").map_or(text, |(_, name)| name);
    let (text, prefix) = (
        text.to_lowercase(),
        row_name(scope.account, &scope.region, ""),
    );
    let after = request.after.as_ref().map(|name| format!("{prefix}{name}"));
    let values = scope
        .broker
        .catalog()
        .values(PipeRow::KIND, &prefix, after.as_deref(), PIPES_MAX);
    let rows = values
        .into_iter()
        .filter(|(name, _)| name[prefix.len()..].to_lowercase().contains(&text))
        .filter_map(|(name, value)| decode_row::<PipeRow>(PipeRow::KIND, &name, &value).ok())
        .filter(|row| call.may_list(&row.arn))
        .map(|row| (summary(call.host, &row), row))
        .filter(|(pipe, _)| !is_failing_only || pipe.state == State::Failing);
    let limit = request.count.unwrap_or(PAGE).clamp(1, PAGE);
    let (page, after) = pagination::take(rows, limit, |(pipe, _)| pipe.name.clone());
    let (mut pipes, rows): (Vec<_>, Vec<_>) = page.into_iter().unzip();
    for (pipe, backlog) in pipes.iter_mut().zip(backlogs(call.host, &rows).await) {
        pipe.backlog = backlog.map(|backlog| backlog.records);
    }
    Ok(PipeList {
        origin: scope.origin(),
        pipes,
        after,
    })
}

async fn show(call: AdminCall<'_>, scope: &Scope, name: &str) -> Result<PipeDetails, ViewError> {
    let key = row_name(scope.account, &scope.region, name);
    let row: Option<PipeRow> = scope.broker.catalog().try_document(&key)?;
    let row = row.ok_or_else(|| scope.missing("pipe", name))?;
    let backlog = backlogs(call.host, std::slice::from_ref(&row)).await;
    let backlog = backlog.first().copied().flatten();
    let pipe = Pipe {
        backlog: backlog.map(|backlog| backlog.records),
        ..summary(call.host, &row)
    };
    let dead_letter_target = row.dead_letter_arn().map(str::to_owned);
    let settings = row.settings;
    let filters = settings
        .source_parameters
        .and_then(|source| source.filter_criteria?.filters);
    let patterns = filters.into_iter().flatten();
    Ok(PipeDetails {
        at_ms: call.host.now_ms(),
        pipe,
        oldest_age_ms: backlog.and_then(|backlog| backlog.oldest_age_ms),
        description: settings.description,
        filters: patterns.filter_map(|filter| filter.pattern).collect(),
        enrichment: settings.enrichment,
        input_template: settings
            .target_parameters
            .and_then(|target| target.input_template),
        dead_letter_target,
        role: settings.role_arn,
        modified_ms: row.modified_ms,
    })
}

/// Describes a pipe, without its backlog.
fn summary(host: &Host, row: &PipeRow) -> Pipe {
    let last_error = last_error(host, row);
    Pipe {
        arn: row.arn.clone(),
        name: row.settings.name.clone(),
        state: match last_error {
            _ if !row.is_running() => State::Stopped,
            Some(_) => State::Failing,
            None => State::Running,
        },
        source: row.settings.source.clone(),
        target: row.settings.target.clone(),
        backlog: None,
        last_error,
    }
}

/// The cause of a failure on any node. An error of the source or the target is more useful than that of a dead-letter
/// queue.
fn last_error(host: &Host, row: &PipeRow) -> Option<LastError> {
    // Most errors do not name their resource.
    let describe = |arn: &str, message: String| {
        let node = Node::placeholder(arn);
        match arn {
            RECURSION => message,
            _ if arn == row.settings.source => format!("Source {}: {message}", node.name),
            _ => format!("Destination {}: {message}", node.name),
        }
    };
    if let Err(error) = row.source(host) {
        return Some(LastError {
            at_ms: host.now_ms(),
            message: describe(&row.settings.source, error.message),
        });
    }
    let mut routes = [row.settings.source.as_str()]
        .into_iter()
        .chain(row.destinations())
        .chain([RECURSION]);
    let (arn, failure) =
        routes.find_map(|arn| Some((arn, host.deliveries.failure(&row.arn, arn)?)))?;
    Some(LastError {
        at_ms: failure.at_ms,
        message: describe(arn, failure.message),
    })
}

#[derive(Clone, Copy)]
struct Backlog {
    records: u64,
    oldest_age_ms: Option<u64>,
}

/// The backlog of each pipe. All source queues share one request to each partition.
async fn backlogs(host: &Host, rows: &[PipeRow]) -> Vec<Option<Backlog>> {
    let queues = Vec::from_iter(rows.iter().map(|row| match row.source(host) {
        Ok(Source::Queue(queue)) => Some(queue),
        _ => None,
    }));
    let mut distinct = Vec::from_iter(queues.iter().flatten().cloned());
    distinct.sort_by_key(|queue| queue.id);
    distinct.dedup_by_key(|queue| queue.id);
    let meter = LagMeter::new(host.broker());
    let (holds, streams) = join(
        timeout(BACKLOG_TIMEOUT, host.broker().queues().stats(&distinct)),
        join_all(rows.iter().map(|row| stream_backlog(host, &meter, row))),
    )
    .await;
    let holds = holds.unwrap_or_default();
    let of_queues = queues.into_iter().map(|queue| {
        let holds = total_counts(queue?.id, &holds)?;
        Some(Backlog {
            records: holds.counts.ready + holds.counts.in_flight,
            oldest_age_ms: holds.oldest_age_ms,
        })
    });
    of_queues
        .zip(streams)
        .map(|(queue, stream)| queue.or(stream))
        .collect()
}

async fn stream_backlog(host: &Host, meter: &LagMeter, row: &PipeRow) -> Option<Backlog> {
    row.source(host).ok()?;
    let lag = timeout(BACKLOG_TIMEOUT, consumers::lag(meter, row));
    let lag = lag.await.ok()??;
    Some(Backlog {
        records: lag.records?,
        oldest_age_ms: lag.age_ms.filter(|_| lag.records > Some(0)),
    })
}
