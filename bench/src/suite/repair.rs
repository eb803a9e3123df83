//! Client latency while a cluster of five rebuilds a dead node's replicas.
//!
//! The same clients send through the four surviving nodes before the failure and during the repair. The elections in between
//! are not measured; `failover` covers those.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use tokio::task::JoinSet;

use super::server::Server;
use super::{Bench, create};
use crate::http::{CallError, Connection};
use crate::load::{Plan, send};

/// The number of queues. Together they cover all 24 partitions.
const QUEUES: usize = 8;
const BACKLOG_MESSAGE_BYTES: usize = 16 * 1024;
const BACKLOG_MIB: usize = 2_048;
const BACKLOG_MIB_QUICK: usize = 512;
const SLOWER_MAX: f64 = 2.0;
const TIMEOUT: Duration = Duration::from_secs(300);
const POLL_INTERVAL: Duration = Duration::from_millis(250);
const UNDER_REPLICATED: &str = "levada_partitions_under_replicated";

pub(super) async fn repair(bench: &mut Bench) -> Result<(), String> {
    let settings = [("LEVADA_PEERS_REPAIR_AFTER_SECS", "3")];
    let mut nodes = Server::cluster_of(5, &bench.binary, &bench.scenario_dir("repair"), &settings)?;
    bench.settle(&mut nodes).await?;
    let backlog_mib = if bench.quick {
        BACKLOG_MIB_QUICK
    } else {
        BACKLOG_MIB
    };
    let messages = ((backlog_mib << 20) / BACKLOG_MESSAGE_BYTES / QUEUES) as u64;
    let mut plans = Vec::new();
    for number in 0..QUEUES {
        let queue = format!("queue-{number}");
        create(&nodes[0], &queue).await?;
        let fill = Plan {
            connections: 10,
            message_bytes: BACKLOG_MESSAGE_BYTES,
            warmup: Duration::ZERO,
            duration: TIMEOUT,
            messages_max: Some(messages),
            ..bench.plan(&queue, &nodes, &queue)
        };
        let stored = send::run(&fill).await.messages;
        if stored < messages {
            return Err(format!("{queue} accepted {stored} of {messages} messages"));
        }
        plans.push(bench.plan(&queue, &nodes[number % 4..][..1], &queue));
    }
    // The nodes finish writing the backlog.
    tokio::time::sleep(bench.seconds(10, 5)).await;
    let baseline = async {
        tokio::time::sleep(bench.seconds(15, 8)).await;
        Ok(())
    };
    let baseline_us = p99_during(&plans, baseline).await?;
    nodes[4].kill();
    wait_for_metric(&nodes[0], "levada_member_dead", true).await?;
    wait_for_metric(&nodes[0], UNDER_REPLICATED, true).await?;
    let started = Instant::now();
    let repair_us = p99_during(&plans, wait_for_metric(&nodes[0], UNDER_REPLICATED, false)).await?;
    let secs = started.elapsed().as_secs_f64();
    let name =
        format!("five nodes with {backlog_mib} MiB, one repaired in {secs:.0} s: SendMessage p99");
    bench.slower(name, repair_us, ("baseline", baseline_us), SLOWER_MAX);
    Ok(())
}

/// The p99 in microseconds of one sender per plan, until `period` ends. A failed send fails the scenario.
pub(super) async fn p99_during(
    plans: &[Plan],
    period: impl Future<Output = Result<(), String>>,
) -> Result<u64, String> {
    let stop = Arc::new(AtomicBool::new(false));
    let mut senders = JoinSet::new();
    for plan in plans {
        senders.spawn(send_until(plan.clone(), stop.clone()));
    }
    period.await?;
    stop.store(true, Ordering::Relaxed);
    let mut latencies = Vec::new();
    for result in senders.join_all().await {
        latencies.extend(result.map_err(|error| format!("SendMessage: {error}"))?);
    }
    latencies.sort_unstable();
    let p99 = latencies
        .get(latencies.len() * 99 / 100)
        .ok_or("no send completed")?;
    Ok(u64::try_from(p99.as_micros()).unwrap_or(u64::MAX))
}

async fn send_until(plan: Plan, stop: Arc<AtomicBool>) -> Result<Vec<Duration>, CallError> {
    let mut connection = Connection::open(&plan.endpoints[0]).await?;
    let mut request = send::template(&plan, &plan.endpoints[0]);
    let mut latencies = Vec::new();
    while !stop.load(Ordering::Relaxed) {
        send::fill_fields(&mut request, &plan);
        let started = Instant::now();
        connection.call(request.bytes()).await?;
        latencies.push(started.elapsed());
    }
    Ok(latencies)
}

/// Waits until some sample of a gauge is nonzero, or until none is.
async fn wait_for_metric(node: &Server, name: &str, nonzero: bool) -> Result<(), String> {
    let failed = |error: CallError| format!("/metrics: {error}");
    let request = format!("GET /metrics HTTP/1.1\r\nHost: {}\r\n\r\n", node.http);
    let mut connection = Connection::open(&node.http).await.map_err(failed)?;
    let started = Instant::now();
    while started.elapsed() < TIMEOUT {
        let page = connection.call(request.as_bytes()).await.map_err(failed)?;
        let page = String::from_utf8_lossy(page);
        let mut samples = page.lines().filter(|line| line.starts_with(name));
        if samples.any(|line| !line.ends_with(" 0")) == nonzero {
            return Ok(());
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
    Err(format!("{name} did not change within {TIMEOUT:?}"))
}
