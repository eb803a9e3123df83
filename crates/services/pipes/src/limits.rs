//! The limits of pipes.

/// Pipes in an account and region. Source: "EventBridge Pipes quotas".
pub(crate) const PIPES_MAX: usize = 1_000;
/// The `BatchSize` of a queue source that specifies none.
pub(crate) const QUEUE_BATCH_SIZE_DEFAULT: u32 = 10;
/// The `BatchSize` of a stream or table source that specifies none.
pub(crate) const STREAM_BATCH_SIZE_DEFAULT: u32 = 100;
/// Maximum size of the events of one invocation. It is below the payload limit of a function.
pub(crate) const BATCH_BYTES_MAX: usize = 5 << 20;
/// Maximum size of an input template's output. Queues accept no larger message.
pub(crate) const RENDERED_BYTES_MAX: usize = 1 << 20;
/// Maximum events in an enrichment's response, which equals the largest batch size.
pub(crate) const ENRICHED_EVENTS_MAX: usize = 10_000;
/// The memory that an enrichment reserves for its response. A larger response delays the next enrichments.
pub(crate) const RESPONSE_BYTES_EXPECTED: usize = 1 << 20;
