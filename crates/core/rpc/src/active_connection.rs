//! An established connection to a peer: reads incoming frames, sends pings, and publishes whether the peer is silent.

use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, PoisonError, RwLock};
use std::time::Duration;

use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep_until};
use tonic::Streaming;

use crate::identity::Class;
use crate::limits::{LOCAL_STALL_THRESHOLD, SILENT_PEER_TIMEOUT};
use crate::link::{Link, frame};
use crate::proto::{FrameKind, Frames, Verdict};
use crate::roster::{Remote, Roster};

/// The state of a peer, judged by its connection alone.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PeerState {
    /// The first dial, or the immediate redial after a disconnect, is in progress.
    Connecting,
    /// All links are open and the peer is not known to be silent.
    Up,
    /// Dialling returns "connection refused", so the peer's process is not running. Dialling continues.
    Refused,
    /// The links are open, but no frame has arrived for [`PeerOptions::silence`] despite a ping. The process is paused
    /// or starved of CPU, or the network is dropping its packets.
    Silent,
    /// Dialling failed for another reason: no route, a timeout, or a server that is not a peer.
    Unreachable,
}

/// The connection that new calls use.
#[derive(Clone, Debug)]
pub(crate) struct CurrentConnection {
    pub(crate) links: [Arc<Link>; 3],
    /// Identifies the peer's process. `None` if the peer's version is too old to send its identity.
    pub(crate) remote: Option<Remote>,
    pub(crate) relayed_since: Option<Instant>,
}

/// The state that a peer's connection manager publishes to callers.
#[derive(Debug)]
pub(crate) struct PeerStatus {
    pub(crate) address: String,
    pub(crate) roster: Arc<Roster>,
    pub(crate) state: watch::Sender<PeerState>,
    /// Whether the first dial has finished, successfully or not. Until then, callers wait for it.
    pub(crate) dialled: AtomicBool,
    /// The peer process that the last dial reached and rejected, and the reason.
    pub(crate) rejection: watch::Sender<Option<(Remote, Verdict)>>,
    /// Whether the last handshake found a version before 0.4.0.
    pub(crate) is_outdated: AtomicBool,
    current: RwLock<Option<CurrentConnection>>,
}

impl PeerStatus {
    pub(crate) fn new(address: &str, roster: Arc<Roster>) -> Self {
        Self {
            address: address.to_owned(),
            roster,
            state: watch::Sender::new(PeerState::Connecting),
            dialled: AtomicBool::new(false),
            rejection: watch::Sender::new(None),
            is_outdated: AtomicBool::new(false),
            current: RwLock::new(None),
        }
    }

    /// Reads from the current connection, if there is one.
    pub(crate) fn current<T>(&self, read: impl FnOnce(&CurrentConnection) -> T) -> Option<T> {
        let current = self.current.read().unwrap_or_else(PoisonError::into_inner);
        current.as_ref().map(read)
    }

    pub(crate) fn set_current(&self, current: Option<CurrentConnection>) {
        *self.current.write().unwrap_or_else(PoisonError::into_inner) = current;
    }

    pub(crate) fn has_state(&self, state: PeerState) -> bool {
        *self.state.borrow() == state
    }

    /// Sets the peer's state, marks the first dial as finished, and notifies subscribers if the state changed.
    pub(crate) fn publish_state(&self, state: PeerState) {
        self.dialled.store(true, Ordering::Release);
        let changed = self
            .state
            .send_if_modified(|now| std::mem::replace(now, state) != state);
        if changed {
            tracing::debug!(peer = %self.address, ?state, "peer");
        }
    }
}

/// When a frame last arrived, on any link of one connection.
#[derive(Debug)]
struct LastReceived {
    since: Instant,
    at_us: AtomicU64,
    /// Whether the peer's state is `Silent`. If so, the next frame that arrives must change the state to `Up`.
    silent: AtomicBool,
}

impl LastReceived {
    fn new() -> Self {
        Self {
            since: Instant::now(),
            at_us: AtomicU64::new(0),
            silent: AtomicBool::new(false),
        }
    }

    fn record(&self) {
        let at = u64::try_from(self.since.elapsed().as_micros()).unwrap_or(u64::MAX);
        self.at_us.store(at, Ordering::Relaxed);
    }

    fn last(&self) -> Instant {
        self.since + Duration::from_micros(self.at_us.load(Ordering::Relaxed))
    }
}

/// An established connection. Dropping it closes its links.
pub(crate) struct ActiveConnection {
    status: Arc<PeerStatus>,
    links: [Arc<Link>; 3],
    last_received: Arc<LastReceived>,
}

/// The tasks that read the links of a connection. Each returns why its link ended.
pub(crate) type LinkReaderTasks = JoinSet<String>;

impl ActiveConnection {
    /// Directs new calls to this connection, and spawns a reader task for each of its links.
    pub(crate) fn start(
        status: &Arc<PeerStatus>,
        links: [(Arc<Link>, Streaming<Frames>); 3],
        remote: Option<Remote>,
        is_relayed: bool,
    ) -> (Self, LinkReaderTasks) {
        let (last_received, mut readers) = (Arc::new(LastReceived::new()), JoinSet::new());
        let links = links.map(|(link, inbound)| {
            let (status, last_received) = (Arc::clone(status), Arc::clone(&last_received));
            readers.spawn(read(
                status,
                last_received,
                remote,
                Arc::clone(&link),
                inbound,
            ));
            link
        });
        status.set_current(Some(CurrentConnection {
            links: links.clone(),
            remote,
            relayed_since: is_relayed.then(Instant::now),
        }));
        status.rejection.send_replace(None);
        status.publish_state(PeerState::Up);
        let live = Self {
            status: Arc::clone(status),
            links,
            last_received,
        };
        (live, readers)
    }

    /// Pings the peer whenever the connection is idle. Returns when the peer has been silent for too long.
    pub(crate) async fn watch(&self, ping_interval: Duration, silence: Duration) {
        let mut pinged: Option<Instant> = None;
        // The peer's idle time is measured from here at the earliest. It is reset if this process was itself paused.
        let mut counted_from = self.last_received.last();
        loop {
            let last_received = self.last_received.last().max(counted_from);
            // A ping is outstanding only until any frame arrives after it.
            pinged = pinged.filter(|&ping| ping > last_received);
            let silent = self.last_received.silent.load(Ordering::Relaxed);
            let started = Instant::now();
            let due = match pinged {
                None => last_received + ping_interval,
                Some(_) if !silent => last_received + silence,
                // The peer is already marked silent. Keep polling, to notice if it recovers and goes silent again.
                Some(_) => started + ping_interval,
            };
            let due = due.max(started);
            sleep_until(due).await;
            let now = Instant::now();
            if now.duration_since(due) > LOCAL_STALL_THRESHOLD {
                counted_from = now;
                pinged = None;
                continue;
            }
            if self.last_received.last().max(counted_from) != last_received {
                continue;
            }
            match pinged {
                None => {
                    let ping = frame(0, FrameKind::Ping);
                    let _ = self.links[Class::Raft.index()].outbox.push_control(ping);
                    pinged = Some(now);
                }
                Some(_) if !silent => self.publish_silent(last_received),
                Some(_) if now.duration_since(last_received) < SILENT_PEER_TIMEOUT => {}
                Some(_) => return,
            }
        }
    }

    fn publish_silent(&self, last_received: Instant) {
        self.last_received.silent.store(true, Ordering::SeqCst);
        self.status.publish_state(PeerState::Silent);
        // If a frame arrived just before `silent` was set, its reader task did not mark the peer as up, so do it here.
        if self.last_received.last() > last_received {
            publish_up_if_silent(&self.status, &self.last_received);
        }
    }
}

impl Drop for ActiveConnection {
    fn drop(&mut self) {
        for link in &self.links {
            link.end();
        }
    }
}

fn publish_up_if_silent(status: &PeerStatus, last_received: &LastReceived) {
    if last_received.silent.swap(false, Ordering::SeqCst) {
        status.publish_state(PeerState::Up);
    }
}

/// Reads one link until it ends. Returns the reason.
async fn read(
    status: Arc<PeerStatus>,
    last_received: Arc<LastReceived>,
    remote: Option<Remote>,
    link: Arc<Link>,
    mut inbound: Streaming<Frames>,
) -> String {
    loop {
        match inbound.message().await {
            Ok(Some(frames)) if !status.roster.accept_message(remote, frames.writes) => {
                return "the peer or this node is no longer accepted as a member".to_owned();
            }
            Ok(Some(frames)) => {
                last_received.record();
                if last_received.silent.load(Ordering::SeqCst) {
                    publish_up_if_silent(&status, &last_received);
                }
                for frame in frames.frames {
                    link.handle_frame(frame.kind(), frame);
                }
            }
            Ok(None) => return "the peer closed the connection".to_owned(),
            Err(error) => return error.to_string(),
        }
    }
}
