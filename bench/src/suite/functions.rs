//! Lambda functions: the latency from send to invocation, the invocation rate, and the cost of idle event source
//! mappings.
//!
//! The function is this binary in its no-op mode, supervised by `levada functions run`. Both share the machine with the
//! nodes.

use std::time::{Duration, Instant};

use hdrhistogram::Histogram;
use serde_json::{Value, json};
use tokio::net::UdpSocket;

use super::backlog::fill;
use super::idle::sample;
use super::server::Server;
use super::table::Measurement;
use super::{Bench, create};
use crate::function::{SENT_AT, now_us};
use crate::http::{self, Api, Connection};
use crate::template::queue_url;
use crate::usage;

/// The target latency from a send to the function's start.
const ONE_US_MAX: u64 = 5_000;
const THREE_US_MAX: u64 = 10_000;
/// The delay between two sends in the latency measurement.
const PAUSE: Duration = Duration::from_millis(20);
const PER_S_MIN: f64 = 5_000.0;
const MESSAGES_PER_S_MIN: f64 = 100_000.0;
const MAPPINGS: usize = 1_000;
const IDLE_PERCENT_MAX: f64 = 2.0;
/// The number of function processes.
const WORKERS: &str = "8";
/// An event that takes longer than this is considered lost.
const ARRIVAL_MAX: Duration = Duration::from_secs(30);

pub(super) async fn functions(bench: &mut Bench) -> Result<(), String> {
    let mut node = [bench.node("functions").await?];
    latency(bench, &node, "one node", ONE_US_MAX).await?;
    let (invocations, messages) = if bench.quick {
        (20_000, 100_000)
    } else {
        (100_000, 1_000_000)
    };
    throughput(bench, &node, 1, invocations, PER_S_MIN).await?;
    throughput(bench, &node, 100, messages, MESSAGES_PER_S_MIN).await?;
    idle_mappings(bench, &node).await?;
    node[0].stop()?;
    let cluster = bench.cluster("functions/three").await?;
    latency(bench, &cluster, "three nodes", THREE_US_MAX).await
}

/// A running function, and the socket that receives its reports.
struct Running {
    supervisor: Server,
    reports: UdpSocket,
}

impl Running {
    async fn start(bench: &Bench, nodes: &[Server], name: &str) -> Result<Self, String> {
        let to_message = |error: std::io::Error| error.to_string();
        let reports = UdpSocket::bind("127.0.0.1:0").await.map_err(to_message)?;
        let address = reports.local_addr().map_err(to_message)?.to_string();
        let function = std::env::current_exe()
            .map_err(to_message)?
            .display()
            .to_string();
        let mut arguments = vec!["functions", "run", name, "--concurrency", WORKERS];
        let endpoints: Vec<String> = nodes
            .iter()
            .map(|node| format!("http://{}", node.http))
            .collect();
        for endpoint in &endpoints {
            arguments.extend(["--endpoint", endpoint]);
        }
        arguments.extend(["--", &function, "function", "--tell", &address]);
        let arguments = arguments.into_iter().map(str::to_owned).collect();
        let base_dir = bench.scenario_dir("functions").join(name);
        std::fs::create_dir_all(&base_dir).map_err(to_message)?;
        let supervisor = Server::foreign("", &bench.binary, arguments, &[], &base_dir)?;
        Ok(Self {
            supervisor,
            reports,
        })
    }

    /// Returns the next event's record count, and its latency in microseconds.
    async fn next(&self) -> Result<(u64, u64), String> {
        let mut report = [0; 16];
        let received = tokio::time::timeout(ARRIVAL_MAX, self.reports.recv(&mut report)).await;
        received
            .map_err(|_| "a function received no event".to_owned())?
            .map_err(|error| error.to_string())?;
        let number = |bytes: &[u8]| {
            bytes
                .iter()
                .rev()
                .fold(0, |number, byte| number << 8 | u64::from(*byte))
        };
        Ok((number(&report[..8]), number(&report[8..])))
    }
}

/// Calls a service of the REST-JSON protocol.
pub(super) async fn call(node: &Server, path: &str, body: &Value) -> Result<Value, String> {
    let (host, body) = (&node.http, body.to_string());
    let request = format!(
        "POST {path} HTTP/1.1\r\nHost: {host}\r\nContent-Length: {}\r\nConnection: close\r\n\r\n{body}",
        body.len()
    );
    let mut connection = Connection::open(host)
        .await
        .map_err(|error| error.to_string())?;
    let response = match connection.call(request.as_bytes()).await {
        Ok(response) => response.to_vec(),
        Err(http::CallError::ErrorStatus { status, body }) if status < 300 => body.into_bytes(),
        Err(error) => return Err(format!("{path}: {error}")),
    };
    serde_json::from_slice(&response).map_err(|error| error.to_string())
}

/// Creates an event source mapping from a queue, retrying until the function exists.
async fn create_mapping(
    node: &Server,
    function: &str,
    queue: &str,
    batch: u32,
) -> Result<(), String> {
    let mapping = json!({
        "FunctionName": function,
        "EventSourceArn": format!("arn:aws:sqs:us-east-1:000000000000:{queue}"),
        "BatchSize": batch,
        "MaximumBatchingWindowInSeconds": u32::from(batch > 10),
    });
    let since = Instant::now();
    loop {
        match call(node, "/2015-03-31/event-source-mappings", &mapping).await {
            Ok(_) => return Ok(()),
            Err(why) if since.elapsed() > ARRIVAL_MAX => return Err(why),
            Err(_) => tokio::time::sleep(PAUSE).await,
        }
    }
}

async fn latency(
    bench: &mut Bench,
    nodes: &[Server],
    where_: &str,
    limit: u64,
) -> Result<(), String> {
    create(&nodes[0], "soon").await?;
    let running = Running::start(bench, nodes, "soon").await?;
    create_mapping(&nodes[0], "soon", "soon", 1).await?;
    let mut took = Histogram::<u64>::new(3).map_err(|error| error.to_string())?;
    let count = if bench.quick { 200 } else { 2_000 };
    for number in 0..count + 20 {
        let node = &nodes[number % nodes.len()].http;
        let message = json!({
            "QueueUrl": queue_url(node, "soon"), "MessageBody": format!("{SENT_AT}{}", now_us()),
        });
        http::once(node, Api::Sqs, "SendMessage", &message)
            .await
            .map_err(|error| error.to_string())?;
        let (_, us) = running.next().await?;
        // The first invocations are skipped, because they reach processes that have just started.
        if number >= 20 {
            took.record(us).map_err(|error| error.to_string())?;
        }
        tokio::time::sleep(PAUSE).await;
    }
    let (p50, p99) = (took.value_at_quantile(0.5), took.value_at_quantile(0.99));
    bench.table.measurement(Measurement {
        name: format!("{where_}: from a send to the function's start, p50"),
        measured: format!("{} ms (p99 {} ms)", super::ms(p50), super::ms(p99)),
        target: format!("< {} ms", super::ms(limit)),
        met: Some(p50 < limit),
        ratio: None,
    });
    Ok(())
}

/// Measures how fast a function processes a backlog.
async fn throughput(
    bench: &mut Bench,
    node: &[Server],
    batch: u32,
    messages: u64,
    least: f64,
) -> Result<(), String> {
    let name = format!("by-{batch}");
    create(&node[0], &name).await?;
    fill(bench, node, &name, messages, None).await?;
    let running = Running::start(bench, node, &name).await?;
    create_mapping(&node[0], &name, &name, batch).await?;
    let mut done = running.next().await?.0;
    let pids = [node[0].pid(), running.supervisor.pid()];
    let (since, cpu_s, first) = (Instant::now(), pids.map(|pid| usage::cpu_s(&[pid])), done);
    let mut invocations = 0;
    // Stop at 90 %: the end of a backlog arrives in smaller batches, and some reports may be lost.
    while done < messages * 9 / 10 {
        done += running.next().await?.0;
        invocations += 1;
    }
    let secs = since.elapsed().as_secs_f64();
    let used: Vec<f64> = pids
        .iter()
        .zip(cpu_s)
        .map(|(pid, before)| usage::cpu_s(&[*pid]) - before)
        .collect();
    let per_s = (done - first) as f64 / secs;
    let us = |cpu_s: f64| cpu_s * 1e6 / f64::from(invocations);
    bench.table.measurement(Measurement {
        name: format!("one node: messages processed by a function per second, batches of {batch}"),
        measured: format!(
            "{per_s:.0}/s (CPU per invocation: node {:.0} \u{b5}s, supervisor {:.0} \u{b5}s)",
            us(used[0]),
            us(used[1])
        ),
        target: format!("{least:.0}/s"),
        met: Some(per_s >= least),
        ratio: None,
    });
    Ok(())
}

async fn idle_mappings(bench: &mut Bench, node: &[Server]) -> Result<(), String> {
    let _running = Running::start(bench, node, "rest").await?;
    let before = usage::resident_mib(node[0].pid());
    let without = sample(node, bench.seconds(20, 5)).await;
    for number in 0..MAPPINGS {
        let queue = format!("rest-{number}");
        create(&node[0], &queue).await?;
        create_mapping(&node[0], "rest", &queue, 1).await?;
    }
    let percent = sample(node, bench.seconds(20, 5)).await;
    let memory = usage::resident_mib(node[0].pid()) - before;
    bench.table.measurement(Measurement {
        name: format!("one node: CPU of {MAPPINGS} idle event source mappings"),
        measured: format!(
            "{percent:.1} % of a core, {memory:.0} MiB (without them {without:.1} %)"
        ),
        target: format!("< {IDLE_PERCENT_MAX} %"),
        met: Some(percent < IDLE_PERCENT_MAX),
        ratio: None,
    });
    Ok(())
}
