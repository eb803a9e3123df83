//! The state of open connections, and the periodic sweep that closes those that have timed out.
//!
//! Requests have no timers. Instead, each connection records its phase and the second when it started in atomics, and
//! one task checks all connections once a second. Both the I/O layer below hyper and the request handler update this
//! state.

use std::collections::HashMap;
use std::net::{IpAddr, SocketAddr};
use std::sync::atomic::{AtomicBool, AtomicU32, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, OnceLock, PoisonError};
use std::task::Waker;

use tokio::task::AbortHandle;

use crate::limits::{
    FIRST_BYTE_SECS_MAX, HEAD_READ_SECS_MAX, IDLE_SECS_MAX, WRITE_STALL_SECS_MAX,
    connections_per_address,
};
use crate::slots::address_group;
use levada_capacity::MemoryPool;
use levada_host::quotas::ConnectionPermit;
use levada_host::web::memory::{ConnectionLimit, RequestBudget};

/// The `stalled_since` of a connection whose writes are not blocked.
const NOT_STALLED: u32 = u32::MAX;
/// The idle timeout of an HTTP/2 connection over its account's quota. An immediate GOAWAY would make some clients lose the error.
const OVER_QUOTA_IDLE_SECS_MAX: u32 = 1;

/// One connection's phase. Times are seconds of the table's clock.
#[derive(Debug)]
pub(crate) struct Connection {
    clock: Arc<Clock>,
    /// A head is being read: its first byte has arrived, its last has not.
    in_head: AtomicBool,
    /// When the current phase started.
    since: AtomicU32,
    /// The number of requests in flight.
    requests: AtomicU32,
    /// HTTP/2 frames arrive at any time, so incoming bytes do not indicate the start of a request head.
    is_h2: AtomicBool,
    stalled_since: AtomicU32,
    /// No byte has arrived yet.
    is_silent: AtomicBool,
    bodies: ConnectionLimit,
    responses: ConnectionLimit,
    /// Counts the connection against the account of its latest API call.
    pub(crate) quota_permit: Mutex<Option<ConnectionPermit>>,
    is_over_quota: AtomicBool,
    /// `1.2` or `1.3`, after a TLS handshake.
    pub(crate) tls_version: OnceLock<&'static str>,
    info: ConnectionInfo,
}

/// The fixed properties of a connection.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct ConnectionInfo {
    /// Whether it uses TLS.
    pub(crate) is_tls: bool,
    /// Whether it exceeds the connection limits, and so may only make health checks.
    pub(crate) is_for_health: bool,
    /// The local address that the client connected to.
    pub(crate) local: Option<SocketAddr>,
}

/// Counts sweeps, which are at least a second apart. Unlike elapsed time, it stops while the node is overloaded or paused,
/// so a client does not time out because the node failed to read its request.
#[derive(Debug, Default)]
struct Clock(AtomicU32);

impl Clock {
    fn now(&self) -> u32 {
        self.0.load(Ordering::Relaxed)
    }
}

impl Connection {
    fn new(clock: Arc<Clock>, info: ConnectionInfo) -> Self {
        let since = AtomicU32::new(clock.now());
        Self {
            clock,
            in_head: AtomicBool::new(false),
            since,
            requests: AtomicU32::new(0),
            is_h2: AtomicBool::new(false),
            stalled_since: AtomicU32::new(NOT_STALLED),
            is_silent: AtomicBool::new(true),
            bodies: ConnectionLimit::for_bodies(),
            responses: ConnectionLimit::for_responses(),
            quota_permit: Mutex::new(None),
            tls_version: OnceLock::new(),
            is_over_quota: AtomicBool::new(false),
            info,
        }
    }

    /// The connection's fixed properties.
    pub(crate) const fn info(&self) -> ConnectionInfo {
        self.info
    }

    /// The memory budget for a request body, which also counts against the node's pool.
    pub(crate) const fn body_budget<'a>(
        &'a self,
        pool: &'a MemoryPool,
        is_h2: bool,
    ) -> RequestBudget<'a> {
        self.bodies.budget(pool, is_h2)
    }

    /// The memory budget for a response, which also counts against the node's pool.
    pub(crate) const fn response_budget<'a>(
        &'a self,
        pool: &'a MemoryPool,
        is_h2: bool,
    ) -> RequestBudget<'a> {
        self.responses.budget(pool, is_h2)
    }

    /// Records whether the latest API call exceeded the connection quota. If so, the connection is closed when idle.
    pub(crate) fn set_over_quota(&self, is_over: bool) {
        self.is_over_quota.store(is_over, Ordering::Relaxed);
    }

    pub(crate) fn is_over_quota(&self) -> bool {
        self.is_over_quota.load(Ordering::Relaxed)
    }

    /// Records that bytes have arrived.
    pub(crate) fn bytes_read(&self) {
        if self.requests.load(Ordering::Relaxed) == 0 && !self.in_head.load(Ordering::Relaxed) {
            self.since.store(self.clock.now(), Ordering::Relaxed);
            self.in_head.store(true, Ordering::Relaxed);
            self.is_silent.store(false, Ordering::Relaxed);
        }
    }

    /// Records that a write is blocked because the peer is not reading.
    pub(crate) fn write_stalled(&self) {
        if self.stalled_since.load(Ordering::Relaxed) == NOT_STALLED {
            self.stalled_since
                .store(self.clock.now(), Ordering::Relaxed);
        }
    }

    /// Records that a write made progress.
    pub(crate) fn bytes_written(&self) {
        if self.stalled_since.load(Ordering::Relaxed) != NOT_STALLED {
            self.stalled_since.store(NOT_STALLED, Ordering::Relaxed);
        }
    }

    /// Records that a request head is complete. The request ends when the guard is dropped.
    pub(crate) fn start_request(self: &Arc<Self>, is_h2: bool) -> RequestGuard {
        if is_h2 && !self.is_h2.load(Ordering::Relaxed) {
            self.is_h2.store(true, Ordering::Relaxed);
        }
        self.requests.fetch_add(1, Ordering::Relaxed);
        self.in_head.store(false, Ordering::Relaxed);
        RequestGuard(Arc::clone(self))
    }

    /// Whether the timeout of the current phase has expired.
    fn is_overdue(&self, now: u32) -> bool {
        let stalled_since = self.stalled_since.load(Ordering::Relaxed);
        if stalled_since != NOT_STALLED && now.saturating_sub(stalled_since) > WRITE_STALL_SECS_MAX
        {
            return true;
        }
        if self.requests.load(Ordering::Relaxed) > 0 {
            return false;
        }
        let in_head = self.in_head.load(Ordering::Relaxed) && !self.is_h2.load(Ordering::Relaxed);
        let allowed = if self.is_over_quota() {
            OVER_QUOTA_IDLE_SECS_MAX
        } else if in_head {
            HEAD_READ_SECS_MAX
        } else if self.is_silent.load(Ordering::Relaxed) {
            FIRST_BYTE_SECS_MAX
        } else {
            IDLE_SECS_MAX
        };
        now.saturating_sub(self.since.load(Ordering::Relaxed)) > allowed
    }
}

/// A request in flight on a connection.
#[derive(Debug)]
pub(crate) struct RequestGuard(Arc<Connection>);

impl Drop for RequestGuard {
    fn drop(&mut self) {
        self.0.since.store(self.0.clock.now(), Ordering::Relaxed);
        self.0.requests.fetch_sub(1, Ordering::Relaxed);
    }
}

struct Entry {
    connection: Arc<Connection>,
    address: IpAddr,
    task: Option<AbortHandle>,
    waker: Option<Waker>,
}

/// All open connections. Locked when one opens or ends, and once a second.
pub(crate) struct Connections {
    clock: Arc<Clock>,
    next: AtomicU64,
    table: Mutex<Table>,
}

#[derive(Default)]
struct Table {
    open: HashMap<u64, Entry>,
    /// The number of connections per client address.
    by_address: HashMap<IpAddr, usize>,
}

/// A connection's key in the table.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Key(u64);

impl Connections {
    /// An empty table.
    pub(crate) fn new() -> Self {
        Self {
            clock: Arc::new(Clock::default()),
            next: AtomicU64::new(0),
            table: Mutex::default(),
        }
    }

    /// Whether another connection from this address is within the limits.
    pub(crate) fn has_capacity(&self, from: IpAddr, total_max: usize) -> bool {
        let table = self.lock();
        let own = table
            .by_address
            .get(&address_group(from))
            .copied()
            .unwrap_or(0);
        table.open.len() < total_max && own < connections_per_address(total_max)
    }

    /// Registers a new connection. It stays in the table until [`Self::leave`].
    pub(crate) fn enter(&self, from: IpAddr, info: ConnectionInfo) -> (Key, Arc<Connection>) {
        let key = self.next.fetch_add(1, Ordering::Relaxed);
        let connection = Arc::new(Connection::new(Arc::clone(&self.clock), info));
        let address = address_group(from);
        let entry = Entry {
            connection: Arc::clone(&connection),
            address,
            task: None,
            waker: None,
        };
        let mut table = self.lock();
        table.open.insert(key, entry);
        *table.by_address.entry(address).or_default() += 1;
        (Key(key), connection)
    }

    /// Stores the handle of the connection's task, unless the connection has already ended.
    pub(crate) fn set_task(&self, key: Key, task: AbortHandle) {
        if let Some(entry) = self.lock().open.get_mut(&key.0) {
            entry.task = Some(task);
        }
    }

    /// Stores the waker that notifies the connection's task when draining starts.
    pub(crate) fn set_waker(&self, key: Key, waker: &Waker) {
        if let Some(entry) = self.lock().open.get_mut(&key.0) {
            entry.waker = Some(waker.clone());
        }
    }

    /// Removes a connection that has ended.
    pub(crate) fn leave(&self, key: Key) {
        let mut table = self.lock();
        let Some(entry) = table.open.remove(&key.0) else {
            return;
        };
        if let Some(own) = table.by_address.get_mut(&entry.address) {
            *own -= 1;
            if *own == 0 {
                table.by_address.remove(&entry.address);
            }
        }
        // Drop the entry outside the lock.
        drop(table);
        drop(entry);
    }

    /// The number of open connections.
    pub(crate) fn len(&self) -> usize {
        self.lock().open.len()
    }

    /// Wakes every connection's task, so that it sees that it should drain.
    pub(crate) fn wake_all(&self) {
        for entry in self.lock().open.values() {
            if let Some(waker) = &entry.waker {
                waker.wake_by_ref();
            }
        }
    }

    /// Aborts all open connections.
    pub(crate) fn abort_all(&self) {
        for entry in self.lock().open.values() {
            if let Some(task) = &entry.task {
                task.abort();
            }
        }
    }

    /// Advances the clock and aborts the connections that have timed out. Returns their number.
    pub(crate) fn sweep(&self) -> usize {
        let now = self.clock.0.fetch_add(1, Ordering::Relaxed) + 1;
        let overdue: Vec<AbortHandle> = self
            .lock()
            .open
            .values()
            .filter(|entry| entry.connection.is_overdue(now))
            .filter_map(|entry| entry.task.clone())
            .collect();
        overdue.iter().for_each(AbortHandle::abort);
        overdue.len()
    }

    fn lock(&self) -> std::sync::MutexGuard<'_, Table> {
        // No code panics while the table is partly updated.
        self.table.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn connection() -> Arc<Connection> {
        Arc::new(Connection::new(
            Arc::new(Clock::default()),
            ConnectionInfo::default(),
        ))
    }

    #[test]
    fn slow_request_head_times_out_before_an_idle_connection() {
        let slow = connection();
        slow.bytes_read();
        slow.clock.0.store(HEAD_READ_SECS_MAX, Ordering::Relaxed);
        slow.bytes_read();
        assert!(!slow.is_overdue(HEAD_READ_SECS_MAX));
        assert!(
            slow.is_overdue(HEAD_READ_SECS_MAX + 1),
            "later bytes do not restart the timeout"
        );
        let idle = connection();
        idle.bytes_read();
        drop(idle.start_request(false));
        assert!(!idle.is_overdue(IDLE_SECS_MAX));
        assert!(idle.is_overdue(IDLE_SECS_MAX + 1));
        let silent = connection();
        assert!(!silent.is_overdue(FIRST_BYTE_SECS_MAX));
        assert!(silent.is_overdue(FIRST_BYTE_SECS_MAX + 1));
    }

    #[tokio::test]
    async fn a_silent_connection_times_out_after_a_number_of_sweeps() {
        let connections = Connections::new();
        let (key, _) = connections.enter(IpAddr::from([10, 0, 0, 1]), ConnectionInfo::default());
        let task = tokio::spawn(std::future::pending::<()>());
        connections.set_task(key, task.abort_handle());
        for _ in 0..FIRST_BYTE_SECS_MAX {
            assert_eq!(connections.sweep(), 0);
        }
        assert_eq!(connections.sweep(), 1);
        assert!(task.await.unwrap_err().is_cancelled());
    }

    #[test]
    fn one_address_cannot_use_all_connections() {
        let connections = Connections::new();
        let (one, other) = (IpAddr::from([10, 0, 0, 1]), IpAddr::from([10, 0, 0, 2]));
        let mut open = Vec::new();
        while connections.has_capacity(one, 100) {
            open.push(connections.enter(one, ConnectionInfo::default()).0);
        }
        assert_eq!(open.len(), 75);
        while connections.has_capacity(other, 100) {
            open.push(connections.enter(other, ConnectionInfo::default()).0);
        }
        assert_eq!(connections.len(), 100);
        open.into_iter().for_each(|key| connections.leave(key));
        assert!(connections.has_capacity(one, 100) && connections.lock().by_address.is_empty());
    }

    #[test]
    fn request_in_flight_times_out_only_if_the_client_stops_reading() {
        let connection = connection();
        connection.bytes_read();
        let guard = connection.start_request(false);
        assert!(!connection.is_overdue(u32::MAX - 1));
        connection.write_stalled();
        assert!(connection.is_overdue(WRITE_STALL_SECS_MAX + 1));
        connection.bytes_written();
        assert!(!connection.is_overdue(WRITE_STALL_SECS_MAX + 1));
        connection.clock.0.store(100, Ordering::Relaxed);
        drop(guard);
        assert!(!connection.is_overdue(100 + IDLE_SECS_MAX));
        assert!(connection.is_overdue(101 + IDLE_SECS_MAX));
    }

    #[test]
    fn http2_frames_do_not_start_the_head_timeout() {
        let connection = connection();
        drop(connection.start_request(true));
        connection.bytes_read();
        assert!(!connection.is_overdue(HEAD_READ_SECS_MAX + 1));
    }
}
