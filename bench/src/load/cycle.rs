//! One client that sends, receives and deletes sequentially, to measure each call's latency without contention. The
//! backlog scenarios compare a full queue with an empty one.

use std::time::{Duration, Instant};

use hdrhistogram::Histogram;
use serde::Serialize;

use super::steady::{delete_batch, messages};
use super::{Latency, Plan, histogram, send};
use crate::http::{CallError, Connection};
use crate::template::{Template, queue_url};

/// The long-poll wait for the message that was just sent.
const WAIT_S: u64 = 1;

/// The latencies of the three calls.
#[derive(Clone, Copy, Debug, Serialize)]
pub(crate) struct CycleReport {
    /// SendMessage.
    pub(crate) send: Latency,
    /// ReceiveMessage calls that returned a message.
    pub(crate) receive: Latency,
    /// DeleteMessageBatch with one entry.
    pub(crate) delete: Latency,
}

/// Runs the plan's warm-up and duration on one connection. The first error ends it.
pub(crate) async fn run(plan: &Plan) -> Result<CycleReport, CallError> {
    let [report] = run_interleaved([plan]).await?;
    Ok(report)
}

/// Interleaves the cycles of several plans, so that changes in the machine's speed affect all equally. Uses the first
/// plan's durations.
pub(crate) async fn run_interleaved<const N: usize>(
    plans: [&Plan; N],
) -> Result<[CycleReport; N], CallError> {
    let mut connection = Connection::open(&plans[0].endpoints[0]).await?;
    let mut cycles = plans.map(Cycle::new);
    let from = Instant::now() + plans[0].warmup;
    while Instant::now() < from + plans[0].duration {
        for cycle in &mut cycles {
            cycle.step(&mut connection, from).await?;
        }
    }
    Ok(cycles.map(|cycle| {
        let [send, receive, delete] = cycle.histograms.each_ref().map(Latency::from_histogram);
        CycleReport {
            send,
            receive,
            delete,
        }
    }))
}

/// The requests for one queue, and their latencies.
struct Cycle<'a> {
    plan: &'a Plan,
    send: Template,
    receive: Template,
    url: String,
    histograms: [Histogram<u64>; 3],
}

impl<'a> Cycle<'a> {
    fn new(plan: &'a Plan) -> Self {
        let endpoint = &plan.endpoints[0];
        Self {
            plan,
            send: send::template(plan, endpoint),
            receive: Template::receive(endpoint, &plan.queue, 1, WAIT_S),
            url: queue_url(endpoint, &plan.queue),
            histograms: [histogram(), histogram(), histogram()],
        }
    }

    /// Runs one cycle. A cycle that starts before `from` is not counted.
    async fn step(&mut self, connection: &mut Connection, from: Instant) -> Result<(), CallError> {
        send::fill_fields(&mut self.send, self.plan);
        let started = Instant::now();
        connection.call(self.send.bytes()).await?;
        let sent = Instant::now();
        let response = connection.call(self.receive.bytes()).await?;
        let received = Instant::now();
        let messages = messages(response);
        if messages.is_empty() {
            // The message did not arrive within a second. This cycle is not counted, and the next one sends another.
            return Ok(());
        }
        let request = delete_batch(&self.plan.endpoints[0], &self.url, &messages);
        let deleting = Instant::now();
        connection.call(&request).await?;
        if started >= from {
            record(&mut self.histograms[0], sent - started);
            record(&mut self.histograms[1], received - sent);
            record(&mut self.histograms[2], deleting.elapsed());
        }
        Ok(())
    }
}

fn record(histogram: &mut Histogram<u64>, latency: Duration) {
    histogram.saturating_record(u64::try_from(latency.as_micros()).unwrap_or(u64::MAX));
}
