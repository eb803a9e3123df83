//! Limits of CloudWatch Logs. Unless noted, they come from AWS's API reference.

pub(crate) const HOUR_MS: u64 = 3_600_000;
pub(crate) const DAY_MS: u64 = 24 * HOUR_MS;

/// Events in a request or a response.
pub(crate) const BATCH_EVENTS_MAX: usize = 10_000;
/// The total size of the events in a batch, including [`EVENT_OVERHEAD_BYTES`] for each.
pub(crate) const BATCH_BYTES_MAX: usize = 1_048_576;
pub(crate) const EVENT_OVERHEAD_BYTES: usize = 26;
/// The age of the oldest event that `PutLogEvents` accepts.
pub(crate) const EVENT_AGE_MS_MAX: u64 = 14 * DAY_MS;
/// How far an event's timestamp can be in the future.
pub(crate) const EVENT_LEAD_MS_MAX: u64 = 2 * HOUR_MS;
/// Subscription filters of a log group.
pub(crate) const FILTERS_MAX: usize = 2;
/// Resource policies of an account in a region.
pub(crate) const POLICIES_MAX: usize = 10;
/// The default page size of the Describe actions.
pub(crate) const PAGE_ITEMS_DEFAULT: u32 = 50;
/// The valid retention periods.
pub(crate) const RETENTION_DAYS: [u32; 22] = [
    1, 3, 5, 7, 14, 30, 60, 90, 120, 150, 180, 365, 400, 545, 731, 1096, 1827, 2192, 2557, 2922,
    3288, 3653,
];

/// Log groups of an account in a region. Levada's limit: every node has each group's settings in memory.
pub(crate) const GROUPS_MAX: usize = 5_000;
/// Log streams that an account creates with `CreateLogStream`. Levada's limit: their names are in memory.
pub(crate) const STREAMS_MAX: usize = 50_000;
/// Bytes of a log stream's name. Levada's limit: the name is part of a table key.
pub(crate) const STREAM_NAME_BYTES_MAX: usize = 1_000;
/// After reading this many bytes, a search returns a token as soon as the order of events allows it. Levada's limit.
pub(crate) const SCAN_BYTES_MAX: usize = 64 << 20;
/// Concurrent searches on a node. Levada's limit: each search holds a segment and a page in memory.
pub(crate) const SEARCHES_MAX: usize = 8;
/// This much matching work counts as one byte toward [`SCAN_BYTES_MAX`].
pub(crate) const WORK_PER_SCANNED_BYTE: u64 = 32;
/// Metric filters of a log group.
pub(crate) const METRIC_FILTERS_MAX: usize = 100;
/// Dimensions of a metric filter.
pub(crate) const FILTER_DIMENSIONS_MAX: usize = 3;
/// Memory for the samples that one metric filter, or the embedded metric format, extracts from a batch. Levada's limit.
pub(crate) const SAMPLES_BYTES_MAX: usize = 12 << 20;
