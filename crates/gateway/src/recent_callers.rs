//! Callers who have proved lately who they are, each with a precedent by which its next request is checked with less work.
//!
//! Each thread has places of its own, so what it finds there is in its core's cache. Kept by connection, a precedent took as long to
//! fetch from memory as it saved.

use std::cell::Cell;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use http::{HeaderMap, header};
use levada_identity::Principal;
use levada_wire::sigv4::{self, Precedent};

/// Threads beyond so many share their places.
const THREADS_MAX: usize = 32;
/// Of each thread. Callers who get the same one displace each other.
const PLACES: usize = 64;
/// Of so many requests that a thread checks in full one becomes a precedent: where callers displace each other, most are in vain.
const ONE_IN: u32 = 16;

static THREADS: AtomicUsize = AtomicUsize::new(0);

thread_local! {
    static THREAD: usize = THREADS.fetch_add(1, Ordering::Relaxed) % THREADS_MAX;
    static CHECKED: Cell<u32> = const { Cell::new(0) };
}

/// A caller, and a request by its key.
#[derive(Debug)]
pub(crate) struct Recent {
    pub(crate) precedent: Box<Precedent>,
    pub(crate) principal: Arc<Principal>,
    /// The catalog's, before the principal was looked up. In any other it may have lost its key or a policy.
    pub(crate) generation: u64,
}

/// Where a request's caller is kept, if anywhere.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Place(usize);

impl Place {
    pub(crate) fn of(headers: &HeaderMap) -> Option<Self> {
        let authorization = headers.get(header::AUTHORIZATION)?;
        Some(Self(sigv4::client_hint(authorization.as_bytes())? % PLACES))
    }
}

#[derive(Debug)]
pub(crate) struct RecentCallers(Box<[Mutex<Option<Recent>>]>);

impl Default for RecentCallers {
    fn default() -> Self {
        Self(
            (0..THREADS_MAX * PLACES)
                .map(|_| Mutex::default())
                .collect(),
        )
    }
}

impl RecentCallers {
    /// Whoever is there, if the catalog is as it was. Until it is [kept](Self::keep) again, other requests find nobody.
    pub(crate) fn take(&self, place: Place, generation: u64) -> Option<Recent> {
        let recent = self.lock(place).take();
        recent.filter(|recent| recent.generation == generation)
    }

    pub(crate) fn keep(&self, place: Place, recent: Recent) {
        *self.lock(place) = Some(recent);
    }

    /// Counts a request that was checked in full; whether it should become a precedent.
    pub(crate) fn wants_precedent() -> bool {
        CHECKED.replace((CHECKED.get() + 1) % ONE_IN) == 0
    }

    fn lock(&self, Place(place): Place) -> MutexGuard<'_, Option<Recent>> {
        let of_thread = &self.0[THREAD.with(|thread| thread * PLACES) + place];
        of_thread.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
