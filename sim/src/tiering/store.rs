//! An in-memory object store that alternates between healthy periods and periods with one kind of fault.
//!
//! A corrupt write never replaces an intact object. That would be damage at rest, which tiering reports but cannot repair.

use std::collections::BTreeMap;
use std::ops::{Range, RangeInclusive};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use bytes::Bytes;
use futures::future::BoxFuture;
use levada_broker::tier::{StoreError, TierStore};
use levada_storage::object::HEADER_BYTES;

use crate::random::Random;
use crate::trace::{Trace, event, now_ms};

const PERIOD_MS: RangeInclusive<u64> = 500..=4_000;
/// The one-way latency. It is long enough for crashes to interrupt uploads.
const LATENCY_MS: RangeInclusive<u64> = 1..=60;
/// A slow round trip can exceed the timeout of a read.
const SLOW_MS: RangeInclusive<u64> = 200..=3_000;
/// A late write can arrive after its retry.
const LATE_MS: RangeInclusive<u64> = 100..=8_000;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Fault {
    /// Requests fail without effect.
    Outage,
    Slow,
    /// Writes and deletions take effect, but return an error.
    LostResponse,
    /// Writes return an error, and take effect later.
    LateWrite,
    /// Writes succeed, but store damaged data.
    CorruptWrite,
    /// Reads return damaged data.
    CorruptRead,
}

const FAULTS: [Fault; 6] = [
    Fault::Outage,
    Fault::Slow,
    Fault::LostResponse,
    Fault::LateWrite,
    Fault::CorruptWrite,
    Fault::CorruptRead,
];

struct Object {
    uploaded: Bytes,
    /// The stored bytes, if they differ from the uploaded ones.
    damaged: Option<Bytes>,
}

pub(crate) struct State {
    random: Random,
    objects: BTreeMap<String, Object>,
    /// Each with its time of arrival.
    late_writes: Vec<(u64, String, Bytes)>,
    fault: Option<Fault>,
    period_end_ms: u64,
    /// Requests for an object's first chunk, which only readers of records send.
    pub(crate) chunk_reads: u64,
    /// Canary: every upload is corrupt, but passes its verification.
    pub(crate) defeats_verification: bool,
    /// Canary: deletions have no effect.
    pub(crate) ignores_deletes: bool,
}

impl State {
    pub(crate) fn start_random_faults(&mut self) {
        self.period_end_ms = 0;
    }

    /// Replaces the random faults with a permanent one, or with none.
    pub(crate) fn set_fault(&mut self, fault: Option<Fault>) {
        (self.fault, self.period_end_ms) = (fault, u64::MAX);
    }

    /// Whether an object has the bytes that were uploaded; `None` if it does not exist.
    pub(crate) fn is_intact(&self, key: &str) -> Option<bool> {
        self.objects.get(key).map(|object| object.damaged.is_none())
    }

    /// The keys of all objects except the owner record, markers and probes.
    pub(crate) fn data_keys(&self) -> Vec<String> {
        let keys = self.objects.keys();
        keys.filter(|key| key.matches('/').count() > 1)
            .cloned()
            .collect()
    }

    fn write(&mut self, key: &str, uploaded: Bytes, is_corrupt: bool) {
        let is_corrupt = is_corrupt && self.is_intact(key) != Some(true);
        // Only an operator can replace a corrupt owner record.
        let is_damaged = (is_corrupt || self.defeats_verification) && !key.ends_with("/owner");
        let damaged = is_damaged.then(|| self.damage(&uploaded));
        self.objects
            .insert(key.to_owned(), Object { uploaded, damaged });
    }

    fn read(&mut self, key: &str, range: Range<usize>) -> Result<Bytes, StoreError> {
        let object = self.objects.get(key).ok_or(StoreError::NotFound)?;
        let hides_damage = self.defeats_verification && range.len() == object.uploaded.len();
        let damaged = object.damaged.as_ref().filter(|_| !hides_damage);
        let bytes = damaged.unwrap_or(&object.uploaded);
        let bytes = bytes.slice(range.start.min(bytes.len())..range.end.min(bytes.len()));
        self.chunk_reads += u64::from(range.start == HEADER_BYTES);
        if self.fault == Some(Fault::CorruptRead) && !bytes.is_empty() {
            return Ok(self.damage(&bytes));
        }
        Ok(bytes)
    }

    /// Truncates `bytes` or flips a bit.
    fn damage(&mut self, bytes: &[u8]) -> Bytes {
        let (mut damaged, at) = (bytes.to_vec(), self.random.index(bytes.len()));
        if self.random.per_mille(500) {
            damaged.truncate(at);
        } else {
            damaged[at] ^= 1;
        }
        damaged.into()
    }

    fn acknowledge(&self) -> Result<(), StoreError> {
        match self.fault {
            Some(Fault::LostResponse) => Err(StoreError::Failed("connection reset".to_owned())),
            _ => Ok(()),
        }
    }
}

pub(crate) struct Store {
    state: Mutex<State>,
    trace: Arc<Trace>,
}

impl Store {
    /// An empty store with random faults.
    pub(crate) fn new(seed: u64, trace: Arc<Trace>) -> Arc<Self> {
        let state = Mutex::new(State {
            random: Random::new(seed, "object store"),
            objects: BTreeMap::new(),
            late_writes: Vec::new(),
            fault: None,
            period_end_ms: 0,
            chunk_reads: 0,
            defeats_verification: false,
            ignores_deletes: false,
        });
        Arc::new(Self { state, trace })
    }

    pub(crate) fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Applies the late writes that are due, and starts the next period when the current one ends.
    pub(crate) fn advance(&self) {
        let mut state = self.lock();
        let due: Vec<_> = state
            .late_writes
            .extract_if(.., |write| write.0 <= now_ms())
            .collect();
        for (_, key, bytes) in due {
            event!(self.trace, "store: late write of {key}");
            state.write(&key, bytes, false);
        }
        if now_ms() >= state.period_end_ms {
            let fault = FAULTS[state.random.index(FAULTS.len())];
            state.fault = state.random.per_mille(500).then_some(fault);
            state.period_end_ms = now_ms() + state.random.within(PERIOD_MS);
            event!(self.trace, "store: fault {:?}", state.fault);
        }
    }

    fn latency(&self) -> Duration {
        let mut state = self.lock();
        let is_slow = state.fault == Some(Fault::Slow);
        Duration::from_millis(
            state
                .random
                .within(if is_slow { SLOW_MS } else { LATENCY_MS }),
        )
    }

    fn request<'a, T: Send + 'a>(
        &'a self,
        method: &'static str,
        key: &'a str,
        handle: impl FnOnce(&mut State) -> Result<T, StoreError> + Send + 'a,
    ) -> BoxFuture<'a, Result<T, StoreError>> {
        Box::pin(async move {
            tokio::time::sleep(self.latency()).await;
            let fault = self.lock().fault;
            event!(self.trace, "store: {method} {key}, fault {fault:?}");
            if fault == Some(Fault::Outage) {
                return Err(StoreError::Failed("connection refused".to_owned()));
            }
            let result = handle(&mut self.lock());
            tokio::time::sleep(self.latency()).await;
            result
        })
    }
}

impl TierStore for Store {
    fn location(&self) -> &str {
        "memory://tier"
    }

    fn put<'a>(&'a self, key: &'a str, bytes: Bytes) -> BoxFuture<'a, Result<(), StoreError>> {
        self.request("PUT", key, move |state| {
            if state.fault == Some(Fault::LateWrite) {
                let at_ms = now_ms() + state.random.within(LATE_MS);
                state.late_writes.push((at_ms, key.to_owned(), bytes));
                return Err(StoreError::TimedOut);
            }
            state.write(key, bytes, state.fault == Some(Fault::CorruptWrite));
            state.acknowledge()
        })
    }

    fn get<'a>(
        &'a self,
        key: &'a str,
        range: Range<usize>,
    ) -> BoxFuture<'a, Result<Bytes, StoreError>> {
        self.request("GET", key, move |state| state.read(key, range))
    }

    fn delete<'a>(&'a self, key: &'a str) -> BoxFuture<'a, Result<(), StoreError>> {
        self.request("DELETE", key, move |state| {
            if !state.ignores_deletes {
                state.objects.remove(key);
            }
            state.acknowledge()
        })
    }
}
