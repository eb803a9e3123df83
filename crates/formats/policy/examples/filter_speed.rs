//! Measures the cost of filtering a message: `cargo run --release -p levada-policy --example filter_speed
//! [SUBSCRIPTIONS]`.
//!
//! Uses subscriptions of several kinds, of which ten match each message; then a million simple ones, whose memory it
//! prints too, as Linux reports it. Nothing is asserted.
#![expect(clippy::disallowed_methods, reason = "a benchmark runs without a node")]

use std::hint::black_box;
use std::io::{self, Write};
use std::time::Instant;

use levada_policy::filter::{FilterAttribute, FilterIndex, FilterPolicy, FilterScope};
use levada_policy::work::Budget;

const SUBSCRIPTIONS: u32 = 10_000;
const MATCHING: u32 = 10;
const MESSAGES: u32 = 2_000;
const MANY: u32 = 1_000_000;

/// A kind of policy: its name, its scope, and its text for a group.
type Kind = (&'static str, FilterScope, fn(u32) -> String);

const KINDS: &[Kind] = &[
    ("one value", FilterScope::MessageAttributes, |group| {
        format!(r#"{{"tenant":["t{group}"]}}"#)
    }),
    (
        "a common value and one",
        FilterScope::MessageAttributes,
        |group| format!(r#"{{"event":["order"],"tenant":["t{group}"]}}"#),
    ),
    ("a prefix", FilterScope::MessageAttributes, |group| {
        format!(r#"{{"tenant":[{{"prefix":"t{group}"}}],"event":[{{"anything-but":"test"}}]}}"#)
    }),
    (
        "a range of numbers",
        FilterScope::MessageAttributes,
        |group| {
            format!(
                r#"{{"price":[{{"numeric":[">=",{group},"<",{}]}}]}}"#,
                group + 1
            )
        },
    ),
    ("$or of values", FilterScope::MessageAttributes, |group| {
        format!(
            r#"{{"event":["order"],"$or":[{{"tenant":["t{group}"]}},{{"price":[{group}.25]}}]}}"#
        )
    }),
    ("a nested body", FilterScope::MessageBody, |group| {
        format!(r#"{{"order":{{"lines":{{"tenant":["t{group}"]}},"event":["order"]}}}}"#)
    }),
];

fn main() -> io::Result<()> {
    let subscriptions = std::env::args()
        .nth(1)
        .and_then(|count| count.parse().ok())
        .unwrap_or(SUBSCRIPTIONS);
    let mut out = io::stdout().lock();
    for (name, scope, policy) in KINDS {
        let index = filled(subscriptions, MATCHING, *scope, *policy);
        let groups = (subscriptions / MATCHING).max(1);
        let started = Instant::now();
        let mut found = 0;
        for message in 0..MESSAGES {
            found += match_message(&index, message.wrapping_mul(7_919) % groups);
        }
        let each_us = started.elapsed().as_secs_f64() * 1e6 / f64::from(MESSAGES);
        let matching = f64::from(found) / f64::from(MESSAGES);
        writeln!(
            out,
            "{name}: {each_us:.1} us a message, {matching:.1} of {subscriptions} match"
        )?;
    }
    let before = resident_mib();
    let started = Instant::now();
    let index = filled(MANY, 1, FilterScope::MessageAttributes, |group| {
        format!(r#"{{"tenant":["t{group}"]}}"#)
    });
    let each_us = started.elapsed().as_secs_f64() * 1e6 / f64::from(MANY);
    writeln!(
        out,
        "{MANY} simple ones, each with a value of its own: {:.0} MiB, {each_us:.1} us to put one in",
        resident_mib() - before
    )?;
    black_box(index);
    Ok(())
}

/// Builds an index with `per_group` subscriptions in each group.
fn filled(
    count: u32,
    per_group: u32,
    scope: FilterScope,
    policy: fn(u32) -> String,
) -> FilterIndex<u64> {
    let mut index = FilterIndex::new();
    for number in 0..count {
        if let Ok(policy) = FilterPolicy::parse(&policy(number / per_group), scope) {
            index.insert(u64::from(number), policy);
        }
    }
    index
}

fn match_message(index: &FilterIndex<u64>, group: u32) -> u32 {
    let tenant = format!("t{group}");
    let price = format!("{group}.5");
    let attribute = |name, data_type, value| FilterAttribute {
        name,
        data_type,
        value,
    };
    let attributes = [
        attribute("event", "String", "order"),
        attribute("tenant", "String", &tenant),
        attribute("price", "Number", &price),
        attribute("unasked", "String", "something"),
    ];
    let body = format!(
        r#"{{"order":{{"event":"order","lines":[{{"tenant":"other"}},{{"tenant":"{tenant}","sku":"x"}}]}},"more":[1,2,3]}}"#
    );
    let found = black_box(index.matching_message(&attributes, &body, &Budget::unlimited())).len();
    u32::try_from(found).unwrap_or(u32::MAX)
}

/// The process's resident memory; 0 if it is not known.
fn resident_mib() -> f64 {
    let pages = std::fs::read_to_string("/proc/self/statm")
        .ok()
        .and_then(|line| line.split(' ').nth(1)?.parse::<f64>().ok());
    pages.unwrap_or(0.0) * 4_096.0 / 1_048_576.0
}
