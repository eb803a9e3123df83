//! Measures the latency from put to get, with writers at a fixed rate and one reader per shard that polls continuously.

use std::borrow::Cow;
use std::sync::Arc;
use std::time::{Duration, Instant};

use serde::Deserialize;
use serde_json::json;
use tokio::task::JoinSet;
use tokio::time::MissedTickBehavior;

use super::drain::get_records;
use super::{Plan, ReconnectingClient, Recorder, Report, now_ns, send};
use crate::http::{self, Api, CallError};
use crate::template::FIELD_DIGITS;

/// Runs the plan. Each connection puts one request per `interval`.
pub(crate) async fn run(
    plan: &Plan,
    shards: &[String],
    interval: Duration,
) -> Result<Report, CallError> {
    let mut first = Vec::new();
    for (index, shard) in shards.iter().enumerate() {
        first.push(iterator(plan.endpoint(index), &plan.queue, shard, "LATEST").await?);
    }
    let recorder = Arc::new(Recorder::start(plan));
    let mut tasks = writers(plan, &recorder, interval);
    for (index, iterator) in first.into_iter().enumerate() {
        let (plan, recorder) = (plan.clone(), Arc::clone(&recorder));
        tasks.spawn(async move { reader(plan.endpoint(index), iterator, &recorder).await });
    }
    Ok(recorder.finish(plan, tasks).await)
}

/// Starts the plan's writers, staggered evenly across the interval.
pub(super) fn writers(plan: &Plan, recorder: &Arc<Recorder>, interval: Duration) -> JoinSet<()> {
    let mut tasks = JoinSet::new();
    for index in 0..plan.connections {
        let (plan, recorder) = (plan.clone(), Arc::clone(recorder));
        tasks.spawn(async move {
            let endpoint = plan.endpoint(index);
            let mut line = ReconnectingClient::to(endpoint);
            let mut template = send::template(&plan, endpoint);
            let share = interval.mul_f64(index as f64 / plan.connections as f64);
            let mut ticks = tokio::time::interval_at((Instant::now() + share).into(), interval);
            ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
            while recorder.take(plan.batch) {
                ticks.tick().await;
                send::fill_fields(&mut template, &plan);
                line.call(template.bytes(), &recorder).await;
            }
        });
    }
    tasks
}

async fn reader(endpoint: &str, mut iterator: String, recorder: &Recorder) {
    let mut line = ReconnectingClient::to(endpoint);
    while recorder.running() {
        let request = get_records(endpoint, &iterator);
        let Some(response) = line.call(&request, recorder).await else {
            continue;
        };
        let received = Received::now();
        match serde_json::from_slice::<Response<'_>>(response) {
            Ok(response) => {
                received.record(&response.records, recorder);
                iterator = response.next_shard_iterator.into_owned();
            }
            Err(_) => recorder.error(&CallError::Malformed("GetRecords")),
        }
    }
}

/// When a response or an event arrived, as an `Instant` and in the nanoseconds of message timestamps.
pub(super) struct Received {
    at: Instant,
    at_ns: u64,
}

impl Received {
    pub(super) fn now() -> Self {
        Self {
            at: Instant::now(),
            at_ns: now_ns(),
        }
    }

    /// Records the latency of each record.
    pub(super) fn record(&self, records: &[Record<'_>], recorder: &Recorder) {
        for record in records {
            let digits = record.data.get(..FIELD_DIGITS);
            let Some(put_ns) = digits.and_then(|digits| digits.parse().ok()) else {
                recorder.error(&CallError::Malformed("a record has no timestamp"));
                continue;
            };
            let latency = Duration::from_nanos(self.at_ns.saturating_sub(put_ns));
            recorder.latency(self.at, latency);
        }
        recorder.count(self.at, records.len());
    }
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Response<'a> {
    #[serde(borrow)]
    records: Vec<Record<'a>>,
    #[serde(borrow)]
    next_shard_iterator: Cow<'a, str>,
}

/// The base64 data of a record, which starts with its send time.
#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(super) struct Record<'a> {
    #[serde(borrow)]
    data: Cow<'a, str>,
}

/// Gets a shard iterator.
pub(super) async fn iterator(
    endpoint: &str,
    stream: &str,
    shard: &str,
    kind: &str,
) -> Result<String, CallError> {
    let body = json!({"StreamName": stream, "ShardId": shard, "ShardIteratorType": kind});
    let response = http::once(endpoint, Api::Kinesis, "GetShardIterator", &body).await?;
    let iterator = response["ShardIterator"].as_str();
    iterator
        .map(str::to_owned)
        .ok_or(CallError::Malformed("GetShardIterator"))
}
