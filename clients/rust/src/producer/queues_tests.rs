//! Tests of the per-shard queues: ordering, limits and retries.

use std::collections::HashMap;
use std::time::Duration;

use bytes::Bytes;
use proptest::prelude::*;
use tokio::time::Instant;

use super::queues::{Entry, Parcel, Rules, ShardQueues};
use crate::hash::HashKey;
use crate::limits::{CALL_BYTES_MAX, CALL_RECORDS_MAX};
use crate::shards::ShardMap;
use crate::shards::tests::even;

const LINGER: Duration = Duration::from_millis(100);

fn rules(aggregate_bytes: Option<usize>) -> Rules {
    Rules {
        aggregate_bytes,
        linger: LINGER,
    }
}

fn entry(number: u64, key: &str, bytes: usize, arrived: Instant) -> Entry<()> {
    Entry {
        number,
        key: key.to_owned(),
        hash_key: HashKey::of(key),
        data: Bytes::from(vec![b'x'; bytes]),
        arrived,
        owner: (),
    }
}

fn new_queues(shards: u128, aggregate_bytes: Option<usize>) -> ShardQueues<()> {
    ShardQueues::new(rules(aggregate_bytes), ShardMap::new(even(shards)))
}

fn numbers(call: &[Parcel<()>]) -> Vec<u64> {
    let entries = call.iter().flat_map(|parcel| &parcel.entries);
    entries.map(|entry| entry.number).collect()
}

#[test]
fn record_lingers_until_batch_is_full() {
    let now = Instant::now();
    let mut queues = new_queues(1, Some(100));
    queues.add(entry(0, "k", 10, now));
    assert!(queues.gather(now, false).is_empty());
    assert_eq!(queues.ready_at(), Some(now + LINGER));
    queues.add(entry(1, "k", 100, now));
    assert_eq!(numbers(&queues.gather(now, false)), [0]);
    queues.land(0, None);
    assert_eq!(numbers(&queues.gather(now + LINGER, false)), [1]);
}

#[test]
fn shard_is_in_at_most_one_request() {
    let now = Instant::now();
    let mut queues = new_queues(1, Some(1_000));
    queues.add(entry(0, "k", 10, now));
    assert_eq!(numbers(&queues.gather(now, true)), [0]);
    queues.add(entry(1, "k", 10, now));
    assert!(queues.gather(now + LINGER, true).is_empty());
    assert_eq!(
        queues.ready_at(),
        None,
        "nothing but the call's end makes it ready"
    );
    queues.land(0, None);
    assert_eq!(numbers(&queues.gather(now, true)), [1]);
}

#[test]
fn unaggregated_request_has_each_key_once() {
    let now = Instant::now();
    let mut queues = new_queues(1, None);
    for (number, key) in [(0, "a"), (1, "a"), (2, "b"), (3, "a"), (4, "c")] {
        queues.add(entry(number, key, 1, now));
    }
    let call = queues.gather(now, true);
    assert_eq!(numbers(&call), [0, 2, 4]);
    // Only the first record of "a" failed. It is retried before the second record of "a".
    let failed = call.into_iter().next().unwrap().entries;
    queues.put_back(failed);
    queues.land(0, Some(now + LINGER));
    assert!(queues.gather(now, true).is_empty(), "the lane is paused");
    assert_eq!(numbers(&queues.gather(now + LINGER, true)), [0]);
}

#[test]
fn single_record_is_sent_plain_and_several_are_aggregated() {
    let now = Instant::now();
    let mut queues = new_queues(1, Some(1_000));
    queues.add(entry(0, "k", 3, now));
    let call = queues.gather(now, true);
    assert_eq!(
        (call[0].partition_key.as_str(), call[0].data.as_slice()),
        ("k", &b"xxx"[..])
    );
    assert_eq!(call[0].explicit_hash_key, None);
    queues.land(0, None);
    queues.add(entry(1, "k", 3, now));
    queues.add(entry(2, "l", 3, now));
    let call = queues.gather(now, true);
    assert_eq!(call[0].partition_key, "a");
    assert_eq!(call[0].explicit_hash_key, Some(HashKey::of("k")));
    assert!(call[0].data.starts_with(b"\xf3\x89\x9a\xc2"));
}

#[test]
fn split_moves_records_to_new_shards_in_order() {
    let now = Instant::now();
    let mut queues = new_queues(1, Some(10_000));
    let keys = ["a", "b", "c", "d", "e", "f"];
    for (key, number) in keys.iter().zip(0..) {
        queues.add(entry(number, key, 1, now));
    }
    let call = queues.gather(now, true);
    queues.add(entry(6, "a", 1, now));
    queues.put_back(call.into_iter().flat_map(|parcel| parcel.entries).collect());
    queues.land(0, None);
    queues.replace_map(ShardMap::new(even(2)));
    let call = queues.gather(now, true);
    assert_eq!(call.len(), 2);
    for parcel in &call {
        let range = queues.map().get(parcel.queue).unwrap().range;
        assert!(
            parcel
                .entries
                .iter()
                .all(|entry| range.contains(entry.hash_key))
        );
        assert!(parcel.entries.is_sorted_by_key(|entry| entry.number));
    }
    let mut all = numbers(&call);
    all.sort_unstable();
    assert_eq!(all, [0, 1, 2, 3, 4, 5, 6]);
}

#[test]
fn expired_records_are_returned() {
    let now = Instant::now();
    let mut queues = new_queues(1, Some(1_000));
    queues.add(entry(0, "k", 1, now));
    queues.add(entry(1, "k", 1, now + LINGER));
    let late = queues.expired(now + LINGER);
    assert_eq!(
        late.iter().map(|entry| entry.number).collect::<Vec<_>>(),
        [0]
    );
    assert_eq!(numbers(&queues.gather(now, true)), [1]);
}

#[derive(Debug, Clone)]
struct Put {
    key: u8,
    bytes: usize,
}

fn puts() -> impl Strategy<Value = Vec<Put>> {
    let one = (0_u8..12, 0_usize..3_000).prop_map(|(key, bytes)| Put { key, bytes });
    prop::collection::vec(one, 1..300)
}

proptest! {
    // Each case is a whole run.
    #![proptest_config(ProptestConfig::with_cases(48))]

    /// Under any failures, retries and resharding, each key's records arrive once and in order.
    #[test]
    fn records_of_each_key_stay_ordered(
        puts in puts(),
        aggregate in prop::option::of(100_usize..5_000),
        fails in prop::collection::vec(any::<bool>(), 64),
        shards in prop::collection::vec(1_u128..6, 1..4),
    ) {
        let now = Instant::now();
        let mut queues = ShardQueues::new(rules(aggregate), ShardMap::new(even(shards[0])));
        let mut waiting = puts.iter().zip(0_u64..);
        let mut fate = fails.iter().cycle();
        let mut arrived: HashMap<String, Vec<u64>> = HashMap::new();
        let (mut count, mut round) = (0, 0);
        while count < puts.len() {
            round += 1;
            prop_assert!(round < 20_000, "it comes to no end");
            for (put, number) in waiting.by_ref().take(7) {
                queues.add(entry(number, &format!("k{}", put.key), put.bytes, now));
            }
            if round % 5 == 0 {
                let next = shards[(round / 5) % shards.len()];
                queues.replace_map(ShardMap::new(even(next)));
            }
            let call = queues.gather(now, true);
            prop_assert!(call.len() <= CALL_RECORDS_MAX);
            let bytes: usize = call.iter().map(|p| p.data.len() + p.partition_key.len()).sum();
            prop_assert!(bytes <= CALL_BYTES_MAX);
            for (n, parcel) in call.into_iter().enumerate() {
                let index = parcel.queue;
                // Every request makes progress, so that the test terminates.
                if *fate.next().unwrap() && (n > 0 || round % 2 == 0) {
                    queues.put_back(parcel.entries);
                } else {
                    for entry in parcel.entries {
                        arrived.entry(entry.key).or_default().push(entry.number);
                        count += 1;
                    }
                }
                queues.land(index, None);
            }
        }
        for numbers in arrived.values() {
            prop_assert!(numbers.is_sorted_by(|a, b| a < b), "{numbers:?}");
        }
    }
}
