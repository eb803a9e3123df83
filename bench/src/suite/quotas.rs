//! The latency of a quiet account beside an account that sends ten times its quota, and the cost of enforcing quotas.

use std::cell::Cell;
use std::time::{Duration, Instant};

use futures::future::try_join_all;
use serde_json::{Value, json};

use super::server::Server;
use super::table::Measurement;
use super::{Bench, MESSAGE_BYTES, create};
use crate::http::{self, Api, CallError, Connection};
use crate::load::{Plan, Report, send};

const NOISY_ACCOUNT: &str = "111122223333";
const QUOTA_PER_S: u32 = 500;
const OVERLOAD: u32 = 10;
const NOISY_CONNECTIONS: u32 = 60;
const QUIET_CONNECTIONS: usize = 3;
const ROUNDS: usize = 3;

#[derive(Default)]
struct Counts {
    sent: Cell<u32>,
    accepted: Cell<u32>,
}

pub(super) async fn quotas(bench: &mut Bench) -> Result<(), String> {
    let nodes = bench.cluster("quotas").await?;
    create(&nodes[0], "quiet").await?;
    isolation(bench, &nodes).await?;
    overhead(bench, &nodes).await
}

async fn isolation(bench: &mut Bench, nodes: &[Server]) -> Result<(), String> {
    let node = &nodes[0];
    call(
        node,
        &noisy_request(node, "CreateQueue", &json!({"QueueName": "noisy"})),
    )
    .await?;
    set(
        node,
        NOISY_ACCOUNT,
        json!({"requests_per_second": QUOTA_PER_S}),
    )
    .await?;
    let plan = Plan {
        connections: QUIET_CONNECTIONS,
        ..bench.plan("quiet account", nodes, "quiet")
    };
    let (mut alone, mut beside) = (Vec::new(), Vec::new());
    let (counts, mut flood_secs) = (Counts::default(), 0.0);
    for _ in 0..ROUNDS {
        alone.push(measure(&plan).await?.latency.p99_us);
        let started = Instant::now();
        let floods = (0..NOISY_CONNECTIONS).zip(nodes.iter().cycle());
        tokio::select! {
            report = measure(&plan) => beside.push(report?.latency.p99_us),
            Err(error) = try_join_all(floods.map(|(index, node)| flood(node, index, &counts))) => return Err(error.to_string()),
        }
        flood_secs += started.elapsed().as_secs_f64();
    }
    let name =
        "three nodes: a quiet account's SendMessage p99 beside an account at ten times its quota";
    bench.slower(
        name.to_owned(),
        median(beside),
        ("alone", median(alone)),
        2.0,
    );
    // Each round starts with one second's budget.
    let budget = f64::from(QUOTA_PER_S) * (flood_secs + ROUNDS as f64);
    let accepted = 100.0 * f64::from(counts.accepted.get()) / budget;
    let overload = f64::from(counts.sent.get()) / flood_secs / f64::from(QUOTA_PER_S);
    bench.table.measurement(Measurement {
        name: format!(
            "accepted requests of that account, with a quota of {QUOTA_PER_S} per second"
        ),
        measured: format!("{accepted:.0} % of the budget, at {overload:.1} times the quota"),
        target: "90 to 110 %, at 9.5 times or more".to_owned(),
        met: Some((90.0..=110.0).contains(&accepted) && overload >= 9.5),
        ratio: None,
    });
    set(node, NOISY_ACCOUNT, json!({"requests_per_second": null})).await
}

async fn overhead(bench: &mut Bench, nodes: &[Server]) -> Result<(), String> {
    let plan = bench.plan("quota overhead", nodes, "quiet");
    let (mut off, mut on) = (Vec::new(), Vec::new());
    for _ in 0..ROUNDS {
        for (limit, messages) in [(None, &mut off), (Some(1_u64 << 50), &mut on)] {
            let limits = json!({"stored_bytes": limit, "requests_per_second": limit, "bytes_per_second": limit, "connections": limit});
            set(&nodes[0], "default", limits).await?;
            messages.push(measure(&plan).await?.messages);
        }
    }
    bench.table.measurement(Measurement {
        name: "three nodes: SendMessage at 64 connections within all four quotas".to_owned(),
        measured: format!(
            "{} % of the rate without quotas",
            100 * median(on) / median(off).max(1)
        ),
        target: String::new(),
        met: None,
        ratio: None,
    });
    Ok(())
}

/// Sends on a fixed schedule until dropped.
async fn flood(node: &Server, index: u32, counts: &Counts) -> Result<(), CallError> {
    let url = format!("http://{}/{NOISY_ACCOUNT}/noisy", node.http);
    let body = json!({"QueueUrl": url, "MessageBody": "x".repeat(MESSAGE_BYTES)});
    let request = noisy_request(node, "SendMessage", &body);
    let mut connection = Connection::open(&node.http).await?;
    let gap = Duration::from_secs(1) / (QUOTA_PER_S * OVERLOAD);
    let mut ticks = tokio::time::interval_at(
        (Instant::now() + gap * index).into(),
        gap * NOISY_CONNECTIONS,
    );
    loop {
        ticks.tick().await;
        counts.sent.set(counts.sent.get() + 1);
        match connection.call(request.as_bytes()).await {
            Ok(_) => counts.accepted.set(counts.accepted.get() + 1),
            Err(CallError::ErrorStatus { body, .. }) if body.contains("RequestThrottled") => {}
            Err(error) => return Err(error),
        }
    }
}

async fn measure(plan: &Plan) -> Result<Report, String> {
    let mut report = send::run(plan).await;
    report.first_error.take().map_or(Ok(report), Err)
}

fn median(mut values: Vec<u64>) -> u64 {
    values.sort_unstable();
    values[values.len() / 2]
}

fn noisy_request(node: &Server, action: &str, body: &Value) -> String {
    let request = http::request(&node.http, Api::Sqs, action, &body.to_string());
    String::from_utf8_lossy(&request)
        .replace("Credential=test", &format!("Credential={NOISY_ACCOUNT}"))
}

pub(super) async fn set(node: &Server, account: &str, limits: Value) -> Result<(), String> {
    http::admin(
        &node.http,
        "quotas/set",
        &json!({"account": account, "limits": limits}),
    )
    .await
    .map(drop)
}

async fn call(node: &Server, request: &str) -> Result<(), String> {
    let result = async {
        Connection::open(&node.http)
            .await?
            .call(request.as_bytes())
            .await
            .map(drop)
    };
    result.await.map_err(|error| error.to_string())
}
