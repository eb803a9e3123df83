//! The limits of built-in buckets.

use std::time::Duration;

/// Buckets of one account. Each holds up to 256 KiB of recent small objects in memory.
pub(crate) const BUCKETS_MAX: usize = 1_000;
/// AWS's limit for `PutObject`. It also applies to multipart uploads, because a bucket lives in one partition.
pub(crate) const OBJECT_BYTES_MAX: u64 = 5 * 1024 * 1024 * 1024;
/// Bytes of an object key, as on AWS.
pub(crate) const KEY_BYTES_MAX: usize = 1_024;
/// The names and values of `x-amz-meta-*` headers, as on AWS.
pub(crate) const USER_METADATA_BYTES_MAX: usize = 2_048;
/// All stored headers of an object, as on AWS.
pub(crate) const HEADERS_BYTES_MAX: usize = 8_192;
/// The minimum size of every part except the last, as on AWS.
pub(crate) const PART_BYTES_MIN: u64 = 5 * 1024 * 1024;
/// Parts of a multipart upload, as on AWS.
pub(crate) const PARTS_MAX: u64 = 10_000;
/// Entries of a list response or of a `DeleteObjects` request, as on AWS.
pub(crate) const PAGE_ITEMS_MAX: u64 = 1_000;
/// Bytes of a bucket policy, as on AWS.
pub(crate) const POLICY_BYTES_MAX: usize = 20 * 1024;
/// Bytes of any other configuration document. Every node holds these in memory.
pub(crate) const CONFIGURATION_BYTES_MAX: usize = 64 * 1024;
/// Bytes of a request's list of keys or parts.
pub(crate) const DOCUMENT_BYTES_MAX: usize = 2 * 1024 * 1024;
/// Bytes of an object or range that is returned to a caller inside the node.
pub(crate) const BUFFERED_BYTES_MAX: usize = 8 * 1024 * 1024;

/// Maximum memory for the keys, metadata and pending notifications in one partition.
pub(crate) const INDEX_BYTES_MAX: u64 = 256 * 1024 * 1024;
/// A higher index limit for deletions with notifications, so that a full partition can be emptied.
pub(crate) const INDEX_BYTES_MAX_FOR_DELETES: u64 = INDEX_BYTES_MAX + 64 * 1024 * 1024;
/// The memory of a large upload or download, which holds about three chunks.
pub(crate) const TRANSFER_BYTES: usize = 3 * levada_broker::BLOB_CHUNK_BYTES_MAX;
/// The time in which a client must send or receive one chunk: about 70 kbit/s.
pub(crate) const CHUNK_TIMEOUT: Duration = Duration::from_secs(120);
/// The data of an upload is deleted if no chunk was added for this long.
pub(crate) const STAGED_RETENTION: Duration = Duration::from_secs(300);
/// How long a deleted object's data is retained. Downloads in progress restart this period.
pub(crate) const RETIRED_RETENTION: Duration = Duration::from_secs(30);
/// How long a notification is retried.
pub(crate) const NOTIFICATION_RETENTION: Duration = Duration::from_secs(24 * 3_600);
