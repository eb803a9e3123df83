//! The limits of publishing and of replays, with their reasons.

use std::time::Duration;

/// Attempts at a read-modify-write of a stored value, each of which fails if the value was changed meanwhile.
pub(crate) const CHANGE_ATTEMPTS_MAX: usize = 16;
/// Attempts at a publish, each of which fails if the topic's subscriptions changed meanwhile. To fail this often in a
/// row takes a topic that is subscribed to without a pause.
pub(crate) const PUBLISH_ATTEMPTS_MAX: usize = 16;
/// At most 1/`SIGNING_CORES_DIVISOR` of a node's cores sign for endpoints at one time.
pub(crate) const SIGNING_CORES_DIVISOR: usize = 2;
/// Limit of signatures that are kept for further receivers of the same messages, of half a KiB each.
/// Consumers share signatures while they are at most half this many messages apart.
pub(crate) const SIGNATURES_KEPT: usize = 32_768;
/// Limit of replays that a node carries out at one time: each reads up to a MiB at once. Others wait.
pub(crate) const REPLAYS_AT_ONCE_MAX: usize = 32;

/// Limit of messages that one step of a replay reads: one command has a destination for each, of some 200 bytes.
pub(crate) const REPLAY_STEP_MESSAGES_MAX: usize = 500;

/// Limit of bytes that one step of a replay reads.
pub(crate) const REPLAY_STEP_BYTES_MAX: usize = 1024 * 1024;

/// With so many items in a partition's outboxes a replay waits for them to be shipped. It is a small part of what they
/// may hold before publishers are throttled.
pub(crate) const REPLAY_WAITING_ITEMS_MAX: usize = 20_000;

/// Pause before a waiting replay checks again.
pub(crate) const REPLAY_PAUSE: Duration = Duration::from_millis(50);

/// Pause before a failed step of a replay is tried again.
pub(crate) const REPLAY_RETRY_PAUSE: Duration = Duration::from_millis(500);

/// How far the publisher's timestamp of a message may be from the partition's, as they are from the clocks of two
/// nodes.
pub(crate) const REPLAY_CLOCKS_APART_MS: u64 = 60_000;
