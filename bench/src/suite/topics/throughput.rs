//! Publish throughput: without subscribers, compared with SendMessage, and with ten subscribed queues.

use std::time::{Duration, Instant};

use super::super::server::Server;
use super::super::table::{Measurement, ms};
use super::super::throughput::median;
use super::super::{Bench, create as create_queue, delete};
use super::fan_out::{FanOut, QUEUES};
use super::{arrived, create, wait_for_arrival};
use crate::http::Api;
use crate::load::{Plan, send, steady};

/// The target, as a fraction of the SendMessage rate.
const TARGET: f64 = 0.90;

/// The number of messages that each queue receives.
const MESSAGES: u64 = 100_000;
const MESSAGES_QUICK: u64 = 5_000;

const DELIVERIES_PER_S: f64 = 50_000.0;

/// A load that takes longer than this has failed.
const PUBLISH_TIMEOUT: Duration = Duration::from_secs(120);

/// The number of deliveries in flight during the latency measurement.
const WINDOW: usize = 160;

const RECEIPT_P50_US: u64 = 20_000;

pub(in super::super) async fn topics(bench: &mut Bench) -> Result<(), String> {
    let node = [bench.node("topics").await?];
    without_subscribers(bench, &node).await?;
    let raw = FanOut::create(&node[0], "raw".to_owned(), true).await?;
    to_receipt(bench, &node, &raw).await;
    to_queues(bench, &node, &raw).await
}

/// Alternates between Publish without subscribers and SendMessage, on the same node.
async fn without_subscribers(bench: &mut Bench, node: &[Server]) -> Result<(), String> {
    create(&node[0].http, "alone").await?;
    let (mut sends, mut publishes) = (Vec::new(), Vec::new());
    for round in 0..(if bench.quick { 1 } else { 3 }) {
        let queue = format!("queue-{round}");
        create_queue(&node[0], &queue).await?;
        sends.push(send::run(&bench.plan("one node, SendMessage", node, &queue)).await);
        delete(&node[0], &queue).await?;
        let plan = Plan {
            api: Api::Sns,
            ..bench.plan("one node, Publish", node, "alone")
        };
        publishes.push(send::run(&plan).await);
    }
    let (sends, publishes) = (median(sends), median(publishes));
    let ratio = publishes.messages_per_s / sends.messages_per_s;
    bench.table.measurement(Measurement {
        name: "one node, Publish without subscriptions, 64 connections".to_owned(),
        measured: format!(
            "{:.0} messages/s ({:.1} % of SendMessage's {:.0})",
            publishes.messages_per_s,
            100.0 * ratio,
            sends.messages_per_s
        ),
        target: format!("{:.0} % of SendMessage", 100.0 * TARGET),
        met: Some(ratio >= TARGET),
        ratio: None,
    });
    bench.table.load(sends);
    bench.table.load(publishes);
    Ok(())
}

/// Measures from the first Publish until all messages are in the queues.
async fn to_queues(
    bench: &mut Bench,
    node: &[Server],
    FanOut { topic, queues }: &FanOut,
) -> Result<(), String> {
    let messages = if bench.quick {
        MESSAGES_QUICK
    } else {
        MESSAGES
    };
    let before = arrived(&node[0], queues).await?;
    let plan = Plan {
        api: Api::Sns,
        warmup: Duration::ZERO,
        duration: PUBLISH_TIMEOUT,
        messages_max: Some(messages),
        ..bench.plan("one node, Publish to ten queues, raw", node, topic)
    };
    let started = Instant::now();
    let report = send::run(&plan).await;
    let expected = before + report.messages * queues.len() as u64;
    wait_for_arrival(&node[0], queues, expected).await?;
    let deliveries = report.messages * queues.len() as u64;
    let per_s = deliveries as f64 / started.elapsed().as_secs_f64();
    bench.table.measurement(Measurement {
        name: format!("one node, Publish to {QUEUES} queues, raw, 64 connections"),
        measured: format!("{per_s:.0} deliveries/s, stored but not consumed"),
        target: format!("{DELIVERIES_PER_S} deliveries/s"),
        met: Some(per_s >= DELIVERIES_PER_S),
        ratio: None,
    });
    bench.table.load(report);
    Ok(())
}

/// Measures the latency to receipt while consumers keep every queue short.
async fn to_receipt(bench: &mut Bench, node: &[Server], FanOut { topic, queues }: &FanOut) {
    let plan = Plan {
        api: Api::Sns,
        connections: WINDOW / QUEUES,
        receivers: 1,
        window: WINDOW,
        warmup: Duration::from_secs(2),
        duration: bench.seconds(15, 4),
        ..bench.plan(
            "one node, publish to ten queues + receive + delete, raw",
            node,
            topic,
        )
    };
    let report = steady::fan_out(&plan, queues).await;
    let p50_us = report.latency.p50_us;
    bench.table.measurement(Measurement {
        name: format!(
            "one node, raw, received and deleted, {WINDOW} in flight: publish to receipt"
        ),
        measured: format!(
            "p50 {} ms at {:.0} deliveries/s",
            ms(p50_us),
            report.messages_per_s
        ),
        target: format!("p50 < {} ms", ms(RECEIPT_P50_US)),
        met: Some(p50_us < RECEIPT_P50_US),
        ratio: None,
    });
    bench.table.load(report);
}
