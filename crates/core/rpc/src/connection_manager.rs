//! Maintains the connection to one peer, directly or through a relay. Each peer has its own task.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use tokio::sync::Notify;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, timeout};
use tonic::transport::Channel;

use crate::active_connection::{ActiveConnection, PeerState, PeerStatus};
use crate::dial::{self, DialError, OpenedConnection};
use crate::handshake;
use crate::limits::{
    BACKOFF_MAX, BACKOFF_MIN, DIRECT_DIAL_DELAY_MAX, DIRECT_DIAL_DELAY_MIN, RELAY_DRAIN_TIMEOUT,
    SILENT_PEER_TIMEOUT, STABLE_CONNECTION_AGE,
};
use crate::peer::{PeerOptions, WeakPeers};
use crate::proto::Verdict;
use crate::relay::Tunnel;

/// The task that connects and reconnects to one peer.
pub(crate) struct ConnectionManager {
    pub(crate) status: Arc<PeerStatus>,
    pub(crate) options: PeerOptions,
    pub(crate) peers: WeakPeers,
    /// Cuts the dial backoff short. Notified when a process with the peer's node ID tries to connect to this node.
    pub(crate) redial: Arc<Notify>,
}

impl Drop for ConnectionManager {
    /// Wakes the callers that are waiting for a dial.
    fn drop(&mut self) {
        self.status.set_current(None);
        self.status.publish_state(PeerState::Unreachable);
    }
}

impl ConnectionManager {
    /// Runs until its task is aborted.
    pub(crate) async fn run(self) {
        let (mut backoff, mut direct_retry) = (Duration::ZERO, DIRECT_DIAL_DELAY_MIN);
        for attempt in 0..=usize::MAX {
            // Redial immediately after a stable connection breaks, because "connection refused" proves that the process
            // has exited.
            if !backoff.is_zero() {
                sleep(BACKOFF_MIN).await;
                // Dial again after the backoff, or as soon as a redial is requested.
                let _ = timeout(backoff - BACKOFF_MIN, self.redial.notified()).await;
            }
            backoff = (backoff * 2).clamp(BACKOFF_MIN, BACKOFF_MAX);
            let Some(opened) = self.connect(attempt, backoff == BACKOFF_MAX).await else {
                continue;
            };
            let since = Instant::now();
            let reason = self.stay_connected(opened, &mut direct_retry).await;
            if since.elapsed() >= STABLE_CONNECTION_AGE {
                backoff = Duration::ZERO;
            }
            tracing::info!(peer = %self.status.address, why = reason, "lost the connection to a peer");
            // Only `Up` changes to `Connecting`. A `Silent` peer retains that state until it responds.
            self.status.state.send_if_modified(|state| {
                let up = *state == PeerState::Up;
                if up {
                    *state = PeerState::Connecting;
                }
                up
            });
        }
    }

    /// Makes one attempt to connect, and publishes the peer's state if it fails. `is_backoff_max` means that the backoff
    /// has reached its maximum.
    async fn connect(&self, attempt: usize, is_backoff_max: bool) -> Option<OpenedConnection> {
        let relayed = async {
            sleep(self.options.silence).await;
            self.retry_relays(attempt).await
        };
        let error = tokio::select! {
            biased;
            dialled = self.dial() => match dialled {
                Ok(opened) => return Some(opened),
                Err(error) => error,
            },
            opened = relayed => return Some(opened),
        };
        let (state, has_responded) = match &error {
            // Expected after startup: the peer rejects this node until it has reached it at its member address.
            DialError::Rejected(Verdict::Unconfirmed, _) if !is_backoff_max => return None,
            DialError::Rejected(..) | DialError::Reverted(..) | DialError::Outdated => {
                (PeerState::Unreachable, true)
            }
            DialError::Refused => (PeerState::Refused, false),
            DialError::Silent => (PeerState::Silent, false),
            DialError::Connect(_) | DialError::TimedOut | DialError::Link(_) => {
                (PeerState::Unreachable, false)
            }
        };
        if !self.status.has_state(state) {
            tracing::info!(peer = %self.status.address, %error, "cannot reach a peer");
        }
        self.status.publish_state(state);
        if has_responded {
            return None;
        }
        let relayed = self.dial_relay(attempt).await;
        if !matches!(relayed, Some(Err(DialError::Reverted(..)))) {
            self.status.rejection.send_replace(None);
        }
        relayed?.ok()
    }

    /// Connects directly. A peer that accepts the connection but sends nothing is reported as silent.
    async fn dial(&self) -> Result<OpenedConnection, DialError> {
        let opening = self.open(self.connect_directly().await?);
        tokio::pin!(opening);
        if let Ok(opened) = timeout(self.options.silence, &mut opening).await {
            return opened;
        }
        self.status.publish_state(PeerState::Silent);
        let opened = timeout(SILENT_PEER_TIMEOUT, opening).await;
        opened.unwrap_or(Err(DialError::Silent))
    }

    async fn connect_directly(&self) -> Result<Channel, DialError> {
        let transport = self.options.transport.clone();
        dial::connect(&self.status.address, transport, self.options.dial_timeout).await
    }

    async fn open(&self, channel: Channel) -> Result<OpenedConnection, DialError> {
        let status = &self.status;
        let rejection = *status.rejection.borrow();
        let peers = self.peers.upgrade();
        let metadata = peers.map(|peers| handshake::greeting_metadata(&peers, rejection));
        let metadata = metadata.unwrap_or_default();
        let opened = dial::open(channel, &status.address, &status.roster, metadata).await;
        let found = match &opened {
            Err(DialError::Reverted(remote, verdict)) => Some((*remote, *verdict)),
            _ => None,
        };
        if let Some((remote, _)) = found.filter(|_| found != rejection) {
            tracing::warn!(node = %remote.node, peer = %status.address,
                "rejecting a member whose data directory has lost writes that it had confirmed");
        }
        status.rejection.send_replace(found);
        let is_outdated = matches!(opened, Err(DialError::Outdated));
        if !status.is_outdated.swap(is_outdated, Ordering::Relaxed) && is_outdated {
            tracing::error!(peer = %status.address, "rejecting a peer: {}", handshake::OUTDATED_PEER);
        }
        opened
    }

    /// Connects through a relay member, chosen round-robin by `attempt`. Returns `None` if no member can relay.
    async fn dial_relay(&self, attempt: usize) -> Option<Result<OpenedConnection, DialError>> {
        let address = &self.status.address;
        let mut relays = self.peers.upgrade()?.relays_to(address);
        let relay = relays.swap_remove(attempt.checked_rem(relays.len())?);
        let limit = self.options.dial_timeout;
        let dial = async {
            let channel = dial::connect(address, Some(Arc::new(Tunnel(relay))), limit).await?;
            Ok(OpenedConnection {
                is_relayed: true,
                ..self.open(channel).await?
            })
        };
        Some(
            timeout(limit, dial)
                .await
                .unwrap_or(Err(DialError::TimedOut)),
        )
    }

    /// Tries the relays round-robin until one succeeds.
    async fn retry_relays(&self, mut attempt: usize) -> OpenedConnection {
        loop {
            if let Some(Ok(opened)) = self.dial_relay(attempt).await {
                return opened;
            }
            attempt = attempt.wrapping_add(1);
            sleep(self.options.ping_interval).await;
        }
    }

    /// Resolves with a relayed connection, when the peer is silent on the current one but responds through a relay.
    async fn relay_when_silent(&self) -> OpenedConnection {
        let mut state = self.status.state.subscribe();
        loop {
            // Cannot fail: `self` holds the sender.
            let _ = state.wait_for(|state| *state == PeerState::Silent).await;
            tokio::select! {
                biased;
                _ = state.wait_for(|state| *state != PeerState::Silent) => {}
                opened = self.retry_relays(0) => return opened,
            }
        }
    }

    /// Waits for `delay`, then dials the peer without a relay until a connection succeeds.
    async fn retry_direct_dial(&self, delay: Duration) -> OpenedConnection {
        sleep(delay).await;
        loop {
            let dial = async { self.open(self.connect_directly().await?).await };
            if let Ok(Ok(opened)) = timeout(self.options.dial_timeout, dial).await {
                return opened;
            }
            sleep(DIRECT_DIAL_DELAY_MIN).await;
        }
    }

    /// Resolves when the peer is silent and a process with its ID connects to this node, as after a restart at a new IP
    /// address.
    async fn wait_for_restart(&self) {
        loop {
            self.redial.notified().await;
            if self.status.has_state(PeerState::Silent) {
                return;
            }
        }
    }

    /// Runs the connection, switching between direct and relayed paths as needed. Returns why it was finally lost.
    async fn stay_connected(
        &self,
        mut opened: OpenedConnection,
        direct_retry: &mut Duration,
    ) -> String {
        let (peer, options) = (&self.status.address, &self.options);
        let mut draining = JoinSet::new();
        loop {
            let (is_relayed, since) = (opened.is_relayed, Instant::now());
            if is_relayed {
                tracing::warn!(%peer, "cannot reach a peer directly; relaying through another member");
            }
            let (live, mut readers) =
                ActiveConnection::start(&self.status, opened.links, opened.remote, is_relayed);
            let next = tokio::select! {
                biased;
                reason = readers.join_next() => Err(reason.and_then(Result::ok).unwrap_or_default()),
                () = live.watch(options.ping_interval, options.silence) => {
                    Err("the peer stopped responding".to_owned())
                }
                () = self.wait_for_restart() => Err("the peer has restarted".to_owned()),
                opened = self.relay_when_silent() => Ok(opened),
                opened = self.retry_direct_dial(*direct_retry), if is_relayed => Ok(opened),
            };
            if !is_relayed && since.elapsed() >= DIRECT_DIAL_DELAY_MAX {
                *direct_retry = DIRECT_DIAL_DELAY_MIN;
            }
            opened = match next {
                Ok(opened) => opened,
                Err(reason) => {
                    self.status.set_current(None);
                    return reason;
                }
            };
            if !opened.is_relayed {
                tracing::info!(%peer, "the direct connection to a peer works again");
                *direct_retry = DIRECT_DIAL_DELAY_MAX.min(*direct_retry * 2);
            }
            if self.status.has_state(PeerState::Up) {
                draining.shutdown().await;
                draining.spawn(async move {
                    // Let calls in flight on the replaced connection finish. Close it early if one of its links breaks.
                    let _ = timeout(RELAY_DRAIN_TIMEOUT, readers.join_next()).await;
                    drop(live);
                });
            }
        }
    }
}
