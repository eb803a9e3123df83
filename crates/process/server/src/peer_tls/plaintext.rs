//! The fallback to plaintext, with which a cluster that has run without a peer credential gets one node by node.
//!
//! The fallback is one-way. It applies only to a data directory that already has other members and has never required
//! TLS. It ends when every member has completed a handshake, and a marker file keeps it from returning. Plaintext
//! connections that are open at that time fail.

use std::fs::DirBuilder;
use std::io;
use std::os::unix::fs::DirBuilderExt as _;
use std::path::{Path, PathBuf};
use std::pin::Pin;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::task::{Context, Poll};

use levada_cluster::{Membership, Notice};
use levada_rpc::Connection;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::net::TcpStream;
use tracing::{info, warn};

use super::PeerTlsError;
use crate::files;

/// The marker, relative to the data directory. Its directory is retained when a node replaces its data.
const MARKER: &str = "tls/peers-authenticated";

/// Whether a node still exchanges plaintext with its peers.
#[derive(Debug)]
pub(super) struct PlaintextFallback {
    marker: PathBuf,
    /// Whether the marker was missing at the start, so that the members must be checked.
    pub(super) is_unconfirmed: bool,
    is_allowed: AtomicBool,
    /// The members that failed the latest check.
    waiting_for: Mutex<Vec<String>>,
}

impl PlaintextFallback {
    /// Decides whether the fallback applies. Blocks on the disk.
    pub(super) fn load(data_dir: &Path, is_configured: bool) -> Result<Self, PeerTlsError> {
        let marker = data_dir.join(MARKER);
        // An unusable directory is left unchanged. The node reports the error when it opens it.
        let membership = Membership::peek(data_dir);
        let has_others = matches!(&membership, Ok(Some(stored)) if stored.members.len() > 1);
        let is_unconfirmed = has_others && matches!(marker.try_exists(), Ok(false));
        let is_allowed = is_configured && is_unconfirmed;
        if is_allowed {
            warn!(
                "peer connections without TLS are allowed until every member has the peer credential"
            );
        } else if membership.is_ok() && !has_others {
            write_marker(&marker)?;
        }
        Ok(Self {
            marker,
            is_unconfirmed,
            is_allowed: AtomicBool::new(is_allowed),
            waiting_for: Mutex::default(),
        })
    }

    pub(super) fn is_allowed(&self) -> bool {
        self.is_allowed.load(Ordering::Relaxed)
    }

    /// Records the members that cannot authenticate, and ends the fallback if there are none.
    pub(super) async fn update(&self, waiting_for: Vec<String>) {
        if !waiting_for.is_empty() {
            *self
                .waiting_for
                .lock()
                .unwrap_or_else(PoisonError::into_inner) = waiting_for;
            return;
        }
        self.is_allowed.store(false, Ordering::Relaxed);
        info!("every member has the peer credential; peer connections now require TLS");
        let marker = self.marker.clone();
        if let Ok(Err(error)) = tokio::task::spawn_blocking(move || write_marker(&marker)).await {
            warn!(%error, "the next start will allow plaintext until it has checked the members again");
        }
    }

    pub(super) fn notice(&self) -> Option<Notice> {
        let waiting_for = self
            .waiting_for
            .lock()
            .unwrap_or_else(PoisonError::into_inner);
        self.is_allowed().then(|| Notice {
            is_problem: false,
            text: format!(
                "the peer port accepts connections without TLS until every member has the peer credential; start these members with it, or remove them: {}",
                waiting_for.join(", ")
            ),
        })
    }

    /// Returns a connection that fails once the fallback has ended.
    pub(super) fn wrap(self: &Arc<Self>, stream: TcpStream) -> Connection {
        Box::new(PlaintextStream {
            stream,
            fallback: Arc::clone(self),
        })
    }
}

fn write_marker(path: &Path) -> Result<(), PeerTlsError> {
    if path.exists() {
        return Ok(());
    }
    let text = "This node requires TLS from its peers.\n";
    let mut directories = DirBuilder::new();
    let directories = directories.recursive(true).mode(0o700);
    let created = path.parent().map_or(Ok(()), |dir| directories.create(dir));
    let written = created.and_then(|()| files::create(path, text, 0o600));
    written.map_err(|error| PeerTlsError::Marker {
        path: path.to_owned(),
        error,
    })
}

/// An idle connection needs no wake-up, because nothing can pass in either direction without a poll.
struct PlaintextStream {
    stream: TcpStream,
    fallback: Arc<PlaintextFallback>,
}

impl PlaintextStream {
    fn stream(self: Pin<&mut Self>) -> io::Result<Pin<&mut TcpStream>> {
        if !self.fallback.is_allowed() {
            let reason = "peer connections now require TLS";
            return Err(io::Error::new(io::ErrorKind::ConnectionAborted, reason));
        }
        Ok(Pin::new(&mut self.get_mut().stream))
    }
}

impl AsyncRead for PlaintextStream {
    fn poll_read(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        self.stream()?.poll_read(cx, buffer)
    }
}

impl AsyncWrite for PlaintextStream {
    fn poll_write(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        self.stream()?.poll_write(cx, bytes)
    }

    fn poll_flush(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.stream()?.poll_flush(cx)
    }

    fn poll_shutdown(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.stream()?.poll_shutdown(cx)
    }
}
