//! The `fifo` scenario: a high-throughput FIFO queue against a standard queue on the same three nodes.
//! Messages are sent singly, received and deleted.

use super::throughput::median;
use super::{Bench, create, delete};
use crate::load::{Plan, steady};

/// The FIFO queue's share of the standard queue's rate.
const TARGET: f64 = 0.8;
const GROUPS: u64 = 1_000;

pub(super) async fn fifo(bench: &mut Bench) -> Result<(), String> {
    let nodes = bench.cluster("fifo").await?;
    let (mut standard, mut fifo) = (Vec::new(), Vec::new());
    for round in 0..bench.rounds() {
        for (name, suffix, groups, reports) in [
            ("standard queue", "", None, &mut standard),
            (
                "high-throughput FIFO queue",
                ".fifo",
                Some(GROUPS),
                &mut fifo,
            ),
        ] {
            let queue = format!("bench-{round}{suffix}");
            create(&nodes[0], &queue).await?;
            let plan = Plan {
                groups,
                connections: 256,
                receivers: 48,
                window: 1_000,
                duration: bench.seconds(3, 1),
                ..bench.plan(name, &nodes, &queue)
            };
            reports.push(steady::run(&plan).await.checked()?);
            delete(&nodes[0], &queue).await?;
        }
    }
    let (standard, fifo) = (median(standard), median(fifo));
    bench.rate_ratio(&fifo, (&standard.name, standard.messages_per_s), TARGET);
    bench.table.load(standard);
    bench.table.load(fifo);
    Ok(())
}
