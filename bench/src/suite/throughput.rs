//! Queue throughput and latency: single and batched sends compared with the reference, a single client, and a steady
//! flow.

use std::fs::File;
use std::io::Write;
use std::path::Path;
use std::time::{Duration, Instant};

use super::server::Server;
use super::table::{Measurement, ms};
use super::{Bench, CONNECTIONS, create, delete};
use crate::load::{Latency, Plan, Report, histogram, send, steady};

/// The targets, as fractions of the reference server's message rate.
const THREE_SEND: f64 = 0.22;
const THREE_BATCH: f64 = 0.13;

/// The target rate of receiving and deleting, as a fraction of the send rate. All use batches of ten.
const CONSUME: f64 = 0.60;

/// The target median latency of one client's SendMessage on one node.
const LATENCY_P50_US: u64 = 600;

/// The target rate of sending, receiving and deleting on three nodes.
const STEADY_PER_S: f64 = 12_000.0;
const STEADY_P50_US: u64 = 10_000;

/// Receives use batches of ten, so a few connections keep up with 64 senders.
pub(super) const STEADY_RECEIVERS: usize = 12;

/// At 12,000 messages per second and 10 ms each, 120 messages are in flight.
pub(super) const STEADY_WINDOW: usize = 128;

/// The number of writes and syncs of a plain file, as a baseline for one client's latency.
const SYNCS: usize = 500;

pub(super) async fn one(bench: &mut Bench) -> Result<(), String> {
    let node = [bench.node("one").await?];
    compare(bench, &node, "one node", 1, None).await?;
    compare(bench, &node, "one node", 10, None).await
}

pub(super) async fn three(bench: &mut Bench) -> Result<(), String> {
    let nodes = bench.cluster("three").await?;
    compare(bench, &nodes, "three nodes", 1, Some(THREE_SEND)).await?;
    compare(bench, &nodes, "three nodes", 10, Some(THREE_BATCH)).await
}

/// Alternates the same load between the reference and the subject, so that both see the same machine speed. Reports the
/// median round of each.
async fn compare(
    bench: &mut Bench,
    subject: &[Server],
    subject_name: &str,
    batch: usize,
    target: Option<f64>,
) -> Result<(), String> {
    let what = if batch == 1 {
        "SendMessage".to_owned()
    } else {
        format!("SendMessageBatch of {batch}")
    };
    let reference = [bench.reference().await?];
    let (mut theirs, mut ours) = (Vec::new(), Vec::new());
    for round in 0..(if bench.quick { 1 } else { 3 }) {
        let plan = Plan {
            batch,
            ..bench.plan(&format!("reference, {what}"), &reference, "bench")
        };
        theirs.push(send::run(&plan).await);
        // A new queue for each round, so that earlier messages do not interfere.
        let queue = format!("bench-{batch}-{round}");
        create(&subject[0], &queue).await?;
        let plan = Plan {
            batch,
            ..bench.plan(&format!("{subject_name}, {what}"), subject, &queue)
        };
        ours.push(send::run(&plan).await);
        delete(&subject[0], &queue).await?;
    }
    let (theirs, ours) = (median(theirs), median(ours));
    let ratio = ours.messages_per_s / theirs.messages_per_s;
    bench.table.measurement(Measurement {
        name: format!("{subject_name}, {what}, 64 connections"),
        measured: format!("{:.0} messages/s", ours.messages_per_s),
        target: target.map_or_else(String::new, |target| {
            format!("{:.0} % of the reference", 100.0 * target)
        }),
        met: target.map(|target| ratio >= target),
        ratio: Some(ratio),
    });
    bench.table.load(theirs);
    bench.table.load(ours);
    Ok(())
}

/// The round with the median throughput.
pub(super) fn median(mut rounds: Vec<Report>) -> Report {
    rounds.sort_by(|a, b| a.messages_per_s.total_cmp(&b.messages_per_s));
    let middle = rounds.len() / 2;
    rounds.swap_remove(middle)
}

pub(super) async fn latency(bench: &mut Bench) -> Result<(), String> {
    let node = [bench.node("latency").await?];
    let reference = [bench.reference().await?];
    create(&node[0], "bench").await?;
    // Before the loads, while nothing else writes.
    let sync =
        bare_sync(&bench.scenario_dir("latency")).map_err(|error| format!("bare file: {error}"))?;
    let one_client = |plan: Plan| Plan {
        connections: 1,
        ..plan
    };
    let theirs = one_client(bench.plan("reference, one client", &reference, "bench"));
    let theirs = send::run(&theirs).await;
    let ours = send::run(&one_client(bench.plan(
        "one node, one client",
        &node,
        "bench",
    )))
    .await;
    let p50_us = ours.latency.p50_us;
    bench.table.measurement(Measurement {
        name: "one node, one client, SendMessage p50".to_owned(),
        measured: format!(
            "{} ms (a bare 4 KiB fdatasync: {} ms)",
            ms(p50_us),
            ms(sync.p50_us)
        ),
        target: format!("< {} ms", ms(LATENCY_P50_US)),
        met: Some(p50_us < LATENCY_P50_US),
        ratio: None,
    });
    bench.table.load(theirs);
    bench.table.load(ours);
    Ok(())
}

/// The disk's own latency: repeatedly appends 4 KiB to a file and syncs it.
fn bare_sync(directory: &Path) -> std::io::Result<Latency> {
    let mut file = File::create(directory.join("bare"))?;
    let mut histogram = histogram();
    for _ in 0..SYNCS {
        let started = Instant::now();
        file.write_all(&[7; 4096])?;
        file.sync_data()?;
        histogram
            .saturating_record(u64::try_from(started.elapsed().as_micros()).unwrap_or(u64::MAX));
    }
    Ok(Latency::from_histogram(&histogram))
}

pub(super) async fn steady(bench: &mut Bench) -> Result<(), String> {
    let nodes = bench.cluster("steady").await?;
    create(&nodes[0], "bench").await?;
    let plan = Plan {
        receivers: STEADY_RECEIVERS,
        window: STEADY_WINDOW,
        warmup: Duration::from_secs(2),
        duration: bench.seconds(15, 4),
        ..bench.plan("three nodes, send + receive + delete", &nodes, "bench")
    };
    let report = steady::run(&plan).await;
    let p50_us = report.latency.p50_us;
    bench.table.measurement(Measurement {
        name: "three nodes, send + receive + delete".to_owned(),
        measured: format!(
            "{:.0} messages/s, p50 send to receipt {} ms",
            report.messages_per_s,
            ms(p50_us)
        ),
        target: format!("{STEADY_PER_S} messages/s, p50 < {} ms", ms(STEADY_P50_US)),
        met: Some(report.messages_per_s >= STEADY_PER_S && p50_us < STEADY_P50_US),
        ratio: None,
    });
    bench.table.load(report);
    Ok(())
}

pub(super) async fn consume(bench: &mut Bench) -> Result<(), String> {
    let nodes = bench.cluster("consume").await?;
    let (mut sends, mut receives) = (Vec::new(), Vec::new());
    for round in 0..(if bench.quick { 1 } else { 3 }) {
        let queue = format!("bench-{round}");
        create(&nodes[0], &queue).await?;
        let plan = Plan {
            batch: 10,
            ..bench.plan("three nodes, filling by batches of 10", &nodes, &queue)
        };
        let sent = send::run(&plan).await;
        let plan = Plan {
            receivers: CONNECTIONS,
            warmup: Duration::ZERO,
            ..bench.plan(
                "three nodes, receive + delete of 10 (times are the messages' ages)",
                &nodes,
                &queue,
            )
        };
        // The messages of the warm-up stay in the queue, so that no poll has to wait at the end.
        receives.push(steady::consume(&plan, sent.messages).await);
        sends.push(sent);
        delete(&nodes[0], &queue).await?;
    }
    let (sent, received) = (median(sends), median(receives));
    let ratio = received.messages_per_s / sent.messages_per_s;
    bench.table.measurement(Measurement {
        name: "three nodes, receive + delete in batches of 10, 64 connections".to_owned(),
        measured: format!(
            "{:.0} messages/s ({:.0} % of sends in batches of 10)",
            received.messages_per_s,
            100.0 * ratio
        ),
        target: format!("{:.0} %", 100.0 * CONSUME),
        met: Some(ratio >= CONSUME),
        ratio: None,
    });
    bench.table.load(sent);
    bench.table.load(received);
    Ok(())
}
