//! Admin operations on Flink applications: their status, lag, last error and output streams.

use std::time::Duration;

use futures::future::join_all;
use levada_admin_model::applications as model;
use levada_admin_model::common::LastError;
use levada_broker::Broker;
use levada_host::admin::{
    AdminCall, AdminOperation, AdminResult, PAGE, Request, Scope, Target, ViewError,
};
use levada_host::auth::resource::Arn;
use levada_host::tags::Tags;
use serde_json::{Value, json};

use crate::code::CodeKind;
use crate::engine::Engine;
use crate::model::{Application, ApplicationKey, Outcome};
use crate::shapes::ApplicationStatus;

/// Timeout for querying Flink for an application's lag. After a timeout, the lag is omitted.
const LAG_QUERY_TIMEOUT: Duration = Duration::from_millis(1_500);
/// Maximum number of applications per page whose lag is queried.
const LAG_QUERIES_MAX: usize = 50;

const SERVICE: &str = "kinesisanalytics";
const APPLICATION: Target = Target::Named(SERVICE, "application/");
const DESCRIBE: &str = "kinesisanalytics:DescribeApplication";

pub(crate) const OPERATIONS: &[AdminOperation] = &[
    AdminOperation::view("applications/list", Target::Collection)
        .equivalent_to(&["kinesisanalytics:ListApplications", DESCRIBE]),
    AdminOperation::view("applications/show", APPLICATION).equivalent_to(&[DESCRIBE]),
];

/// The tags of an application, for policy conditions.
pub(crate) fn tags(broker: &Broker, arn: &Arn<'_>) -> Option<Tags> {
    Some(Application::find(broker, &ApplicationKey::from_arn(arn.text)?)?.tags)
}

pub(crate) async fn call(call: AdminCall<'_>, engine: Option<&Engine>) -> AdminResult {
    let (scope, request) = call.scope().await?;
    match call.name {
        "applications/list" => Ok(list(call, &scope, engine, &request).await),
        "applications/show" => show(&scope, engine, request.name()?).await,
        _ => Err(call.unknown()),
    }
}

/// Returns a page of applications.
async fn list(
    call: AdminCall<'_>,
    scope: &Scope,
    engine: Option<&Engine>,
    request: &Request,
) -> Value {
    let after = request.after.as_deref();
    let rows = Application::list(&scope.broker, scope.account, &scope.region).into_iter();
    let rows = rows.filter(|row| after.is_none_or(|after| *row.name > *after));
    let arn = |row: &Application| scope.arn(SERVICE, &format!("application/{}", row.name));
    let rows = rows.filter(|row| call.may_list(&arn(row)));
    let rows: Vec<Application> = rows.take(PAGE).collect();
    let last = rows.last().filter(|_| rows.len() == PAGE);
    let last = last.map(|row| row.name.clone());
    let lags = join_all(
        rows.iter()
            .take(LAG_QUERIES_MAX)
            .map(|row| lag_ms(engine, row)),
    )
    .await;
    let lags = lags.into_iter().chain(std::iter::repeat(None));
    json!(model::ApplicationList {
        origin: scope.origin(),
        has_flink: engine.is_some_and(|engine| engine.cluster.is_some()),
        applications: rows
            .iter()
            .zip(lags)
            .map(|(row, lag)| to_admin_model(row, lag))
            .collect(),
        after: last
    })
}

/// Returns the details of one application.
async fn show(scope: &Scope, engine: Option<&Engine>, name: &str) -> Result<Value, ViewError> {
    let key = ApplicationKey {
        account: scope.account,
        region: scope.region.clone(),
        name: name.to_owned(),
    };
    let found = Application::find(&scope.broker, &key);
    let row = found.ok_or_else(|| scope.missing("application", name))?;
    let sql = row
        .code
        .as_ref()
        .filter(|code| code.kind == CodeKind::Sql && code.location.is_none());
    let sql = match sql {
        Some(code) => code.read(&scope.broker, &key).await?,
        None => bytes::Bytes::new(),
    };
    let application = to_admin_model(&row, lag_ms(engine, &row).await);
    let snapshots = row.snapshots.iter().map(|snapshot| model::Snapshot {
        name: snapshot.name.clone(),
        status: snapshot.status.name().to_owned(),
        at_ms: snapshot.created_ms,
    });
    let operations = row.operations.iter().map(|operation| model::Operation {
        name: operation.name.clone(),
        at_ms: operation.started_ms,
        is_finished: operation.outcome.is_some(),
        error: match &operation.outcome {
            Some(Outcome::Failed(reason)) => Some(reason.clone()),
            _ => None,
        },
    });
    Ok(json!(model::ApplicationDetails {
        application,
        outputs: row.outputs(&String::from_utf8_lossy(&sql)),
        snapshots: snapshots.rev().collect(),
        operations: operations.rev().collect()
    }))
}

async fn lag_ms(engine: Option<&Engine>, row: &Application) -> Option<u64> {
    let engine: &Engine = engine?;
    let (cluster, run) = (engine.cluster.as_ref()?, row.run.as_ref()?);
    let lag_query = async {
        let job = cluster.job(&run.job).await.ok()??;
        cluster.lag_ms(&job).await.ok()?
    };
    tokio::time::timeout(LAG_QUERY_TIMEOUT, lag_query)
        .await
        .ok()?
}

fn to_admin_model(row: &Application, lag_ms: Option<u64>) -> model::Application {
    model::Application {
        name: row.name.clone(),
        status: ApplicationStatus::from(row.status).name().to_owned(),
        runtime: row.runtime.name().to_owned(),
        code: row.code.as_ref().map(|code| match code.kind {
            CodeKind::Sql => "SQL".to_owned(),
            CodeKind::Jar => "JAR".to_owned(),
        }),
        version: row.version,
        since_ms: row.run.as_ref().map(|run| run.since_ms),
        job: row.run.as_ref().map(|run| run.job.to_string()),
        lag_ms,
        last_error: row.last_error.as_ref().map(|error| LastError {
            at_ms: error.at_ms,
            message: error.reason.clone(),
        }),
    }
}
