//! The library's limits and defaults.

use std::time::Duration;

/// Maximum records per PutRecords request (an AWS limit).
pub const CALL_RECORDS_MAX: usize = 500;
/// Maximum bytes per PutRecords request, including keys. This is half of AWS's current limit of 10
/// MiB.
pub const CALL_BYTES_MAX: usize = 5 << 20;
/// Maximum characters in a partition key (an AWS limit).
pub const KEY_CHARS_MAX: usize = 256;
/// Default size limit of a record including its key, as on AWS.
pub const RECORD_BYTES: usize = 1 << 20;
/// Largest configurable record size, including the key. AWS allows 10 MiB, but a record must fit in
/// one request.
pub const RECORD_BYTES_MAX: usize = 4 << 20;
/// Default size limit of an aggregated record, as in the KPL. Small records are cheap to retry.
pub const AGGREGATE_BYTES: usize = 51_200;
/// Memory overhead of a buffered user record, in addition to its key and data.
pub const ENTRY_BYTES: usize = 256;
/// Default memory limit for a producer's buffered and in-flight user records.
pub const BUFFER_BYTES: usize = 32 << 20;
/// Capacity of the channel to a producer's task. Payloads count against [`BUFFER_BYTES`].
pub const MESSAGES_MAX: usize = 1_024;
/// Maximum concurrent PutRecords requests per producer. Each shard is in at most one of them.
pub const CALLS_MAX: usize = 16;
/// Maximum user records scanned for distinct keys when building a request without aggregation.
pub const LOOKED_THROUGH_MAX: usize = 4 * CALL_RECORDS_MAX;
/// Maximum user records that a consumer extracts from one aggregated record of up to 10 MiB.
pub const UNPACKED_RECORDS_MAX: usize = 1 << 20;
/// Timeout of one request.
pub const CALL_TIMEOUT: Duration = Duration::from_secs(10);
/// Initial delay between retries.
pub const BACKOFF_MIN: Duration = Duration::from_millis(50);
/// Maximum delay between retries.
pub const BACKOFF_MAX: Duration = Duration::from_secs(5);
/// Maximum pages read from ListShards (1,000 shards each) or from a scan of the lease table.
pub const PAGES_MAX: usize = 100;
/// Maximum records per GetRecords request (an AWS limit).
pub const GET_RECORDS_MAX: i32 = 10_000;
/// How long a table or a consumer may take to become active.
pub const ACTIVE_TIMEOUT: Duration = Duration::from_secs(120);
/// Idle time after which a subscription is reopened. A healthy one sends an event at least every
/// five seconds.
pub const SUBSCRIPTION_SILENCE_MAX: Duration = Duration::from_secs(20);
/// Minimum interval between SubscribeToShard calls for one consumer and shard (an AWS limit).
pub const SUBSCRIBE_PAUSE: Duration = Duration::from_secs(1);
/// Minimum lease duration, which must allow for three renewals.
pub const LEASE_DURATION_MIN: Duration = Duration::from_secs(1);
/// Minimum interval between GetRecords calls for one shard.
pub const POLL_PAUSE_MIN: Duration = Duration::from_millis(10);
/// Maximum queued checkpoint requests per lease. A processor sends one at a time.
pub const ASKS_MAX: usize = 4;
