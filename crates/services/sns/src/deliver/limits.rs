//! The limits of a node's workers, with their reasons. Those of sockets and attempts are in `levada-outbound`.

use std::time::Duration;

/// Limit of workers at one time: each takes some KiB, and they share far fewer sockets. Beyond it parts take turns.
pub(super) const WORKERS_MAX: usize = 4_096;
/// How long a worker runs at least while other parts wait for its place.
pub(super) const TURN: Duration = Duration::from_secs(10);
/// How often it is checked whether a worker's turn is over, while other parts wait.
pub(super) const TURN_CHECK_EVERY: Duration = Duration::from_secs(1);
/// How long a worker stays without messages. It remembers how its endpoint is doing, and how many messages that got in
/// the current second.
pub(super) const LINGER: Duration = Duration::from_secs(30);
/// How long an idle worker stays while other parts wait for a worker: the period of its rate limit.
pub(super) const CONTENDED_LINGER: Duration = Duration::from_secs(1);
/// The memory of a delivery, in multiples of its stored message: that message, and an envelope in which JSON escapes every byte.
pub(super) const RENDERED_COPIES: usize = 8;

/// The shortest wait of a message that neither its endpoint nor its dead-letter queue has accepted.
pub(super) const DEAD_LETTER_RETRY_MIN: Duration = Duration::from_secs(5);
/// The longest such wait. Retries end with the delivery queue's retention period.
pub(super) const DEAD_LETTER_RETRY_MAX: Duration = Duration::from_secs(3_600);
