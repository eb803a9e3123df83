//! Flow control for the link to a remote endpoint, which all routes of a node share.
//!
//! A window limits the data in flight in each direction. It grows while requests are fast, and shrinks when they are slow or
//! time out, so that a slow link carries a few requests that finish instead of many that do not.

use std::collections::HashMap;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use levada_capacity::FairSemaphore;
use tokio::sync::watch;
use tokio::time::Instant;

use crate::delivery::DeliveryError;

/// The duration of a request that a window aims for.
const LATENCY_TARGET: Duration = Duration::from_secs(2);
/// A longer request shrinks its window.
pub(super) const LATENCY_MAX: Duration = Duration::from_secs(4);
/// The smallest, initial and largest size of the window for sends, in bytes. One account gets half of a window.
const SEND_BYTES: [usize; 3] = [32 << 10, 512 << 10, 64 << 20];
/// The same for receives, in messages, because their size is unknown in advance.
const RECEIVE_MESSAGES: [usize; 3] = [2, 2, 640];
/// Concurrent polls of idle queues, of each kind.
const LONG_POLLS_MAX: usize = 32;
const SHORT_POLLS_MAX: usize = 32;
/// The number of links, or of a link's queues, above which unused ones are removed.
const ENTRIES_MAX: usize = 16_384;

/// Shared state by name.
#[derive(Default)]
pub(crate) struct Table<T>(Mutex<HashMap<String, Arc<T>>>);

impl<T: Default> Table<T> {
    pub(super) fn get(&self, name: &str) -> Arc<T> {
        let mut entries = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if !entries.contains_key(name) && entries.len() >= ENTRIES_MAX {
            entries.retain(|_, entry| Arc::strong_count(entry) > 1);
        }
        Arc::clone(entries.entry(name.to_owned()).or_default())
    }
}

/// By host and port.
pub(crate) type Links = Table<Link>;

pub(crate) struct Link {
    pub(super) sends: Window,
    pub(super) receives: Window,
    pub(super) long_polls: FairSemaphore,
    pub(super) short_polls: FairSemaphore,
    /// The last timeout of a send. The sends that wait for the window fail with it, instead of timing out one by one.
    pub(super) timeout: watch::Sender<Option<DeliveryError>>,
    /// By ARN.
    pub(super) queues: Table<watch::Sender<QueueState>>,
}

impl Default for Link {
    fn default() -> Self {
        Self {
            sends: Window::new(SEND_BYTES),
            receives: Window::new(RECEIVE_MESSAGES),
            long_polls: FairSemaphore::new(LONG_POLLS_MAX),
            short_polls: FairSemaphore::new(SHORT_POLLS_MAX),
            timeout: watch::Sender::default(),
            queues: Table::default(),
        }
    }
}

/// What the last receives from a queue have shown.
#[derive(Default)]
pub(crate) struct QueueState {
    /// Whether the last receive returned fewer messages than it requested.
    pub(super) is_drained: bool,
    /// When the last receive started, if the drained queue returned nothing.
    pub(super) empty_since: Option<Instant>,
    /// The end of a pause that the endpoint requested, or that a lost lease requires.
    pub(super) resume_at: Option<Instant>,
    /// The time that the last messages took to arrive.
    pub(super) transfer_time: Duration,
    /// The receives in flight whose lease may expire. Another receive would count their messages again.
    pub(super) overdue: usize,
}

pub(super) struct Window {
    pub(super) permits: FairSemaphore,
    min: usize,
    max: usize,
}

impl Window {
    fn new([min, initial, max]: [usize; 3]) -> Self {
        Self {
            permits: FairSemaphore::new(initial),
            min,
            max,
        }
    }

    /// A request size that leaves capacity for a second request.
    pub(super) fn request_size(&self) -> usize {
        (self.permits.capacity() / 4).max(1)
    }

    /// Records a request that transferred `size` and still holds its permits. `was_reduced` means that the window
    /// limited its size.
    pub(super) fn adapt(&self, size: usize, elapsed: Duration, was_reduced: bool) {
        if elapsed > LATENCY_MAX {
            let in_flight = self.permits.held().max(size) as f64;
            let fitting = 2.0 * in_flight * LATENCY_TARGET.div_duration_f64(elapsed);
            self.permits
                .resize(|old| old.min(fitting as usize).max(self.min));
        } else if elapsed < LATENCY_TARGET && (was_reduced || self.permits.is_contended()) {
            self.permits.resize(|old| (old + size).min(self.max));
        }
    }

    /// Records a timeout.
    pub(super) fn collapse(&self) {
        self.permits.resize(|_| self.min);
    }
}
