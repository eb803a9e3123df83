//! The pool of peers, and calls and streams to one of them.

use std::collections::HashMap;
use std::fmt;
use std::sync::atomic::Ordering;
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError, Weak};
use std::time::Duration;

use bytes::Bytes;
use levada_types::{NodeId, boxed};
use tokio::sync::{Notify, OwnedSemaphorePermit, Semaphore, watch};
use tokio::task::AbortHandle;
use tokio::time::{Instant, timeout_at};

use crate::active_connection::{PeerState, PeerStatus};
use crate::connection_manager::ConnectionManager;
use crate::error::CallError;
use crate::identity::{Class, Identity};
use crate::limits::{BODY_BYTES_MAX, DUPLICATE_WARNING_INTERVAL, RELAYS_MAX};
use crate::link::{Link, OpenStreamError, frame};
use crate::outbox::{Reservation, ReserveError};
use crate::proto::{Frame, FrameKind, Verdict};
use crate::roster::{Remote, Roster};
use crate::stream::{StreamReceiver, StreamSender};
use crate::transport::Transport;

/// Options of a [`Peers`] pool.
#[derive(Clone, Debug)]
pub struct PeerOptions {
    /// How long one attempt to connect and to open the links may take.
    pub dial_timeout: Duration,
    /// How long a peer may be silent before it is pinged.
    pub ping_interval: Duration,
    /// How long a pinged peer may be silent before it is [`PeerState::Silent`].
    pub silence: Duration,
    /// The network to dial through; `None` for the system's TCP.
    pub transport: Option<Arc<dyn Transport>>,
}

impl Default for PeerOptions {
    fn default() -> Self {
        Self {
            dial_timeout: Duration::from_millis(1_000),
            ping_interval: Duration::from_millis(250),
            silence: Duration::from_millis(600),
            transport: None,
        }
    }
}

/// All peers that this node talks to, one per address. Clones share them.
#[derive(Clone, Debug)]
pub struct Peers {
    pool: Arc<Pool>,
}

#[derive(Debug)]
struct Pool {
    roster: Arc<Roster>,
    relays: Arc<Semaphore>,
    duplicate_warned_at: Mutex<Option<Instant>>,
    options: PeerOptions,
    /// The peers by address. The map is bounded by the number of addresses in the cluster's membership.
    peers: Mutex<HashMap<String, Peer>>,
}

/// A weak reference from a peer to its pool.
#[derive(Clone, Debug)]
pub(crate) struct WeakPeers(Weak<Pool>);

impl WeakPeers {
    pub(crate) fn upgrade(&self) -> Option<Peers> {
        self.0.upgrade().map(|pool| Peers { pool })
    }
}

impl Peers {
    /// Creates a pool that identifies itself as `me` and does not check peers for lost writes. Nothing is dialled yet.
    pub fn new(me: Identity, options: PeerOptions) -> Self {
        Self::with_roster(Roster::unchecked(me), options)
    }

    /// Creates the pool of a cluster member, which verifies peers against `roster`.
    pub fn with_roster(roster: Roster, options: PeerOptions) -> Self {
        let pool = Pool {
            roster: Arc::new(roster),
            relays: Arc::new(Semaphore::new(RELAYS_MAX)),
            duplicate_warned_at: Mutex::default(),
            options,
            peers: Mutex::default(),
        };
        Self {
            pool: Arc::new(pool),
        }
    }

    /// Returns the peer at `address` (`host:port`). It is created on demand and cached until [`Peers::remove`]. It is
    /// dialled on first use, which must happen within a Tokio runtime.
    pub fn get(&self, address: &str) -> Peer {
        let mut peers = self.lock();
        if let Some(peer) = peers.get(address) {
            return peer.clone();
        }
        let peer = Peer {
            inner: Arc::new(PeerInner {
                status: Arc::new(PeerStatus::new(address, Arc::clone(self.roster()))),
                options: self.pool.options.clone(),
                peers: WeakPeers(Arc::downgrade(&self.pool)),
                redial: Arc::default(),
                manager: OnceLock::new(),
            }),
        };
        peers.insert(address.to_owned(), peer.clone());
        peer
    }

    /// Closes the connection to `address`. Its calls and streams fail as if the link had broken, and remaining handles
    /// report the peer as unreachable.
    pub fn remove(&self, address: &str) {
        let peer = self.lock().remove(address);
        if let Some(manager) = peer.as_ref().and_then(|peer| peer.inner.manager.get()) {
            manager.abort();
        }
    }

    /// The cluster's members, and the write history of each one's data directory.
    pub fn roster(&self) -> &Arc<Roster> {
        &self.pool.roster
    }

    /// The ID and peer handle of every cluster member except this node.
    pub fn members(&self) -> Vec<(NodeId, Peer)> {
        let mut members = self.roster().members();
        members.remove(&self.roster().me.node);
        let members = members.into_iter();
        members.map(|(node, at)| (node, self.get(&at))).collect()
    }

    pub(crate) fn options(&self) -> &PeerOptions {
        &self.pool.options
    }

    /// The members to which this node has a working connection.
    pub(crate) fn accepted_by(&self) -> Vec<u64> {
        let members = self.members().into_iter();
        let up = members.filter(|(_, peer)| peer.inner.status.has_state(PeerState::Up));
        up.map(|(node, _)| node.0).collect()
    }

    /// The members to which this node has a working connection without a relay.
    pub(crate) fn direct_members(&self) -> Vec<Peer> {
        let members = self.members().into_iter().map(|(_, peer)| peer);
        let is_direct = |peer: &Peer| {
            peer.inner.status.has_state(PeerState::Up) && peer.relayed_duration().is_none()
        };
        members.filter(is_direct).collect()
    }

    /// The members that may be able to relay to `address`.
    pub(crate) fn relays_to(&self, address: &str) -> Vec<Peer> {
        let mut relays = self.direct_members();
        relays.retain(|peer| peer.address() != address && self.roster().has_timeline());
        relays
    }

    pub(crate) fn may_relay_for(&self, node: NodeId) -> bool {
        self.roster().has_timeline() && self.roster().address_of(node).is_some()
    }

    pub(crate) fn relay_permit(&self) -> Option<OwnedSemaphorePermit> {
        Arc::clone(&self.pool.relays).try_acquire_owned().ok()
    }

    pub(crate) fn warn_of_duplicate(&self, node: NodeId) {
        let mut warned_at =
            (self.pool.duplicate_warned_at.lock()).unwrap_or_else(PoisonError::into_inner);
        if warned_at.is_none_or(|at| at.elapsed() >= DUPLICATE_WARNING_INTERVAL) {
            *warned_at = Some(Instant::now());
            tracing::warn!(%node, "rejected a second process with a member's ID; find and stop the node that runs on a copy of its data directory");
        }
    }

    fn lock(&self) -> MutexGuard<'_, HashMap<String, Peer>> {
        (self.pool.peers.lock()).unwrap_or_else(PoisonError::into_inner)
    }
}

/// A handle to one peer. Clones share the connection, which closes when the pool and all clones are dropped.
#[derive(Clone)]
pub struct Peer {
    inner: Arc<PeerInner>,
}

#[derive(Debug)]
struct PeerInner {
    status: Arc<PeerStatus>,
    options: PeerOptions,
    peers: WeakPeers,
    redial: Arc<Notify>,
    manager: OnceLock<AbortHandle>,
}

impl Drop for PeerInner {
    fn drop(&mut self) {
        if let Some(manager) = self.manager.get() {
            manager.abort();
        }
    }
}

impl Peer {
    /// The address that is dialled.
    pub fn address(&self) -> &str {
        &self.inner.status.address
    }

    /// How long the connection has been relayed through another member, or `None` if it is not relayed.
    pub fn relayed_duration(&self) -> Option<Duration> {
        let since = self.inner.status.current(|current| current.relayed_since);
        since.flatten().map(|since| since.elapsed())
    }

    /// The roster that admits this peer.
    pub fn roster(&self) -> &Roster {
        &self.inner.status.roster
    }

    /// Whether the peer has lost writes and then accepted new ones, so that a majority must decide whose data is
    /// retained.
    pub fn has_diverged(&self) -> bool {
        matches!(self.rejection(), Some((_, Verdict::Diverged)))
    }

    /// Whether the process at this address is rejected because its version is too old.
    pub fn is_outdated(&self) -> bool {
        self.inner.status.is_outdated.load(Ordering::Relaxed)
    }

    pub(crate) fn rejection(&self) -> Option<(Remote, Verdict)> {
        *self.inner.status.rejection.borrow()
    }

    /// The identity of the process that currently responds at this address.
    pub(crate) fn connected_process(&self) -> Option<Remote> {
        let status = &self.inner.status;
        let remote = status.current(|current| current.remote).flatten();
        remote.filter(|_| status.has_state(PeerState::Up))
    }

    /// Skips the current dial backoff. Has no effect on a working connection.
    pub(crate) fn redial(&self) {
        self.start_connection_manager();
        self.inner.redial.notify_one();
    }

    /// Sends one call and waits for the response. Dropping the future cancels the call on the peer. The response is a
    /// slice of the receive buffer, so copy small values that are retained for long.
    ///
    /// # Errors
    /// - [`CallError::Unreachable`] immediately if the peer is down (only the first dial is awaited), or when the link
    ///   breaks.
    /// - [`CallError::Overloaded`] immediately for [`Class::Request`] if the link's queue is full. The other classes
    ///   wait for capacity.
    /// - [`CallError::TimedOut`] if the call was queued but no response arrived in time.
    /// - [`CallError::Remote`] if the peer returned an error.
    #[boxed]
    pub async fn call(
        &self,
        class: Class,
        method: u32,
        partition: u32,
        body: Bytes,
        timeout: Duration,
    ) -> Result<Bytes, CallError> {
        let bytes = body.len();
        if bytes > BODY_BYTES_MAX {
            return Err(CallError::TooLarge { bytes });
        }
        let deadline = Instant::now() + timeout;
        let link = self.link(class, deadline).await?;
        let reservation = reserve(&link, class, bytes, deadline).await?;
        let call = link.next_call();
        let (response, waiting) = link.register_call(call)?;
        let frame = Frame {
            method,
            partition,
            body,
            ..frame(call, FrameKind::Call)
        };
        if link.outbox.push(reservation, frame).is_err() {
            return Err(CallError::Unreachable { sent: false });
        }
        match timeout_at(deadline, response).await {
            Ok(response) => {
                waiting.complete();
                // Cannot fail: a link completes every pending call before it drops the senders.
                response.unwrap_or(Err(CallError::Unreachable { sent: true }))
            }
            Err(_elapsed) => Err(CallError::TimedOut),
        }
    }

    /// Opens a bidirectional stream. Items are delivered in order, and dropping a half closes its direction. Returns
    /// without waiting for the peer, which closes the stream if it rejects it.
    ///
    /// # Errors
    /// [`CallError::Unreachable`] and [`CallError::Overloaded`] as for [`Peer::call`].
    #[boxed]
    pub async fn open(
        &self,
        class: Class,
        method: u32,
        partition: u32,
    ) -> Result<(StreamSender, StreamReceiver), CallError> {
        let deadline = Instant::now() + self.inner.options.dial_timeout;
        let link = self.link(class, deadline).await?;
        let reservation = reserve(&link, class, 0, deadline).await?;
        let call = link.next_call();
        let frame = Frame {
            method,
            partition,
            ..frame(call, FrameKind::StreamOpen)
        };
        let stream = link.open_stream(call).map_err(|error| match error {
            OpenStreamError::TooMany | OpenStreamError::NumberInUse => CallError::Overloaded,
            OpenStreamError::Ended => CallError::Unreachable { sent: false },
        })?;
        match link.outbox.push(reservation, frame) {
            Ok(()) => Ok(stream),
            Err(_ended) => Err(CallError::Unreachable { sent: false }),
        }
    }

    /// Subscribes to the peer's state. Starts dialling the peer if it has not been used yet.
    pub fn state(&self) -> watch::Receiver<PeerState> {
        self.start_connection_manager();
        self.inner.status.state.subscribe()
    }

    fn start_connection_manager(&self) {
        self.inner.manager.get_or_init(|| {
            let manager = ConnectionManager {
                status: Arc::clone(&self.inner.status),
                options: self.inner.options.clone(),
                peers: self.inner.peers.clone(),
                redial: Arc::clone(&self.inner.redial),
            };
            tokio::spawn(manager.run()).abort_handle()
        });
    }

    /// Returns the link for a traffic class. If there is none, fails immediately unless the first dial is in progress.
    async fn link(&self, class: Class, deadline: Instant) -> Result<Arc<Link>, CallError> {
        let status = &self.inner.status;
        let link = || status.current(|current| Arc::clone(&current.links[class.index()]));
        if let Some(link) = link() {
            return Ok(link);
        }
        self.start_connection_manager();
        if !status.dialled.load(Ordering::Acquire) {
            let mut state = status.state.subscribe();
            let dialled = state.wait_for(|state| *state != PeerState::Connecting);
            // The result is ignored: only whether a link exists afterwards matters.
            let _ = timeout_at(deadline, dialled).await;
        }
        link().ok_or(CallError::Unreachable { sent: false })
    }
}

impl fmt::Debug for Peer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Peer")
            .field("address", &self.address())
            .field("state", &*self.inner.status.state.borrow())
            .finish()
    }
}

/// Reserves queue capacity for a body of `bytes`. Calls of [`Class::Request`] are rejected instead of waiting.
async fn reserve(
    link: &Link,
    class: Class,
    bytes: usize,
    deadline: Instant,
) -> Result<Reservation<'_>, CallError> {
    match link.outbox.try_reserve(bytes) {
        Ok(reservation) => return Ok(reservation),
        Err(ReserveError::Ended) => return Err(CallError::Unreachable { sent: false }),
        Err(ReserveError::Full) if class == Class::Request => return Err(CallError::Overloaded),
        Err(ReserveError::Full) => {}
    }
    match timeout_at(deadline, link.outbox.reserve(bytes)).await {
        Ok(Ok(reservation)) => Ok(reservation),
        Ok(Err(_ended)) => Err(CallError::Unreachable { sent: false }),
        Err(_elapsed) => Err(CallError::Overloaded),
    }
}
