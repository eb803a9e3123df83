//! Compares two builds under the same loads, in alternating runs. A single pair of runs varies by more than most
//! changes do.

use std::path::Path;
use std::time::Duration;

use super::ratio::Ratio;
use super::table::Measurement;
use super::throughput::median;
use super::{Bench, CONNECTIONS, create};
use crate::load::{Plan, Report, send, steady};

const PAIRS: usize = 8;
const PAIRS_QUICK: usize = 2;

/// The loads of one round, in order.
const LOADS: [&str; 3] = [
    "SendMessage",
    "SendMessageBatch of 10",
    "receive + delete of 10",
];

pub(super) async fn builds(bench: &mut Bench) -> Result<(), String> {
    let old = bench.old_binary.clone();
    let old = old.ok_or("LEVADA_BIN_OLD must be the path of the build to compare with")?;
    let binaries = [old, bench.binary.clone()];
    for (subject_name, is_cluster) in [("one node", false), ("three nodes", true)] {
        let mut rounds = [Vec::new(), Vec::new()];
        for pair in 0..(if bench.quick { PAIRS_QUICK } else { PAIRS }) {
            // Alternate which build runs first, because a round also pays for the disk writes left by the previous one.
            for side in [pair % 2, 1 - pair % 2] {
                rounds[side].push(round(bench, &binaries[side], is_cluster).await?);
            }
            eprintln!("   {subject_name}: pair {} finished", pair + 1);
        }
        for (nth, load) in LOADS.iter().enumerate() {
            let of_load =
                |rounds: &Vec<[Report; 3]>| rounds.iter().map(|round| round[nth].clone()).collect();
            report(
                bench,
                &format!("{subject_name}, {load}"),
                rounds.each_ref().map(of_load),
            );
        }
    }
    Ok(())
}

/// Each round starts new nodes, because two processes of the same binary can differ in speed for their whole lifetime.
async fn round(bench: &Bench, binary: &Path, is_cluster: bool) -> Result<[Report; 3], String> {
    let base_dir = bench.scenario_dir("builds");
    let nodes = bench.nodes_at(binary, &base_dir, is_cluster).await?;
    create(&nodes[0], "bench").await?;
    // Long enough for a backlog that is larger than a node's caches.
    let plan = Plan {
        duration: bench.seconds(4, 1),
        ..bench.plan("", &nodes, "bench")
    };
    let singles = send::run(&plan).await;
    let plan = Plan { batch: 10, ..plan };
    let batches = send::run(&plan).await;
    let plan = Plan {
        receivers: CONNECTIONS,
        warmup: Duration::ZERO,
        ..plan
    };
    let received = steady::consume(&plan, batches.messages).await;
    drop(nodes);
    std::fs::remove_dir_all(&base_dir)
        .map_err(|error| format!("{}: {error}", base_dir.display()))?;
    let reports = [singles, batches, received];
    let error = reports.iter().find_map(|report| report.first_error.clone());
    error.map_or(Ok(reports), Err)
}

fn report(bench: &mut Bench, name: &str, [old, new]: [Vec<Report>; 2]) {
    let (rate, cpu) = (Ratio::of_rates(&new, &old), Ratio::of_cpu(&new, &old));
    bench.table.measurement(Measurement {
        name: format!("{name}, against the old build"),
        measured: format!("{rate} of its messages/s, {cpu} of its CPU per message"),
        target: "no slower, within two standard errors".to_owned(),
        met: Some(rate.mean + 2.0 * rate.error >= 1.0),
        ratio: None,
    });
    for (build, rounds) in [("old", old), ("new", new)] {
        bench.table.load(Report {
            name: format!("{name}, {build}"),
            ..median(rounds)
        });
    }
}
