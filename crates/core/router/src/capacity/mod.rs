//! Admits a write only if the nodes that would store it have the memory and the disk space for it (ADR 94).
//!
//! Every command passes [`Router::admit`], which knows from [`Growth`] whether it can enlarge the state. Receives, deletes
//! and purges cannot, so they continue on a full node, and make room.

pub(crate) mod disk;
pub(crate) mod monitor;
mod paused_replicas;
mod usage;

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, AtomicU32, AtomicU64, Ordering::Relaxed};
use std::sync::{PoisonError, RwLock, RwLockReadGuard};

use levada_capacity::{Demand, Level, MemoryPool, WriteWindow};
use levada_engine::{EncodedCommand, Growth};
use levada_types::{AccountId, NodeId, PartitionId, ResourceId};

use crate::proto::CapacityReport;
use crate::resource_name::resource_owner;
use crate::{REQUEST_TIMEOUT, RouteError, Router};

/// The bytes that a node's writes may have in flight, unless its memory is too small for that.
const WINDOW_BYTES: u64 = 12 << 20;
/// Smaller writes bypass the window. The number of connections bounds them.
const SMALL_WRITE_BYTES: usize = 4 << 10;

/// What this node knows about its own capacity and that of its peers.
pub(crate) struct Capacity {
    /// The latest report of this node, and of each peer that responds.
    reports: RwLock<BTreeMap<NodeId, CapacityReport>>,
    is_any_peer_limited: AtomicBool,
    /// The index of this node's disk level in [`Level::ALL`].
    disk_level: AtomicU32,
    rejected_for_memory: AtomicU64,
    rejected_for_disk: AtomicU64,
    window: WriteWindow,
}

impl Capacity {
    pub(crate) fn new(memory: &MemoryPool) -> Self {
        Self {
            reports: RwLock::default(),
            is_any_peer_limited: AtomicBool::new(false),
            disk_level: AtomicU32::new(0),
            rejected_for_memory: AtomicU64::new(0),
            rejected_for_disk: AtomicU64::new(0),
            window: WriteWindow::new(WINDOW_BYTES.min(memory.size() / 64) as usize),
        }
    }

    fn reports(&self) -> RwLockReadGuard<'_, BTreeMap<NodeId, CapacityReport>> {
        self.reports.read().unwrap_or_else(PoisonError::into_inner)
    }

    fn update(&self, update: impl FnOnce(&mut BTreeMap<NodeId, CapacityReport>)) {
        update(&mut self.reports.write().unwrap_or_else(PoisonError::into_inner));
    }
}

impl Router {
    /// This node's memory.
    pub fn memory(&self) -> &MemoryPool {
        self.replicas().memory()
    }

    /// How full this node is, and what uses its memory.
    pub fn capacity_report(&self) -> CapacityReport {
        let (memory, reports) = (self.memory(), self.shared.capacity.reports());
        CapacityReport {
            memory_level: memory.level() as u32,
            disk_level: self.disk_level() as u32,
            limit_bytes: memory.limit(),
            resident_bytes: memory.resident(),
            state_bytes: memory.state().total(),
            state_limit_bytes: memory.state_limit(),
            ..reports.get(&self.node()).cloned().unwrap_or_default()
        }
    }

    /// The writes that this node has rejected for lack of memory, and of disk space.
    pub fn rejected_writes(&self) -> [u64; 2] {
        let capacity = &self.shared.capacity;
        [&capacity.rejected_for_memory, &capacity.rejected_for_disk]
            .map(|count| count.load(Relaxed))
    }

    /// Replaces the reports of the peers.
    pub fn set_peer_capacities(&self, peers: BTreeMap<NodeId, CapacityReport>) {
        let is_limited = peers
            .values()
            .any(|peer| Level::from_number(peer.memory_level) >= Level::Limited);
        self.shared.capacity.update(|reports| {
            reports.retain(|node, _| *node == self.node());
            reports.extend(peers);
        });
        self.shared
            .capacity
            .is_any_peer_limited
            .store(is_limited, Relaxed);
    }

    /// The account that a resource's data counts against.
    pub fn owner_of(&self, resource: ResourceId) -> Option<AccountId> {
        self.catalog()
            .read(|catalog| resource_owner(catalog, resource))
    }

    fn is_any_memory_limited(&self) -> bool {
        self.memory().level() >= Level::Limited
            || self.shared.capacity.is_any_peer_limited.load(Relaxed)
    }

    /// Checks that every replica of the partition has memory for a write. Unlike a full disk, a node cannot be left behind,
    /// because it would then exceed its limit while it catches up.
    pub fn check_memory(&self, partition: PartitionId, demand: Demand) -> Result<(), RouteError> {
        match self.rejecting_memory_level(partition, demand) {
            Some(level) => Err(self.reject_for_memory(level)),
            None => Ok(()),
        }
    }

    fn reject_for_memory(&self, level: Level) -> RouteError {
        self.shared
            .capacity
            .rejected_for_memory
            .fetch_add(1, Relaxed);
        RouteError::MemoryFull {
            only_heaviest: level == Level::Limited,
        }
    }

    /// The memory level of a replica that would reject the write.
    fn rejecting_memory_level(&self, partition: PartitionId, demand: Demand) -> Option<Level> {
        if !self.is_any_memory_limited() {
            return None;
        }
        let replicas = self.replica_set(partition);
        let reports = self.shared.capacity.reports();
        replicas.into_iter().find_map(|node| {
            let report = reports.get(&node);
            let level = if node == self.node() {
                self.memory().level()
            } else {
                Level::from_number(report?.memory_level)
            };
            let heaviest = report.map_or(&[][..], |report| &report.heaviest_in_memory);
            level.rejects(demand, heaviest).then_some(level)
        })
    }

    /// Checks that every replica of the partition can add `bytes` at once, and still accept writes.
    pub fn check_memory_for(&self, partition: PartitionId, bytes: u64) -> Result<(), RouteError> {
        let (replicas, own) = (self.replica_set(partition), self.capacity_report());
        let reports = self.shared.capacity.reports();
        let peers = replicas
            .iter()
            .filter(|node| **node != self.node())
            .filter_map(|node| reports.get(node));
        let fits = peers.chain([&own]).all(|report| {
            Level::of_state(report.state_bytes + bytes, report.state_limit_bytes) < Level::Limited
        });
        fits.then_some(())
            .ok_or_else(|| self.reject_for_memory(Level::Full))
    }

    /// Whether receives must not enlarge the state, because some node has no memory left.
    pub fn must_conserve_memory(&self) -> bool {
        let is_exhausted =
            |report: &CapacityReport| Level::from_number(report.memory_level) == Level::Exhausted;
        self.is_any_memory_limited()
            && (self.memory().level() == Level::Exhausted
                || self.shared.capacity.reports().values().any(is_exhausted))
            && self
                .catalog()
                .group()
                .read(|catalog| catalog.format() >= levada_engine::FORMAT_MEMORY)
    }

    /// Checks that a majority of the partition has disk space for a write.
    fn check_disk(&self, partition: PartitionId, demand: Demand) -> Result<(), RouteError> {
        let mut rejecting = self.full_members();
        let reports = self.shared.capacity.reports();
        rejecting.retain(|node| {
            // A node of version 0.4.0 sends no report.
            reports
                .get(node)
                .map_or(demand != Demand::Essential, |report| {
                    let level = if *node == self.node() {
                        self.disk_level()
                    } else {
                        Level::from_number(report.disk_level)
                    };
                    level.rejects(demand, &report.heaviest_on_disk)
                })
        });
        drop(reports);
        let accepts = rejecting.is_empty() || self.has_majority_without(partition, &rejecting);
        accepts.then_some(()).ok_or(RouteError::DiskFull)
    }

    fn check_growth(
        &self,
        partition: PartitionId,
        command: &EncodedCommand,
    ) -> Result<(), RouteError> {
        let has_space = self.has_space(partition);
        if has_space && !self.is_any_memory_limited() {
            return Ok(());
        }
        let demand = match command.growth() {
            Growth::Data(resource) => Demand::New(self.owner_of(resource)),
            Growth::Essential | Growth::None => Demand::Essential,
        };
        self.check_memory(partition, demand)?;
        // Consumers renew their leases with small writes, which the reserve can hold.
        if has_space || (demand == Demand::Essential && command.footprint() < SMALL_WRITE_BYTES) {
            return Ok(());
        }
        self.check_disk(partition, demand).inspect_err(|_| {
            self.shared.capacity.rejected_for_disk.fetch_add(1, Relaxed);
        })
    }

    /// Runs `write`, which proposes `command`, if the partition can hold the command and once the window has room for it.
    pub(crate) async fn admit<T, F: Future<Output = Result<T, RouteError>>>(
        &self,
        partition: PartitionId,
        command: EncodedCommand,
        write: impl FnOnce(EncodedCommand) -> F,
    ) -> Result<T, RouteError> {
        let (growth, bytes) = (command.growth(), command.footprint());
        if growth == Growth::None {
            return write(command).await;
        }
        self.check_growth(partition, &command)?;
        if bytes < SMALL_WRITE_BYTES {
            return write(command).await;
        }
        let owner = match growth {
            Growth::Data(resource) => self.owner_of(resource),
            Growth::Essential | Growth::None => None,
        };
        let deadline = tokio::time::Instant::now() + REQUEST_TIMEOUT;
        let admitted = async {
            if tokio::time::Instant::now() >= deadline {
                return Err(RouteError::Overloaded);
            }
            // The writes ahead of this one may have filled the node.
            self.check_growth(partition, &command)?;
            write(command).await
        };
        // Boxed, so that the future of a small write stays small.
        Box::pin(self.shared.capacity.window.run(owner, bytes, admitted)).await
    }
}
