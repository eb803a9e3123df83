//! The `peers` scenario: Levada, NATS and RabbitMQ on three nodes each, from producer to consumer.
//!
//! It measures each broker's maximum rate, and then its latency at fixed rates. Each round runs all brokers in
//! sequence. Every round is stored in `peers.json`, which `bench/plot.py` reads.

pub(super) mod bulk;
mod clusters;
mod driver;
pub(super) mod queues;

use serde::Serialize;

use self::clusters::{Cluster, program, written};
use self::driver::{Load, Round};
use super::table::ms;
use super::{Bench, machine};

/// Levada's maximum rate, as a multiple of that of NATS without syncing.
const UNSYNCED_TARGET: f64 = 2.0;
/// Each broker's maximum rate is the better result of these limits on unconfirmed sends.
const IN_FLIGHT: [usize; 2] = [256, 1_024];
/// All brokers are offered these shares of the faster synced peer's maximum rate.
const COMMON_SHARES: [f64; 2] = [0.1, 0.5];
/// At this share of Levada's maximum rate, its p99 is compared with that of NATS without syncing.
const MODERATE_SHARE: f64 = 0.2;
const MODERATE_P99_TARGET: f64 = 1.2;
/// For the rest of its curve, each broker is offered these shares of its own maximum rate once.
const OWN_SHARES: [f64; 3] = [0.35, 0.65, 0.85];

/// The rounds of one load on one cluster. There is at least one.
#[derive(Serialize)]
struct Point {
    broker: String,
    #[serde(flatten)]
    load: Load,
    /// By rate in a closed loop, and by p99 in an open loop.
    median: Round,
    rounds: Vec<Round>,
}

#[derive(Serialize)]
struct Results {
    machine: String,
    points: Vec<Point>,
}

pub(super) async fn peers(bench: &mut Bench) -> Result<(), String> {
    single_messages(bench).await?;
    bulk::bulk(bench).await
}

async fn single_messages(bench: &mut Bench) -> Result<(), String> {
    program(driver::VARIABLE)?;
    let clusters = start(bench).await?;
    let levada = &clusters[0];
    let mut results = Results {
        machine: machine(),
        points: Vec::new(),
    };
    let rounds = bench.rounds();
    for in_flight in IN_FLIGHT {
        let load = Load {
            in_flight,
            offered_per_s: None,
        };
        let loads = clusters.iter().map(|cluster| (cluster, load)).collect();
        results.measure(bench, loads, rounds).await?;
    }
    let ours = results.maximum(levada)?.median.report(levada.name.clone());
    let mut synced = Vec::new();
    for peer in &clusters[1..] {
        let per_s = results.maximum(peer)?.median.messages_per_s;
        let target = if peer.is_synced { 1.0 } else { UNSYNCED_TARGET };
        bench.rate_ratio(&ours, (&peer.name, per_s), target);
        if peer.is_synced {
            synced.push((peer, per_s));
        }
    }
    let fastest = synced.into_iter().max_by(|a, b| a.1.total_cmp(&b.1));
    let (peer, peer_per_s) = fastest.ok_or("no synced peer is running")?;

    for share in COMMON_SHARES {
        let rate = (share * peer_per_s).ceil() as u64;
        let mut loads = Vec::new();
        for cluster in &clusters {
            loads.push((cluster, results.open_loop(cluster, rate)?));
        }
        results.measure(bench, loads, rounds).await?;
        let name = format!("p99 at {rate} messages/s, {share} of the peer's maximum");
        match (results.median(levada, rate), results.median(peer, rate)) {
            // The latency of an overloaded peer is a lower bound, so the comparison still holds.
            (Some(ours), Some(theirs)) if !ours.overloaded => {
                let theirs = (peer.name.as_str(), theirs.latency.p99_us);
                bench.slower(name, ours.latency.p99_us, theirs, 1.0);
            }
            _ => bench.table.failure(
                &name,
                "Levada was overloaded, or every round of a broker failed",
            ),
        }
    }
    if let Some(peer) = clusters.iter().find(|cluster| !cluster.is_synced) {
        let rate = (MODERATE_SHARE * ours.messages_per_s).ceil() as u64;
        let loads = vec![
            (levada, results.open_loop(levada, rate)?),
            (peer, results.open_loop(peer, rate)?),
        ];
        results.measure(bench, loads, rounds).await?;
        if let (Some(ours), Some(theirs)) =
            (results.median(levada, rate), results.median(peer, rate))
        {
            let name = format!("p99 at {rate} messages/s, {MODERATE_SHARE} of Levada's maximum");
            let theirs = (peer.name.as_str(), theirs.latency.p99_us);
            bench.slower(name, ours.latency.p99_us, theirs, MODERATE_P99_TARGET);
        }
    }
    for share in OWN_SHARES {
        let mut loads = Vec::new();
        for cluster in &clusters {
            let rate = (share * results.maximum(cluster)?.median.messages_per_s).ceil() as u64;
            loads.push((cluster, results.open_loop(cluster, rate)?));
        }
        results.measure(bench, loads, 1).await?;
    }
    Ok(())
}

/// Returns Levada's cluster, followed by those of the peers that could be started.
async fn start(bench: &mut Bench) -> Result<Vec<Cluster>, String> {
    eprintln!("   starting the clusters");
    let peers = [
        clusters::nats(&bench.scenario_dir("peers/nats-synced"), true),
        clusters::nats(&bench.scenario_dir("peers/nats"), false),
        clusters::rabbitmq(&bench.scenario_dir("peers/rabbitmq")),
    ];
    let mut started = vec![clusters::levada(bench, "peers/levada").await?];
    for peer in peers {
        match peer {
            Ok(cluster) => started.push(cluster),
            Err(error) => bench.table.failure("peers", &error),
        }
    }
    Ok(started)
}

impl Results {
    /// Runs the loads interleaved, and updates the results file. A failed round is reported and omitted.
    async fn measure(
        &mut self,
        bench: &mut Bench,
        loads: Vec<(&Cluster, Load)>,
        round_count: usize,
    ) -> Result<(), String> {
        let mut rounds: Vec<Vec<Round>> = vec![Vec::new(); loads.len()];
        let mut order: Vec<_> = loads.iter().copied().zip(&mut rounds).collect();
        for _ in 0..round_count {
            for ((cluster, load), rounds) in &mut order {
                let name = label(cluster, *load);
                match driver::run(bench, cluster, *load).await {
                    Ok(round) => {
                        let (per_s, p99) = (round.messages_per_s, ms(round.latency.p99_us));
                        eprintln!("   {name}: {per_s:.0} messages/s, p99 {p99} ms");
                        rounds.push(round);
                    }
                    Err(error) => bench.table.failure(&name, &error),
                }
            }
            // A broker's background work can slow down the next run, so the order alternates.
            order.reverse();
        }
        for ((cluster, load), mut rounds) in loads.into_iter().zip(rounds) {
            if let Some(median) = load.median(&mut rounds) {
                bench.table.load(median.report(label(cluster, load)));
                let broker = cluster.name.clone();
                self.points.push(Point {
                    broker,
                    load,
                    median,
                    rounds,
                });
            }
        }
        let path = bench.directory.with_file_name("peers.json");
        eprintln!("   wrote {}", written(&path, &crate::json(&*self))?);
        Ok(())
    }

    fn points_at(&self, cluster: &Cluster, rate: Option<u64>) -> impl Iterator<Item = &Point> {
        let points = self.points.iter();
        points.filter(move |point| point.broker == cluster.name && point.load.offered_per_s == rate)
    }

    fn maximum(&self, cluster: &Cluster) -> Result<&Point, String> {
        self.points_at(cluster, None)
            .max_by(|a, b| a.median.messages_per_s.total_cmp(&b.median.messages_per_s))
            .ok_or_else(|| format!("every round of {} failed", cluster.name))
    }

    /// Uses the lowest concurrency that reached twice `rate`, or else the fastest one.
    fn open_loop(&self, cluster: &Cluster, rate: u64) -> Result<Load, String> {
        let mut points = self.points_at(cluster, None);
        let sufficient = points.find(|point| point.median.messages_per_s >= 2.0 * rate as f64);
        Ok(Load {
            in_flight: sufficient.unwrap_or(self.maximum(cluster)?).load.in_flight,
            offered_per_s: Some(rate),
        })
    }

    /// `None` if every round at this rate failed.
    fn median(&self, cluster: &Cluster, rate: u64) -> Option<Round> {
        Some(self.points_at(cluster, Some(rate)).next()?.median)
    }
}

fn label(cluster: &Cluster, load: Load) -> String {
    match load.offered_per_s {
        Some(rate) => format!("{}, {rate}/s offered", cluster.name),
        None => format!("{}, {} sends in flight", cluster.name, load.in_flight),
    }
}
