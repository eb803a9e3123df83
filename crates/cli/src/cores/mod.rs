//! The cores of a node: how many workers its runtime has, and where they run (ADR 51).
//!
//! On a busy machine with few cores Linux wakes a thread where its waker runs, even while another core is idle. Workers that wake each
//! other then queue on one core while another waits for the disk. So a busy worker keeps to a core of its own. One with little to do,
//! or whose core is never idle, runs wherever the kernel puts it.

mod kernel;

use std::cell::Cell;
use std::num::NonZeroUsize;
use std::ops::Range;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::thread::available_parallelism;
use std::time::{Duration, Instant};

use levada_server::Peers;
use levada_server::doctor::is_this_machine;
use tokio::runtime::Builder;

/// With more cores the kernel is left to choose: it has more to choose from, and knows which share a cache.
const CORES_MAX: usize = 4;
/// How often a worker decides where it runs: long beside the 10 ms in which the kernel counts idle time.
const PERIOD: Duration = Duration::from_millis(200);
/// A worker is busy if it was awake for this part of a period.
const BUSY_DIVISOR: u32 = 4;
/// A core has time to spare if it was idle for this part of a period.
const SPARE_DIVISOR: u32 = 16;

/// The runtime of a node with these peers.
pub(crate) fn runtime(peers: Option<&Peers>) -> Builder {
    let mut builder = Builder::new_multi_thread();
    // tokio reads that variable itself.
    if std::env::var_os("TOKIO_WORKER_THREADS").is_none()
        && let Ok(cores) = available_parallelism()
    {
        let share = peers.map_or(0..cores.get(), |peers| {
            share_of(cores, &peers.members, &peers.address)
        });
        builder.worker_threads(share.len());
        // Under a quota the cores are shared with strangers, and every node among them would choose the same.
        if cores.get() <= CORES_MAX && kernel::allowed().len() == cores.get() {
            keep_to(share, &mut builder);
        }
    }
    builder
}

/// This node's share of the cores, which may reach past the last. Members on the loopback run on this machine, and more threads than
/// cores only wake and displace each other.
fn share_of(cores: NonZeroUsize, members: &[String], own: &str) -> Range<usize> {
    let here = || members.iter().filter(|member| is_this_machine(member));
    let count = cores.get().div_ceil(here().count().max(1));
    let first = here().filter(|member| member.as_str() < own).count() * count;
    first..first + count
}

/// Gives each worker one core of `share` as its home.
fn keep_to(share: Range<usize>, builder: &mut Builder) {
    thread_local! {
        static WORKER: Cell<Option<Worker>> = const { Cell::new(None) };
    }
    let next = AtomicUsize::new(share.start);
    // A thread is born with the cores of the worker that asked for it.
    builder.on_thread_start(|| kernel::run_on(&kernel::allowed()));
    // Only workers park.
    builder.on_thread_park(move || {
        let now = Instant::now();
        let new = || Worker::new(next.fetch_add(1, Ordering::Relaxed), now);
        let mut worker = WORKER.get().unwrap_or_else(new);
        if worker.parks(now) {
            settle(&mut worker, now);
        }
        WORKER.set(Some(worker));
    });
    builder.on_thread_unpark(|| {
        let woke = Instant::now();
        WORKER.set(WORKER.get().map(|worker| Worker { woke, ..worker }));
    });
}

/// Tells the kernel where this worker runs in the next period.
fn settle(worker: &mut Worker, now: Instant) {
    let allowed = kernel::allowed();
    // One for which no core is left fills the gaps of the others.
    let home = allowed.get(worker.home).copied();
    let stays = worker.stays_home(now, home.and_then(kernel::idle_time));
    match home.filter(|_| stays) {
        Some(home) => kernel::run_on(&[home]),
        None => kernel::run_on(&allowed),
    }
}

/// What a worker knows of its current period.
#[derive(Clone, Copy)]
struct Worker {
    /// Which of the allowed cores is its own.
    home: usize,
    since: Instant,
    /// For how long its home had ever been idle at that time.
    idle: Option<Duration>,
    /// For how long it was awake, until it last parked.
    awake: Duration,
    woke: Instant,
}

impl Worker {
    fn new(home: usize, now: Instant) -> Self {
        Self {
            home,
            since: now,
            idle: None,
            awake: Duration::ZERO,
            woke: now,
        }
    }

    /// Notes that it goes to sleep. Returns whether the period is over.
    fn parks(&mut self, now: Instant) -> bool {
        self.awake += now - self.woke;
        now - self.since >= PERIOD
    }

    /// Begins the next period. Returns whether in the last it was busy, and its home had time to spare.
    fn stays_home(&mut self, now: Instant, idle: Option<Duration>) -> bool {
        let next = Self {
            idle,
            ..Self::new(self.home, now)
        };
        let last = std::mem::replace(self, next);
        let period = now - last.since;
        let spare = idle.zip(last.idle).map(|(a, b)| a.saturating_sub(b));
        last.awake >= period / BUSY_DIVISOR && spare >= Some(period / SPARE_DIVISOR)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MS: Duration = Duration::from_millis(1);

    #[test]
    fn nodes_on_one_machine_share_its_cores() {
        let here = ["[::1]:2", "127.0.0.1:1", "localhost:3"];
        let apart = ["10.0.0.1:1", "levada-1.levada:1", "localhost.example:1"];
        for (cores, members, own, share) in [
            (2, &here[..], "127.0.0.1:1", 0..1),
            (2, &here, "[::1]:2", 1..2),
            (2, &here, "localhost:3", 2..3),
            (8, &here, "[::1]:2", 3..6),
            (8, &apart, "localhost.example:1", 0..8),
            (8, &[], "", 0..8),
        ] {
            let members: Vec<String> = members.iter().map(|&member| member.into()).collect();
            let cores = NonZeroUsize::new(cores).unwrap();
            assert_eq!(share_of(cores, &members, own), share, "{own}");
        }
    }

    #[test]
    fn a_busy_worker_stays_at_a_home_that_has_time_to_spare() {
        let mut worker = Worker::new(0, Instant::now());
        for (why, work, idle_ms, stays) in [
            ("nothing is known of its home", 5, Some(1_000), false),
            ("busy", 3, Some(1_020), true),
            ("little to do", 2, Some(1_120), false),
            ("another program has that core", 9, Some(1_130), false),
            ("it has left", 9, Some(1_180), true),
            ("the kernel does not say", 9, None, false),
        ] {
            let mut now = worker.since;
            for step in 1..=20 {
                now += 10 * MS;
                worker.woke = now - work * MS;
                assert_eq!(worker.parks(now), step == 20);
            }
            let idle = idle_ms.map(Duration::from_millis);
            assert_eq!(worker.stays_home(now, idle), stays, "{why}");
        }
    }

    #[test]
    #[cfg(target_os = "linux")]
    fn threads_that_a_worker_starts_leave_its_core() {
        let own = || rustix::thread::sched_getaffinity(None).unwrap().count() as usize;
        let allowed = kernel::allowed();
        let (first, all) = (allowed[0], allowed.len());
        let mut builder = Builder::new_multi_thread();
        keep_to(0..1, builder.worker_threads(1));
        let runtime = builder.enable_time().build().unwrap();
        let work = runtime.spawn(async move {
            kernel::run_on(&[first]);
            assert_eq!(own(), 1);
            let of_blocking = tokio::task::spawn_blocking(own).await.unwrap();
            // With little to do the worker is set free, too.
            while own() < all {
                tokio::time::sleep(PERIOD).await;
            }
            of_blocking
        });
        let ended = runtime.block_on(async { tokio::time::timeout(100 * PERIOD, work).await });
        assert_eq!(ended.unwrap().unwrap(), all);
    }
}
