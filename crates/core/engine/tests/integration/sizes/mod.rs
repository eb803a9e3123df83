//! Compares the counted memory of every kind of state with what the allocator holds.

mod cases;

use std::collections::BTreeSet;

use bytes::Bytes;
use levada_engine::proto::{Command, Proposal, SealTails, command};
use levada_engine::{Effects, FORMAT, Partition, StateKind, read_proposal};
use levada_types::{PartitionId, Timestamp};
use prost::Message as _;

use self::cases::{CASES, Case, ENTRIES};
use crate::support::partition_in_format;

/// Applies commands as a replica does, from an encoded entry.
struct Driver {
    partition: Partition,
    now_ms: u64,
}

impl Driver {
    fn propose(&mut self, mut proposal: Proposal, kinds: impl IntoIterator<Item = command::Kind>) {
        proposal.commands = kinds
            .into_iter()
            .map(|kind| Command { kind: Some(kind) })
            .collect();
        let proposal = read_proposal(Bytes::from(proposal.encode_to_vec())).unwrap();
        let at = Timestamp::from_millis(self.now_ms);
        self.partition.apply(at, proposal, &mut Effects::default());
    }

    fn apply(&mut self, kind: command::Kind) {
        self.propose(Proposal::default(), [kind]);
    }

    fn seal(&mut self, log: u64) {
        self.apply(command::Kind::SealTails(SealTails { logs: vec![log] }));
    }
}

/// The allocations of a partition that do not depend on its contents, and are not counted.
const FIXED_BYTES: u64 = 4_096;

/// The result of `build`, and the bytes that it has left allocated.
fn allocated<T>(build: impl FnOnce() -> T) -> (T, u64) {
    let mut built = None;
    let counts = allocation_counter::measure(|| built = Some(build()));
    (built.unwrap(), counts.bytes_current.try_into().unwrap())
}

/// Builds a case's state, as it is after a checkpoint.
fn build(case: &Case) -> (Partition, u64) {
    allocated(|| {
        let id = PartitionId((case.kind != StateKind::Catalog).into());
        let mut driver = Driver {
            partition: partition_in_format(id, FORMAT),
            now_ms: 1_000_000,
        };
        (case.build)(&mut driver);
        driver.partition.take_changes();
        driver.partition
    })
}

#[test]
fn counted_memory_matches_the_allocator() {
    let mut wrong = Vec::new();
    for case in CASES {
        let (built, built_bytes) = build(case);
        let sizes = StateKind::ALL.into_iter().zip(built.sizes());
        assert_eq!(
            sizes.max_by_key(|(_, size)| size.memory).unwrap().0,
            case.kind,
            "{}",
            case.name
        );
        let rows = built.snapshot();
        // Rows that share a buffer allocate its reference count when they are first cloned.
        drop(rows.clone());
        let (restored, restored_bytes) =
            allocated(|| Partition::restore(built.id(), rows.iter().cloned()).unwrap());
        // The allocator's figure omits its own rounding, which the count includes.
        for (state, partition, real) in [
            ("built", &built, built_bytes),
            ("restored", &restored, restored_bytes),
        ] {
            let counted = partition.size().memory;
            if !(real * 95 / 100 - FIXED_BYTES..=real * case.overcount_percent_max / 100)
                .contains(&counted)
                || real < ENTRIES * 8
            {
                wrong.push(format!(
                    "{}, {state}: counted {counted} bytes, allocated {real}",
                    case.name
                ));
            }
        }
        if restored_bytes * 95 / 100 - FIXED_BYTES > built.size().memory {
            wrong.push(format!(
                "{}: a restart needs {restored_bytes} bytes, more than was counted",
                case.name
            ));
        }
    }
    assert!(wrong.is_empty(), "{wrong:#?}");
}

#[test]
fn every_kind_of_state_has_a_case() {
    let covered: BTreeSet<_> = CASES.iter().map(|case| case.kind.name()).collect();
    assert_eq!(covered, StateKind::ALL.map(StateKind::name).into());
}

#[test]
fn a_message_with_its_own_group_takes_at_most_100_bytes() {
    for case in CASES
        .iter()
        .filter(|case| case.name.ends_with("solo groups"))
    {
        let (partition, _) = build(case);
        let bytes = partition.size().memory / ENTRIES;
        assert!(bytes <= 100, "{}: {bytes}", case.name);
    }
}

#[test]
fn sizes_return_to_zero_when_the_resources_are_dropped() {
    for case in CASES
        .iter()
        .filter(|case| ![StateKind::Catalog, StateKind::Tokens].contains(&case.kind))
    {
        let mut driver = Driver {
            partition: build(case).0,
            now_ms: 0,
        };
        for (id, _) in Vec::from_iter(driver.partition.resource_sizes()) {
            driver.apply(command::Kind::DropResource(
                levada_engine::proto::DropResource { resource: id.0 },
            ));
        }
        let left = driver.partition.sizes()[case.kind as usize].memory;
        assert!(left < 100_000, "{}: {left}", case.name);
        assert_eq!(driver.partition.resource_sizes().count(), 0);
    }
}

#[test]
fn rows_are_measured_without_loading_all_of_them() {
    let case = CASES
        .iter()
        .find(|case| case.name == "large items")
        .unwrap();
    let (partition, bytes) = build(case);
    let (rows, mut measured) = (partition.snapshot(), 0);
    let peak = allocation_counter::measure(|| {
        measured = Partition::measure_rows(partition.id(), &mut rows.iter().cloned()).memory;
    });
    assert!(
        measured.abs_diff(partition.size().memory) < bytes / 20,
        "{measured} of {bytes}"
    );
    assert!(peak.bytes_max < bytes / 3, "{} of {bytes}", peak.bytes_max);
}
