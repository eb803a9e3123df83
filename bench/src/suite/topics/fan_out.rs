//! The `fan-out` scenario: one topic with ten queues, as raw messages and as unsigned and signed envelopes.
//! A delivery counts when it is deleted, because envelopes are built and signed when they are received.

use std::process::Command;

use super::{call, create, subscribe_queue};
use crate::http::Api;
use crate::load::{Plan, steady};
use crate::suite::server::{Server, stdout_of};
use crate::suite::throughput::median;
use crate::suite::{Bench, create as create_queue};
use crate::template::topic_arn;

pub(super) const QUEUES: usize = 10;

/// Signed messages per second, as a share of OpenSSL's signing rate on one core.
const SIGNED_TARGET: f64 = 0.7;
/// The rate of unsigned envelopes, as a share of the raw rate.
const UNSIGNED_TARGET: f64 = 0.8;

/// A topic and its subscribed queues.
pub(super) struct FanOut {
    pub(super) topic: String,
    pub(super) queues: Vec<String>,
}

impl FanOut {
    pub(super) async fn create(node: &Server, topic: String, is_raw: bool) -> Result<Self, String> {
        let queues: Vec<String> = (0..QUEUES).map(|n| format!("{topic}-{n}")).collect();
        create(&node.http, &topic).await?;
        for queue in &queues {
            create_queue(node, queue).await?;
            subscribe_queue(&node.http, &topic, queue, is_raw).await?;
        }
        Ok(Self { topic, queues })
    }
}

pub(in crate::suite) async fn fan_out(bench: &mut Bench) -> Result<(), String> {
    let signatures_per_s = openssl_signatures_per_s()?;
    let default_node = [bench.node("fan-out/default").await?];
    let settings = [("LEVADA_SNS_SIGN_FOR_QUEUES", "false")];
    let unsigned_node = [bench.node_with("fan-out/unsigned", &settings).await?];
    let forms = [
        ("raw", &default_node, true, "1"),
        ("unsigned", &unsigned_node, false, "1"),
        ("signed", &default_node, false, "1"),
        ("signed-v2", &default_node, false, "2"),
    ];
    let mut rounds = forms.map(|_| Vec::new());
    for round in 0..bench.rounds() {
        for ((form, node, is_raw, version), reports) in forms.into_iter().zip(&mut rounds) {
            let fan_out = FanOut::create(&node[0], format!("{form}-{round}"), is_raw).await?;
            let arn = topic_arn(&fan_out.topic);
            let fields = [
                ("TopicArn", arn.as_str()),
                ("AttributeName", "SignatureVersion"),
                ("AttributeValue", version),
            ];
            call(&node[0].http, "SetTopicAttributes", &fields).await?;
            let plan = Plan {
                api: Api::Sns,
                receivers: 4,
                window: 1_000,
                duration: bench.seconds(2, 1),
                ..bench.plan(&format!("consumed fan-out, {form}"), node, &fan_out.topic)
            };
            reports.push(steady::fan_out(&plan, &fan_out.queues).await.checked()?);
        }
    }
    let [raw, unsigned, signed, signed_v2] = rounds.map(median);
    // All queues share a message's signature.
    let limit_per_s = signatures_per_s * QUEUES as f64;
    let limit = format!("{QUEUES} times OpenSSL's {signatures_per_s:.0} signatures/s");
    bench.rate_ratio(&signed, (&limit, limit_per_s), SIGNED_TARGET);
    bench.rate_ratio(&signed_v2, (&limit, limit_per_s), SIGNED_TARGET);
    bench.rate_ratio(&unsigned, ("raw", raw.messages_per_s), UNSIGNED_TARGET);
    for report in [raw, unsigned, signed, signed_v2] {
        bench.table.load(report);
    }
    Ok(())
}

fn openssl_signatures_per_s() -> Result<f64, String> {
    let arguments = ["speed", "-mr", "-seconds", "2", "rsa2048"];
    let output = stdout_of(Command::new("openssl").args(arguments))?;
    // The line is `+F2:INDEX:BITS:SIGNATURES:VERIFICATIONS`.
    output
        .lines()
        .find_map(|line| line.strip_prefix("+F2:")?.split(':').nth(2)?.parse().ok())
        .ok_or_else(|| format!("openssl speed printed no signing rate: {output}"))
}
