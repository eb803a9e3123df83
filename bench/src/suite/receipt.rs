//! The `receipt` scenario: the time from a send to its receipt by a long poll, with one message in flight. The baseline
//! is a send at the same rate to a queue without consumers.

use std::time::Duration;

use super::{Bench, create, delete};
use crate::load::{Plan, send, steady};

/// The median time to receipt, as a multiple of the median send.
const TARGET: f64 = 1.3;

/// A single consumer deletes a message before it polls again, so it is not yet waiting when a
/// back-to-back send starts. With four consumers, one always is.
const CASES: [(&str, usize, Duration); 3] = [
    ("paced, one consumer", 1, Duration::from_millis(30)),
    ("back to back, four consumers", 4, Duration::ZERO),
    ("back to back, one consumer", 1, Duration::ZERO),
];

pub(super) async fn receipt(bench: &mut Bench) -> Result<(), String> {
    let nodes = bench.cluster("receipt").await?;
    for (case, (name, receivers, pause)) in CASES.into_iter().enumerate() {
        let (mut sends_us, mut receipts_us) = (Vec::new(), Vec::new());
        for round in 0..bench.rounds() {
            let queue = format!("bench-{case}-{round}");
            create(&nodes[0], &queue).await?;
            let mut plan = Plan {
                connections: 1,
                receivers,
                window: 1,
                warmup: Duration::from_millis(200),
                duration: bench.seconds(if pause.is_zero() { 1 } else { 2 }, 1),
                ..bench.plan(name, &nodes, &queue)
            };
            plan.endpoints.rotate_left(round % nodes.len());
            receipts_us.push(
                steady::run_with_delay(&plan, pause)
                    .await
                    .checked()?
                    .latency
                    .p50_us,
            );
            sends_us.push(
                send::run_with_delay(&plan, pause)
                    .await
                    .checked()?
                    .latency
                    .p50_us,
            );
            delete(&nodes[0], &queue).await?;
        }
        let [send_us, receipt_us] = [sends_us, receipts_us].map(|mut rounds| {
            rounds.sort_unstable();
            rounds[rounds.len() / 2]
        });
        let name = format!("three nodes, send to receipt p50, {name}");
        bench.slower(name, receipt_us, ("a send alone", send_us), TARGET);
    }
    Ok(())
}
