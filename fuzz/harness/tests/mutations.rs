//! Runs every harness on its seeds and on reproducible mutations of them.

use std::panic::catch_unwind;

use percent_encoding::{CONTROLS, percent_decode_str, percent_encode};
use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};

const MUTATIONS: usize = 2_000;
/// Fragments that tend to reach edge cases.
const TOKENS: [&str; 14] = [
    "\"",
    "'",
    "\\",
    "[",
    "{\"a\":",
    "(",
    "${",
    "*",
    "-",
    "é",
    "\n",
    "null",
    "1e999",
    "18446744073709551615",
];

fn mutate(input: &mut Vec<u8>, other: &[u8], rng: &mut StdRng) {
    let start = rng.random_range(0..=input.len());
    let end = input.len().min(start + rng.random_range(0..8));
    let token = TOKENS[rng.random_range(0..TOKENS.len())].as_bytes();
    let replacement = match rng.random_range(0..32) {
        // Long enough to overflow the stack of a parser without a depth limit.
        0 => token.repeat(20_000 / token.len()),
        1 => input[start..end].repeat(200),
        2..8 => Vec::new(),
        8..16 => token.to_vec(),
        16..22 => other
            .iter()
            .skip(rng.random_range(0..=other.len()))
            .take(16)
            .copied()
            .collect(),
        _ => (start..end).map(|_| rng.random()).collect(),
    };
    input.splice(start..end, replacement);
}

fn check(harness: fn(&[u8]) -> bool, file: &str) {
    let (mut seeds, mut outdated) = (Vec::new(), Vec::new());
    for line in file.lines() {
        // `!` marks an input that has to be rejected.
        let invalid = line.strip_prefix('!');
        let seed: Vec<u8> = percent_decode_str(invalid.unwrap_or(line)).collect();
        if harness(&seed) != invalid.is_none() {
            outdated.push(line);
        }
        seeds.push(seed);
    }
    assert!(outdated.is_empty(), "seeds:\n{}", outdated.join("\n"));
    let rng_seed = std::env::var("LEVADA_TEST_SEED").map_or(1, |seed| seed.parse().unwrap());
    let mut rng = StdRng::seed_from_u64(rng_seed);
    for seed in seeds.iter().cycle().take(MUTATIONS) {
        let mut input = seed.clone();
        for _ in 0..rng.random_range(1..4) {
            mutate(
                &mut input,
                &seeds[rng.random_range(0..seeds.len())],
                &mut rng,
            );
        }
        let outcome = catch_unwind(|| harness(&input));
        assert!(
            outcome.is_ok(),
            "input: {}",
            percent_encode(&input, &const { CONTROLS.add(b'%') })
        );
    }
}

macro_rules! targets {
    ($($name:ident),*) => {
        $(#[test]
        fn $name() {
            check(levada_fuzz_harness::$name, include_str!(concat!("../../seeds/", stringify!($name), ".txt")));
        })*
    };
}

targets!(
    agent,
    backup_delta,
    dynamodb,
    events,
    firehose,
    media,
    metric_math,
    templates,
    policies,
    requests,
    signatures,
    sql,
    text,
    tiered_object,
    patterns,
    s3,
    schedules_and_pipes,
    transformers,
    zips
);
