//! The console beside clients: how soon its first page is there while a node works, how long that is, and what looking costs those who send.

use std::time::{Duration, Instant};

use serde_json::{Value, json};

use super::server::Server;
use super::table::{Figure, ms};
use super::{Bench, create};
use crate::http::{self, Api, CallError, Connection};
use crate::load::{Plan, histogram, send};
use crate::usage;

/// Queues that the pages tell of.
const QUEUES: usize = 200;
/// One whose messages are looked at.
const WATCHED: &str = "watched";
/// Its messages, as many as one ReceiveMessage takes.
const MESSAGES: usize = 10;
/// Pages are renewed every five seconds: this is what five of them ask for.
const LOOK_EVERY: Duration = Duration::from_secs(1);
/// Every second one is the first page, which is timed.
const PAGES: [&str; 4] = ["", "/queues", "", "/queues/watched"];
/// Where what pages are made of besides is found.
const ASSETS: &str = "\"/console/assets/";

/// Of the machines that the figures are for.
const CORES: u32 = 2;

const PAGE_US_MAX: u64 = 100_000;
const PAGE_KB_MAX: f64 = 150.0;
/// The least that is left of the rate.
const PART_MIN: f64 = 0.98;
/// Pages whose cost is measured, while nobody sends.
const COUNTED: usize = 200;

pub(super) async fn console(bench: &mut Bench) -> Result<(), String> {
    let node = [bench.node("console").await?];
    for queue in 0..QUEUES {
        create(&node[0], &format!("queue-{queue}")).await?;
    }
    create(&node[0], "bench").await?;
    create(&node[0], WATCHED).await?;
    let url = crate::template::queue_url(&node[0].http, WATCHED);
    for number in 0..MESSAGES {
        let message = json!({"QueueUrl": url, "MessageBody": format!("message {number}")});
        call(&node[0], "SendMessage", &message).await?;
    }
    let plan = Plan {
        duration: bench.seconds(3, 2),
        ..bench.plan("one node, SendMessage", &node, "bench")
    };
    let mut taken = histogram();
    let mut parts = Vec::new();
    for _ in 0..(if bench.quick { 1 } else { 8 }) {
        let mut rates = [0.0; 2];
        // In this order a machine that gets slower, or faster, does so for both.
        for looks in [false, true, true, false] {
            let load = send::run(&plan);
            let report = if looks {
                tokio::select! {
                    report = load => report,
                    failed = look(&node[0], &mut taken) => return Err(format!("the console: {failed}")),
                }
            } else {
                load.await
            };
            rates[usize::from(looks)] += report.messages_per_s;
        }
        parts.push(rates[1] / rates[0]);
    }
    parts.sort_by(f64::total_cmp);
    let (least, middle) = (parts[0], parts[parts.len() / 2]);
    let most = parts.last().copied().unwrap_or(middle);
    bench.table.figure(Figure {
        name: "one node at full load, console overview page, p50".to_owned(),
        measured: format!(
            "{} ms (p99 {} ms)",
            ms(taken.value_at_quantile(0.5)),
            ms(taken.value_at_quantile(0.99))
        ),
        target: format!("< {} ms", ms(PAGE_US_MAX)),
        met: Some(taken.value_at_quantile(0.5) < PAGE_US_MAX),
        ratio: None,
    });
    let kb = whole_page(&node[0])
        .await
        .map_err(|error| error.to_string())? as f64
        / 1_000.0;
    bench.table.figure(Figure {
        name: "console overview page, including its assets".to_owned(),
        measured: format!("{kb:.0} KB"),
        target: format!("< {PAGE_KB_MAX:.0} KB"),
        met: Some(kb < PAGE_KB_MAX),
        ratio: None,
    });
    bench.table.figure(Figure {
        name: "SendMessage at 64 connections with one console page view per second".to_owned(),
        measured: format!(
            "{:.1} % of the baseline rate (from {:.1} to {:.1} %)",
            100.0 * middle,
            100.0 * least,
            100.0 * most
        ),
        target: format!("> {:.0} %", 100.0 * PART_MIN),
        met: Some(middle > PART_MIN),
        ratio: None,
    });
    let page_cpu_ms = page_cpu_ms(&node[0])
        .await
        .map_err(|error| error.to_string())?;
    // Of two cores, a page a second.
    let share = page_cpu_ms / 1_000.0 / f64::from(CORES);
    bench.table.figure(Figure {
        name: "node CPU time per console page view".to_owned(),
        measured: format!(
            "{page_cpu_ms:.1} ms: {:.2} % of {CORES} cores",
            100.0 * share
        ),
        target: format!("< {:.0} %", 100.0 * (1.0 - PART_MIN)),
        met: Some(share < 1.0 - PART_MIN),
        ratio: None,
    });
    let counts = receive_counts(&node[0], &url).await?;
    bench.table.figure(Figure {
        name: "receive count of messages viewed in the console and then received".to_owned(),
        measured: counts.join(", "),
        target: "1".to_owned(),
        met: Some(counts == ["1"]),
        ratio: None,
    });
    Ok(())
}

/// Looks at a page after the other, until one does not come.
async fn look(node: &Server, taken: &mut hdrhistogram::Histogram<u64>) -> CallError {
    let mut connection = match Connection::open(&node.http).await {
        Ok(connection) => connection,
        Err(error) => return error,
    };
    let mut ticks = tokio::time::interval(LOOK_EVERY);
    let mut turn = 0;
    loop {
        let path = PAGES[turn % PAGES.len()];
        turn += 1;
        ticks.tick().await;
        let begun = Instant::now();
        if let Err(error) = get(&mut connection, node, &format!("/console{path}")).await {
            return error;
        }
        if path.is_empty() {
            let us = u64::try_from(begun.elapsed().as_micros()).unwrap_or(u64::MAX);
            taken.saturating_record(us);
        }
    }
}

pub(super) async fn get(
    connection: &mut Connection,
    node: &Server,
    path: &str,
) -> Result<String, CallError> {
    let request = format!("GET {path} HTTP/1.1\r\nHost: {}\r\n\r\n", node.http);
    let page = connection.call(request.as_bytes()).await?;
    Ok(String::from_utf8_lossy(page).into_owned())
}

/// What a page takes of the node's CPU, on average.
async fn page_cpu_ms(node: &Server) -> Result<f64, CallError> {
    let mut connection = Connection::open(&node.http).await?;
    let before = usage::cpu_s(&[node.pid()]);
    for path in PAGES.iter().cycle().take(COUNTED) {
        get(&mut connection, node, &format!("/console{path}")).await?;
    }
    Ok((usage::cpu_s(&[node.pid()]) - before) * 1_000.0 / COUNTED as f64)
}

/// The bytes of the first page, and of what it names.
async fn whole_page(node: &Server) -> Result<usize, CallError> {
    let mut connection = Connection::open(&node.http).await?;
    let page = get(&mut connection, node, "/console").await?;
    let mut bytes = page.len();
    let named = page
        .split(ASSETS)
        .skip(1)
        .filter_map(|rest| rest.split('"').next());
    let named: std::collections::BTreeSet<&str> = named.collect();
    for name in named {
        bytes += get(&mut connection, node, &format!("/console/assets/{name}"))
            .await?
            .len();
    }
    Ok(bytes)
}

/// How often messages were received, with this time: each number once.
async fn receive_counts(node: &Server, url: &str) -> Result<Vec<String>, String> {
    let request = json!({"QueueUrl": url, "MaxNumberOfMessages": MESSAGES, "AttributeNames": ["ApproximateReceiveCount"]});
    let answer = call(node, "ReceiveMessage", &request).await?;
    let messages = answer["Messages"].as_array().cloned().unwrap_or_default();
    if messages.len() != MESSAGES {
        return Err(format!(
            "received {} of {MESSAGES} messages",
            messages.len()
        ));
    }
    let count = |message: &Value| message["Attributes"]["ApproximateReceiveCount"].to_string();
    let mut counts: Vec<String> = messages
        .iter()
        .map(|message| count(message).replace('"', ""))
        .collect();
    counts.sort_unstable();
    counts.dedup();
    Ok(counts)
}

async fn call(node: &Server, action: &str, body: &Value) -> Result<Value, String> {
    let answer = http::once(&node.http, Api::Sqs, action, body).await;
    answer.map_err(|error| format!("{action}: {error}"))
}
