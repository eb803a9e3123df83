//! PutRecord and PutRecords throughput, compared with the reference server.

use std::time::Duration;

use super::super::Bench;
use super::super::server::Server;
use super::super::table::Measurement;
use super::super::throughput::median;
use super::{create, delete};
use crate::http::Api;
use crate::load::{Plan, Report, send};
use crate::reference::STREAM_SHARDS;

/// Records per request: PutRecord, a small PutRecords, and the largest PutRecords.
const BATCHES: [usize; 3] = [1, 10, 500];

/// The time for the shards of the previous round's deleted stream to be released.
const SETTLE: Duration = Duration::from_millis(500);

pub(in super::super) async fn one(bench: &mut Bench) -> Result<(), String> {
    let node = [bench.node("streams").await?];
    compare(bench, &node, "one node").await
}

pub(in super::super) async fn three(bench: &mut Bench) -> Result<(), String> {
    let nodes = bench.cluster("streams-three").await?;
    compare(bench, &nodes, "three nodes").await
}

/// Alternates the same load between the reference and the subject, and reports the median round of each.
async fn compare(bench: &mut Bench, subject: &[Server], subject_name: &str) -> Result<(), String> {
    let reference = [bench.reference().await?];
    for batch in BATCHES {
        let what = match batch {
            1 => "PutRecord".to_owned(),
            _ => format!("PutRecords of {batch}"),
        };
        let (mut bare, mut ours) = (Vec::new(), Vec::new());
        for round in 0..bench.rounds() {
            let plan = |name: &str, servers: &[Server], stream: &str| Plan {
                api: Api::Kinesis,
                batch,
                ..bench.plan(&format!("{name}, {what}"), servers, stream)
            };
            bare.push(send::run(&plan("reference", &reference, "bench")).await);
            let stream = format!("bench-{batch}-{round}");
            ours.push(load(&plan(subject_name, subject, &stream), &subject[0]).await?);
        }
        let (bare, ours) = (median(bare), median(ours));
        let name = format!("{subject_name}, {what}, 64 connections");
        bench
            .table
            .measurement(measurement(name, batch, &ours, &bare));
        bench.table.load(bare);
        bench.table.load(ours);
    }
    Ok(())
}

/// Runs a load on a new stream, so that data from earlier loads does not interfere.
async fn load(plan: &Plan, server: &Server) -> Result<Report, String> {
    create(&server.http, &plan.queue, STREAM_SHARDS).await?;
    let report = send::run(plan).await;
    delete(&server.http, &plan.queue).await?;
    tokio::time::sleep(SETTLE).await;
    Ok(report)
}

fn measurement(name: String, batch: usize, ours: &Report, bare: &Report) -> Measurement {
    let measured = match batch {
        1 => format!("{:.0} requests/s", ours.messages_per_s),
        500 => format!("{:.0} MB/s", mb_per_s(ours)),
        _ => format!("{:.0} records/s", ours.messages_per_s),
    };
    Measurement {
        name,
        measured,
        target: String::new(),
        met: None,
        ratio: Some(ours.messages_per_s / bare.messages_per_s),
    }
}

/// Megabytes of data per second.
fn mb_per_s(report: &Report) -> f64 {
    report.messages_per_s * super::super::MESSAGE_BYTES as f64 / 1e6
}
