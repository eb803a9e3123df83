//! What safety costs: callers who prove who they are, and encrypted disks, each against the same without.

use std::time::Duration;

use levada_agent::sign::Credentials;
use serde_json::json;

use super::server::Server;
use super::table::Figure;
use super::throughput::median;
use super::{Bench, create};
use crate::http::{self, Api, Connection};
use crate::load::{Plan, Report, send};

/// The least that is left of the rate without.
const PART_MIN: f64 = 0.90;

/// What a signature and a policy may take of the processor for each request.
const CPU_MORE_US_MAX: f64 = 2.0;

/// The machine's speed drifts by more than a key costs. So two rounds that follow each other are compared, short ones, many times.
const PAIRS: usize = 41;
const PAIRS_QUICK: usize = 5;
const ROUND: Duration = Duration::from_millis(800);
const WARMUP: Duration = Duration::from_millis(200);

/// The master key of disks that are deleted within the hour.
const MASTER_KEY: &str = "AAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA=";

const ROOT_KEY: &str = "AKIABENCHBENCHBENCH0";
const ROOT_SECRET: &str = "a-secret-of-a-node-that-is-there-for-a-minute";

/// Of a node whose callers must prove who they are.
pub(super) const ROOT_SETTINGS: [(&str, &str); 3] = [
    ("LEVADA_AUTH", "enforce"),
    ("LEVADA_ROOT_ACCESS_KEY", ROOT_KEY),
    ("LEVADA_ROOT_SECRET_KEY", ROOT_SECRET),
];

/// The root's key there.
pub(super) fn root() -> Credentials {
    Credentials {
        access_key: ROOT_KEY.to_owned(),
        secret_key: ROOT_SECRET.to_owned(),
        session_token: None,
    }
}

/// What the user may do.
const POLICY: &str = r#"{"Version":"2012-10-17","Statement":[{"Effect":"Allow","Action":"sqs:SendMessage","Resource":"*"}]}"#;

pub(super) async fn keys(bench: &mut Bench) -> Result<(), String> {
    let asking = [bench.node_with("keys/asking", &ROOT_SETTINGS).await?];
    let open = [bench
        .node_with("keys/open", &[("LEVADA_AUTH", "open")])
        .await?];
    let root = root();
    create(&open[0], "bench").await?;
    let queue = json!({"QueueName": "bench"}).to_string();
    let request = http::request(&asking[0].http, Api::Sqs, "CreateQueue", &queue);
    signed_call(&asking[0], "sqs", &request, &root).await?;
    let key = Some(make_user(&asking[0], &root).await?);
    let subjects = [
        ("open to everybody", &open[..]),
        ("by a user's key", &asking),
    ];
    let pairs = in_turn(bench, "one node", subjects, key.as_ref()).await;
    // Seconds for 100,000 requests are tens of microseconds for one.
    let more_us = |[without, with]: &[Report; 2]| {
        Some(10.0 * (with.cpu_s_per_100k? - without.cpu_s_per_100k?))
    };
    let [low, middle, high] = quartiles(pairs.iter().filter_map(more_us).collect());
    bench.table.figure(Figure {
        name: "one node, SendMessage by a user's key: more CPU a request".to_owned(),
        measured: format!("{middle:.1} µs (half of the pairs: {low:.1} to {high:.1})"),
        target: format!("at most {CPU_MORE_US_MAX:.1} µs"),
        met: Some(middle <= CPU_MORE_US_MAX),
        ratio: None,
    });
    Ok(())
}

pub(super) async fn encryption(bench: &mut Bench) -> Result<(), String> {
    let settings = [("LEVADA_ENCRYPTION_KEY", MASTER_KEY)];
    let clear = [bench.node("encryption/clear").await?];
    let sealed = [bench.node_with("encryption/sealed", &settings).await?];
    on_disks(bench, "one node", &clear, &sealed).await?;
    drop((clear, sealed));
    let clear = bench.cluster("encryption/clear-three").await?;
    let sealed = bench
        .cluster_with("encryption/sealed-three", &settings)
        .await?;
    on_disks(bench, "three nodes", &clear, &sealed).await
}

async fn on_disks(
    bench: &mut Bench,
    who: &str,
    clear: &[Server],
    sealed: &[Server],
) -> Result<(), String> {
    create(&clear[0], "bench").await?;
    create(&sealed[0], "bench").await?;
    let subjects = [("disks in clear", clear), ("encrypted disks", sealed)];
    in_turn(bench, who, subjects, None).await;
    Ok(())
}

/// The same load on both in turn, so that both have what the machine gives; the median pair counts. Answers all pairs.
async fn in_turn(
    bench: &mut Bench,
    who: &str,
    subjects: [(&str, &[Server]); 2],
    key: Option<&Credentials>,
) -> Vec<[Report; 2]> {
    let [without, with] = subjects.map(|(what, servers)| Plan {
        key: key.cloned(),
        warmup: WARMUP,
        duration: ROUND,
        ..bench.plan(&format!("{who}, SendMessage, {what}"), servers, "bench")
    });
    let mut pairs = Vec::new();
    for pair in 0..(if bench.quick { PAIRS_QUICK } else { PAIRS }) {
        // Each is first as often as second: a round also pays for what the one before has left to write.
        pairs.push(if pair % 2 == 0 {
            [send::run(&without).await, send::run(&with).await]
        } else {
            let first = send::run(&with).await;
            [send::run(&without).await, first]
        });
    }
    let part = |[without, with]: &[Report; 2]| with.messages_per_s / without.messages_per_s;
    let [low, part, high] = quartiles(pairs.iter().map(part).collect());
    let [without, with] =
        [0, 1].map(|side| median(pairs.iter().map(|pair| pair[side].clone()).collect()));
    bench.table.figure(Figure {
        name: format!("{}, 64 connections", with.name),
        measured: format!(
            "{:.0} % of the {:.0} messages/s of {} (half of the pairs: {:.0} to {:.0} %)",
            100.0 * part,
            without.messages_per_s,
            subjects[0].0,
            100.0 * low,
            100.0 * high
        ),
        target: format!("{:.0} %", 100.0 * PART_MIN),
        met: Some(part >= PART_MIN),
        ratio: None,
    });
    bench.table.load(without);
    bench.table.load(with);
    pairs
}

/// The values that a quarter, a half and three quarters are below. Not numbers, if there are none.
fn quartiles(mut values: Vec<f64>) -> [f64; 3] {
    values.sort_by(f64::total_cmp);
    [1, 2, 3].map(|nth| {
        values
            .get(values.len() * nth / 4)
            .map_or(f64::NAN, |value| *value)
    })
}

/// A user with a policy; its key.
async fn make_user(server: &Server, root: &Credentials) -> Result<Credentials, String> {
    iam(server, root, "CreateUser", "").await?;
    let policy = format!("&PolicyName=bench&PolicyDocument={}", http::encoded(POLICY));
    iam(server, root, "PutUserPolicy", &policy).await?;
    let made = iam(server, root, "CreateAccessKey", "").await?;
    let of = |name: &str| {
        let (_, rest) = made.split_once(&format!("<{name}>"))?;
        let (value, _) = rest.split_once('<')?;
        Some(value.to_owned())
    };
    let key = of("AccessKeyId").zip(of("SecretAccessKey"));
    let (access_key, secret_key) = key.ok_or("CreateAccessKey answered without a key")?;
    Ok(Credentials {
        access_key,
        secret_key,
        session_token: None,
    })
}

/// A call of IAM about the user.
async fn iam(
    server: &Server,
    root: &Credentials,
    action: &str,
    more: &str,
) -> Result<String, String> {
    let form = format!("Action={action}&UserName=bench{more}");
    let request = iam_request(&server.http, &form);
    signed_call(server, "iam", request.as_bytes(), root).await
}

/// A request to IAM, to be signed.
pub(super) fn iam_request(host: &str, form: &str) -> String {
    format!(
        "POST / HTTP/1.1\r\nHost: {host}\r\nContent-Type: {}\r\n\r\n{form}&Version=2010-05-08",
        Api::Sns.content_type()
    )
}

async fn signed_call(
    server: &Server,
    service: &str,
    request: &[u8],
    key: &Credentials,
) -> Result<String, String> {
    let call = async {
        let mut connection = Connection::open(&server.http).await?;
        let answer = connection.call(&http::signed(request, service, key)).await;
        answer.map(|answer| String::from_utf8_lossy(answer).into_owned())
    };
    call.await.map_err(|error| format!("{service}: {error}"))
}
