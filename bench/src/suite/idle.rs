//! The CPU usage of an idle cluster, and its startup time.

use std::time::{Duration, Instant};

use super::server::Server;
use super::table::Measurement;
use super::{Bench, create};
use crate::load::{Plan, parked};
use crate::usage;

/// The target CPU usage of an idle node, in percent of a core.
const IDLE_PERCENT: f64 = 3.0;

/// The number of idle long polls, across all nodes.
const PARKED: usize = 1000;

/// Process times have a resolution of 10 ms, so smaller differences between two samples of 15 s are noise.
const DIFFERENCE_PERCENT: f64 = 0.5;

/// Shorter than a long poll's 20 s, so that no poll ends during the sample.
const SAMPLE: Duration = Duration::from_secs(15);

const READY_ONE: Duration = Duration::from_secs(1);
const READY_THREE: Duration = Duration::from_secs(5);

pub(super) async fn idle(bench: &mut Bench) -> Result<(), String> {
    let nodes = bench.cluster("idle").await?;
    create(&nodes[0], "bench").await?;
    tokio::time::sleep(Duration::from_secs(3)).await;
    let resting = sample(&nodes, bench.seconds(SAMPLE.as_secs(), 5)).await;
    let plan = Plan {
        connections: PARKED,
        ..bench.plan("parked", &nodes, "bench")
    };
    let polls = parked::park(&plan)
        .await
        .map_err(|error| format!("failed to start long polls: {error}"))?;
    tokio::time::sleep(Duration::from_secs(2)).await;
    let waiting = sample(&nodes, bench.seconds(SAMPLE.as_secs(), 5)).await;
    if polls.len() != PARKED {
        return Err(format!(
            "only {} of {PARKED} long polls stayed open",
            polls.len()
        ));
    }
    bench.table.measurement(Measurement {
        name: "three idle nodes, CPU of the busiest node".to_owned(),
        measured: format!("{resting:.1} % of a core"),
        target: format!("< {IDLE_PERCENT} %"),
        met: Some(resting < IDLE_PERCENT),
        ratio: None,
    });
    bench.table.measurement(Measurement {
        name: format!("three idle nodes, CPU with {PARKED} waiting long polls"),
        measured: format!("{waiting:.1} % of a core"),
        target: "no measurable difference".to_owned(),
        met: Some(waiting - resting < DIFFERENCE_PERCENT),
        ratio: None,
    });
    Ok(())
}

/// The CPU usage of the busiest node over the given time, in percent of a core.
pub(super) async fn sample(nodes: &[Server], time: Duration) -> f64 {
    let used = || {
        nodes
            .iter()
            .map(|node| usage::cpu_s(&[node.pid()]))
            .collect::<Vec<_>>()
    };
    let before = used();
    tokio::time::sleep(time).await;
    let after = used();
    let percent = |(before, after): (&f64, &f64)| 100.0 * (after - before) / time.as_secs_f64();
    before.iter().zip(&after).map(percent).fold(0.0, f64::max)
}

pub(super) async fn start(bench: &mut Bench) -> Result<(), String> {
    let tries = if bench.quick { 2 } else { 5 };
    let (mut one, mut three) = (Duration::ZERO, Duration::ZERO);
    for number in 0..tries {
        let base_dir = bench.scenario_dir("start").join(number.to_string());
        one = one.max(
            Server::node(&bench.binary, &base_dir.join("one"), &[])?
                .ready()
                .await?,
        );
        let started = Instant::now();
        let mut nodes = Server::cluster(&bench.binary, &base_dir.join("three"), &[])?;
        for node in &mut nodes {
            node.ready().await?;
        }
        three = three.max(started.elapsed());
    }
    for (subject_name, measured, target) in [
        ("one node", one, READY_ONE),
        ("three nodes", three, READY_THREE),
    ] {
        bench.table.measurement(Measurement {
            name: format!("{subject_name}, from start to ready, slowest of {tries}"),
            measured: format!("{:.2} s", measured.as_secs_f64()),
            target: format!("< {} s", target.as_secs()),
            met: Some(measured < target),
            ratio: None,
        });
    }
    Ok(())
}
