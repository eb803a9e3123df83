//! The cost of authentication, of TLS between nodes and of encryption at rest, each compared with nodes without it.

use std::slice;
use std::time::Duration;

use levada_client::sign::Credentials;
use serde_json::{Value, json};

use super::server::Server;
use super::table::Measurement;
use super::throughput::median;
use super::{Bench, CONNECTIONS, create};
use crate::http::{self, Api, Connection};
use crate::load::{Plan, Report, send, steady};
use crate::template::queue_url;

/// The target, as a fraction of the rate without the feature.
const RATIO_MIN: f64 = 0.90;

/// The machine's speed drifts by more than authentication costs, so many pairs of short consecutive rounds are
/// compared.
const PAIRS: usize = 41;
const PAIRS_QUICK: usize = 5;
const ROUND: Duration = Duration::from_millis(800);
const WARMUP: Duration = Duration::from_millis(200);

/// The messages that may be sent but not yet received, as in the comparison with other brokers.
const BATCH_WINDOW: usize = 1_024;

/// The master key of the benchmark's temporary disks. It is not a secret.
pub(super) const MASTER_KEY: &str = "AAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA=";

const ROOT_KEY: &str = "AKIABENCHBENCHBENCH0";
const ROOT_SECRET: &str = "a-secret-of-a-node-that-is-there-for-a-minute";

/// The settings of a node that enforces authentication.
pub(super) const ROOT_SETTINGS: [(&str, &str); 3] = [
    ("LEVADA_AUTH", "enforce"),
    ("LEVADA_ROOT_ACCESS_KEY", ROOT_KEY),
    ("LEVADA_ROOT_SECRET_KEY", ROOT_SECRET),
];

/// The root access key of such a node.
pub(super) fn root() -> Credentials {
    Credentials {
        access_key: ROOT_KEY.to_owned(),
        secret_key: ROOT_SECRET.to_owned(),
        session_token: None,
    }
}

const MODE_PATH: &str = "/_levada/auth/mode";

/// The benchmark user's policy.
const POLICY: &str = r#"{"Version":"2012-10-17","Statement":[{"Effect":"Allow","Action":"sqs:SendMessage","Resource":"*"}]}"#;

pub(super) async fn keys(bench: &mut Bench) -> Result<(), String> {
    let first = AuthenticatedNode::start(bench, "keys/first").await?;
    let second = AuthenticatedNode::start(bench, "keys/second").await?;
    let without = first.plan(bench, Mode::Open, "bench").await?;
    let with = second.plan(bench, Mode::Enforce, "bench").await?;
    compare_interleaved(bench, Mode::Open.words(), [without, with]).await;
    for (has_ids, client) in [(false, "boto3"), (true, "the SDK for Go")] {
        let mut more_us = Vec::new();
        for pair in 0..pair_count(bench) {
            let queue = |way| format!("{way}-{has_ids}-{pair}");
            let one_way = more_cpu_us(bench, [&first, &second], &queue("one"), has_ids).await?;
            let other = more_cpu_us(bench, [&second, &first], &queue("other"), has_ids).await?;
            more_us.push(one_way.midpoint(other));
        }
        let [low, middle, high] = quartiles(more_us);
        bench.table.measurement(Measurement {
            name: format!("additional CPU per request, signed like {client}"),
            measured: format!("{middle:.1} µs (interquartile range: {low:.1} to {high:.1})"),
            target: String::new(),
            met: None,
            ratio: None,
        });
    }
    Ok(())
}

/// The extra CPU time per request on the second node, which enforces authentication, compared with the first, which
/// does not.
///
/// Both are loaded in lockstep, so that they see the same machine drift and batch sizes. Two processes of one binary
/// differ by as much as authentication costs, so the caller also swaps their roles.
async fn more_cpu_us(
    bench: &Bench,
    nodes: [&AuthenticatedNode; 2],
    queue: &str,
    has_invocation_ids: bool,
) -> Result<f64, String> {
    let without = nodes[0].plan(bench, Mode::Open, queue).await?;
    let with = nodes[1].plan(bench, Mode::Enforce, queue).await?;
    let [without, with] = [without, with].map(|plan| Plan {
        has_invocation_ids,
        ..plan
    });
    let [without, with] = send::run_in_step([&without, &with]).await;
    // Otherwise a backlog grows, and its write bursts hit only some of the rounds.
    for node in nodes {
        let url = queue_url(&node.server.http, queue);
        node.sqs("DeleteQueue", &json!({"QueueUrl": url})).await?;
    }
    if let Some(error) = without.first_error.or(with.first_error) {
        return Err(error);
    }
    let both = with.cpu_s_per_100k.zip(without.cpu_s_per_100k);
    let (with, without) = both.ok_or("the nodes' CPU time is not known")?;
    // Converts seconds per 100,000 requests to microseconds per request.
    Ok(10.0 * (with - without))
}

#[derive(Clone, Copy)]
enum Mode {
    Open,
    Enforce,
}

impl Mode {
    const fn name(self) -> &'static str {
        match self {
            Self::Open => "open",
            Self::Enforce => "enforce",
        }
    }

    const fn words(self) -> &'static str {
        match self {
            Self::Open => "no authentication",
            Self::Enforce => "with an IAM user's key",
        }
    }
}

/// A node with an IAM user, and that user's access key.
struct AuthenticatedNode {
    server: Server,
    key: Credentials,
}

impl AuthenticatedNode {
    async fn start(bench: &Bench, name: &str) -> Result<Self, String> {
        let server = bench.node_with(name, &ROOT_SETTINGS).await?;
        let key = create_user(&server, &root()).await?;
        Ok(Self { server, key })
    }

    /// Sets the node's auth mode, creates a queue, and returns a plan that signs as the user.
    async fn plan(&self, bench: &Bench, mode: Mode, queue: &str) -> Result<Plan, String> {
        let request = format!(
            "POST {MODE_PATH} HTTP/1.1\r\nHost: {}\r\nContent-Type: application/json\r\n\r\n{}",
            self.server.http,
            json!({"mode": mode.name()})
        );
        signed_call(&self.server, "levada", request.as_bytes(), &root()).await?;
        self.sqs("CreateQueue", &json!({"QueueName": queue}))
            .await?;
        let name = format!("one node, SendMessage, {}", mode.words());
        Ok(Plan {
            key: Some(self.key.clone()),
            ..round(bench, &name, slice::from_ref(&self.server), queue)
        })
    }

    async fn sqs(&self, action: &str, body: &Value) -> Result<String, String> {
        let request = http::request(&self.server.http, Api::Sqs, action, &body.to_string());
        signed_call(&self.server, "sqs", &request, &root()).await
    }
}

pub(super) async fn encryption(bench: &mut Bench) -> Result<(), String> {
    let settings = [("LEVADA_ENCRYPTION_KEY", MASTER_KEY)];
    let clear = [bench.node("encryption/clear").await?];
    let encrypted = [bench.node_with("encryption/sealed", &settings).await?];
    on_disks(bench, "one node", &clear, &encrypted).await?;
    drop((clear, encrypted));
    let clear = bench.cluster("encryption/clear-three").await?;
    let encrypted = bench
        .cluster_with("encryption/sealed-three", &settings)
        .await?;
    on_disks(bench, "three nodes", &clear, &encrypted).await
}

async fn on_disks(
    bench: &mut Bench,
    subject_name: &str,
    clear: &[Server],
    encrypted: &[Server],
) -> Result<(), String> {
    create(&clear[0], "bench").await?;
    create(&encrypted[0], "bench").await?;
    let without = "unencrypted disks";
    let plans = [(without, clear), ("encrypted disks", encrypted)].map(|(what, servers)| {
        let name = format!("{subject_name}, SendMessage, {what}");
        round(bench, &name, servers, "bench")
    });
    compare_interleaved(bench, without, plans).await;
    Ok(())
}

/// Compares clusters with and without a peer secret, on batches that are sent, received and deleted.
pub(super) async fn peer_secret(bench: &mut Bench) -> Result<(), String> {
    let plain = bench.cluster("peer-secret/plain").await?;
    let settings = [("LEVADA_PEERS_SECRET", MASTER_KEY)];
    let closed = bench.cluster_with("peer-secret/closed", &settings).await?;
    create(&plain[0], "bench").await?;
    create(&closed[0], "bench").await?;
    let without = "plaintext between nodes";
    let plans = [(without, &plain), ("a peer secret", &closed)].map(|(what, servers)| Plan {
        batch: 10,
        receivers: CONNECTIONS,
        window: BATCH_WINDOW,
        ..round(
            bench,
            &format!("three nodes, queue batches, {what}"),
            servers,
            "bench",
        )
    });
    compare_interleaved(bench, without, plans).await;
    Ok(())
}

/// One short round of sends.
fn round(bench: &Bench, name: &str, servers: &[Server], queue: &str) -> Plan {
    Plan {
        warmup: WARMUP,
        duration: ROUND,
        ..bench.plan(name, servers, queue)
    }
}

const fn pair_count(bench: &Bench) -> usize {
    if bench.quick { PAIRS_QUICK } else { PAIRS }
}

/// Alternates both loads, so that they see the same machine speed, and reports the median pair. `plain` is the name of
/// the first.
async fn compare_interleaved(bench: &mut Bench, plain: &str, [without, with]: [Plan; 2]) {
    let run = async |plan: &Plan| match plan.receivers {
        0 => send::run(plan).await,
        _ => {
            let report = steady::run(plan).await;
            // The messages that were in flight would otherwise become a backlog for the next round.
            steady::consume(plan, u64::MAX).await;
            report
        }
    };
    let mut pairs = Vec::new();
    for pair in 0..pair_count(bench) {
        // Alternate which load runs first, because a round also pays for the disk writes left by the previous one.
        pairs.push(if pair % 2 == 0 {
            [run(&without).await, run(&with).await]
        } else {
            let first = run(&with).await;
            [run(&without).await, first]
        });
    }
    let ratio = |[without, with]: &[Report; 2]| with.messages_per_s / without.messages_per_s;
    let [low, ratio, high] = quartiles(pairs.iter().map(ratio).collect());
    let [without, with] =
        [0, 1].map(|side| median(pairs.iter().map(|pair| pair[side].clone()).collect()));
    bench.table.measurement(Measurement {
        name: format!("{}, 64 connections", with.name),
        measured: format!(
            "{:.0} % of the {:.0} messages/s of {plain} (interquartile range: {:.0} to {:.0} %)",
            100.0 * ratio,
            without.messages_per_s,
            100.0 * low,
            100.0 * high
        ),
        target: format!("{:.0} %", 100.0 * RATIO_MIN),
        met: Some(ratio >= RATIO_MIN),
        ratio: None,
    });
    bench.table.load(without);
    bench.table.load(with);
}

/// The three quartiles. NaN if there are no values.
fn quartiles(mut values: Vec<f64>) -> [f64; 3] {
    values.sort_by(f64::total_cmp);
    [1, 2, 3].map(|nth| {
        values
            .get(values.len() * nth / 4)
            .map_or(f64::NAN, |value| *value)
    })
}

/// Creates a user with a policy, and returns its access key.
async fn create_user(server: &Server, root: &Credentials) -> Result<Credentials, String> {
    iam(server, root, "CreateUser", "").await?;
    let policy = format!("&PolicyName=bench&PolicyDocument={}", http::encoded(POLICY));
    iam(server, root, "PutUserPolicy", &policy).await?;
    let created = iam(server, root, "CreateAccessKey", "").await?;
    let of = |name: &str| {
        let (_, rest) = created.split_once(&format!("<{name}>"))?;
        let (value, _) = rest.split_once('<')?;
        Some(value.to_owned())
    };
    let key = of("AccessKeyId").zip(of("SecretAccessKey"));
    let (access_key, secret_key) = key.ok_or("CreateAccessKey returned no key")?;
    Ok(Credentials {
        access_key,
        secret_key,
        session_token: None,
    })
}

/// Calls an IAM action on the user.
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

/// Encodes an unsigned IAM request.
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
        let response = connection.call(&http::signed(request, service, key)).await;
        response.map(|response| String::from_utf8_lossy(response).into_owned())
    };
    call.await.map_err(|error| format!("{service}: {error}"))
}
