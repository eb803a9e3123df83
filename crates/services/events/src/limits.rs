//! The limits that clients can reach. Source: "Amazon EventBridge quotas".

/// Custom event buses in an account and region.
pub(crate) const BUSES_MAX: usize = 100;
/// Rules on an event bus. AWS allows 300 by default, and this many on request.
pub(crate) const RULES_MAX: usize = 2_000;
/// Targets of a rule.
pub(crate) const TARGETS_MAX: usize = 5;
/// The size of an event bus's policy.
pub(crate) const POLICY_BYTES_MAX: usize = 10_240;
/// The total size of the entries of a `PutEvents` request.
pub(crate) const ENTRIES_BYTES_MAX: usize = 1 << 20;
/// An event with its envelope. It must fit in an SQS message together with the attributes of a dead letter.
pub(crate) const EVENT_BYTES_MAX: usize = 1_016 * 1_024;
/// The size of an input transformer's output. Queues accept no larger message.
pub(crate) const TRANSFORMED_BYTES_MAX: usize = 1 << 20;
/// Retries of a delivery, unless the target's `RetryPolicy` specifies fewer.
pub(crate) const RETRIES_MAX: u32 = 185;
/// How long a delivery is retried, unless the target's `RetryPolicy` specifies less.
pub(crate) const EVENT_AGE_SECS_MAX: u32 = 86_400;
/// Connections in an account and region, and likewise API destinations.
pub(crate) const CONNECTIONS_MAX: usize = 3_000;
/// Requests per second to an API destination that specifies no limit.
pub(crate) const INVOCATION_RATE_DEFAULT: u32 = 300;
