//! Applies random commands, and checks after each that the indexes and counts match the state that they are derived
//! from.

use proptest::prelude::*;

use super::StandardQueue;
use super::harness::{DLQ, Harness, PARTITION, Q, config, message};
use super::tenants::{TenantQueues, UNGROUPED};
use crate::log::Log;
use crate::partition::tests::standard_queue;
use crate::proto::{
    Delivered, Move, MoveOut, NewMessage, Purge, QueueConfig, Redrive, Removal, RemoveMessages,
    command,
};

#[derive(Clone, Debug)]
enum Step {
    Send {
        count: usize,
        group: u8,
        delay_ms: u64,
        bytes: usize,
    },
    Receive {
        max: u32,
    },
    Delete {
        position: u64,
    },
    ChangeVisibility {
        position: u64,
        ms: u64,
    },
    MoveOut {
        position: u64,
        generation: u32,
    },
    Remove {
        position: u64,
        to_queue: u64,
    },
    Ship,
    /// Acknowledges outbox items that were never shipped, which removes them.
    ReleaseUnshipped,
    AdvanceTime {
        ms: u64,
    },
    Purge,
}

fn step() -> impl Strategy<Value = Step> {
    let position = || 1..80_u64;
    prop_oneof![
        6 => (1..6_usize, 0..4_u8, prop_oneof![4 => Just(0), 1 => 1..9_000_u64], prop_oneof![
            3 => Just(10_usize), 1 => Just(60_000)
        ])
            .prop_map(|(count, group, delay_ms, bytes)| Step::Send { count, group, delay_ms, bytes }),
        6 => (1..11_u32).prop_map(|max| Step::Receive { max }),
        4 => position().prop_map(|position| Step::Delete { position }),
        2 => (position(), 0..40_000_u64).prop_map(|(position, ms)| Step::ChangeVisibility { position, ms }),
        2 => (position(), 0..3_u32).prop_map(|(position, generation)| Step::MoveOut { position, generation }),
        2 => (position(), prop_oneof![Just(0), Just(DLQ.0)]).prop_map(|(position, to_queue)| Step::Remove { position, to_queue }),
        2 => Just(Step::Ship),
        1 => Just(Step::ReleaseUnshipped),
        4 => prop_oneof![0..3_000_u64, 0..70_000_u64].prop_map(|ms| Step::AdvanceTime { ms }),
        1 => Just(Step::Purge),
    ]
}

impl Harness {
    fn step(&mut self, step: Step) {
        match step {
            Step::Send {
                count,
                group,
                delay_ms,
                bytes,
            } => {
                let group = if group == 0 {
                    String::new()
                } else {
                    format!("tenant {group}")
                };
                let payload = vec![1; bytes].into();
                let message = NewMessage {
                    payload,
                    ..message(&group, Some(delay_ms))
                };
                self.send_all(vec![message; count]);
            }
            Step::Receive { max } => drop(self.receive(max)),
            Step::Delete { position } => self.delete(position, 1),
            Step::ChangeVisibility { position, ms } => _ = self.change_visibility(position, 1, ms),
            Step::MoveOut {
                position,
                generation,
            } => {
                let to = Move {
                    position,
                    to_queue: DLQ.0,
                    to_partition: PARTITION.0,
                    new_message_id: bytes::Bytes::new(),
                    generation,
                };
                self.apply(command::Kind::MoveOut(MoveOut {
                    queue: Q.0,
                    moves: vec![to],
                }));
            }
            Step::Remove { position, to_queue } => {
                let removals = ["", "tenant 1", "tenant 2"].map(|group| Removal {
                    position,
                    group: group.into(),
                    to_queue,
                    to_partition: PARTITION.0,
                    ..Removal::default()
                });
                self.apply(command::Kind::RemoveMessages(RemoveMessages {
                    queue: Q.0,
                    removals: removals.to_vec(),
                }));
            }
            Step::Ship if self.partition.outbox_len(PARTITION) > 0 => self.ship(),
            Step::Ship => {}
            Step::ReleaseUnshipped => {
                let delivered = Delivered {
                    destination: PARTITION.0,
                    through: 1_000_000,
                };
                self.apply(command::Kind::Delivered(delivered));
            }
            Step::AdvanceTime { ms } => self.tick(ms),
            Step::Purge => drop(self.apply(command::Kind::Purge(Purge { queue: Q.0 }))),
        }
    }
}

/// Checks that every live position is pinned or in exactly one state, and that the indexes match freshly rebuilt ones.
fn check_invariants(queue: &StandardQueue, log: &Log) {
    let counts = queue.counts();
    let known = counts.ready + counts.in_flight + counts.delayed;
    assert_eq!(known + log.pinned_count(), log.live_count());
    assert_eq!(queue.timers.len(), queue.claims.len());
    check_tenants(&queue.tenants);
}

fn check_tenants(tenants: &TenantQueues) {
    let in_groups = tenants.grouped.iter().flat_map(|t| t.by_id.values());
    let ready = tenants.ungrouped.len() + in_groups.map(|t| t.ready.len()).sum::<u64>();
    let solos = tenants
        .grouped
        .as_ref()
        .map_or(0, |grouped| grouped.solos.len());
    assert_eq!(ready + solos as u64, tenants.ready());
    let Some(grouped) = &tenants.grouped else {
        return;
    };
    assert!(grouped.by_id.len() + solos > 0);
    assert!(
        grouped
            .solos
            .iter_from(0)
            .all(|solo| !grouped.by_group.contains_key(solo.name))
    );
    for (id, tenant) in grouped.by_id.iter() {
        assert_eq!(grouped.by_group.get(&tenant.group), Some(id));
    }
    let all = std::iter::once(UNGROUPED).chain(grouped.by_id.keys().copied());
    let keys: Vec<_> = all.filter_map(|tenant| tenants.keys(tenant)).collect();
    assert_eq!(grouped.order, keys.iter().map(|k| k.order).collect());
    assert_eq!(grouped.lowest, keys.iter().map(|k| k.lowest).collect());
    let requeued = grouped.by_id.iter().flat_map(|(id, tenant)| {
        let requeued = tenant.ready.requeued.iter();
        requeued.map(move |(position, ..)| (position, *id))
    });
    assert_eq!(grouped.tenant_by_requeued, requeued.collect());
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 200, ..ProptestConfig::default() })]
    #[test]
    fn indexes_stay_consistent_under_random_commands(
        steps in proptest::collection::vec(step(), 1..60),
        restoring in any::<bool>(),
    ) {
        let redrive = Redrive {
            receive_count_max: 2,
            target_queue: DLQ.0,
            target_partitions: vec![PARTITION.0],
        };
        let short = QueueConfig { retention_ms: 60_000, in_flight_max: 8, ..config(Q) };
        let mut harness = Harness::new(QueueConfig { redrive: Some(redrive), ..short.clone() });
        harness.continues_from_snapshot = restoring;
        harness.configure(QueueConfig { queue: DLQ.0, ..short });
        for step in steps {
            harness.step(step);
            for queue in [Q, DLQ] {
                let (index, log) = standard_queue(&harness.partition, queue);
                check_invariants(index, log);
            }
        }
    }
}
