//! A topic with thousands of filters, few of which match a message. A publish must not evaluate every filter.

use super::super::Bench;
use super::super::backlog::waiting;
use super::super::table::{Measurement, ms};
use super::{create, create_many, subscribe, wait_for_arrival};
use crate::http::{self, Api};
use crate::load::{Latency, histogram};
use crate::template::Template;

const SUBSCRIPTIONS: usize = 10_000;
const SUBSCRIPTIONS_QUICK: usize = 1_000;
/// The number of subscriptions whose filter matches a message.
const MATCHING: usize = 10;

/// The number of sequential publishes by one client.
const PUBLISHES: usize = 5_000;
const PUBLISHES_QUICK: usize = 500;

const PUBLISH_P99_US: u64 = 10_000;

const TOPIC: &str = "filtered";

pub(in super::super) async fn filtered(bench: &mut Bench) -> Result<(), String> {
    let count = if bench.quick {
        SUBSCRIPTIONS_QUICK
    } else {
        SUBSCRIPTIONS
    };
    let node = [bench.node("topics-filtered").await?];
    create(&node[0].http, TOPIC).await?;
    create_many(&node, count, |host, number| {
        let body = format!("{{\"QueueName\":\"{}\"}}", queue(number));
        http::request(host, Api::Sqs, "CreateQueue", &body)
    })
    .await?;
    let kinds = count / MATCHING;
    create_many(&node, count, move |host, number| {
        let policy = format!("{{\"kind\":[\"k{}\"]}}", number % kinds);
        subscribe(host, TOPIC, &queue(number), ("FilterPolicy", &policy))
    })
    .await?;
    // A topic without subscriptions, as the baseline.
    create(&node[0].http, "alone").await?;
    let alone = publishes(bench, &node[0].http, "alone", "k1").await?;
    let found = publishes(bench, &node[0].http, TOPIC, "k1").await?;
    bench.table.measurement(Measurement {
        name: format!("one client's Publish, {count} filtered subscriptions, {MATCHING} match"),
        measured: format!(
            "p50 {} ms, p99 {} ms (without subscriptions: {} ms, {} ms)",
            ms(found.p50_us),
            ms(found.p99_us),
            ms(alone.p50_us),
            ms(alone.p99_us)
        ),
        target: format!("p99 < {} ms", ms(PUBLISH_P99_US)),
        met: Some(found.p99_us < PUBLISH_P99_US),
        ratio: None,
    });
    // A matching queue has all messages, and the first queue, which does not match, has none.
    let sent = if bench.quick {
        PUBLISHES_QUICK
    } else {
        PUBLISHES
    } as u64;
    for number in [1, 1 + kinds] {
        wait_for_arrival(&node[0], &[queue(number)], sent).await?;
    }
    match waiting(&node[0], &queue(0)).await? {
        0 => Ok(()),
        there => Err(format!(
            "{there} messages were delivered to subscriptions whose filters do not match"
        )),
    }
}

fn queue(number: usize) -> String {
    format!("filtered-{number}")
}

async fn publishes(bench: &Bench, host: &str, topic: &str, kind: &str) -> Result<Latency, String> {
    let attribute = [
        ("MessageAttributes.entry.1.Name", "kind"),
        ("MessageAttributes.entry.1.Value.DataType", "String"),
        ("MessageAttributes.entry.1.Value.StringValue", kind),
    ];
    let request = Template::publish(host, topic, super::super::MESSAGE_BYTES, &attribute);
    let mut connection = http::Connection::open(host)
        .await
        .map_err(super::describe_error)?;
    let mut latency = histogram();
    for _ in 0..(if bench.quick {
        PUBLISHES_QUICK
    } else {
        PUBLISHES
    }) {
        let started = std::time::Instant::now();
        let response = connection.call(request.bytes()).await;
        response.map_err(super::describe_error)?;
        let us = u64::try_from(started.elapsed().as_micros()).unwrap_or(u64::MAX);
        latency.saturating_record(us);
    }
    Ok(Latency::from_histogram(&latency))
}
