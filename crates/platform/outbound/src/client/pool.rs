//! The connection pool.
//!
//! Expired idle connections are closed when the next request uses the pool. If no request comes, the server closes
//! them.

use std::collections::HashMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use bytes::Bytes;
use http_body_util::Full;
use hyper::client::conn::{http1, http2};
use tokio::time::Instant;
use tokio_util::task::AbortOnDropHandle;

use super::Call;
use crate::guard::Origin;
use crate::limits::{IDLE_MAX, IDLE_PER_ORIGIN_MAX, IDLE_TIME_MAX, SHARED_CONNECTIONS_MAX};

/// An HTTP/1.1 connection. It is closed when this is dropped.
#[derive(Debug)]
pub(super) struct Http1Connection {
    pub(super) sender: http1::SendRequest<Full<Bytes>>,
    pub(super) _task: AbortOnDropHandle<()>,
}

/// An HTTP/2 connection. It is closed when the last reference is dropped.
#[derive(Debug)]
pub(super) struct Http2Connection {
    pub(super) sender: http2::SendRequest<Full<Bytes>>,
    pub(super) _task: AbortOnDropHandle<()>,
}

/// Identifies the requests that a connection can serve. It includes the `Origin`, because an operator's address is not
/// checked by the guard.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct Key {
    is_tls: bool,
    host: String,
    port: u16,
    is_operator: bool,
    identity_key: Option<[u8; 32]>,
}

impl Key {
    pub(super) fn from_call(call: &Call<'_>) -> Self {
        Self {
            is_tls: call.endpoint.is_tls(),
            host: call.endpoint.host().to_owned(),
            port: call.endpoint.port(),
            is_operator: call.origin == Origin::Operator,
            identity_key: call.identity_key,
        }
    }
}

#[derive(Debug, Default)]
pub(super) struct Pool {
    idle: Mutex<Idle>,
    shared: Mutex<HashMap<Key, SharedConnection>>,
}

/// An HTTP/2 connection, which many requests share.
#[derive(Debug)]
struct SharedConnection {
    shared: Arc<Http2Connection>,
    used: Instant,
}

/// Guards a connection while a request waits for its response. Unless it is confirmed, dropping the guard evicts the
/// connection, so that later requests do not use a dead one.
#[derive(Debug)]
pub(super) struct EvictionGuard<'a> {
    pool: &'a Pool,
    key: &'a Key,
    connection: &'a Arc<Http2Connection>,
    is_confirmed: bool,
}

impl EvictionGuard<'_> {
    /// Confirms that the response arrived, so the connection stays in the pool.
    pub(super) fn confirm(mut self) {
        self.is_confirmed = true;
    }
}

impl Drop for EvictionGuard<'_> {
    fn drop(&mut self) {
        if !self.is_confirmed {
            self.pool.remove_shared(self.key, self.connection);
        }
    }
}

#[derive(Debug, Default)]
struct Idle {
    by_origin: HashMap<Key, Vec<(Http1Connection, Instant)>>,
    count: usize,
}

impl Idle {
    /// Closes connections that were idle for too long, or were closed by the server.
    fn sweep(&mut self) {
        let is_valid = |(open, since): &(Http1Connection, Instant)| {
            since.elapsed() < IDLE_TIME_MAX && !open.sender.is_closed()
        };
        self.by_origin.retain(|_, pooled| {
            pooled.retain(is_valid);
            !pooled.is_empty()
        });
        self.count = self.by_origin.values().map(Vec::len).sum();
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

impl Pool {
    /// Takes the most recently used idle connection that appears to be open.
    pub(super) fn take(&self, key: &Key) -> Option<Http1Connection> {
        let mut idle = lock(&self.idle);
        idle.sweep();
        let (open, _) = idle.by_origin.get_mut(key)?.pop()?;
        idle.count -= 1;
        Some(open)
    }

    /// Returns an idle connection to the pool, unless the pool is full.
    pub(super) fn put(&self, key: Key, open: Http1Connection) {
        let mut idle = lock(&self.idle);
        idle.sweep();
        if idle.count >= IDLE_MAX {
            return;
        }
        let pooled = idle.by_origin.entry(key).or_default();
        if pooled.len() < IDLE_PER_ORIGIN_MAX {
            pooled.push((open, Instant::now()));
            idle.count += 1;
        }
    }

    /// Returns the HTTP/2 connection for `key`, if it appears to be open.
    pub(super) fn shared(&self, key: &Key) -> Option<Arc<Http2Connection>> {
        let mut shared = lock(&self.shared);
        let pooled = shared.get_mut(key)?;
        if pooled.shared.sender.is_closed() {
            shared.remove(key);
            return None;
        }
        pooled.used = Instant::now();
        Some(Arc::clone(&pooled.shared))
    }

    /// Adds an HTTP/2 connection. If the pool is full, the least recently used one is evicted, and closes after its
    /// last request.
    pub(super) fn share(&self, key: Key, opened: Arc<Http2Connection>) {
        let mut shared = lock(&self.shared);
        shared.retain(|_, pooled| !pooled.shared.sender.is_closed());
        if shared.len() >= SHARED_CONNECTIONS_MAX && !shared.contains_key(&key) {
            let oldest = shared.iter().min_by_key(|(_, pooled)| pooled.used);
            if let Some(oldest) = oldest.map(|(key, _)| key.clone()) {
                shared.remove(&oldest);
            }
        }
        let used = Instant::now();
        shared.insert(
            key,
            SharedConnection {
                shared: opened,
                used,
            },
        );
    }

    /// Guards a connection on which a request is sent.
    pub(super) fn eviction_guard<'a>(
        &'a self,
        key: &'a Key,
        connection: &'a Arc<Http2Connection>,
    ) -> EvictionGuard<'a> {
        EvictionGuard {
            pool: self,
            key,
            connection,
            is_confirmed: false,
        }
    }

    fn remove_shared(&self, key: &Key, connection: &Arc<Http2Connection>) {
        let mut shared = lock(&self.shared);
        if shared
            .get(key)
            .is_some_and(|pooled| Arc::ptr_eq(&pooled.shared, connection))
        {
            shared.remove(key);
        }
    }
}
