//! The `peers-queues` scenario: single messages spread over 1, 16 and 1,000 queues, and a quiet queue with busy
//! neighbors.
//!
//! The brokers run one at a time, because a thousand idle queues of NATS or RabbitMQ take CPU time from the others.

use super::clusters::{self, Cluster};
use super::driver::{self, Load, Round};
use crate::suite::Bench;
use crate::suite::table::ms;

/// Levada's rate with 16 even queues, as a share of its rate with one.
const SIXTEEN_QUEUES_TARGET: f64 = 0.85;
/// Levada's rate with 1,000 skewed queues, as a multiple of that of synced NATS.
const THOUSAND_QUEUES_TARGET: f64 = 2.0;
const IN_FLIGHT: usize = 256;
/// The messages per second of the open loops.
const OFFERED_PER_S: u64 = 1_000;
/// The messages per second of the quiet queue.
const QUIET_PER_S: u64 = 200;

/// How the messages are spread.
#[derive(Clone, Copy, PartialEq, Eq)]
struct Traffic {
    queues: usize,
    is_skewed: bool,
}

const ONE: Traffic = Traffic::even(1);
const SIXTEEN: Traffic = Traffic::even(16);
const THOUSAND_SKEWED: Traffic = Traffic::skewed(1_000);
/// The loads of a stage are interleaved. The thousand queues are created last, so that they cannot affect the others.
const STAGES: [&[Traffic]; 2] = [
    &[ONE, SIXTEEN, Traffic::skewed(16)],
    &[Traffic::even(1_000), THOUSAND_SKEWED],
];

impl Traffic {
    const fn even(queues: usize) -> Self {
        Self {
            queues,
            is_skewed: false,
        }
    }

    const fn skewed(queues: usize) -> Self {
        Self {
            queues,
            is_skewed: true,
        }
    }

    fn case(self, offered_per_s: Option<u64>) -> Case {
        let queues = match (self.queues, self.is_skewed) {
            (1, _) => "1 queue".to_owned(),
            (count, true) => format!("{count} skewed queues"),
            (count, false) => format!("{count} even queues"),
        };
        let options = vec![
            format!("-queues={}", self.queues),
            format!("-skewed={}", self.is_skewed),
        ];
        Case::new(&queues, offered_per_s, options)
    }
}

/// One load, with the driver's options for it.
struct Case {
    name: String,
    load: Load,
    options: Vec<String>,
}

impl Case {
    fn new(name: &str, offered_per_s: Option<u64>, options: Vec<String>) -> Self {
        let rate = offered_per_s.map_or_else(String::new, |rate| format!(", {rate}/s offered"));
        Self {
            name: format!("{name}{rate}"),
            load: Load {
                in_flight: IN_FLIGHT,
                offered_per_s,
            },
            options,
        }
    }
}

/// A broker's maximum rates. Traffic with which a round failed is missing.
struct Maxima(Vec<(Traffic, Round)>);

impl Maxima {
    fn with(&self, traffic: Traffic) -> Option<Round> {
        let found = self.0.iter().find(|(measured, _)| *measured == traffic);
        found.map(|(_, round)| *round)
    }
}

pub(in crate::suite) async fn queues(bench: &mut Bench) -> Result<(), String> {
    let levada = clusters::levada(bench, "peers-queues/levada").await?;
    quiet_queue(bench, &levada).await;
    let ours = sweep(bench, levada).await;
    if let (Some(one), Some(sixteen)) = (ours.with(ONE), ours.with(SIXTEEN)) {
        let report = sixteen.report("Levada, 16 even queues".to_owned());
        bench.rate_ratio(
            &report,
            ("1 queue", one.messages_per_s),
            SIXTEEN_QUEUES_TARGET,
        );
    }
    let nats = clusters::nats(&bench.scenario_dir("peers-queues/nats-synced"), true)?;
    let theirs = sweep(bench, nats).await;
    if let (Some(ours), Some(theirs)) = (ours.with(THOUSAND_SKEWED), theirs.with(THOUSAND_SKEWED)) {
        let report = ours.report("Levada, 1,000 skewed queues".to_owned());
        bench.rate_ratio(
            &report,
            ("synced NATS", theirs.messages_per_s),
            THOUSAND_QUEUES_TARGET,
        );
    }
    let nats = clusters::nats(&bench.scenario_dir("peers-queues/nats"), false)?;
    sweep(bench, nats).await;
    let rabbitmq = clusters::rabbitmq(&bench.scenario_dir("peers-queues/rabbitmq"))?;
    sweep(bench, rabbitmq).await;
    Ok(())
}

/// Reports the latency of a quiet queue, alone and beside a busy stream and a backlog.
async fn quiet_queue(bench: &mut Bench, levada: &Cluster) {
    let duration = format!("-duration={}s", bench.seconds(8, 2).as_secs());
    let cases = [("alone", false), ("beside a stream and a backlog", true)].map(|(name, mixed)| {
        let options = vec![format!("-mixed={mixed}"), duration.clone()];
        Case::new(&format!("quiet queue {name}"), Some(QUIET_PER_S), options)
    });
    interleave(bench, levada, &cases).await;
}

/// Measures every kind of traffic in a closed and an open loop, and stops the cluster.
async fn sweep(bench: &mut Bench, cluster: Cluster) -> Maxima {
    let mut maxima = Vec::new();
    for stage in STAGES {
        let cases = |rate| -> Vec<_> { stage.iter().map(|traffic| traffic.case(rate)).collect() };
        let medians = interleave(bench, &cluster, &cases(None)).await;
        if medians.iter().all(Option::is_none) {
            break;
        }
        let measured = stage.iter().zip(medians);
        maxima.extend(measured.filter_map(|(traffic, median)| Some((*traffic, median?))));
        interleave(bench, &cluster, &cases(Some(OFFERED_PER_S))).await;
    }
    Maxima(maxima)
}

/// Runs the cases in alternating rounds, and reports and returns the median round of each. A failed case is not repeated,
/// because it may have waited for minutes.
async fn interleave(bench: &mut Bench, cluster: &Cluster, cases: &[Case]) -> Vec<Option<Round>> {
    let name = |case: &Case| format!("{}, {}", cluster.name, case.name);
    let mut results = vec![Some(Vec::new()); cases.len()];
    for _ in 0..bench.rounds() {
        for (case, result) in cases.iter().zip(&mut results) {
            let Some(rounds) = result else {
                continue;
            };
            match driver::run_with(bench, cluster, case.load, &case.options).await {
                Ok(round) => {
                    let (per_s, p99) = (round.messages_per_s, ms(round.latency.p99_us));
                    eprintln!("   {}: {per_s:.0} messages/s, p99 {p99} ms", name(case));
                    rounds.push(round);
                }
                Err(error) => {
                    bench.table.failure(&name(case), &error);
                    *result = None;
                }
            }
        }
    }
    let medians = cases.iter().zip(results).map(|(case, rounds)| {
        let median = case.load.median(&mut rounds?)?;
        bench.table.load(median.report(name(case)));
        Some(median)
    });
    medians.collect()
}
