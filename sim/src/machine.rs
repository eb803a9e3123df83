//! A simulated machine: a disk, a wall clock, a network address and, while it runs, a node process.
//!
//! The disk flushes buffered log writes at simulated intervals. A power loss before then discards them.

mod files;
mod stores;
mod volume;

use std::io;
use std::path::PathBuf;
use std::sync::atomic::{AtomicBool, AtomicI64, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError};

use levada_identity::Identity;
use levada_node::{Environment, Node, NodeOptions, StartError, StartPhase, StorePaths};
use levada_replica::{Blocking, Host};
use levada_rpc::{PeerTls, Transport};
use levada_storage::fault::{Fault, FaultDisk};
use levada_storage::{BlockStore, LocalKey, LogStore, MasterKeys, Space};
use levada_types::{AccountId, Timestamp};

pub(crate) use self::files::LogDamage;
use self::stores::open_stores;
use crate::creation::REACHABLE;
use crate::net::tls::TlsTransport;
use crate::net::{MachineId, MachineTransport, Network, address};
use crate::random::Random;
use crate::services::destinations::Destinations;
use crate::services::node::Services;
use crate::stepped::SteppedRuntime;
use crate::trace::{self, Trace, event};

/// The true wall-clock time at the start of the simulation.
const WALL_START_MS: u64 = 1_767_225_600_000;
/// Small, so that log files are rotated, purged and read back.
const LOG_FILE_BYTES: u64 = 256 << 10;
/// Large enough for several linked blocks.
const BULK_LOG_FILE_BYTES: u64 = 1 << 20;
const DISK_BYTES: u64 = 64 << 30;
/// The master key of encrypted disks.
const MASTER_KEY: [u8; 32] = [7; 32];

/// How a process crashes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Crash {
    /// The process is killed. Its writes survive, synced or not, and connections to its port are rejected.
    Kill,
    /// The machine loses power. Unsynced writes are lost or torn, and its peers are not notified.
    PowerLoss,
}

/// The outcome of starting a process: the node once it has joined its cluster, or the startup error.
#[derive(Default)]
pub(crate) struct Slot {
    node: OnceLock<Node>,
    identity: OnceLock<Arc<Identity>>,
    services: OnceLock<Services>,
    failure: OnceLock<StartError>,
    removed: AtomicBool,
}

impl Slot {
    /// The node, once it runs.
    pub(crate) fn node(&self) -> Option<&Node> {
        self.node.get()
    }

    /// The node's authentication state, once it runs.
    pub(crate) fn identity(&self) -> Option<Arc<Identity>> {
        self.identity.get().cloned()
    }

    /// Its services, if the workload has any.
    pub(crate) fn services(&self) -> Option<&Services> {
        self.services.get()
    }

    /// Why the node did not start.
    pub(crate) fn failure(&self) -> Option<&StartError> {
        self.failure.get()
    }
}

/// The stores that a running process has open.
type OpenStores = Arc<Mutex<Option<(Arc<LogStore>, Arc<BlockStore>)>>>;

struct Process {
    /// Dropped first, because its tasks use the other fields.
    runtime: SteppedRuntime,
    slot: Arc<Slot>,
    stores: OpenStores,
    /// Set when the process exits, for example after a disk failure.
    ended: Arc<AtomicBool>,
}

/// The duration of a disk sync, in milliseconds.
#[derive(Clone, Copy, Debug)]
pub(crate) struct DiskLatency {
    /// The minimum.
    pub(crate) min_ms: u64,
    /// The maximum.
    pub(crate) max_ms: u64,
}

impl Default for DiskLatency {
    fn default() -> Self {
        Self {
            min_ms: 1,
            max_ms: 3,
        }
    }
}

/// A simulated machine.
pub(crate) struct Machine {
    id: MachineId,
    members: usize,
    partitions: u32,
    pub(crate) dir: PathBuf,
    network: Arc<Network>,
    trace: Arc<Trace>,
    random: Random,
    disk: Arc<FaultDisk>,
    /// Canary: each checkpoint omits one changed page.
    pub(crate) omits_changed_page: bool,
    /// The offset of the wall clock from true time.
    skew_ms: Arc<AtomicI64>,
    free_bytes: Arc<AtomicU64>,
    /// Whether its free space depends on its files; see [`volume`].
    pub(crate) has_small_volume: bool,
    pub(crate) repair: levada_node::RepairOptions,
    pub(crate) scrub: levada_node::ScrubOptions,
    pub(crate) tier: Option<levada_broker::tier::TierOptions>,
    latency: DiskLatency,
    log_file_bytes: u64,
    next_write_ms: u64,
    process: Option<Process>,
    stopped: bool,
    boots: u64,
    /// If set, its peer connections use TLS and its disk is encrypted.
    pub(crate) tls: Option<PeerTls>,
    /// Its next process exchanges timelines with its peers.
    pub(crate) checks_timelines: bool,
    /// The machine whose peer address it claims.
    pub(crate) claims: MachineId,
    /// A fault has removed synced writes from its disk at some time.
    has_lost_writes: bool,
    /// Why its node was last fenced.
    fenced: Arc<Mutex<Option<String>>>,
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

impl Machine {
    /// A machine with an empty disk and no process.
    pub(crate) fn new(
        id: MachineId,
        members: usize,
        partitions: u32,
        dir: PathBuf,
        network: Arc<Network>,
        trace: Arc<Trace>,
        seed: u64,
    ) -> Self {
        let mut random = Random::new(seed, &format!("disk of machine {id}"));
        let disk = FaultDisk::new(random.within(0..=u64::MAX));
        Self {
            id,
            members,
            partitions,
            dir,
            network,
            trace,
            random,
            disk,
            omits_changed_page: false,
            skew_ms: Arc::default(),
            free_bytes: Arc::new(AtomicU64::new(DISK_BYTES)),
            has_small_volume: false,
            repair: levada_node::RepairOptions::default(),
            scrub: levada_node::ScrubOptions::default(),
            tier: None,
            latency: DiskLatency::default(),
            log_file_bytes: LOG_FILE_BYTES,
            next_write_ms: 0,
            process: None,
            stopped: false,
            boots: 0,
            tls: None,
            checks_timelines: true,
            claims: id,
            has_lost_writes: false,
            fenced: Arc::default(),
        }
    }

    /// Starts the node's process, with services if they have `destinations`.
    pub(crate) fn start(
        &mut self,
        now_ms: u64,
        destinations: Option<Destinations>,
    ) -> io::Result<()> {
        if self.process.is_some() {
            return Ok(());
        }
        event!(self.trace, "machine {} starts", self.id);
        self.network.power_on(self.id);
        self.boots += 1;
        let runtime = SteppedRuntime::new(now_ms)?;
        let process = Process {
            runtime,
            slot: Arc::default(),
            stores: OpenStores::default(),
            ended: Arc::default(),
        };
        let environment = self.environment(&process);
        let mut options = self.options();
        if destinations.is_none() {
            options.initial_values = REACHABLE.initial_values();
        }
        let (slot, trace, id) = (process.slot.clone(), self.trace.clone(), self.id);
        let ended = process.ended.clone();
        process.runtime.spawn(async move {
            match Node::start_in(environment, options).await {
                Ok(node) => {
                    let (removed, fenced) = (node.removed(), node.fenced());
                    if let Some(destinations) = destinations {
                        slot.services
                            .get_or_init(|| Services::start(node.broker(), destinations));
                    } else {
                        let account = AccountId::DEFAULT;
                        let identity = Identity::new(node.broker(), REACHABLE, None, account);
                        let identity = slot.identity.get_or_init(|| Arc::new(identity)).clone();
                        tokio::spawn(async move {
                            let settle = identity.settle(true_time().as_millis());
                            tokio::join!(settle, identity.run_catch_up_loop())
                        });
                    }
                    let set = slot.node.set(node).is_ok();
                    debug_assert!(set, "a process starts one node");
                    tokio::select! {
                        biased;
                        _ = removed => slot.removed.store(true, Ordering::Relaxed),
                        _ = fenced => ended.store(true, Ordering::Relaxed),
                    }
                }
                Err(error) => {
                    event!(trace, "machine {id} does not start: {error}");
                    let removed = matches!(error, StartError::Removed(_));
                    slot.removed.store(removed, Ordering::Relaxed);
                    let set = slot.failure.set(error).is_ok();
                    debug_assert!(set, "a process starts one node");
                }
            }
        });
        self.process = Some(process);
        Ok(())
    }

    fn options(&self) -> NodeOptions {
        NodeOptions {
            data_dir: self.dir.clone(),
            peers_listen: Some(address(self.id)),
            members: (0..self.members).map(|m| address(m).to_string()).collect(),
            peers_address: address(self.claims).to_string(),
            http_address: String::new(),
            zone: String::new(),
            partitions: self.partitions,
            initial_values: Vec::new(),
            on_demand_window: levada_node::ON_DEMAND_WINDOW_DEFAULT,
            repair: self.repair,
            scrub: self.scrub,
            upgrade: levada_node::UpgradeOptions::default(),
        }
    }

    fn environment(&self, process: &Process) -> Environment {
        let skew = self.skew_ms.clone();
        let wall = move || {
            let right = true_time().as_millis();
            Timestamp::from_millis(right.saturating_add_signed(skew.load(Ordering::Relaxed)))
        };
        let (free, has_small_volume) = (self.free_bytes.clone(), self.has_small_volume);
        let space = move |dir: &std::path::Path| {
            if has_small_volume {
                return Ok(volume::space(dir));
            }
            Ok(Space {
                free_bytes: free.load(Ordering::Relaxed),
                total_bytes: DISK_BYTES,
            })
        };
        let (disk, omits_changed_page) = (self.disk.clone(), self.omits_changed_page);
        let log_file_bytes = self.log_file_bytes;
        let ends = process.ended.clone();
        let (stores, ended) = (process.stores.clone(), process.ended.clone());
        let open = move |paths: &StorePaths| {
            let opened = open_stores(paths, log_file_bytes, &disk, omits_changed_page, &ended)?;
            *lock(&stores) = Some((opened.log.clone(), opened.blocks.clone()));
            Ok(opened)
        };
        let below = MachineTransport::new(self.network.clone(), self.id);
        let transport: Arc<dyn Transport> = match self.tls.clone() {
            Some(tls) => Arc::new(TlsTransport { below, tls }),
            None => Arc::new(below),
        };
        let master_keys = MasterKeys {
            current: Arc::new(LocalKey::new(&MASTER_KEY)),
            old: None,
        };
        let fenced = self.fenced.clone();
        let on_start_phase = move |phase| {
            if let StartPhase::Fenced(reason) = phase {
                *lock(&fenced) = Some(reason);
            }
        };
        Environment {
            host: Host {
                wall: Arc::new(wall),
                memory: Default::default(),
                blocking: Blocking::Inline,
                end_process: Arc::new(move || ends.store(true, Ordering::Relaxed)),
            },
            transport: Some(transport),
            open_stores: Arc::new(open),
            space: Arc::new(space),
            master_keys: self.tls.is_some().then_some(master_keys),
            tier: self.tier.clone(),
            on_start_phase: Arc::new(on_start_phase),
            checks_timelines: self.checks_timelines,
        }
    }

    /// Runs the process and its disk until `now_ms`. Returns true if the process has exited.
    pub(crate) fn step(&mut self, now_ms: u64) -> bool {
        let Some(process) = &self.process else {
            return false;
        };
        if self.stopped {
            return false;
        }
        if now_ms >= self.next_write_ms {
            let opened = lock(&process.stores).clone();
            if let Some((log, blocks)) = opened {
                log.work();
                blocks.work();
            }
            self.next_write_ms = now_ms
                + self
                    .random
                    .within(self.latency.min_ms..=self.latency.max_ms);
        }
        if process.ended.load(Ordering::Relaxed) {
            return true;
        }
        process.runtime.step(now_ms);
        process.ended.load(Ordering::Relaxed)
    }

    /// Ends the process.
    pub(crate) fn crash(&mut self, how: Crash) -> io::Result<()> {
        let Some(process) = self.process.take() else {
            return Ok(());
        };
        event!(self.trace, "machine {} crashes: {how:?}", self.id);
        self.stopped = false;
        if how == Crash::PowerLoss {
            self.network.power_off(self.id);
        }
        let log = lock(&process.stores)
            .as_ref()
            .map(|(log, _)| Arc::downgrade(log));
        self.disk.ignore_writes();
        let Process {
            runtime,
            slot,
            stores,
            ..
        } = process;
        drop(runtime);
        drop((slot, stores));
        debug_assert!(
            log.is_none_or(|log| log.upgrade().is_none()),
            "something outlives the process and holds its log"
        );
        match how {
            Crash::Kill => self.disk.resume(),
            Crash::PowerLoss => self.disk.restore()?,
        }
        Ok(())
    }

    /// Pauses the process, as SIGSTOP does.
    pub(crate) fn stop(&mut self) {
        if self.process.is_some() {
            event!(self.trace, "machine {} is stopped", self.id);
            self.stopped = true;
        }
    }

    /// Resumes a paused process. Its clock jumps forward to `now_ms`.
    pub(crate) fn resume(&mut self, now_ms: u64) {
        if std::mem::take(&mut self.stopped)
            && let Some(process) = &self.process
        {
            event!(self.trace, "machine {} goes on", self.id);
            process.runtime.jump_to(now_ms - 1);
        }
    }

    /// Schedules a power loss during a write to the log or the blocks, after `calls` more disk operations.
    pub(crate) fn cut_power_in_write(&self, calls: u64) {
        event!(self.trace, "machine {} will lose power in a write", self.id);
        self.disk.arm(Fault::PowerCut, calls);
    }

    /// Makes the next sync fail, which ends the process.
    pub(crate) fn fail_sync(&self) {
        event!(self.trace, "machine {} will fail a sync", self.id);
        self.disk.arm(Fault::SyncError, 0);
    }

    /// Cancels any scheduled disk fault that has not happened yet.
    pub(crate) fn disarm(&self) {
        self.disk.disarm();
    }

    /// Whether the power is on.
    pub(crate) fn has_power(&self) -> bool {
        self.disk.has_power()
    }

    /// Makes all later syncs report success without doing anything: a bug that the simulator must detect.
    pub(crate) fn ignore_syncs(&self) {
        self.disk.ignore_syncs();
    }

    /// Stores the whole log in one file, so that lost writes truncate only its tail and never leave a gap.
    pub(crate) fn use_single_log_file(&mut self) {
        self.log_file_bytes = DISK_BYTES;
    }

    /// Uses larger log files and no compaction, so that blocks stay linked to the log.
    pub(crate) fn keep_blocks_linked(&mut self) {
        self.log_file_bytes = BULK_LOG_FILE_BYTES;
    }

    /// Makes syncs effective again.
    pub(crate) fn honor_syncs(&self) {
        self.disk.honor_syncs();
    }

    /// Empties the disk of a machine whose process has ended.
    pub(crate) fn wipe(&mut self) -> io::Result<()> {
        event!(self.trace, "machine {} is wiped", self.id);
        self.disk.untrack_files();
        match std::fs::remove_dir_all(&self.dir) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
            other => other,
        }
    }

    /// Fails if its node was fenced although its disk never lost a write.
    pub(crate) fn check_fence(&self) -> Result<(), String> {
        let Some(reason) = lock(&self.fenced).take() else {
            return Ok(());
        };
        event!(self.trace, "machine {} is fenced", self.id);
        if self.has_lost_writes {
            return Ok(());
        }
        Err(format!("machine {}: {reason}", self.id))
    }

    /// Whether its node has learned that it was removed from the cluster.
    pub(crate) fn was_removed(&self) -> bool {
        self.slot()
            .is_some_and(|slot| slot.removed.load(Ordering::Relaxed))
    }

    /// Sets the offset of the wall clock from true time.
    pub(crate) fn set_skew(&self, skew_ms: i64) {
        event!(
            self.trace,
            "the clock of machine {} is {skew_ms} ms off",
            self.id
        );
        self.skew_ms.store(skew_ms, Ordering::Relaxed);
    }

    /// Sets the free space that the disk reports. `None` restores the default.
    pub(crate) fn set_free(&self, bytes: Option<u64>) {
        event!(self.trace, "machine {} has {bytes:?} bytes free", self.id);
        self.free_bytes
            .store(bytes.unwrap_or(DISK_BYTES), Ordering::Relaxed);
    }

    /// Makes the node checkpoint each partition in sequence. Some partitions also release their whole log.
    pub(crate) fn checkpoint(&self) {
        let Some(process) = &self.process else { return };
        let Some(node) = process.slot.node() else {
            return;
        };
        event!(self.trace, "machine {} writes checkpoints", self.id);
        let (groups, trace, id) = (node.replicas().groups(), self.trace.clone(), self.id);
        process.runtime.spawn(async move {
            for group in groups {
                let written = match group.applied_index() % 2 {
                    0 => group.checkpoint().await,
                    _ => group.release_log().await,
                };
                if let Err(error) = written {
                    event!(
                        trace,
                        "machine {id}: no checkpoint of {}: {error}",
                        group.id()
                    );
                }
            }
        });
    }

    /// Sets how long syncs take.
    pub(crate) fn set_disk_latency(&mut self, latency: DiskLatency) {
        event!(self.trace, "machine {} syncs in {latency:?}", self.id);
        self.latency = latency;
        self.next_write_ms = self.next_write_ms.min(trace::now_ms() + latency.max_ms);
    }

    /// Whether a process is running.
    pub(crate) fn is_running(&self) -> bool {
        self.process.is_some()
    }

    /// The number of times that the machine has started a process.
    pub(crate) fn boots(&self) -> u64 {
        self.boots
    }

    /// The runtime and the slot of the running process, through which clients call it.
    pub(crate) fn process_handle(&self) -> Option<(tokio::runtime::Handle, Arc<Slot>)> {
        let process = self.process.as_ref()?;
        Some((process.runtime.handle().clone(), process.slot.clone()))
    }

    /// The slot of the running process.
    pub(crate) fn slot(&self) -> Option<&Slot> {
        self.process.as_ref().map(|process| &*process.slot)
    }
}

/// What a correct wall clock shows now.
pub(crate) fn true_time() -> Timestamp {
    Timestamp::from_millis(WALL_START_MS + trace::now_ms())
}
