//! Limits of video streams.

use std::time::Duration;

/// A fragment is stored in parts of this size. Each producer buffers one part.
pub(crate) const PART_BYTES_MAX: usize = 1 << 20;

/// Maximum size of a fragment; AWS's quota.
pub(crate) const FRAGMENT_BYTES_MAX: usize = 50_000_000;

/// Concurrent PutMedia connections per node.
pub(crate) const PRODUCERS_MAX: usize = 512;

/// Concurrent media downloads per node. Each buffers a few parts.
pub(crate) const READERS_MAX: usize = 256;

/// Maximum size of the Matroska header, including codec private data.
pub(crate) const HEADER_BYTES_MAX: usize = 1 << 20;

/// How often a connection's header is stored again, so that it does not expire before its fragments.
pub(crate) const HEADER_RENEWAL_INTERVAL: Duration = Duration::from_secs(1_800);

/// Extra retention of the backing stream, because a header is older than its fragments.
pub(crate) const RETENTION_MARGIN_HOURS: u32 = 1;

/// How long fragments stay readable if `DataRetentionInHours` is 0, as at AWS.
pub(crate) const LIVE_RETENTION: Duration = Duration::from_secs(300);

/// Entries per page of the index.
pub(crate) const PAGE_ENTRIES: u64 = 256;

/// Index pages that a node caches, about 16 MiB.
pub(crate) const CACHED_PAGES_MAX: usize = 512;

/// A search by producer timestamp covers this many of the most recent backward jumps of the producer's clock.
pub(crate) const CLOCK_JUMPS_SEARCHED_MAX: usize = 4_096;

/// How long a new connection waits for the previous one to finish its fragment.
pub(crate) const TAKEOVER_TIMEOUT: Duration = Duration::from_secs(12);

/// Fragments that one index query returns.
pub(crate) const FRAGMENTS_MAX: usize = 5_000;

/// Streams per account and region; AWS's quota.
pub(crate) const STREAMS_MAX: usize = 10_000;

/// How long a client may leave a streamed response unread.
pub(crate) const SEND_TIMEOUT: Duration = Duration::from_secs(30);
