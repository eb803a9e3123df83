//! `levada bench`: a small load test of a running node. The results in the docs come from `scripts/bench`.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use clap::Args;
use levada_client::{Client, JsonService, Request};
use serde_json::{Value, json};
use tokio::task::JoinSet;

use crate::cluster::align;
use crate::connection::{NodeArgs, ScopeArgs};
use crate::display::print;
use crate::error::Error;

/// Entries of a batch.
const BATCH_MAX: u64 = 10;
/// Consecutive empty receives after which a connection considers the queue empty. One is not enough, because a receive
/// may not reach every queue partition.
const EMPTY_RECEIVES_MAX: u32 = 5;

/// What to do, how often, how wide.
#[derive(Args)]
#[command(after_help = "\
Examples:
  levada bench
  levada bench --connections 16 --messages 100000 --size 256
  levada bench --endpoint http://10.0.0.2:4566 --batch

The benchmark creates a temporary queue named levada-bench-PID and deletes it afterwards.
The p50, p99 and p99.9 columns are latency percentiles. A receive and its delete count as one request.")]
pub(crate) struct Options {
    #[command(flatten)]
    node: NodeArgs,
    #[command(flatten)]
    scope: ScopeArgs,
    /// Number of concurrent connections, each with one request in flight.
    #[arg(long, default_value_t = 64, value_parser = clap::value_parser!(u64).range(1..=4096))]
    connections: u64,
    /// Number of messages to send, receive and delete.
    #[arg(long, default_value_t = 50_000, value_parser = clap::value_parser!(u64).range(1..))]
    messages: u64,
    /// Message body size in bytes.
    #[arg(long, default_value_t = 1_024, value_parser = clap::value_parser!(u64).range(1..=100_000))]
    size: u64,
    /// Send messages in batches of 10. Receives and deletes are always batched.
    #[arg(long)]
    batch: bool,
    /// Do not delete the benchmark queue afterwards.
    #[arg(long)]
    keep: bool,
}

/// Latencies of one step, by one connection or all.
#[derive(Debug, Default)]
struct Measurements {
    messages: u64,
    latencies: Vec<Duration>,
}

/// Runs the load and prints a table.
pub(crate) async fn run(options: Options) -> Result<(), Error> {
    let client = options.scope.apply(options.node.client().await?);
    // Use a new name each time: a deleted queue's name cannot be reused for a minute.
    let name = format!("levada-bench-{}", std::process::id());
    let request = json!({ "QueueName": name }).to_string();
    let created = call(&client, "CreateQueue", &request).await?;
    let url = created["QueueUrl"].as_str().unwrap_or_default().to_owned();
    let options = Arc::new(options);
    let mut rows = vec![
        ["step", "messages/s", "requests/s", "p50", "p99", "p99.9"]
            .map(str::to_owned)
            .to_vec(),
    ];
    let left = Arc::new(AtomicU64::new(options.messages));
    let started = Instant::now();
    let sent = all(&options, || {
        send(client.clone(), url.clone(), options.clone(), left.clone())
    })
    .await?;
    rows.push(row("send", sent, started.elapsed()));
    let started = Instant::now();
    let received = all(&options, || receive(client.clone(), url.clone())).await?;
    rows.push(row("receive and delete", received, started.elapsed()));
    if !options.keep {
        let request = json!({ "QueueUrl": url }).to_string();
        call(&client, "DeleteQueue", &request).await?;
    }
    let mut out = String::new();
    align(&mut out, &rows);
    Ok(print(&out)?)
}

async fn call(client: &Client, action: &str, body: &str) -> Result<Value, Error> {
    let request = Request::json(JsonService::Sqs, action, body.to_owned())?;
    Ok(client.send(&request).await?.json()?)
}

/// Runs `step` on all connections concurrently.
async fn all<F>(options: &Options, step: impl Fn() -> F) -> Result<Measurements, Error>
where
    F: Future<Output = Result<Measurements, Error>> + Send + 'static,
{
    let mut tasks = JoinSet::new();
    for _ in 0..options.connections {
        tasks.spawn(step());
    }
    let mut sum = Measurements::default();
    while let Some(done) = tasks.join_next().await {
        let measurements = done.map_err(|e| Error::Message(e.to_string()))??;
        sum.messages += measurements.messages;
        sum.latencies.extend(measurements.latencies);
    }
    Ok(sum)
}

async fn send(
    client: Client,
    url: String,
    options: Arc<Options>,
    left: Arc<AtomicU64>,
) -> Result<Measurements, Error> {
    let body = "x".repeat(usize::try_from(options.size).unwrap_or(usize::MAX));
    let step = if options.batch { BATCH_MAX } else { 1 };
    let (action, request) = if options.batch {
        let entries: Vec<Value> = (0..step)
            .map(|n| json!({ "Id": n.to_string(), "MessageBody": body }))
            .collect();
        (
            "SendMessageBatch",
            json!({ "QueueUrl": url, "Entries": entries }).to_string(),
        )
    } else {
        (
            "SendMessage",
            json!({ "QueueUrl": url, "MessageBody": body }).to_string(),
        )
    };
    let mut measurements = Measurements::default();
    let take = |left: u64| {
        left.checked_sub(step)
            .or(if left > 0 { Some(0) } else { None })
    };
    while left
        .try_update(Ordering::Relaxed, Ordering::Relaxed, take)
        .is_ok()
    {
        let started = Instant::now();
        call(&client, action, &request).await?;
        measurements.latencies.push(started.elapsed());
        measurements.messages += step;
    }
    Ok(measurements)
}

async fn receive(client: Client, url: String) -> Result<Measurements, Error> {
    let request = json!({ "QueueUrl": url, "MaxNumberOfMessages": BATCH_MAX }).to_string();
    let mut measurements = Measurements::default();
    let mut empty = 0;
    while empty < EMPTY_RECEIVES_MAX {
        let started = Instant::now();
        let response = call(&client, "ReceiveMessage", &request).await?;
        let Some(messages) = response["Messages"]
            .as_array()
            .filter(|messages| !messages.is_empty())
        else {
            empty += 1;
            continue;
        };
        empty = 0;
        let entry = |(n, message): (usize, &Value)| json!({ "Id": n.to_string(), "ReceiptHandle": message["ReceiptHandle"] });
        let entries: Vec<Value> = messages.iter().enumerate().map(entry).collect();
        let request = json!({ "QueueUrl": url, "Entries": entries }).to_string();
        call(&client, "DeleteMessageBatch", &request).await?;
        measurements.latencies.push(started.elapsed());
        measurements.messages += messages.len() as u64;
    }
    Ok(measurements)
}

fn row(step: &str, mut measurements: Measurements, took: Duration) -> Vec<String> {
    measurements.latencies.sort_unstable();
    let rate = |count: u64| format!("{:.0}", count as f64 / took.as_secs_f64());
    let at = |part: f64| {
        let last = measurements.latencies.len().saturating_sub(1);
        let latency = measurements
            .latencies
            .get((last as f64 * part).round() as usize);
        latency.map_or_else(
            || "-".to_owned(),
            |latency| format!("{:.2} ms", latency.as_secs_f64() * 1e3),
        )
    };
    let requests = measurements.latencies.len() as u64;
    vec![
        step.to_owned(),
        rate(measurements.messages),
        rate(requests),
        at(0.5),
        at(0.99),
        at(0.999),
    ]
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_row_gives_rates_and_percentiles() {
        let latencies = (1..=100).rev().map(Duration::from_millis).collect();
        let measurements = Measurements {
            messages: 1_000,
            latencies,
        };
        let row = row("send", measurements, Duration::from_secs(2));
        assert_eq!(
            row,
            ["send", "500", "50", "51.00 ms", "99.00 ms", "100.00 ms"]
        );
    }
}
