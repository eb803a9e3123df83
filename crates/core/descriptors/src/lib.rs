//! Divides the process's file descriptors, so that connections cannot take those that storage needs.
//!
//! raft-engine and sled cannot continue after a failed `open`. Three mechanisms prevent that failure: each listener has a
//! [`Budget`], [`check_socket`] keeps the last descriptors free of sockets, and storage calls [`wait_until_available`]
//! before it creates a file.

use std::fs::File;
use std::io;
use std::os::fd::AsRawFd;
use std::time::Duration;

use rustix::io::Errno;
use rustix::process::{Resource, getrlimit};

/// Maximum number of data files that a node keeps open for reading. Each holds up to 64 MiB.
pub const CACHED_FILES_MAX: usize = 512;
/// Maximum number of file descriptors that client connections may not use. It is enough for storage, peer connections,
/// outbound deliveries and health checks, even if all of them reach their own limits.
pub const RESERVED_DESCRIPTORS_MAX: usize = 3_072;
/// Descriptors for the Raft log, the checkpoints, the listeners and the runtime.
const BASE_DESCRIPTORS: usize = 64;
/// Number of files that one storage operation has open at the same time.
const FILES_PER_OPERATION: usize = 4;
/// How long storage waits for free descriptors. After that, the operation fails and the node restarts, which closes all
/// descriptors.
const DESCRIPTOR_WAIT_MAX: Duration = Duration::from_secs(120);
const DESCRIPTOR_POLL_INTERVAL: Duration = Duration::from_millis(20);

/// How the limit on open files is divided among its uses.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Budget {
    /// The process's limit on open files.
    pub limit: usize,
    /// Maximum number of client connections.
    pub clients: usize,
    /// Additional connections above the client limit, which serve only health checks.
    pub health_checks: usize,
    /// Maximum number of connections to the peer port.
    pub peers: usize,
    /// Maximum number of data files that stay open for reading.
    pub cached_files: usize,
}

impl Budget {
    /// The budget for the current soft limit, which an operator can change at any time.
    pub fn current() -> Self {
        let limit = getrlimit(Resource::Nofile).current;
        Self::for_limit(limit.map_or(usize::MAX, |n| n.try_into().unwrap_or(usize::MAX)))
    }

    fn for_limit(limit: usize) -> Self {
        let reserve = (limit / 2 + BASE_DESCRIPTORS).min(RESERVED_DESCRIPTORS_MAX);
        Self {
            limit,
            clients: limit.saturating_sub(reserve).max(limit / 8),
            health_checks: (limit / 16).max(1),
            peers: (limit / 8).max(16),
            cached_files: (limit / 16).clamp(1, CACHED_FILES_MAX),
        }
    }

    /// The lowest descriptor number that sockets may not use. It and all higher numbers are reserved for storage.
    fn socket_fd_limit(self) -> usize {
        self.limit - (self.cached_files + BASE_DESCRIPTORS).min(self.limit / 6)
    }
}

/// Whether the process or the system has no free descriptor.
pub fn is_exhausted(error: &io::Error) -> bool {
    matches!(
        Errno::from_io_error(error),
        Some(Errno::MFILE | Errno::NFILE)
    )
}

/// Checks that a new socket leaves enough descriptors for storage. The kernel assigns the lowest free descriptor
/// number, so a high number shows that all lower ones are in use.
///
/// # Errors
/// If the socket has a descriptor that is reserved for storage. The caller must close it.
pub fn check_socket(socket: &impl AsRawFd) -> io::Result<()> {
    let budget = Budget::current();
    if usize::try_from(socket.as_raw_fd()).is_ok_and(|n| n < budget.socket_fd_limit()) {
        return Ok(());
    }
    Err(io::Error::other(format!(
        "the node is close to its limit of {} open files; raise it with LimitNOFILE or `ulimit -n`",
        budget.limit
    )))
}

/// Checks that a storage operation can open its files.
///
/// # Errors
/// The system's error, if there are too few free descriptors.
pub fn check_available() -> io::Result<()> {
    let files = (0..FILES_PER_OPERATION).map(|_| File::open("/dev/null"));
    match files.collect::<io::Result<Vec<_>>>() {
        Err(error) if is_exhausted(&error) => Err(error),
        _ => Ok(()),
    }
}

/// Blocks the thread until [`check_available`] succeeds, or for two minutes.
pub fn wait_until_available() {
    let Err(error) = check_available() else {
        return;
    };
    tracing::error!(
        %error,
        limit = Budget::current().limit,
        "storage is waiting for a free file descriptor; raise the limit on open files with LimitNOFILE or `ulimit -n`"
    );
    for _ in 0..DESCRIPTOR_WAIT_MAX.as_millis() / DESCRIPTOR_POLL_INTERVAL.as_millis() {
        std::thread::sleep(DESCRIPTOR_POLL_INTERVAL);
        if check_available().is_ok() {
            tracing::info!("file descriptors are available again");
            return;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sockets_at_their_limits_leave_storage_descriptors_free() {
        for limit in (512..70_000).chain([usize::MAX]) {
            let budget = Budget::for_limit(limit);
            // The listeners also cap health check connections at 64, and peer connections at 1,024.
            let sockets = budget.clients + budget.health_checks.min(64) + budget.peers.min(1_024);
            let files = budget.cached_files + BASE_DESCRIPTORS;
            assert!(sockets + files <= budget.socket_fd_limit(), "{budget:?}");
        }
    }

    #[test]
    fn very_low_limit_still_allows_clients() {
        for limit in 32..512 {
            let budget = Budget::for_limit(limit);
            assert!(budget.clients >= 4, "{budget:?}");
            assert!(limit - budget.socket_fd_limit() > FILES_PER_OPERATION);
        }
    }
}
