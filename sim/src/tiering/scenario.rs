//! The steps that `--tiering` adds to a run: its settings, the wait for an upload, and the stream's expiry or deletion.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use levada_broker::tier::{DirectoryIdentity, TierOptions};

use super::references::References;
use super::store::{Fault, Store};
use crate::nemesis::{Canary, Nemesis};
use crate::random::Random;
use crate::repair::advance;
use crate::stepped::SteppedRuntime;
use crate::trace::event;
use crate::workload::stream;
use crate::world::{Failure, World};

const USED: &str = "objects are uploaded and read";
const DELETED: &str = "expired objects are deleted";
const HOUR_MS: u64 = 3_600_000;
/// The records of the run's first minute expire at this time. Later ones remain, also in the same object.
const FIRST_EXPIRY_MS: u64 = stream::RETENTION_HOURS as u64 * HOUR_MS + 60_000;
/// Time for a leader to notice a new block and start its upload.
const UPLOAD_MS: u64 = 3_000;
/// The duration of faults after the expiry. It allows for a restart and the delay of a deletion.
const FAULT_MS: u64 = 15_000;
/// Without faults, each step completes within this time.
const STEP_MS_MAX: u64 = 60_000;
const CHECK_INTERVAL_MS: u64 = 100;

/// Gives all machines a store, with limits that depend on the seed.
pub(crate) fn enable(world: &mut World, canary: Option<Canary>) {
    let mut random = Random::new(world.shared.seed, "tiering settings");
    let store = Store::new(world.shared.seed, world.trace.clone());
    store.lock().defeats_verification = canary == Some(Canary::UnverifiedUpload);
    store.lock().ignores_deletes = canary == Some(Canary::IgnoredDelete);
    let by_age = random.per_mille(300);
    for machine in &mut world.machines {
        machine.tier = Some(TierOptions {
            store: store.clone(),
            local_age: Duration::from_millis(if by_age { 1_000 } else { HOUR_MS }),
            local_bytes: (!by_age).then(|| random.within(0..=600_000)),
            cache_bytes: random.within(300_000..=3_000_000) as usize,
            delete_delay: Duration::ZERO,
            directory: Arc::new(|| Ok(DirectoryIdentity::default())),
            applies_to: |stream, _| stream.name != crate::scrub::COLD_STREAM,
        });
    }
    world.shared.stream.is_tiered.store(true, Ordering::Relaxed);
    world.tiering = Some(References::new(store));
}

/// Ends the store's faults, and lets the producers continue until an object exists.
pub(crate) fn heal(world: &mut World, nemesis: &mut Nemesis) -> Result<(), Failure> {
    let Some(tiering) = &world.tiering else {
        return Ok(());
    };
    tiering.store.lock().set_fault(None);
    wait(world, nemesis, USED, |tiering| {
        (tiering.objects() == 0).then(|| "no upload was committed".to_owned())
    })
}

/// After the stream was verified, deletes it or lets it expire under faults. The store must end up empty.
pub(crate) fn expire(world: &mut World, nemesis: &mut Nemesis) -> Result<(), Failure> {
    let Some(tiering) = &world.tiering else {
        return Ok(());
    };
    let store = tiering.store.clone();
    let (objects, reads) = (tiering.objects(), store.lock().chunk_reads);
    event!(world.trace, "tiering: {objects} objects, {reads} reads");
    if reads == 0 {
        let what = "no record was read from the store".to_owned();
        return Err(Failure::Violation {
            invariant: USED,
            what,
        });
    }
    // Stops the clients, whose invariants assume that nothing expires.
    world.clients = SteppedRuntime::new(world.now_ms)?;
    // Leaves objects in the store whose uploads are still pending.
    store.lock().set_fault(Some(Fault::LostResponse));
    world
        .clients
        .spawn(stream::put_blocks(world.shared.clone()));
    advance(world, nemesis, UPLOAD_MS)?;
    if world.shared.seed.is_multiple_of(2) {
        world.clients.spawn(stream::delete(world.shared.clone()));
    } else {
        world.outage(FIRST_EXPIRY_MS.saturating_sub(world.now_ms))?;
    }
    store.lock().start_random_faults();
    for _ in 0..FAULT_MS {
        advance(world, nemesis, 1)?;
        nemesis.act(world)?;
    }
    nemesis.end_all_faults(world)?;
    store.lock().set_fault(None);
    world.outage(HOUR_MS)?;
    wait(world, nemesis, DELETED, |tiering| {
        let objects = tiering.objects() + tiering.uploads();
        (objects > 0).then(|| format!("{objects} objects are still referenced"))
    })?;
    // An abandoned upload is deleted again after an hour.
    world.outage(HOUR_MS)?;
    wait(world, nemesis, DELETED, |tiering| {
        let (pending, keys) = (tiering.deletions(), tiering.store.lock().data_keys());
        (pending > 0 || !keys.is_empty())
            .then(|| format!("{pending} deletions are pending, and the store contains {keys:?}"))
    })
}

/// Runs without new faults until `violation` returns `None`.
fn wait(
    world: &mut World,
    nemesis: &mut Nemesis,
    invariant: &'static str,
    violation: impl Fn(&References) -> Option<String>,
) -> Result<(), Failure> {
    let deadline = world.now_ms + STEP_MS_MAX;
    while let Some(what) = world.tiering.as_ref().and_then(&violation) {
        if world.now_ms >= deadline {
            return Err(Failure::Violation { invariant, what });
        }
        advance(world, nemesis, CHECK_INTERVAL_MS)?;
    }
    Ok(())
}
