//! The console in a large account: page latency with many queues, and the time and memory of a message search.

use std::time::{Duration, Instant};

use futures::future::try_join_all;
use serde_json::json;

use super::console::get;
use super::server::Server;
use super::table::Figure;
use super::{Bench, create};
use crate::http::{self, Api, CallError, Connection};
use crate::template::queue_url;
use crate::usage;

const QUEUES: usize = 10_000;
const MESSAGES: usize = 1_000_000;
const MESSAGES_QUICK: usize = 200_000;
const MESSAGE_BYTES: usize = 1_024;
const BATCH: usize = 10;
const CONNECTIONS: usize = 25;
const PAGE_LOADS: usize = 21;
const PAGE_MAX: Duration = Duration::from_millis(100);
/// 10 s per million messages.
const SEARCH_MAX_PER_MESSAGE: Duration = Duration::from_micros(10);
const PAGES: [&str; 9] = [
    "",
    "/queues",
    "/queues/queue-7654",
    "/dead-letters",
    "/topology",
    "/topology?focus=queue-7654",
    "/metrics",
    "/metrics?q=queue-7654",
    "/search?q=7654",
];

pub(super) async fn run(bench: &mut Bench) -> Result<(), String> {
    let node = bench.node("console-scale").await?;
    create(&node, "orders").await?;
    pages(bench, &node)
        .await
        .map_err(|error| error.to_string())?;
    search(bench, &node)
        .await
        .map_err(|error| error.to_string())
}

/// Sends `count` requests over several connections.
async fn send_all(
    node: &Server,
    action: &str,
    count: usize,
    body: &(dyn Fn(usize) -> String + Sync),
) -> Result<(), CallError> {
    let senders = (0..CONNECTIONS.min(count)).map(|first| async move {
        let mut connection = Connection::open(&node.http).await?;
        for number in (first..count).step_by(CONNECTIONS) {
            connection
                .call(&http::request(&node.http, Api::Sqs, action, &body(number)))
                .await?;
        }
        Ok::<_, CallError>(())
    });
    try_join_all(senders).await.map(drop)
}

async fn pages(bench: &mut Bench, node: &Server) -> Result<(), CallError> {
    send_all(node, "CreateQueue", QUEUES, &|number| {
        json!({ "QueueName": format!("queue-{number}") }).to_string()
    })
    .await?;
    let mut connection = Connection::open(&node.http).await?;
    for page in PAGES {
        let (path, mut times) = (format!("/console{page}"), Vec::new());
        for _ in 0..PAGE_LOADS {
            let start = Instant::now();
            get(&mut connection, node, &path).await?;
            times.push(start.elapsed());
        }
        let first = times[0];
        times.sort_unstable();
        let median = times[PAGE_LOADS / 2];
        bench.table.figure(Figure {
            name: format!("{QUEUES} queues: {path}, p50"),
            measured: format!("{median:.1?} (first load {first:.0?})"),
            target: format!("< {PAGE_MAX:?}"),
            met: Some(median < PAGE_MAX),
            ratio: None,
        });
    }
    Ok(())
}

/// A JSON document with 40 members, of which the searched one is last.
fn order(customer: &str) -> String {
    let items: Vec<_> = (0..12).map(|n| json!({ "sku": format!("item-{n}"), "name": "Standard widget, blue", "price": 12.5 })).collect();
    let body = |note: &str| {
        json!({ "items": items, "note": note, "user": { "id": customer } }).to_string()
    };
    body(&"x".repeat(MESSAGE_BYTES - body("").len()))
}

async fn search(bench: &mut Bench, node: &Server) -> Result<(), CallError> {
    let messages = if bench.quick {
        MESSAGES_QUICK
    } else {
        MESSAGES
    };
    let [common, wanted] = ["customer-1", "customer-4711"].map(|customer| {
        let entries: Vec<_> = (0..BATCH)
            .map(|id| json!({ "Id": id.to_string(), "MessageBody": order(customer) }))
            .collect();
        json!({ "QueueUrl": queue_url(&node.http, "orders"), "Entries": entries }).to_string()
    });
    send_all(node, "SendMessageBatch", messages / BATCH - 1, &|_| {
        common.clone()
    })
    .await?;
    send_all(node, "SendMessageBatch", 1, &|_| wanted.clone()).await?;
    let mut connection = Connection::open(&node.http).await?;
    for (kind, field) in [("text", ""), ("JSON field", "user.id")] {
        let (start, before_mib) = (Instant::now(), usage::resident_mib(node.pid()));
        let (mut found, mut peak_mib) = (0, before_mib);
        let mut next = Some(format!(
            "/console/queues/orders/search?q=customer-4711&field={field}"
        ));
        while let Some(path) = next {
            let page = get(&mut connection, node, &path).await?;
            found += page.matches("<mark>").count();
            peak_mib = peak_mib.max(usage::resident_mib(node.pid()));
            let link = page
                .split_once("id=\"scan-next\" href=\"")
                .and_then(|(_, rest)| rest.split('"').next());
            next = link.map(|link| link.replace("&amp;", "&"));
        }
        let (elapsed, limit) = (start.elapsed(), SEARCH_MAX_PER_MESSAGE * messages as u32);
        bench.table.figure(Figure {
            name: format!("console search of {messages} messages of 1 KiB by {kind}"),
            measured: format!(
                "{elapsed:.1?}, {found} matches, memory +{:.0} MiB",
                peak_mib - before_mib
            ),
            target: format!("< {limit:?}, {BATCH} matches"),
            met: Some(elapsed < limit && found == BATCH),
            ratio: None,
        });
    }
    Ok(())
}
