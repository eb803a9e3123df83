//! What lies between Levada and the reference, in two halves: a bare journal has the disk and nothing of Levada, and nodes whose
//! files are in memory have all of Levada and no disk.

use std::path::Path;

use super::ratio::Ratio;
use super::server::Server;
use super::table::Figure;
use super::throughput::median;
use super::{Bench, create};
use crate::load::{Plan, Report, send};

const ROUNDS: usize = 8;
const ROUNDS_QUICK: usize = 2;

/// A file system on which a sync does nothing.
const MEMORY: &str = "/dev/shm";

#[derive(Clone, Copy)]
enum Contender {
    Reference,
    Journal,
    InMemory,
    Levada,
}

/// The others are compared with the first.
const CONTENDERS: [(Contender, &str); 4] = [
    (Contender::Reference, "reference"),
    (Contender::Journal, "bare journal"),
    (Contender::InMemory, "Levada, files in memory"),
    (Contender::Levada, "Levada"),
];

pub(super) async fn floor(bench: &mut Bench) -> Result<(), String> {
    for (load, copies, batch) in [
        ("one replica, SendMessage", 1, 1),
        ("one replica, batches of 10", 1, 10),
        ("three replicas, SendMessage", 3, 1),
    ] {
        let rounds = in_turn(bench, copies, batch).await?;
        for ((contender, who), reports) in CONTENDERS.iter().zip(&rounds) {
            let name = format!("{load}: {who}");
            if !matches!(contender, Contender::Reference) {
                bench.table.figure(figure(&name, reports, &rounds[0]));
            }
            let middle = median(reports.clone());
            bench.table.load(Report { name, ..middle });
        }
    }
    Ok(())
}

/// The rounds of each contender.
async fn in_turn(bench: &Bench, copies: usize, batch: usize) -> Result<Vec<Vec<Report>>, String> {
    let mut rounds = vec![Vec::new(); CONTENDERS.len()];
    let mut order: Vec<_> = CONTENDERS.iter().zip(&mut rounds).collect();
    for number in 1..=(if bench.quick { ROUNDS_QUICK } else { ROUNDS }) {
        for ((contender, _), reports) in &mut order {
            reports.push(round(bench, *contender, copies, batch).await?);
        }
        // A round also pays for what the one before has left to the disk.
        order.reverse();
        eprintln!("   round {number} finished");
    }
    Ok(rounds)
}

/// Each round has servers of its own, so that no files pile up in memory.
async fn round(
    bench: &Bench,
    contender: Contender,
    copies: usize,
    batch: usize,
) -> Result<Report, String> {
    let parent = match contender {
        Contender::InMemory => Path::new(MEMORY),
        _ => &bench.directory,
    };
    let home = tempfile::tempdir_in(parent).map_err(|error| error.to_string())?;
    let servers = match contender {
        Contender::Reference => vec![Server::reference(home.path()).await?],
        Contender::Journal => vec![Server::journal(home.path(), copies).await?],
        Contender::InMemory | Contender::Levada => {
            let nodes = bench
                .nodes_at(&bench.binary, home.path(), copies > 1)
                .await?;
            create(&nodes[0], "bench").await?;
            nodes
        }
    };
    let plan = Plan {
        batch,
        duration: bench.seconds(3, 1),
        ..bench.plan("", &servers, "bench")
    };
    let report = send::run(&plan).await;
    match &report.first_error {
        Some(error) => Err(format!("with files in {}: {error}", parent.display())),
        None if report.cpu_s_per_100k.is_none() => Err("the servers' CPU time is not known".into()),
        None => Ok(report),
    }
}

fn figure(name: &str, rounds: &[Report], reference: &[Report]) -> Figure {
    let (rate, cpu) = (
        Ratio::of_rates(rounds, reference),
        Ratio::of_cpu(rounds, reference),
    );
    Figure {
        name: name.to_owned(),
        measured: format!(
            "{rate} of the reference's rate, {:.1} ± {:.1} times its CPU",
            cpu.mean, cpu.error
        ),
        target: String::new(),
        met: None,
        ratio: Some(rate.mean),
    }
}
