//! What message tracing costs in throughput and memory, and the time of a lookup in a full history.

use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::{Duration, Instant};

use serde::Deserialize;
use serde::de::IgnoredAny;
use serde_json::json;

use super::ratio::Ratio;
use super::server::Server;
use super::table::Measurement;
use super::throughput::{STEADY_RECEIVERS, STEADY_WINDOW};
use super::{Bench, create};
use crate::http::{self, Api};
use crate::load::{Plan, Report, steady};
use crate::template::queue_url;
use crate::usage::resident_mib;

/// Sampling percentages, each with the share of the untraced rate that it should reach.
const RATES: [(u32, f64); 3] = [(0, 1.0), (1, 0.97), (100, 0.8)];
const MEMORY_MIB_MAX: f64 = 64.0;
const LOOKUP_TIME_MAX: Duration = Duration::from_millis(200);
/// Many short rounds cancel out the changing speed of a shared machine.
const ROUND: Duration = Duration::from_secs(1);
const LOOKUPS: usize = 20;
/// Enough to fill a node's caches, or its history, twice.
const FILL_MESSAGES: u64 = 600_000;

pub(super) async fn tracing(bench: &mut Bench) -> Result<(), String> {
    let nodes = bench.cluster("tracing").await?;
    let plan = Plan {
        receivers: STEADY_RECEIVERS,
        window: STEADY_WINDOW,
        warmup: ROUND / 5,
        duration: ROUND,
        ..bench.plan("tracing", &nodes, "bench")
    };
    let before = fill(&nodes, &plan, 0).await?;
    let after = fill(&nodes, &plan, 100).await?;
    let growth = after
        .iter()
        .zip(before)
        .map(|(after, before)| after - before)
        .fold(0.0, f64::max);
    report(
        bench,
        "resident memory that a full history adds to a node",
        format!("{growth:.0} MiB"),
        format!("{MEMORY_MIB_MAX} MiB"),
        growth <= MEMORY_MIB_MAX,
    );
    let slowest = slowest_lookup(&nodes[0]).await?;
    report(
        bench,
        "slowest lookup in a full history",
        format!("{slowest:.1?}"),
        format!("{LOOKUP_TIME_MAX:?}"),
        slowest < LOOKUP_TIME_MAX,
    );

    let mut reports = RATES.map(|_| Vec::new());
    for round in 0..if bench.quick { 6 } else { 36 } {
        for index in (0..RATES.len()).map(|turn| (round + turn) % RATES.len()) {
            reports[index].push(measure(&nodes, &plan, RATES[index].0).await?);
        }
    }
    for ((percent, minimum), traced) in RATES.iter().zip(&reports).skip(1) {
        let (rate, cpu) = (
            Ratio::of_rates(traced, &reports[0]),
            Ratio::of_cpu(traced, &reports[0]),
        );
        report(
            bench,
            &format!("send + receive + delete, {percent} % traced"),
            format!("{rate} of the untraced rate, {cpu} of its CPU per message"),
            format!("{:.0} %", minimum * 100.0),
            rate.mean >= *minimum,
        );
    }
    Ok(())
}

fn report(bench: &mut Bench, name: &str, measured: String, target: String, is_met: bool) {
    bench.table.measurement(Measurement {
        name: format!("three nodes: {name}"),
        measured,
        target,
        met: Some(is_met),
        ratio: None,
    });
}

/// Uses a new queue, because a round leaves messages behind. The next round would receive them although they were sampled at
/// another rate, and their memory would count as history.
async fn measure(nodes: &[Server], plan: &Plan, percent: u32) -> Result<Report, String> {
    static ROUNDS: AtomicUsize = AtomicUsize::new(0);

    let host = &nodes[0].http;
    let plan = Plan {
        queue: format!("round-{}", ROUNDS.fetch_add(1, Ordering::Relaxed)),
        ..plan.clone()
    };
    create(&nodes[0], &plan.queue).await?;
    http::admin(host, "trace/set", &json!({"percent": percent})).await?;
    let mut report = steady::run(&plan).await;
    let queue = json!({"QueueUrl": queue_url(host, &plan.queue)});
    http::once(host, Api::Sqs, "DeleteQueue", &queue)
        .await
        .map_err(|error| error.to_string())?;
    report.first_error.take().map_or(Ok(report), Err)
}

/// Returns the resident memory of each node afterward.
async fn fill(nodes: &[Server], plan: &Plan, percent: u32) -> Result<Vec<f64>, String> {
    let (plan, mut messages) = (
        Plan {
            batch: 10,
            duration: ROUND * 5,
            window: plan.window * 10,
            ..plan.clone()
        },
        0,
    );
    while messages < FILL_MESSAGES {
        messages += measure(nodes, &plan, percent).await?.messages;
    }
    Ok(nodes.iter().map(|node| resident_mib(node.pid())).collect())
}

async fn slowest_lookup(node: &Server) -> Result<Duration, String> {
    #[derive(Deserialize)]
    struct Trace {
        steps: Vec<IgnoredAny>,
    }

    create(node, "lookups").await?;
    let message = json!({"QueueUrl": queue_url(&node.http, "lookups"), "MessageBody": "x"});
    let mut slowest = Duration::ZERO;
    for _ in 0..LOOKUPS {
        let sent = http::once(&node.http, Api::Sqs, "SendMessage", &message)
            .await
            .map_err(|error| error.to_string())?;
        let started = Instant::now();
        let response =
            http::admin(&node.http, "trace/show", &json!({"id": sent["MessageId"]})).await?;
        slowest = slowest.max(started.elapsed());
        if !serde_json::from_slice(&response).is_ok_and(|trace: Trace| !trace.steps.is_empty()) {
            return Err("a traced message was not found".to_owned());
        }
    }
    Ok(slowest)
}
