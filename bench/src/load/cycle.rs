//! One client that sends, receives and deletes, one after the other: what each of them takes when nobody else
//! is there. The scenarios of backlogs compare it on a full queue and an empty one.

use std::time::{Duration, Instant};

use hdrhistogram::Histogram;
use serde::Serialize;

use super::steady::{delete_batch, messages};
use super::{Latency, Plan, histogram, send};
use crate::http::{CallError, Connection};
use crate::template::{Template, queue_url};

/// A receive waits this long for what was just sent.
const WAIT_S: u64 = 1;

/// What the three calls took.
#[derive(Clone, Copy, Debug, Serialize)]
pub(crate) struct CycleReport {
    /// SendMessage.
    pub(crate) send: Latency,
    /// ReceiveMessage that gave a message.
    pub(crate) receive: Latency,
    /// DeleteMessageBatch of one.
    pub(crate) delete: Latency,
}

/// Runs the plan's warm-up and duration on one connection. The first error ends it.
pub(crate) async fn run(plan: &Plan) -> Result<CycleReport, CallError> {
    let [report] = run_in_turn([plan]).await?;
    Ok(report)
}

/// The same for some plans, a cycle of each in turn, so that the machine's drift is the same in all. The times are the first's.
pub(crate) async fn run_in_turn<const N: usize>(
    plans: [&Plan; N],
) -> Result<[CycleReport; N], CallError> {
    let mut connection = Connection::open(&plans[0].endpoints[0]).await?;
    let mut cycles = plans.map(Cycle::of);
    let from = Instant::now() + plans[0].warmup;
    while Instant::now() < from + plans[0].duration {
        for cycle in &mut cycles {
            cycle.turn(&mut connection, from).await?;
        }
    }
    Ok(cycles.map(|cycle| {
        let [send, receive, delete] = cycle.histograms.each_ref().map(Latency::of);
        CycleReport {
            send,
            receive,
            delete,
        }
    }))
}

/// The calls on one queue, and what they took.
struct Cycle<'a> {
    plan: &'a Plan,
    send: Template,
    receive: Template,
    url: String,
    histograms: [Histogram<u64>; 3],
}

impl<'a> Cycle<'a> {
    fn of(plan: &'a Plan) -> Self {
        let endpoint = &plan.endpoints[0];
        Self {
            plan,
            send: send::template(plan, endpoint),
            receive: Template::receive(endpoint, &plan.queue, 1, WAIT_S),
            url: queue_url(endpoint, &plan.queue),
            histograms: [histogram(), histogram(), histogram()],
        }
    }

    /// What begins before `from` is not counted.
    async fn turn(&mut self, connection: &mut Connection, from: Instant) -> Result<(), CallError> {
        send::stamp(&mut self.send, self.plan);
        let began = Instant::now();
        connection.call(self.send.bytes()).await?;
        let sent = Instant::now();
        let answer = connection.call(self.receive.bytes()).await?;
        let received = Instant::now();
        let messages = messages(answer);
        if messages.is_empty() {
            // Sent and not there within a second: the next turn sends another, and this one is not counted.
            return Ok(());
        }
        let request = delete_batch(&self.plan.endpoints[0], &self.url, &messages);
        let deleting = Instant::now();
        connection.call(&request).await?;
        if began >= from {
            record(&mut self.histograms[0], sent - began);
            record(&mut self.histograms[1], received - sent);
            record(&mut self.histograms[2], deleting.elapsed());
        }
        Ok(())
    }
}

fn record(histogram: &mut Histogram<u64>, latency: Duration) {
    histogram.saturating_record(u64::try_from(latency.as_micros()).unwrap_or(u64::MAX));
}
