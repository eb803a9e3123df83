//! Divides a node's memory between replicated state, caches and work in progress.
//!
//! ```text
//! limit   = reserve (code, threads, the allocator's overhead) + pool
//! pool    = state (up to half) + caches (up to a quarter) + work (the rest)
//! ```
//!
//! State can be neither evicted nor delayed, so writes are rejected as it nears its half. The other half lets a replica
//! load a snapshot beside its current state. Work waits for memory, and may use what the state leaves free.

use std::fmt;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

use crate::{FairSemaphore, Level};

const MIB: u64 = 1 << 20;
/// The smallest limit with which a node starts.
pub const MEMORY_LIMIT_MIN: u64 = 256 * MIB;
/// The limit of [`MemoryPool::default`].
const UNLIMITED: u64 = 1 << 40;
/// The reserve is this much plus an eighth of the limit.
const RESERVE_BYTES_MIN: u64 = 64 * MIB;
/// The percentage of the state's limit at which each level starts.
const STATE_PERCENT: [u64; Level::ALL.len()] = [0, 70, 80, 90, 100];
/// The percentage of the node's limit at which the resident size starts each level, whatever was counted.
const RESIDENT_PERCENT: [u64; Level::ALL.len()] = [0, 85, 90, 90, 95];

/// Returns the resident size of the process in bytes.
pub type ResidentProbe = Box<dyn Fn() -> u64 + Send + Sync>;

/// Memory that is held while a request or delivery is in progress.
///
/// To avoid deadlocks, a task waits for these only in the order of their declaration, and never for one that it holds.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Work {
    /// The buffers of client connections.
    Connections,
    /// Records that routes have read from their sources.
    RouteInput,
    /// The responses of enrichments.
    RouteResponses,
    /// The output of templates and transformations.
    RouteOutput,
    /// Request bodies, and the chunks of objects.
    Bodies,
    /// Decoded requests.
    Requests,
    /// Records that are being read for a response.
    Reads,
    /// Records that wait for [`Self::Responses`].
    PendingResponses,
    /// Responses that clients have not read yet.
    Responses,
}

impl Work {
    /// Every kind, in the order of declaration.
    pub const ALL: [Self; 9] = [
        Self::Connections,
        Self::RouteInput,
        Self::RouteResponses,
        Self::RouteOutput,
        Self::Bodies,
        Self::Requests,
        Self::Reads,
        Self::PendingResponses,
        Self::Responses,
    ];

    /// The name in metrics and reports, which is shared by related kinds.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Connections => "connections",
            Self::RouteInput | Self::RouteResponses | Self::RouteOutput => "routes",
            Self::Bodies | Self::Requests => "requests",
            Self::Reads | Self::PendingResponses | Self::Responses => "responses",
        }
    }
}

/// Memory that its owner keeps below an allowance, by evicting, writing or rejecting data.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Cache {
    /// Blocks that were read or written recently.
    Blocks,
    /// Blocks that wait to be written. They may take twice the allowance before replicas wait for the disk.
    UnwrittenBlocks,
    /// The newest entries of the Raft log.
    Log,
    /// Blocks from tiered storage.
    Tier,
    /// Parsed resource policies.
    Policies,
    /// Principals with their parsed policies.
    Principals,
    /// The history of traced messages.
    Traces,
}

impl Cache {
    /// The allowance in 128ths of the pool, and the size beyond which it gains nothing.
    const fn share(self) -> (u64, u64) {
        match self {
            Self::Blocks => (10, 128 * MIB),
            Self::UnwrittenBlocks => (4, 64 * MIB),
            Self::Log => (4, 64 * MIB),
            Self::Tier => (6, u64::MAX),
            Self::Policies => (2, 64 * MIB),
            Self::Principals => (3, 128 * MIB),
            Self::Traces => (3, 40 * MIB),
        }
    }
}

/// What replicas and the store of CloudWatch metrics hold, or one of them.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct StateUsage {
    /// The memory of the state.
    pub memory: u64,
    /// What checkpoints have yet to write. It takes memory while they do, and disk space afterwards.
    pub unsaved: u64,
    /// The memory that was freed since the last checkpoint, which a restart would need again.
    pub freed: u64,
}

impl StateUsage {
    /// The part of [`Self::total`] that a checkpoint releases.
    pub const fn checkpoint_bytes(self) -> u64 {
        self.unsaved + self.freed
    }

    /// What counts against [`MemoryPool::state_limit`].
    pub const fn total(self) -> u64 {
        self.memory + self.checkpoint_bytes()
    }

    const fn fields(self) -> [u64; 3] {
        [self.memory, self.unsaved, self.freed]
    }
}

/// The memory of one node. Clones share it. The default is practically unlimited.
#[derive(Clone)]
pub struct MemoryPool(Arc<Shared>);

struct Shared {
    limit: u64,
    probe: ResidentProbe,
    resident: AtomicU64,
    /// The sums of [`StateUsage::fields`].
    state: [AtomicU64; 3],
    work: [FairSemaphore; Work::ALL.len()],
}

impl Default for MemoryPool {
    fn default() -> Self {
        Self::new(UNLIMITED, Box::new(|| 0))
    }
}

impl fmt::Debug for MemoryPool {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("MemoryPool")
            .field("limit", &self.0.limit)
            .finish_non_exhaustive()
    }
}

fn level_of(bytes: u64, limit: u64, percentages: [u64; Level::ALL.len()]) -> Level {
    let reached = percentages.partition_point(|percent| bytes >= limit / 100 * percent);
    Level::ALL[reached - 1]
}

impl Level {
    /// The level of a node whose state takes `bytes` of its [`MemoryPool::state_limit`].
    pub fn of_state(bytes: u64, limit: u64) -> Self {
        level_of(bytes, limit, STATE_PERCENT)
    }
}

impl MemoryPool {
    /// Creates the pool of a process that may use `limit` bytes.
    pub fn new(limit: u64, probe: ResidentProbe) -> Self {
        let pool = Self(Arc::new(Shared {
            limit: limit.min(UNLIMITED),
            probe,
            resident: AtomicU64::new(0),
            state: Default::default(),
            work: FairSemaphore::classes(0),
        }));
        pool.refresh();
        pool
    }

    /// The memory that the process may use.
    pub fn limit(&self) -> u64 {
        self.0.limit
    }

    /// The limit without the reserve.
    pub fn size(&self) -> u64 {
        let limit = self.0.limit;
        limit - (RESERVE_BYTES_MIN + limit / 8).min(limit / 2)
    }

    /// The size of the state at which the node is [`Level::Exhausted`].
    pub fn state_limit(&self) -> u64 {
        self.size() / 2
    }

    /// The most that a part of the state may take if the node can move it to disk, such as tails or unsaved changes.
    pub fn movable_state_limit(&self) -> u64 {
        let parts = if self.level() == Level::Normal { 8 } else { 64 };
        self.state_limit() / parts
    }

    /// The size of the state at which a level starts.
    pub fn threshold(&self, level: Level) -> u64 {
        self.state_limit() / 100 * STATE_PERCENT[level as usize]
    }

    /// The smallest limit with which a node can start with this much state, although it then rejects writes.
    pub fn limit_to_start(state_bytes: u64) -> u64 {
        // The inverse of `size`, with a quarter of the pool left for caches and work.
        ((state_bytes / 3 * 4 + RESERVE_BYTES_MIN) / 7 * 8).max(MEMORY_LIMIT_MIN)
    }

    /// The smallest limit with which a node accepts writes beside this much state.
    pub fn limit_to_grow(state_bytes: u64) -> u64 {
        let size = state_bytes / STATE_PERCENT[Level::Warning as usize] * 200;
        ((size + RESERVE_BYTES_MIN) / 7 * 8).max(MEMORY_LIMIT_MIN)
    }

    /// The bound of one task's memory: `bytes_max`, or one of `parts` parts of the pool if that is less.
    pub fn scale(&self, bytes_max: usize, parts: u64) -> usize {
        (self.size() / parts).min(bytes_max as u64) as usize
    }

    /// The most that a cache may hold.
    pub fn allowance(&self, cache: Cache) -> usize {
        let (parts, bytes_max) = cache.share();
        usize::try_from((self.size() / 128 * parts).min(bytes_max)).unwrap_or(usize::MAX)
    }

    /// The semaphore from which a kind of work acquires its bytes.
    pub fn work(&self, kind: Work) -> &FairSemaphore {
        &self.0.work[kind as usize]
    }

    /// Registers state whose size is not known yet.
    pub fn state_gauge(&self) -> StateGauge {
        StateGauge {
            pool: self.clone(),
            usage: StateUsage::default(),
        }
    }

    /// The sum of all gauges.
    pub fn state(&self) -> StateUsage {
        let [memory, unsaved, freed] = self.0.state.each_ref().map(|bytes| bytes.load(Relaxed));
        StateUsage {
            memory,
            unsaved,
            freed,
        }
    }

    /// The resident size at the last [`Self::refresh`].
    pub fn resident(&self) -> u64 {
        self.0.resident.load(Relaxed)
    }

    /// How full the node is.
    pub fn level(&self) -> Level {
        let by_state = Level::of_state(self.state().total(), self.state_limit());
        by_state.max(self.resident_level())
    }

    /// How full the node is, judged only by its resident size.
    pub fn resident_level(&self) -> Level {
        level_of(self.resident(), self.0.limit, RESIDENT_PERCENT)
    }

    /// Measures the resident size, and gives work the memory that is free.
    pub fn refresh(&self) {
        let (resident, size) = ((self.0.probe)(), self.size());
        self.0.resident.store(resident, Relaxed);
        let held: usize = self.0.work.iter().map(FairSemaphore::held).sum();
        let uncounted = (size - size / 4).saturating_sub(self.state().total());
        let resident_max = self.0.limit / 100 * RESIDENT_PERCENT[Level::Warning as usize];
        let unused = (resident_max + held as u64).saturating_sub(resident);
        // Consumers and administrators need some memory to free the rest.
        let free = uncounted.min(unused).max(size / 8);
        self.0.work[0].resize(|_| usize::try_from(free).unwrap_or(usize::MAX));
    }
}

/// Counts state in a [`MemoryPool`] until it is dropped.
#[derive(Debug)]
pub struct StateGauge {
    pool: MemoryPool,
    usage: StateUsage,
}

impl StateGauge {
    /// The current value.
    pub const fn get(&self) -> StateUsage {
        self.usage
    }

    /// Replaces the value.
    pub fn set(&mut self, usage: StateUsage) {
        let old = std::mem::replace(&mut self.usage, usage).fields();
        for ((total, old), new) in self.pool.0.state.iter().zip(old).zip(usage.fields()) {
            total.fetch_add(new.wrapping_sub(old), Relaxed);
        }
    }
}

impl Drop for StateGauge {
    fn drop(&mut self) {
        self.set(StateUsage::default());
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn pool(limit: u64, resident: u64) -> MemoryPool {
        MemoryPool::new(limit, Box::new(move || resident))
    }

    fn memory(memory: u64) -> StateUsage {
        StateUsage {
            memory,
            ..StateUsage::default()
        }
    }

    #[test]
    fn state_caches_and_work_fit_the_pool_together() {
        use Cache::*;
        let pool = pool(512 * MIB, 0);
        let caches = [
            Blocks,
            UnwrittenBlocks,
            Log,
            Tier,
            Policies,
            Principals,
            Traces,
        ];
        let caches: usize = caches.map(|cache| pool.allowance(cache)).iter().sum();
        let mut gauge = pool.state_gauge();
        for (level, state) in Level::ALL.map(|level| (level, pool.threshold(level))) {
            gauge.set(memory(state));
            pool.refresh();
            // One kind of work can take half of what is free.
            let work = 2 * pool.work(Work::Bodies).capacity();
            assert!((pool.size() - 2..=pool.size()).contains(&(state + (caches + work) as u64)));
            assert_eq!(pool.level(), level);
        }
        drop(gauge);
        assert_eq!(pool.state(), StateUsage::default());
    }

    #[test]
    fn uncounted_memory_rejects_writes_and_limits_work() {
        let pool = pool(512 * MIB, 470 * MIB);
        assert_eq!(pool.level(), Level::Full);
        assert_eq!(pool.work(Work::Reads).capacity() as u64, pool.size() / 16);
    }

    #[test]
    fn suggested_limits_hold_the_state() {
        for state in [10 * MIB, 700 * MIB, 50_000 * MIB] {
            assert!(pool(MemoryPool::limit_to_start(state), 0).size() > state);
            let pool = pool(MemoryPool::limit_to_grow(state), 0);
            let mut gauge = pool.state_gauge();
            gauge.set(memory(state));
            assert!(pool.level() < Level::Limited);
        }
    }
}
