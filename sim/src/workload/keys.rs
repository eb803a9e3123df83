//! An administrator that rotates the root user's access key repeatedly, and tests the old and the new key on every
//! node.
//!
//! A change without a response may still be applied later. So each change names the key that it replaces, and does
//! nothing if that key no longer exists.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use levada_identity::{Identity, IdentityError, Transaction};
use levada_types::AccountId;

use super::Shared;
use crate::event::Event;
use crate::key_event::KeyEvent;
use crate::net::MachineId;
use crate::random::Random;
use crate::trace::{self, event};

/// The delay between two rotations, in milliseconds.
const DELAY_MS_MIN: u64 = 500;
const DELAY_MS_MAX: u64 = 4_000;
/// The delay before a failed change is retried.
const RETRY_DELAY: Duration = Duration::from_millis(100);

/// The administrator's progress.
#[derive(Default)]
pub(crate) struct Progress(AtomicBool);

impl Progress {
    /// Whether the last key has been tested after all faults ended.
    pub(crate) fn has_ended(&self) -> bool {
        self.0.load(Ordering::Relaxed)
    }
}

/// Runs until a rotation has completed in a healthy cluster.
pub(super) async fn run(shared: Arc<Shared>) {
    let mut random = Random::new(shared.seed, "administrator");
    let mut last: Option<String> = None;
    let mut is_last = false;
    while !is_last {
        let pause = random.within(DELAY_MS_MIN..=DELAY_MS_MAX);
        tokio::time::sleep(Duration::from_millis(pause)).await;
        let is_healthy = shared.is_draining();
        let (key, is_acknowledged) = replace(&shared, last.clone(), &mut random).await;
        let created = KeyEvent::Created { key: key.clone() };
        shared.record(Event::Key(created));
        if let Some(last) = last.filter(|_| is_acknowledged) {
            let at_ms = trace::now_ms();
            let ended = KeyEvent::Revoked {
                key: last.clone(),
                at_ms,
            };
            shared.record(Event::Key(ended));
            try_everywhere(&shared, &last, is_healthy).await;
            is_last = is_healthy;
        }
        try_everywhere(&shared, &key, is_healthy).await;
        last = Some(key);
    }
    shared.keys.0.store(true, Ordering::Relaxed);
}

/// Replaces the last key. Returns the current key, and whether the acknowledged attempt itself created it.
async fn replace(shared: &Shared, last: Option<String>, random: &mut Random) -> (String, bool) {
    loop {
        let machine = random.index(shared.access.machines());
        let expected = last.clone();
        let replaced = shared
            .access
            .identify(machine, move |identity| change(identity, expected))
            .await;
        match replaced {
            Some(Ok(key)) => return key,
            other => {
                event!(shared.trace, "no key yet: {other:?}");
                tokio::time::sleep(RETRY_DELAY).await;
            }
        }
    }
}

async fn change(
    identity: Arc<Identity>,
    expected: Option<String>,
) -> Result<(String, bool), IdentityError> {
    let edit = |of: &mut Transaction<'_>| {
        let found = of.keys(None)?.into_iter().next().map(|(id, _)| id);
        if let Some(found) = found.clone().filter(|_| found != expected) {
            return Ok((found, false));
        }
        if let Some(found) = found {
            of.delete_key(None, &found)?;
        }
        Ok((of.create_key(None)?.id, true))
    };
    identity
        .change(AccountId::DEFAULT, trace::now_ms(), edit)
        .await
}

/// Tests a key on every machine. `was_healthy` is true if the rotation started after all faults had ended.
async fn try_everywhere(shared: &Shared, key: &str, was_healthy: bool) {
    for machine in 0..shared.access.machines() {
        let (at_ms, key_id) = (trace::now_ms(), key.to_owned());
        let is_healthy = was_healthy && is_member(shared, machine);
        let response = shared
            .access
            .identify(machine, move |identity| is_accepted(identity, key_id))
            .await;
        let tried = KeyEvent::Probed {
            key: key.to_owned(),
            machine,
            at_ms,
            is_accepted: response.flatten(),
            is_healthy,
        };
        shared.record(Event::Key(tried));
    }
}

fn is_member(shared: &Shared, machine: MachineId) -> bool {
    let members = shared.members.get();
    members.is_some_and(|members| members.contains(&machine))
}

/// Looks up a key as the gateway does for a signed request.
async fn is_accepted(identity: Arc<Identity>, key: String) -> Option<bool> {
    if !identity.confirm_current().await {
        return None;
    }
    let now_ms = trace::now_ms();
    if identity.lookup_local(&key, None, now_ms).is_some() {
        return Some(true);
    }
    let found = identity.lookup(&key, None, now_ms).await.ok()?;
    Some(found.is_some())
}
