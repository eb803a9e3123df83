//! Tests of the ledger, with simulated time and peers.

use std::time::Duration;

use levada_admin_model::quotas::{PerQuota, Quota};
use levada_broker::StoredBytes;
use levada_types::{AccountId, NodeId};
use tokio::time::Instant;

use super::ledger::{Demand, Ledger};
use super::settings::{Limit, Row, Settings};

const ACCOUNT: AccountId = AccountId::DEFAULT;
const SECOND: Duration = Duration::from_secs(1);

fn settings(limited: Quota, limit: u64) -> Settings {
    Settings {
        default: Row(PerQuota::from_fn(|quota| {
            (quota == limited).then_some(Limit::Max(limit))
        })),
        ..Settings::default()
    }
}

fn ledger(quota: Quota, limit: u64) -> Ledger {
    let mut ledger = Ledger::default();
    ledger.configure(settings(quota, limit), Instant::now());
    ledger
}

fn stored(bytes: u64) -> StoredBytes {
    StoredBytes {
        accounts: [(ACCOUNT, bytes)].into(),
        unknown_partitions: Some(0),
        ..StoredBytes::default()
    }
}

/// The requests that five nodes accept in 20 s with a quota of 100 per second, if `used` nodes get one every `interval_ms`.
fn accepted(used: usize, interval_ms: usize) -> usize {
    let mut nodes = [(); 5].map(|()| ledger(Quota::RequestsPerSecond, 100));
    let (start, mut accepted) = (Instant::now(), 0);
    for ms in 0..20_000_usize {
        let now = start + Duration::from_millis(ms as u64);
        if ms.is_multiple_of(interval_ms) {
            for node in &mut nodes[..used] {
                accepted += usize::from(node.admit(ACCOUNT, Demand::default(), now).is_ok());
            }
        }
        if ms.is_multiple_of(5) {
            let sender = ms / 5 % 5;
            let report = nodes[sender].take_report();
            for receiver in (0..5).filter(|receiver| *receiver != sender) {
                nodes[receiver].apply_report(NodeId(sender as u64), &report, now);
            }
        }
    }
    accepted
}

#[test]
fn rate_limit_holds_for_any_number_of_nodes() {
    for used in 1..=5 {
        let count = accepted(used, 1);
        assert!((2_050..=2_150).contains(&count), "{used} nodes: {count}");
        assert_eq!(
            accepted(used, 10 * used),
            2_000_usize.div_ceil(used) * used,
            "traffic at the quota is accepted"
        );
    }
}

#[test]
fn large_request_succeeds_and_leaves_bucket_in_debt() {
    let (mut ledger, now) = (ledger(Quota::BytesPerSecond, 1_000), Instant::now());
    let large = Demand {
        bytes: 1_000_000,
        ..Demand::default()
    };
    assert!(ledger.admit(ACCOUNT, large, now).is_ok());
    let later = now + SECOND * 900;
    ledger.tick(SECOND, later);
    assert_eq!(
        ledger
            .admit(ACCOUNT, large, later)
            .unwrap_err()
            .retry_after
            .as_secs(),
        99
    );
    let later = now + SECOND * 1_000;
    assert!(ledger.admit(ACCOUNT, large, later).is_ok());
    ledger.configure(settings(Quota::BytesPerSecond, 2_000), later);
    assert_eq!(ledger.byte_delay(ACCOUNT, later), None);
}

#[test]
fn the_connections_of_a_silent_peer_expire() {
    let [mut local, mut peer] = [(); 2].map(|()| ledger(Quota::Connections, 1));
    let (connect, now) = (
        Demand {
            new_connections: Some(1),
            ..Demand::default()
        },
        Instant::now(),
    );
    assert!(peer.admit(ACCOUNT, connect, now).is_ok());
    local.apply_report(NodeId(2), &peer.take_report(), now);
    local.tick(SECOND, now + SECOND);
    assert!(local.admit(ACCOUNT, connect, now + SECOND).is_err());
    local.tick(SECOND, now + SECOND * 6);
    assert!(local.admit(ACCOUNT, connect, now + SECOND * 6).is_ok());
}

#[test]
fn recent_writes_trigger_a_measurement_but_no_rejection() {
    let mut ledger = ledger(Quota::StoredBytes, 1_000);
    ledger.finish_measurement(stored(400), 3, Instant::now());
    assert!(ledger.try_store(ACCOUNT, 199) && !ledger.needs_measurement(ACCOUNT));
    assert!(ledger.try_store(ACCOUNT, 1) && ledger.needs_measurement(ACCOUNT));
    ledger.start_measurement();
    assert!(ledger.needs_measurement(ACCOUNT));
    ledger.finish_measurement(stored(1_000), 3, Instant::now());
    assert!(!ledger.try_store(ACCOUNT, 1));
}

#[test]
fn writes_wait_a_limited_time_for_partitions_of_unknown_size() {
    assert!(!ledger(Quota::Connections, 1).lacks_measurement(ACCOUNT));
    let (mut ledger, start) = (ledger(Quota::StoredBytes, 1_000), Instant::now());
    assert!(ledger.lacks_measurement(ACCOUNT));
    for (secs, unknown_partitions, waits) in [
        (0_u32, None, true),
        (60, None, true),
        (61, Some(2), true),
        (70, Some(2), true),
        (71, Some(2), false),
        (80, Some(1), true),
        (81, Some(0), false),
    ] {
        let measured = StoredBytes {
            unknown_partitions,
            ..stored(0)
        };
        ledger.start_measurement();
        ledger.finish_measurement(measured, 3, start + SECOND * secs);
        assert_eq!(ledger.lacks_measurement(ACCOUNT), waits, "after {secs} s");
    }
}

#[test]
fn a_measurement_that_predates_the_settings_is_repeated() {
    let (mut ledger, now) = (ledger(Quota::StoredBytes, 1_000), Instant::now());
    ledger.start_measurement();
    ledger.configure(settings(Quota::StoredBytes, 500), now);
    ledger.finish_measurement(stored(600), 1, now);
    assert!(ledger.lacks_measurement(ACCOUNT));
}

#[test]
fn table_growth_is_counted_while_the_account_is_full() {
    let mut ledger = ledger(Quota::StoredBytes, 1_000);
    for (total, tables, growth) in [
        (900, 100, 0),
        (1_000, 200, 0),
        (1_300, 500, 300),
        (1_400, 600, 400),
        (600, 600, 0),
        (1_000, 700, 0),
    ] {
        let measured = StoredBytes {
            small_tables: [(ACCOUNT, tables)].into(),
            ..stored(total)
        };
        ledger.finish_measurement(measured, 1, Instant::now());
        assert_eq!(ledger.table_growth(ACCOUNT), growth);
    }
}

#[test]
fn deliveries_are_accepted_up_to_twice_the_quota() {
    for (limit, bytes, accepts) in [
        (1, 1_000_000, true),
        (5_000_000, 9_999_999, true),
        (5_000_000, 10_000_000, false),
        (u64::MAX, 10_000_000, true),
    ] {
        let mut ledger = ledger(Quota::StoredBytes, limit);
        ledger.finish_measurement(stored(bytes), 1, Instant::now());
        assert_eq!(ledger.accepts_delivery(ACCOUNT), accepts);
    }
}

#[test]
fn tracked_accounts_are_limited_and_expire() {
    let (mut ledger, now) = (ledger(Quota::RequestsPerSecond, 1), Instant::now());
    for account in (0..50_010).filter_map(AccountId::from_number) {
        assert!(ledger.admit(account, Demand::default(), now).is_ok());
    }
    assert_eq!(
        (ledger.accounts().len(), ledger.take_report().len()),
        (50_000, 50_000)
    );
    ledger.tick(SECOND, now + SECOND * 600);
    assert!(ledger.accounts().is_empty());
}
