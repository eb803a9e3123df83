//! The admin operations behind `levada firehose`: status, flush and preview.

pub(crate) mod topology;

use std::collections::BTreeMap;

use futures::future::join_all;
use levada_admin_model::common::LastError;
use levada_admin_model::firehose as model;
use levada_broker::Broker;
use levada_host::Host;
use levada_host::admin::{AdminCall, AdminOperation, AdminResult, PAGE, Scope, Target, ViewError};
use levada_host::auth::resource::Arn;
use levada_host::consumers::Lag;
use levada_host::tags::Tags;
use levada_worker::LagMeter;
use serde_json::{Value, json};

use crate::consumers::State;
use crate::destination::Destination;
use crate::model::{ChangeError, DeliveryStream, Progress, StreamKey};
use crate::processors::decompression;
use crate::processors::partition::{self, Partitioner};
use crate::record::Record;
use crate::store::KeyForm;
use crate::workers::source::Source;

const STREAM: Target = Target::Named("firehose", "deliverystream/");
const DESCRIBE: &str = "firehose:DescribeDeliveryStream";

pub(crate) const OPERATIONS: &[AdminOperation] = &[
    AdminOperation::view("firehose/list", Target::Collection)
        .equivalent_to(&["firehose:ListDeliveryStreams", DESCRIBE]),
    AdminOperation::view("firehose/show", STREAM).equivalent_to(&[DESCRIBE]),
    AdminOperation::change("firehose/flush", STREAM)
        .equivalent_to(&["firehose:UpdateDestination", DESCRIBE]),
    AdminOperation::view("firehose/preview", STREAM).equivalent_to(&[DESCRIBE]),
];

/// The tags of a delivery stream, for policy conditions.
pub(crate) fn tags(broker: &Broker, arn: &Arn<'_>) -> Option<Tags> {
    Some(DeliveryStream::find(broker, &StreamKey::from_arn(arn.text)?)?.tags)
}

pub(crate) async fn call(call: AdminCall<'_>) -> AdminResult {
    let (scope, request) = call.scope().await?;
    if call.name == "firehose/list" {
        return Ok(list(call, &scope, request.after.as_deref()).await);
    }
    let key = StreamKey::new(scope.account, &scope.region, request.name()?);
    let row = DeliveryStream::find(&scope.broker, &key)
        .ok_or_else(|| scope.missing("delivery stream", &key.name))?;
    match call.name {
        "firehose/show" => show(call.host, &scope, &key, &row).await,
        "firehose/flush" => {
            flush(&scope.broker, &key).await?;
            show(call.host, &scope, &key, &row).await
        }
        "firehose/preview" => {
            let record = Record::new(
                request.record.unwrap_or_default().into(),
                scope.broker.now_ms(),
            );
            call.host
                .expressions
                .run(scope.account, || preview(call.host, &row, record))
                .await
                .map_err(ViewError::Malformed)
        }
        _ => Err(call.unknown()),
    }
}

async fn list(call: AdminCall<'_>, scope: &Scope, after: Option<&str>) -> Value {
    let (host, broker) = (call.host, &scope.broker);
    let keys = StreamKey::list(broker, scope.account, &scope.region, after);
    let keys = Vec::from_iter(keys.filter(|key| call.may_list(&key.arn())).take(PAGE));
    let last = keys.get(PAGE - 1).map(|key| key.name.clone());
    let streams = keys.into_iter().map(|key| {
        Box::pin(async move {
            let row = DeliveryStream::find(broker, &key)?;
            let destination =
                Destination::new(&row.destination, &host.options.time_zones.current()).ok()?;
            Some(status(broker, &key, &row, &destination).await)
        })
    });
    let streams: Vec<_> = join_all(streams).await.into_iter().flatten().collect();
    json!(model::DeliveryStreamList {
        origin: scope.origin(),
        streams,
        after: last
    })
}

async fn show(host: &Host, scope: &Scope, key: &StreamKey, row: &DeliveryStream) -> AdminResult {
    let destination = Destination::new(&row.destination, &host.options.time_zones.current())
        .map_err(ViewError::Malformed)?;
    let details = model::DeliveryStreamDetails {
        stream: status(&scope.broker, key, row, &destination).await,
        origin: scope.origin(),
        error_output: model::Location {
            prefix: destination.key.error_prefix(),
            bucket: destination.bucket,
            is_built_in: host.built_in_buckets().is_some(),
        },
    };
    Ok(json!(details))
}

async fn status(
    broker: &Broker,
    key: &StreamKey,
    row: &DeliveryStream,
    destination: &Destination,
) -> model::DeliveryStream {
    let progress = Progress::find(broker, key);
    let lag = match Source::open(broker, row, key).await {
        Ok(Some(source)) => {
            let (meter, state) = (LagMeter::new(broker), State::load(broker, key, row));
            meter.total(&source.stream, &state).await.exact()
        }
        Err(_) if row.source.is_none() => None,
        // The buffer does not exist yet, or the source stream was deleted.
        _ => Some(Lag::ZERO),
    };
    let lag = lag.unwrap_or_default();
    let age_ms = |at_ms: u64| broker.now_ms().saturating_sub(at_ms);
    model::DeliveryStream {
        name: row.name.clone(),
        source: row.source.as_ref().map(|source| source.arn.clone()),
        destination: destination.address(),
        waiting: lag.records,
        oldest_age_ms: lag.age_ms.filter(|_| lag.records > Some(0)),
        last_error: progress.last_error.map(|error| LastError {
            at_ms: error.at_ms,
            message: error.reason,
        }),
        upload: progress.sealed.map(|batch| model::Upload {
            object: format!("s3://{}/{}", batch.bucket, batch.key),
            bytes: batch.bytes,
            age_ms: age_ms(batch.at_ms),
        }),
        buffer_bytes: destination.bytes_max,
        buffer_interval_ms: destination.wait_ms,
    }
}

/// Requests that the worker deliver the current backlog.
async fn flush(broker: &Broker, key: &StreamKey) -> Result<(), ViewError> {
    let edit = |mut row: Option<DeliveryStream>| {
        if let Some(row) = &mut row {
            row.flushed_ms = broker.now_ms().max(row.flushed_ms + 1);
        }
        Ok(row)
    };
    let result = DeliveryStream::change(broker, key, &edit).await;
    result.map(drop).map_err(ChangeError::flatten)
}

/// Returns the objects that a record would be written to. The Lambda processor is not invoked, so its partition keys
/// remain placeholders.
fn preview(host: &Host, row: &DeliveryStream, record: Record) -> Result<Value, String> {
    let destination = Destination::new(&row.destination, &host.options.time_zones.current())?;
    let processors = &destination.processors;
    let key = destination
        .key
        .data_key(&row.name, row.version, record.at_ms);
    let mut records = Vec::new();
    processors.unpack(record, &mut records);
    let (mut objects, mut failures) = (BTreeMap::new(), Vec::new());
    if let Some(error) = records
        .first()
        .and_then(|record| processors.unpack_error(record))
    {
        failures.push(model::PreviewFailure {
            kind: decompression::ERROR_TYPE.to_owned(),
            message: error.message.to_string(),
        });
    } else if partition::has_partition_keys(&key) && processors.function.is_none() {
        let mut partitioner =
            Partitioner::new(records, processors.query.clone(), key, KeyForm::Minimal);
        while !partitioner.is_finished() {
            for (_, error) in partitioner.step()? {
                failures.push(model::PreviewFailure {
                    kind: partition::ERROR_TYPE.to_owned(),
                    message: error.message.to_string(),
                });
            }
        }
        objects = partitioner.objects;
    } else if destination.http_sink.is_none() {
        objects.insert(KeyForm::Minimal.apply(&key), records);
    }
    let objects = objects.iter().map(|(key, records)| model::PreviewObject {
        object: format!("s3://{}/{key}", destination.bucket),
        records: records
            .iter()
            .map(|record| String::from_utf8_lossy(&record.data).into_owned())
            .collect(),
    });
    Ok(json!(model::Preview {
        objects: objects.collect(),
        receiver: destination.http_sink.as_ref().map(|sink| sink.address()),
        function: processors
            .function
            .as_ref()
            .map(|function| function.arn().to_owned()),
        failures
    }))
}
