//! CloudWatch metrics of many queues: the memory that an hour of them uses, and the latency of querying a day of one.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use serde_json::{Value, json};

use super::Bench;
use super::server::Server;
use super::table::{Measurement, ms};
use crate::http::Connection;
use crate::load::histogram;
use crate::usage;

const QUEUES: u64 = 10_000;
/// The metrics for which each queue has a value every minute.
const NAMES: [&str; 6] = [
    "ApproximateAgeOfOldestMessage",
    "ApproximateNumberOfMessagesVisible",
    "ApproximateNumberOfMessagesNotVisible",
    "ApproximateNumberOfMessagesDelayed",
    "NumberOfMessagesSent",
    "NumberOfMessagesDeleted",
];
/// The number of values per request, which is AWS's limit.
const VALUES: u64 = 1_000;
const CALLERS: usize = 4;
const HOUR: u64 = 60;
const DAY: u64 = 24 * HOUR;
/// The number of queues with a whole day of values: as many as are stored together on disk.
const FULL_DAY_QUEUES: u64 = 11;
const QUERIES: u32 = 200;

const MEMORY_MORE_MIB_MAX: f64 = 200.0;
const DAY_US_MAX: u64 = 20_000;

pub(super) async fn metrics(bench: &mut Bench) -> Result<(), String> {
    let queues = if bench.quick { QUEUES / 10 } else { QUEUES };
    let node = bench.node("metrics").await?;
    let before = usage::resident_mib(node.pid());
    let now = minute();
    // Values older than an hour are flushed to disk at the end of the node's first minute.
    fill(
        &node,
        FULL_DAY_QUEUES,
        now - now % HOUR - DAY..now - now % HOUR,
    )
    .await?;
    let started = Instant::now();
    fill(&node, queues, now - HOUR..now).await?;
    let values = queues * HOUR * NAMES.len() as u64;
    let per_s = values as f64 / started.elapsed().as_secs_f64();
    let more = usage::resident_mib(node.pid()) - before;
    bench.table.measurement(Measurement {
        name: format!(
            "one node, an hour of {queues} queues with {} metrics each: memory",
            NAMES.len()
        ),
        measured: format!("{more:.0} MiB more; put at {per_s:.0} values/s"),
        target: format!("< {MEMORY_MORE_MIB_MAX:.0} MiB more"),
        met: Some(more < MEMORY_MORE_MIB_MAX),
        ratio: None,
    });
    let into_the_next = Duration::from_secs(HOUR + 5);
    tokio::time::sleep(into_the_next.saturating_sub(started.elapsed())).await;
    let (p50_us, p99_us) = read_a_day(&node, now - now % HOUR).await?;
    bench.table.measurement(Measurement {
        name: "GetMetricData for one day at one-minute resolution, from disk, p50".to_owned(),
        measured: format!("{} ms, p99 {} ms", ms(p50_us), ms(p99_us)),
        target: format!("< {} ms", ms(DAY_US_MAX)),
        met: Some(p50_us < DAY_US_MAX),
        ratio: None,
    });
    Ok(())
}

/// Puts a value of each metric for each of the minutes.
async fn fill(node: &Server, queues: u64, minutes: std::ops::Range<u64>) -> Result<(), String> {
    let requests_a_minute = (queues * NAMES.len() as u64).div_ceil(VALUES);
    let requests = requests_a_minute * (minutes.end - minutes.start);
    let next = Arc::new(AtomicU64::new(0));
    let mut callers = tokio::task::JoinSet::new();
    for _ in 0..CALLERS {
        let (next, host, first) = (Arc::clone(&next), node.http.clone(), minutes.start);
        callers.spawn(async move {
            let opened = Connection::open(&host).await;
            let mut connection = opened.map_err(|error| error.to_string())?;
            loop {
                let number = next.fetch_add(1, Ordering::Relaxed);
                if number >= requests {
                    return Ok(());
                }
                let (minute, part) = (number / requests_a_minute, number % requests_a_minute);
                let end = ((part + 1) * VALUES).min(queues * NAMES.len() as u64);
                let data: Vec<Value> = (part * VALUES..end)
                    .map(|metric| value(metric, first + minute))
                    .collect();
                let body = json!({"Namespace": "bench", "MetricData": data});
                call(&mut connection, &host, "PutMetricData", &body).await?;
            }
        });
    }
    callers.join_all().await.into_iter().collect()
}

fn value(metric: u64, minute: u64) -> Value {
    let (queue, name) = (metric / NAMES.len() as u64, metric % NAMES.len() as u64);
    json!({
        "MetricName": NAMES[name as usize],
        "Dimensions": [{"Name": "QueueName", "Value": format!("queue-{queue}")}],
        "Timestamp": minute * 60,
        "Value": (metric * 7 + minute) % 1_000,
        "Unit": "Count",
    })
}

/// Returns the p50 and p99 latencies, in microseconds.
async fn read_a_day(node: &Server, end: u64) -> Result<(u64, u64), String> {
    let opened = Connection::open(&node.http).await;
    let mut connection = opened.map_err(|error| error.to_string())?;
    let mut taken = histogram();
    for query in 0..QUERIES {
        let queue = u64::from(query) % FULL_DAY_QUEUES;
        let body = json!({
            "StartTime": (end - DAY) * 60,
            "EndTime": end * 60,
            "MetricDataQueries": [{"Id": "sent", "MetricStat": {"Period": 60, "Stat": "Sum", "Metric": {
                "Namespace": "bench",
                "MetricName": "NumberOfMessagesSent",
                "Dimensions": [{"Name": "QueueName", "Value": format!("queue-{queue}")}],
            }}}],
        });
        let started = Instant::now();
        let response = call(&mut connection, &node.http, "GetMetricData", &body).await?;
        let took = u64::try_from(started.elapsed().as_micros()).unwrap_or(u64::MAX);
        taken.saturating_record(took);
        let values = response["MetricDataResults"][0]["Values"].as_array();
        let found = values.map_or(0, Vec::len) as u64;
        if found != DAY {
            return Err(format!("a day of queue-{queue} has {found} values"));
        }
    }
    Ok((taken.value_at_quantile(0.5), taken.value_at_quantile(0.99)))
}

async fn call(
    connection: &mut Connection,
    host: &str,
    action: &str,
    body: &Value,
) -> Result<Value, String> {
    let body = body.to_string();
    let request = format!(
        "POST / HTTP/1.1\r\nHost: {host}\r\nContent-Type: application/x-amz-json-1.0\r\n\
         X-Amz-Target: GraniteServiceVersion20100801.{action}\r\nContent-Length: {}\r\n\r\n{body}",
        body.len()
    );
    let response = connection.call(request.as_bytes()).await;
    let response = response.map_err(|error| format!("{action}: {error}"))?;
    Ok(serde_json::from_slice(response).unwrap_or(Value::Null))
}

/// Minutes since 1970.
fn minute() -> u64 {
    let since = SystemTime::now().duration_since(UNIX_EPOCH);
    since.map_or(0, |since| since.as_secs() / 60)
}
