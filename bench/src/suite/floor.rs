//! How near to the reference any server comes here that syncs before it answers, and how near to that Levada is.

use super::server::Server;
use super::table::Figure;
use super::throughput::{ONE_BATCH, ONE_SEND, median};
use super::{Bench, create, delete};
use crate::load::{Plan, Report, send};

/// The target for the CPU time of three nodes, in times the reference's.
const THREE_CPU_MAX: f64 = 3.0;

pub(super) async fn floor(bench: &mut Bench) -> Result<(), String> {
    let node = [bench.node("floor/one").await?];
    for (batch, target) in [(1, ONE_SEND), (10, ONE_BATCH)] {
        let [reference, journal, levada] = in_turn(bench, &node, batch).await?;
        let part = |report: &Report| report.messages_per_s / reference.messages_per_s;
        bench.table.figure(Figure {
            name: format!("one copy, {batch} in a request: the rate of a bare journal"),
            measured: format!(
                "Levada has {:.0} % of it",
                100.0 * part(&levada) / part(&journal)
            ),
            target: format!("{:.0} % of the reference", 100.0 * target),
            met: Some(part(&journal) >= target),
            ratio: Some(part(&journal)),
        });
    }
    drop(node);
    let nodes = bench.cluster("floor/three").await?;
    let [reference, journal, levada] = in_turn(bench, &nodes, 1).await?;
    let times = |report: &Report| {
        let both = report.cpu_s_per_100k.zip(reference.cpu_s_per_100k);
        both.map(|(cpu, reference)| cpu / reference)
            .ok_or("the servers' CPU time is not known")
    };
    bench.table.figure(Figure {
        name: "three copies, 1 in a request: the CPU time of a bare journal".to_owned(),
        measured: format!(
            "{:.1} times the reference's, Levada's {:.1} times",
            times(&journal)?,
            times(&levada)?
        ),
        target: format!("{THREE_CPU_MAX:.0} times"),
        met: Some(times(&journal)? <= THREE_CPU_MAX),
        ratio: Some(journal.messages_per_s / reference.messages_per_s),
    });
    Ok(())
}

/// The median rounds of the reference, of a journal with as many copies as there are nodes, and of the nodes.
async fn in_turn(bench: &mut Bench, nodes: &[Server], batch: usize) -> Result<[Report; 3], String> {
    let copies = nodes.len();
    let reference = [bench.reference().await?];
    let journal = [Server::journal(&bench.home("floor"), copies).await?];
    let servers = [
        ("reference".to_owned(), &reference[..]),
        (format!("journal, {copies}"), &journal[..]),
        (format!("Levada, {copies}"), nodes),
    ];
    let mut rounds = [const { Vec::new() }; 3];
    for round in 0..(if bench.quick { 1 } else { 3 }) {
        let queue = format!("bench-{batch}-{round}");
        create(&nodes[0], &queue).await?;
        for ((who, servers), reports) in servers.iter().zip(&mut rounds) {
            let name = format!("{who}, {batch} in a request");
            let plan = Plan {
                batch,
                ..bench.plan(&name, servers, &queue)
            };
            reports.push(send::run(&plan).await);
        }
        delete(&nodes[0], &queue).await?;
    }
    let medians = rounds.map(median);
    for report in &medians {
        bench.table.load(report.clone());
    }
    Ok(medians)
}
